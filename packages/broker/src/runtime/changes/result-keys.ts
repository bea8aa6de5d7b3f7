/** Writes and reads the keys that hold results and progress; core/decisions/results.ts names them. */

import { decodeBase64 } from '../../codec/mod.ts';
import {
  type DecisionContext,
  emitKv,
  isErased,
  isLive,
  keysQuotaRefusal,
  kvOffRefusal,
  kvPlace,
  missingKeyRefusal,
  type OriginPlace,
  type Place,
  PlannedKeys,
  type Reference,
  type Refusal,
  type ResultKey,
  referenceKey,
  type Subscription,
  supersededKey,
} from '../../core/mod.ts';
import type { PayloadCipher } from '../../platform/ports/mod.ts';
import { decrypted } from '../loop/sealed-journal.ts';
import type { Session } from '../loop/session.ts';
import { utf8, utf8Text } from '../loop/text.ts';
import { storageFull } from './storage-refusals.ts';

/** A result or a progress report, with the place at which its group read the message. */
export interface StoredResult extends Place {
  /** JSON text; null = it cannot be decrypted. */
  readonly text: string | null;
  readonly version: number;
}

/** The stored value is `[pid,offset,0,JSON]`, or `[pid,offset,1,"base64"]` if it is encrypted. */
const storedHead = /^\[(\d+),(\d+),([01]),/;

const erased: Refusal = { ok: false, code: 'conflict', message: 'the message was erased' };

/** For a link, the message that has its payload; null for other messages. Undefined = that must be loaded. */
export function foreignOrigin({ state, ids }: DecisionContext, { pid, offset }: Place): OriginPlace | null | undefined {
  const slot = state.slotOf(pid);
  const { origins, base, group } = state.queueOfSlot(slot);
  // The links of a filtered group to its own queue are in the partition of the same name.
  if (origins.every((origin) => group !== null && origin === base) || !isLive(state, pid, offset, 1)) return null;
  const facts = ids.record(slot, pid, offset);
  return facts && (facts.origin?.originPid ? facts.origin : null);
}

/** Plans the key by which erasing the partition of a link's payload finds `key`. */
function planReference(
  context: DecisionContext,
  planned: PlannedKeys,
  subscription: Subscription,
  key: ResultKey,
  link: Place,
  expiresUs: number,
): Refusal | null {
  const { state, tenant } = context;
  const origin = foreignOrigin(context, link);
  if (isErased(state, link.pid, link.offset, origin)) return erased;
  if (!origin) return null;
  const slot = state.slotOf(origin.originPid);
  const name = referenceKey(state.queueOfSlot(slot), state.partitions.nameText(slot), subscription, link);
  const place = kvPlace(tenant, name.namespace, name.key);
  const known = planned.find(context, place);
  const superseded = supersededKey(subscription, state.partitions.nameText(state.slotOf(link.pid)), link);
  const [, , ...keys]: Reference = known === null ? [0, 0, superseded] : JSON.parse(known.value);
  if (!keys.some((each) => each.namespace === key.namespace && each.key === key.key)) keys.push(key);
  const value = JSON.stringify([link.pid, link.offset, ...keys] satisfies Reference);
  planned.write(context, name, place, value, Math.max(expiresUs, known?.expiresUs ?? 0));
  return null;
}

/** Returns the version of the key. The caller has loaded the message's `foreignOrigin`. */
export function writeResult(
  { context, host }: Session,
  subscription: Subscription,
  key: ResultKey,
  { pid, offset, text, ttlSeconds }: Place & { readonly text: string; readonly ttlSeconds: number },
): number | Refusal {
  const refusal = host.isDiskFull() ? { ...storageFull, message: 'storage is full' } : kvOffRefusal(context);
  if (refusal !== null) return refusal;
  const lacksKey = missingKeyRefusal(context.state, subscription.queue);
  if (lacksKey !== null) return lacksKey;
  const planned = new PlannedKeys();
  const place = kvPlace(context.tenant, key.namespace, key.key);
  const ttlUs = ttlSeconds * 1e6;
  const version = planned.write(context, key, place, `[${pid},${offset},0,${text}]`, context.nowUs + ttlUs);
  const refused =
    planReference(context, planned, subscription, key, { pid, offset }, context.nowUs + ttlUs) ??
    keysQuotaRefusal(context, planned);
  if (refused !== null) return refused;
  emitKv(context, planned);
  return version;
}

export function readResult({ context, host, state }: Session, { namespace, key }: ResultKey): StoredResult | null {
  const entry = state.kv.find(kvPlace(context.tenant, namespace, key), context.nowUs);
  const head = entry && storedHead.exec(entry.value);
  if (entry === null || head === null) return null;
  const stored = entry.value.slice(head[0].length, -1);
  const text = head[3] === '0' ? stored : decryptedText(host.cipher, utf8(stored));
  return { pid: Number(head[1]), offset: Number(head[2]), text, version: entry.version };
}

function decryptedText(cipher: PayloadCipher | null, quoted: Uint8Array): string | null {
  const bytes = decodeBase64(quoted, 1, quoted.length - 1);
  const clear = bytes && decrypted(cipher, bytes);
  return clear ? utf8Text(clear) : null;
}
