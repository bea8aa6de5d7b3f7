/**
 * Results and progress are keys of their partition, in namespaces that no client can name. They expire, count towards
 * quotas and are erased like other keys.
 */
import { decodeBase64, encodeBase64 } from '../../codec/mod.ts';
import {
  emitKv,
  keysQuotaRefusal,
  kvOffRefusal,
  kvPlace,
  type Place,
  PlannedKeys,
  type Refusal,
  type Subscription,
  scopedNamespace,
} from '../../core/mod.ts';
import { resultsNotUpgraded } from '../../engine/mod.ts';
import type { PayloadCipher } from '../../platform/ports/mod.ts';
import { requireFeature } from '../loop/feature-gate.ts';
import type { Session } from '../loop/session.ts';
import { utf8, utf8Text } from '../loop/text.ts';
import { keyMissing, storageFull } from './storage-refusals.ts';

export interface ResultKey {
  readonly namespace: string;
  readonly key: string;
}

/** A result or a progress report, with the place at which its group read the message. */
export interface StoredResult extends Place {
  /** JSON text; null = it cannot be decrypted. */
  readonly text: string | null;
  readonly version: number;
}

/** The stored value is `[pid,offset,0,JSON]`, or `[pid,offset,1,"base64"]` if it is encrypted. */
const storedHead = /^\[(\d+),(\d+),([01]),/;

/** By the hash of the message's ID, so that it is found after retention has removed the message. */
export function resultKey(subscription: Subscription, partition: string, high: number, low: number): ResultKey {
  return keyOf(subscription, '#result', partition, `${(high >>> 0).toString(36)}.${(low >>> 0).toString(36)}`);
}

export function progressKey(subscription: Subscription, partition: string, { pid, offset }: Place): ResultKey {
  return keyOf(subscription, '#progress', partition, `${pid}.${offset}`);
}

function keyOf({ queue, number }: Subscription, kind: string, partition: string, message: string): ResultKey {
  return {
    namespace: scopedNamespace(queue.base.number, kind),
    key: `${JSON.stringify(partition)}${number}.${message}`,
  };
}

/** Hosts whose members all had the feature. Asking costs too much for every ack. */
const upgraded = new WeakSet<Session['host']>();

/** After a failover to an older member, a status would be `completed` without its result. */
export function resultsRefusal(session: Session): Refusal | null {
  if (!upgraded.has(session.host) && !requireFeature(session, 'results')) return resultsNotUpgraded;
  upgraded.add(session.host);
  return null;
}

/** Returns the version of the key. */
export function writeResult(
  { context, host }: Session,
  { queue }: Subscription,
  key: ResultKey,
  { pid, offset, text, ttlSeconds }: Place & { readonly text: string; readonly ttlSeconds: number },
): number | Refusal {
  const refusal = host.isDiskFull() ? { ...storageFull, message: 'storage is full' } : kvOffRefusal(context);
  if (refusal !== null) return refusal;
  let stored = `0,${text}`;
  if (queue.base.options.encryptionEnabled) {
    if (host.cipher === null) return keyMissing;
    const bytes = utf8(text);
    stored = `1,"${utf8Text(encodeBase64(host.cipher.encrypt(bytes, 0, bytes.length)))}"`;
  }
  const planned = new PlannedKeys();
  const place = kvPlace(context.tenant, key.namespace, key.key);
  const ttlUs = Math.min(ttlSeconds * 1e6, queue.forgetUs || Number.POSITIVE_INFINITY);
  const version = planned.write(context, key, place, `[${pid},${offset},${stored}]`, context.nowUs + ttlUs);
  const overQuota = keysQuotaRefusal(context, planned);
  if (overQuota !== null) return overQuota;
  emitKv(context, planned);
  return version;
}

export function readResult({ context, host, state }: Session, { namespace, key }: ResultKey): StoredResult | null {
  const entry = state.kv.find(kvPlace(context.tenant, namespace, key), context.nowUs);
  const head = entry && storedHead.exec(entry.value);
  if (entry === null || head === null) return null;
  const stored = entry.value.slice(head[0].length, -1);
  const text = head[3] === '0' ? stored : decrypted(host.cipher, utf8(stored));
  return { pid: Number(head[1]), offset: Number(head[2]), text, version: entry.version };
}

function decrypted(cipher: PayloadCipher | null, quoted: Uint8Array): string | null {
  const bytes = decodeBase64(quoted, 1, quoted.length - 1);
  try {
    return cipher === null || bytes === undefined ? null : utf8Text(cipher.decrypt(bytes, 0, bytes.length));
  } catch {
    // The broker has another key now.
    return null;
  }
}
