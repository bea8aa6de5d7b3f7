/**
 * Forks the history of a data directory whose log may end before what clients have seen: a restored backup, a repaired log, or a
 * replica that leaves its cluster. The lost entries handed out versions, fencing tokens and partition ids. One appended record moves
 * these counters past them.
 */

import { createHasher } from '../../codec/mod.ts';
import {
  type BrokerState,
  missingPlacements,
  nextPlacement,
  type PlacementInventory,
  raiseFormat,
} from '../../core/mod.ts';
import type { Disk } from '../../platform/ports/mod.ts';
import { NodeDisk } from '../../platform/system/node-disk.ts';
import { SystemRandom } from '../../platform/system/system-random.ts';
import { SystemScheduler } from '../../platform/system/system-scheduler.ts';
import { DraftJournal } from '../../runtime/mod.ts';
import { drawName, readMembership, writeMembership } from '../folder/membership.ts';
import { Replay } from '../folder/replay.ts';
import { newestState, roomForRows } from '../folder/snapshots.ts';
import { SoloLog } from '../log/solo-log.ts';
import { forgetSync, isMember } from './replica-sync.ts';
import { holdsLog, listShards, refuseMissingShards, shardLocation } from './shard-folders.ts';

/** A fork skips between one and two times this many partition ids. A shard has ids for about 2,700 forks. */
const skippedPids = 2 ** 24;

/**
 * Forks the log of one shard, which no broker may have open. A cluster member's directory cannot rejoin its cluster afterwards.
 * @param takesOver the objects in the bucket may be deleted, because the original is gone
 */
export async function forkHistory(disk: Disk, takesOver = false): Promise<void> {
  const fork = (write: DraftJournal['write'], state: BrokerState): void => {
    raiseFormat({ state, journal: write });
    write.forked({ ...countersAfterFork(state), history: new SystemRandom().integer(2 ** 32) });
    if (!takesOver || !state.tier.isUsed) return;
    write.tierClaimed({ history: drawName(new SystemRandom()), tokens: [], takesOver, stampUs: state.lastStampUs });
  };
  if (await holdsLog(disk)) await appendOffline(disk, fork);
  const membership = await readMembership(disk);
  if (membership !== null) await writeMembership(disk, { ...membership, isForked: true });
  await forgetSync(disk);
}

/** True if a shard of the data directory belongs to a cluster and has not been forked. */
export async function canRejoinCluster(dataFolder: string): Promise<boolean> {
  for (const shard of await listShards(new NodeDisk(dataFolder))) {
    const membership = await readMembership(new NodeDisk(shardLocation(dataFolder, shard)));
    if (membership !== null && membership.isForked !== true) return true;
  }
  return false;
}

/** Forks every shard of a data directory that still belongs to a cluster. Resolves with false when none does. Rejects if it lacks a shard. */
export async function leaveCluster(dataFolder: string): Promise<boolean> {
  const root = new NodeDisk(dataFolder);
  const members: NodeDisk[] = [];
  for (const shard of await listShards(root)) {
    const disk = new NodeDisk(shardLocation(dataFolder, shard));
    if (await isMember(disk)) members.push(disk);
  }
  if (members.length === 0) return false;
  const lock = await root.lock();
  try {
    await refuseMissingShards(dataFolder);
    for (const disk of members) await forkHistory(disk);
  } finally {
    await lock.release();
  }
  return true;
}

/**
 * Marks the spread queues on which the shards disagree, for the first leader to resolve. A standalone broker finds missing parts
 * by itself, but the brokers of a cluster route from their first moment. Resolves with false when all agree.
 */
export async function markDisagreements(
  first: Disk,
  inventories: ReadonlyMap<number, PlacementInventory>,
): Promise<boolean> {
  const length = Math.max(...inventories.keys()) + 1;
  const records = missingPlacements(
    Array.from({ length }, (_, shard) => inventories.get(shard) ?? { tenants: [], parts: [] }),
  );
  if (records.length === 0) return false;
  await appendOffline(first, (write, state) => {
    for (const record of records) write.placement(nextPlacement(state, record));
  });
  return true;
}

/** Appends one entry to a log that no broker has open. */
async function appendOffline(
  disk: Disk,
  emit: (write: DraftJournal['write'], state: BrokerState) => void,
): Promise<void> {
  const checksum = await createHasher(0, 0);
  const log = await SoloLog.open({ disk, checksum, scheduler: new SystemScheduler() });
  try {
    const { state, address } = await newestState(disk, checksum, () => undefined, roomForRows);
    const replay = new Replay(state);
    await log.replay(address, (header, bytes, view, from, to) => replay.apply(header, bytes, view, from, to));
    if (!state.exists) return;
    const journal = new DraftJournal(log.draft, state, checksum);
    emit(journal.write, state);
    log.seal({ stampUs: state.lastStampUs, digest: journal.digestBefore, recordCount: journal.recordCount });
  } finally {
    await log.close();
  }
}

/** Neither counter depends on the log alone, because one backup can be restored many times. */
function countersAfterFork({ kv, lastStampUs, nextPid }: BrokerState): { nextKvVersion: number; nextPid: number } {
  return {
    // A shard writes less than one key per microsecond, so no earlier history has overtaken the clock.
    nextKvVersion: Math.max(Date.now() * 1000, lastStampUs, kv.nextVersion + 1),
    nextPid: nextPid + skippedPids + new SystemRandom().integer(skippedPids),
  };
}
