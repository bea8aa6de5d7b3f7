/** Builds a sound data directory from a damaged one, which is only read. folder/repair has the steps for one shard. */

import { existsSync } from 'node:fs';
import { copyFile, link, mkdir, open, readdir, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { createHasher } from '../../codec/mod.ts';
import { inventoryOf } from '../../core/mod.ts';
import type { ObjectStore } from '../../platform/ports/mod.ts';
import { NodeDisk } from '../../platform/system/node-disk.ts';
import { readMembership } from '../folder/membership.ts';
import { DamagedLog } from '../folder/repair/damaged-log.ts';
import { type DroppedTail, describeTail } from '../folder/repair/dropped-tail.ts';
import type { Losses } from '../folder/repair/losses.ts';
import { reconcileShards } from '../folder/repair/reconcile-shards.ts';
import { RepairError } from '../folder/repair/repair-error.ts';
import { type PlannedFile, planFiles, writeFiles } from '../folder/repair/rewrite.ts';
import { type SalvagedState, salvageState } from '../folder/repair/salvage-state.ts';
import { buildSnapshot } from '../folder/snapshots.ts';
import { downgradeGuardBase, segmentFolder, segmentPath } from '../segments/segment-format.ts';
import { listSidecarCopies, listSidecars } from '../sidecars/sidecar-build.ts';
import { checkSidecar } from '../sidecars/sidecar-check.ts';
import { sidecarCopyPath, sidecarPath } from '../sidecars/sidecar-format.ts';
import { snapshotFolder } from '../snapshot-file.ts';
import { fillFolder, isInside } from './backup.ts';
import { forkHistory, markDisagreements } from './fork-history.ts';
import { missingShards, shardLocation, shardsFolder } from './shard-folders.ts';
import type { ShardRecords } from './stored-state.ts';
import type { FolderFindings } from './verify.ts';
import { verifyDataFolder } from './verify.ts';

export interface ShardRepair {
  readonly shard: number;
  readonly damage: readonly string[];
  /** Log addresses of bytes whose right value was found. */
  readonly corrected: readonly number[];
  readonly droppedTail: DroppedTail | null;
  readonly lost: Losses;
  readonly notes: string[];
}

export interface RepairReport {
  /** Empty when nothing is damaged; nothing is written then. */
  readonly shards: readonly ShardRepair[];
  readonly isClusterMember: boolean;
  /** Shards that exist, and that the directory does not hold. Missing = none. */
  readonly missingShards?: readonly number[];
  /** Present when nothing is damaged locally, and the bucket was not given. */
  readonly hasUncheckedObjects?: true;
}

interface ShardPlan {
  readonly log: DamagedLog;
  readonly salvaged: SalvagedState;
  readonly files: readonly PlannedFile[];
  readonly report: ShardRepair;
}

type Findings = FolderFindings & { readonly shard: number };

async function verifyShards(location: string, objects?: ObjectStore): Promise<Findings[]> {
  const { shards = [], ...first } = await verifyDataFolder(location, objects);
  return [{ ...first, shard: 0 }, ...shards];
}

function damageOf({ log, problems }: Findings): string[] {
  // After damage to the log, entries that fail to replay are only its consequence.
  const independent = problems.filter((text) => log.damage.length === 0 || !text.startsWith('entry '));
  return [
    ...log.damage.map(({ segment, address, reason }) => `${segment} at address ${address}: ${reason}`),
    ...independent,
  ];
}

function headsOf({ log }: Findings): string[] {
  return log.segments.filter(({ isTiered }) => isTiered).map(({ path }) => path);
}

async function planShard(location: string, findings: Findings, objects: ObjectStore | undefined): Promise<ShardPlan> {
  const { shard } = findings;
  if (objects === undefined && headsOf(findings).length > 0) {
    throw new RepairError('older messages are in a bucket, and a repair must read them: pass its --tier-url');
  }
  const damagedPaths = findings.log.damage.map(({ segment }) => segment);
  const log = await DamagedLog.open(
    new NodeDisk(shardLocation(location, shard)),
    await createHasher(0, 0),
    damagedPaths,
  );
  const salvaged = await salvageState(log);
  if (objects !== undefined) log.bucket = { objects, ranges: salvaged.state.tier.ranges };
  const lost: Losses = { messages: [], other: [] };
  const files = await planFiles(log, salvaged, lost);
  for (const { base, end, contents } of files) if (contents !== null) salvaged.state.tier.markLost(base, end);
  // A write that a crash cut short was never acknowledged.
  const isTorn = findings.log.unfinishedBytes > 0 && findings.log.tail === salvaged.address;
  const droppedTail = isTorn ? null : await describeTail(log, salvaged, lost);
  const heads = headsOf(findings);
  const isNoneFound = heads.length > 0 && heads.every((path) => damagedPaths.includes(path));
  const notes = isNoneFound
    ? ['no object of this shard is intact: check --tier-url before you accept these losses']
    : [];
  const report = { shard, damage: damageOf(findings), corrected: log.correctedAddresses, droppedTail, lost, notes };
  return { log, salvaged, files, report };
}

/** Copies a file or a directory, durably and with its permissions. */
async function copy(from: string, to: string): Promise<void> {
  const found = await stat(from);
  if (found.isDirectory()) {
    await mkdir(to, { mode: found.mode });
    for (const name of await readdir(from)) await copy(join(from, name), join(to, name));
  } else await copyFile(from, to);
  const handle = await open(to);
  await handle.sync().finally(() => handle.close());
}

/** Beside the log: issued tokens, metrics history, and the mark that keeps a repaired member out of its cluster. */
const carriedNames = ['tokens', 'series', 'cluster.json'];
/** No broker starts without the snapshots, so they are moved into place last. */
const moveOrder = [segmentFolder, shardsFolder, ...carriedNames, snapshotFolder];

async function writeShard({ log, salvaged, files }: ShardPlan, target: NodeDisk): Promise<void> {
  const { disk, hasher } = log;
  const ends = (path: string): [string, string] => [join(disk.location, path), join(target.location, path)];
  const exists = (path: string): boolean => existsSync(join(disk.location, path));
  // Sealed files never change, so both directories can share them.
  const share = (path: string): Promise<void> => link(...ends(path)).catch(() => copy(...ends(path)));
  for (const folder of [segmentFolder, snapshotFolder]) await target.makeFolder(folder);
  const kept = files.filter(({ contents }) => contents === null);
  for (const { path } of kept) await share(path);
  for (const base of new Set([...(await listSidecars(disk)), ...(await listSidecarCopies(disk))])) {
    if (!kept.some((file) => file.base <= base && base < file.end)) continue;
    for (const sidecar of [sidecarPath(base), sidecarCopyPath(base)].filter(exists)) {
      if ((await checkSidecar(disk, hasher, base, sidecar)) === undefined) await share(sidecar);
    }
  }
  for (const name of [...carriedNames, segmentPath(downgradeGuardBase)].filter(exists)) await copy(...ends(name));
  await writeFiles(log, salvaged, files, target);
  await forkHistory(target);
  // The new packs depend on a snapshot, so there must be a second one.
  await buildSnapshot(target, salvaged.sequence + 1, () => undefined);
  await target.syncFolder('');
}

/**
 * Reports what a repair loses and, with a `target`, writes the repaired directory there: completely and verified, or not at
 * all. Rejects when a broker is running on the source.
 */
export async function repairDataFolder(
  dataFolder: string,
  target?: string,
  objects?: ObjectStore,
): Promise<RepairReport> {
  const source = new NodeDisk(dataFolder);
  if (target !== undefined && isInside(resolve(target), source.location)) {
    throw new RepairError(`${target} is inside the data directory: name a new directory outside it`);
  }
  const lock = await source.lock().catch((error: NodeJS.ErrnoException) => {
    // A failing disk is often remounted read-only, and then no broker writes to it.
    if (error.code !== 'EROFS') throw error;
  });
  try {
    const membership = await readMembership(source);
    const isClusterMember = membership !== null && membership.isForked !== true;
    const findings = await verifyShards(source.location, objects);
    if (findings.flatMap(damageOf).length === 0) {
      const isUnchecked = objects === undefined && findings.some((each) => headsOf(each).length > 0);
      return {
        shards: [],
        isClusterMember,
        ...(await lackOf(source.location)),
        ...(isUnchecked ? { hasUncheckedObjects: true as const } : {}),
      };
    }
    const plans: ShardPlan[] = [];
    for (const each of findings) {
      if (each.log.tail > 0 || damageOf(each).length > 0) plans.push(await planShard(source.location, each, objects));
    }
    reconcileShards(
      new Map(
        plans.map(({ salvaged: { state }, report: { shard, droppedTail, notes } }) => [
          shard,
          { state, notes, isTruncated: droppedTail !== null },
        ]),
      ),
    );
    if (target !== undefined)
      await fillFolder(resolve(target), ({ location }) => writeShards(plans, location), moveOrder);
    const shards = plans
      .map(({ report }) => report)
      .filter(
        ({ damage, droppedTail, lost }) =>
          damage.length + lost.messages.length + lost.other.length > 0 || droppedTail !== null,
      );
    const first = plans.find(({ report }) => report.shard === 0)?.salvaged.state;
    return { shards, isClusterMember, ...(await lackOf(source.location, first)) };
  } finally {
    await lock?.release();
  }
}

async function lackOf(location: string, first?: ShardRecords): Promise<Pick<RepairReport, 'missingShards'>> {
  const missing = await missingShards(location, first);
  return missing.length === 0 ? {} : { missingShards: missing };
}

async function writeShards(plans: readonly ShardPlan[], location: string): Promise<void> {
  for (const plan of plans) await writeShard(plan, new NodeDisk(shardLocation(location, plan.report.shard)));
  const inventories = new Map(plans.map(({ report, salvaged }) => [report.shard, inventoryOf(salvaged.state, true)]));
  if (inventories.has(0) && (await missingShards(location)).length === 0)
    await markDisagreements(new NodeDisk(location), inventories);
  const left = (await verifyShards(location)).flatMap(damageOf);
  if (left.length > 0) throw new RepairError(`the repaired directory fails verification: ${left.join('; ')}`);
}
