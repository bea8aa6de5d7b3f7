/** Offline checks of a whole data directory. */

import { resolve } from 'node:path';
import { createHasher } from '../../codec/mod.ts';
import type { ObjectStore } from '../../platform/ports/mod.ts';
import { NodeDisk } from '../../platform/system/node-disk.ts';
import { hashState } from '../folder/snapshots.ts';
import { StateReplay } from '../folder/state-replay.ts';
import type { LogReport } from '../offline.ts';
import { inspectLog, verifyLog } from '../offline.ts';
import { listSidecarCopies, listSidecars } from '../sidecars/sidecar-build.ts';
import { checkSidecar } from '../sidecars/sidecar-check.ts';
import { sidecarCopyPath, sidecarPath } from '../sidecars/sidecar-format.ts';
import { findSnapshots } from '../snapshot-file.ts';
import { missingFiles, readManifest } from './backup-manifest.ts';
import type { WithShards } from './shard-folders.ts';
import { holdsShard, missingShards, reportOnShards } from './shard-folders.ts';
import { checkObjects } from './tiered-folder.ts';

/**
 * The first name that makes a folder count as not empty. `lost+found` and names that begin with a dot, which file systems
 * and tools create everywhere, do not count.
 */
export function strangerAmong(names: readonly string[]): string | undefined {
  return names.find((name) => !name.startsWith('.') && name !== 'lost+found');
}

/** Reports what the logs of a data folder hold, damaged or not. Changes nothing. */
export async function inspectDataFolder(folder: string): Promise<WithShards<LogReport>> {
  const hasher = await createHasher(0, 0);
  return reportOnShards(resolve(folder), (location) => inspectLog(new NodeDisk(location), hasher));
}

export interface FolderFindings {
  readonly log: LogReport;
  readonly problems: readonly string[];
  readonly stateHash: string;
}

/**
 * Checks every checksum of logs, sidecars and snapshots, replays the whole logs into states, and compares a backup with its
 * manifest. Changes nothing.
 *
 * @param objects the bucket, if its objects are to be checked too
 */
export async function verifyDataFolder(
  folder: string,
  objects?: ObjectStore,
): Promise<WithShards<FolderFindings> & { readonly missingShards?: readonly number[] }> {
  const findings = await reportOnShards(resolve(folder), (location) => verifyShard(location, objects));
  // An entry that cannot be replayed is among the findings.
  const missing = await missingShards(resolve(folder)).catch((error: unknown) => {
    if (findings.problems.length + findings.log.damage.length === 0) throw error;
    return [];
  });
  return missing.length === 0 ? findings : { ...findings, missingShards: missing };
}

async function verifyShard(location: string, objects: ObjectStore | undefined): Promise<FolderFindings> {
  const disk = new NodeDisk(location);
  const hasher = await createHasher(0, 0);
  const problems: string[] = [];
  const replay = await StateReplay.over(disk, hasher);
  let readable = true;
  const log = await verifyLog(disk, hasher, (header, bytes, view, from, to) => {
    if (!readable) return;
    try {
      replay.visit(header, bytes, view, from, to);
    } catch (error) {
      // Later entries would only repeat the first fault.
      readable = false;
      problems.push(`entry ${header.sequence}: ${(error as Error).message}`);
    }
  });
  for await (const found of findSnapshots(disk, hasher)) {
    if (found instanceof Error) problems.push(found.message);
    else if (found.meta.sequence > log.lastSequence) {
      problems.push(`${found.path} holds entries up to ${found.meta.sequence}, the log ends at ${log.lastSequence}`);
    }
  }
  const sidecars = [
    ...(await listSidecars(disk)).map((base) => ({ base, path: sidecarPath(base) })),
    ...(await listSidecarCopies(disk)).map((base) => ({ base, path: sidecarCopyPath(base) })),
  ];
  for (const { base, path } of sidecars) {
    const damage = await checkSidecar(disk, hasher, base, path);
    if (damage !== undefined) problems.push(damage.message);
  }
  const manifest = await readManifest(disk.location);
  if (manifest !== null) problems.push(...(await missingFiles(disk.location, manifest)).map(({ text }) => text));
  for (const shard of manifest?.shards ?? []) {
    if (!(await holdsShard(location, shard))) problems.push(`shard ${shard} of the backup is missing`);
  }
  const damage = [...log.damage, ...(objects === undefined ? [] : await checkObjects(disk, objects))];
  return { log: { ...log, damage }, problems, stateHash: await hashState(replay.state) };
}
