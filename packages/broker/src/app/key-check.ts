/**
 * Keeps a standalone broker from mixing encryption keys in one data directory. The retained data decides whether a key fits.
 * The fingerprint of the last accepted key only saves that search.
 */
import { createHmac } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { BrokerIdentity } from '../core/mod.ts';
import type { BrokerConfig } from '../platform/config/mod.ts';
import type { PayloadCipher } from '../platform/ports/mod.ts';
import { NodeDisk } from '../platform/system/node-disk.ts';
import { SystemClock } from '../platform/system/system-clock.ts';
import { SystemRandom } from '../platform/system/system-random.ts';
import { SystemScheduler } from '../platform/system/system-scheduler.ts';
import { encryptedPayloads } from '../runtime/mod.ts';
import { holdsLog, listShards, shardLocation } from '../storage/backup/shard-folders.ts';
import { openDataFolder } from '../storage/folder/open-folder.ts';
import type { Say } from '../storage/folder/snapshots.ts';
import { replaceFile } from '../storage/replace-file.ts';
import { ReservedDisk } from '../storage/reserve.ts';
import { cipherOf, folderOptions } from './shards/shard-options.ts';
import { tierOf } from './tier.ts';
import { WorkerBackground } from './worker-background.ts';

const fingerprintFile = 'key-fingerprint';

/** Identifies a key without revealing it; '' = no key. */
export function fingerprintOf(key: BrokerConfig['encryptionKey']): string {
  return key === null ? '' : createHmac('sha256', key).update('key of a cluster').digest('hex').slice(0, 16);
}

class WrongKey extends Error {
  override readonly name = 'WrongKey';
  readonly code = 'EWRONGKEY';
}

/** Rejects when the directory retains encrypted data and the key decrypts none of it, in any shard. */
export async function refuseWrongKey(location: string, config: BrokerConfig, log: Say): Promise<void> {
  const root = new NodeDisk(location);
  if (config.encryptionKey === null || config.cluster.length > 0) return;
  if ((await isRemembered(root, config)) || !(await holdsLog(root))) return;
  const lock = await root.lock();
  await checkKey(root, config, log).finally(() => lock.release());
}

/** As `refuseWrongKey`, for a directory that the caller has locked. */
export async function checkKey(root: NodeDisk, config: BrokerConfig, log: Say): Promise<void> {
  const cipher = cipherOf(config);
  if (cipher === null) return;
  log('info', 'checking the encryption key against the retained data');
  const example = await findMismatch(root, config, cipher, log);
  if (example === null) return;
  throw new WrongKey(
    `wrong encryption key: ${config.dataFolder} holds data encrypted with another key, such as ${example}. ` +
      'Pass the original key in --encryption-key-file or LANEMQ_ENCRYPTION_KEY. If it is lost, start without a key ' +
      'and delete the encrypted data (see "Lost key" in docs/operations/security.md)',
  );
}

/** Call before anything is encrypted. A cluster member only drops the fingerprint, because its leader decides the key. */
export async function rememberKey(root: NodeDisk, config: BrokerConfig, log: Say): Promise<void> {
  const isAlone = config.cluster.length === 0;
  if (isAlone && (config.encryptionKey === null || (await isRemembered(root, config)))) return;
  if ((await root.list('')).includes(fingerprintFile)) {
    await root.remove(fingerprintFile);
    await root.syncFolder('');
  }
  if (!isAlone) return;
  // A broker must start on a full disk.
  await replaceFile(root, '', fingerprintFile, Buffer.from(fingerprintOf(config.encryptionKey))).catch((error: Error) =>
    log('warn', `cannot write ${fingerprintFile}, so the next start checks the key again: ${error.message}`),
  );
}

async function isRemembered({ location }: NodeDisk, { encryptionKey }: BrokerConfig): Promise<boolean> {
  return (await readFile(join(location, fingerprintFile), 'utf8').catch(() => null)) === fingerprintOf(encryptionKey);
}

/** Describes an encrypted payload; null = there is none, or the key decrypts at least one. */
async function findMismatch(
  root: NodeDisk,
  config: BrokerConfig,
  cipher: PayloadCipher,
  log: Say,
): Promise<string | null> {
  const scheduler = new SystemScheduler();
  let example: string | null = null;
  let identity: BrokerIdentity | undefined;
  for (const shard of await listShards(root)) {
    const disk = new NodeDisk(shardLocation(root.location, shard));
    if (!(await holdsLog(disk))) continue;
    const say: Say = (level, text) => log(level, shard === 0 ? text : `shard ${shard}: ${text}`);
    const background = new WorkerBackground(disk, (text) => say('warn', text));
    const tier = await tierOf(config, say);
    try {
      const store = await openDataFolder({
        tier,
        ...folderOptions(config, false),
        ...(identity === undefined ? {} : { identity: { ...identity, shard } }),
        disk: new ReservedDisk(disk),
        scheduler,
        clock: new SystemClock(),
        random: new SystemRandom(),
        background,
        log: say,
      });
      try {
        identity ??= store.state.identity;
        for await (const { kind, owner, bytes } of encryptedPayloads(store, scheduler)) {
          if (decrypts(cipher, bytes)) return null;
          const place = `${kind === 'key' ? 'namespace' : 'queue'} ${owner.name}`;
          example ??= `a ${kind} of ${place} (tenant ${store.state.tenants.of(owner.tenant).name})`;
        }
      } finally {
        await store.abandon();
      }
    } finally {
      await background.close();
      await tier?.objects.close();
    }
  }
  return example;
}

function decrypts(cipher: PayloadCipher, bytes: Uint8Array): boolean {
  try {
    cipher.decrypt(bytes, 0, bytes.length);
    return true;
  } catch {
    return false;
  }
}
