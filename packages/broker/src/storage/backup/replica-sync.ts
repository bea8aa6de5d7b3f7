/**
 * `replica.json` tells `lanemq backup` how current a cluster member's data directory is. A cluster acknowledges a write when NATS has it; every
 * member's disk, the leader's too, gets it later, or never if the member is cut off. The file exists from a member's start to its clean stop.
 */
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Disk, type Scheduler, type SharedLog, tickMs } from '../../platform/ports/mod.ts';
import type { NodeDisk } from '../../platform/system/node-disk.ts';
import { readMembership } from '../folder/membership.ts';
import { replaceFile } from '../replace-file.ts';
import { BackupError } from './backup-manifest.ts';
import type { CopyWatcher } from './folder-copy.ts';

export const replicaFile = 'replica.json';

const pollMs = 250;
const pauseMs = 2000;
/** Time that a backup gives a member to catch up. */
const catchUpMs = 20_000;
/** An idle shard confirms that it is in sync only with a stored heartbeat, so that can take two of their intervals longer. */
const idleCatchUpMs = 40_000;

interface ReplicaSync {
  /** The directory has every write that was acknowledged before this time of the machine's clock; 0 = unknown. */
  readonly syncedAtMs: number;
}

/** Keeps the file of a locked directory current until the signal fires, then removes it. Never rejects. */
export async function reportSync(
  member: {
    readonly progress: { readonly place: number; readonly sequence: number };
    readonly store: { readonly log: { readonly storedSequence: number } } | null;
  },
  shared: SharedLog,
  disk: Disk,
  scheduler: Scheduler,
  signal: AbortSignal,
): Promise<void> {
  let abortWait = (): void => undefined;
  signal.addEventListener('abort', () => abortWait());
  const wait = (ms: number): Promise<void> =>
    new Promise((resolve, reject) => {
      signal.throwIfAborted();
      abortWait = () => reject(signal.reason);
      scheduler.after(ms, resolve, 'coarse');
    });
  const write = (sync: ReplicaSync): Promise<void> =>
    replaceFile(disk, '', replicaFile, Buffer.from(JSON.stringify(sync)));
  const confirm = async (): Promise<void> => {
    const syncedAtMs = Date.now();
    const { last } = await shared.ends();
    // A NATS server without a quorum may report an old end, but delivers nothing after it.
    while (member.progress.place <= last) await wait(tickMs);
    const { sequence } = member.progress;
    while ((member.store?.log.storedSequence ?? 0) < sequence) await wait(tickMs);
    await write({ syncedAtMs });
  };
  // The member reports failures of NATS and of the disk. Here they leave the file stale, which fails backups.
  const ignore = (): void => undefined;
  await write({ syncedAtMs: 0 }).catch(ignore);
  while (!signal.aborted) {
    await confirm().catch(ignore);
    await wait(pauseMs).catch(ignore);
  }
  await disk.remove(replicaFile).catch(ignore);
}

/** True for a shard's directory that has not left its cluster. One that has diverged is marked as forked while its member still runs. */
export async function isMember(disk: Disk): Promise<boolean> {
  const membership = await readMembership(disk);
  return membership !== null && (membership.isForked !== true || (await disk.list('')).includes(replicaFile));
}

/** Removes the file that a crashed member has left. */
export function forgetSync({ location }: Disk): Promise<void> {
  return rm(join(location, replicaFile), { force: true });
}

/** Waits until a shard's directory has every write that was acknowledged before `sinceMs`. Rejects with BackupError when it does not catch up. */
export async function awaitSync(disk: NodeDisk, shard: number, sinceMs: number, watcher: CopyWatcher): Promise<void> {
  const deadlineMs = performance.now() + (shard === 0 ? catchUpMs : idleCatchUpMs);
  for (let sync = await readSync(disk); sync !== null; sync = await readSync(disk)) {
    // A time in the future was written before the clock was set back.
    if (sync.syncedAtMs > sinceMs && sync.syncedAtMs <= Date.now()) return;
    if (performance.now() > deadlineMs) {
      const since = sync.syncedAtMs === 0 ? 'it started' : new Date(sync.syncedAtMs).toISOString();
      throw new BackupError(
        `the member on ${disk.location} has not been in sync with its cluster since ${since}, so acknowledged messages may be missing: back up another member, or pass --allow-stale`,
      );
    }
    watcher.status('waiting for the member to catch up with its cluster');
    await sleep(pollMs);
    watcher.signal.throwIfAborted();
  }
  const membership = await readMembership(disk);
  if (membership !== null && membership.isForked !== true)
    watcher.warn(
      `the cluster member on ${disk.location} is stopped or runs an older release: the backup lacks whatever that member has not replicated`,
    );
}

/** The time before which a member's directory has every acknowledged write; 0 = unknown, as when it is stopped. */
export async function lastSyncMs(disk: Disk): Promise<number> {
  const { syncedAtMs = 0 } = (await readSync(disk)) ?? {};
  return syncedAtMs > Date.now() ? 0 : syncedAtMs;
}

async function readSync({ location }: Disk): Promise<ReplicaSync | null> {
  try {
    return JSON.parse(await readFile(join(location, replicaFile), 'utf8')) as ReplicaSync;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
}
