/**
 * Migrates a data directory with the legacy layout in place. No file of the original is changed or removed.
 *
 *   1. The converted directory is written to `migration.tmp/` and verified.
 *   2. `segments/` moves to `pre-migration/`. This rename commits the migration.
 *   3. `snapshots/` follows, and the converted files move into place.
 *
 * After a crash before the commit the next run starts over; after it, the next run finishes step 3.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { createHasher, type Hasher } from '../../codec/mod.ts';
import { NodeDisk } from '../../platform/system/node-disk.ts';
import { hashState, type Say } from '../folder/snapshots.ts';
import { hasLegacyLayout, migrationFolder, needsMigration } from '../segments/legacy-layout.ts';
import { segmentFolder } from '../segments/segment-format.ts';
import { snapshotFolder } from '../snapshot-file.ts';
import { convert } from './convert.ts';
import { LegacyLog } from './legacy-log.ts';
import { verifyConverted } from './verify.ts';

const originalFolder = 'pre-migration';

/**
 * Resolves false when there is nothing to migrate. Rejects as `Disk.lock` does, and with code EMIGRATION.
 *
 * @param packBytes size of the packed segments that it writes
 * @param check gets the converted directory before the commit, and cancels the migration by rejecting
 */
export async function migrateDataFolder(
  folder: string,
  log: Say,
  packBytes = 32 * 1024 * 1024,
  check?: (staged: NodeDisk) => Promise<void>,
): Promise<boolean> {
  const disk = new NodeDisk(folder);
  const hasher = await createHasher(0, 0);
  if (!(await needsMigration(disk, hasher))) return false;
  const lock = await disk.lock();
  try {
    if (await hasLegacyLayout(disk, hasher)) {
      const staged = await stage(disk, hasher, packBytes, log);
      await check?.(staged).catch(async (error: unknown) => {
        await removeStaged(disk);
        throw error;
      });
      await disk.makeFolder(originalFolder);
      await move(disk, segmentFolder, '', originalFolder);
    }
    await install(disk);
  } finally {
    await lock.release();
  }
  const original = join(disk.location, originalFolder);
  log('info', `migration finished; the original files are in ${original}: delete it once you need no rollback`);
  return true;
}

async function stage(disk: NodeDisk, hasher: Hasher, packBytes: number, log: Say): Promise<NodeDisk> {
  if ((await disk.list(originalFolder)).length > 0) {
    throw new MigrationFailed(disk, `${originalFolder}/ holds the files of an earlier migration: move it away first`);
  }
  log('info', `migrating ${disk.location} from the log layout of an earlier release`);
  await removeStaged(disk);
  const target = new NodeDisk(join(disk.location, migrationFolder), join(disk.root, migrationFolder));
  try {
    const stateHash = await convert(await LegacyLog.open(disk, hasher), target, packBytes, log).then(hashState);
    const { queues, partitions, messages } = (await verifyConverted(target, hasher, stateHash)).tenants.default;
    log('info', `verified ${queues} queues and tables, ${partitions} partitions, ${messages} messages`);
    return target;
  } catch (error) {
    await removeStaged(disk);
    throw new MigrationFailed(disk, (error as Error).message, { cause: error });
  }
}

async function install(disk: NodeDisk): Promise<void> {
  const staged = await disk.list(migrationFolder);
  const present = await disk.list('');
  const isCommitted = (await disk.list(originalFolder)).includes(segmentFolder) && !present.includes(segmentFolder);
  if (staged.length > 0 && !isCommitted) {
    throw new MigrationFailed(disk, `${migrationFolder}/ does not belong to the log beside it: move one of them away`);
  }
  if (staged.includes(snapshotFolder)) {
    if (present.includes(snapshotFolder)) await move(disk, snapshotFolder, '', originalFolder);
    await move(disk, snapshotFolder, migrationFolder, '');
  }
  if (staged.includes(segmentFolder)) await move(disk, segmentFolder, migrationFolder, '');
  await removeStaged(disk);
}

async function move(disk: NodeDisk, name: string, from: string, to: string): Promise<void> {
  disk.assertHeld();
  await disk.rename(join(from, name), join(to, name));
  await disk.syncFolder(to);
  await disk.syncFolder(from);
}

async function removeStaged(disk: NodeDisk): Promise<void> {
  await rm(join(disk.root, migrationFolder), { recursive: true, force: true });
  await disk.syncFolder('');
}

class MigrationFailed extends Error {
  readonly code = 'EMIGRATION';
  override readonly name = 'MigrationFailed';

  constructor({ location }: NodeDisk, reason: string, options?: ErrorOptions) {
    const advice = `Its data is unchanged. Fix the cause, then run \`lanemq migrate --data ${location}\`.`;
    super(`${location} cannot be migrated: ${reason}. ${advice}`, options);
  }
}
