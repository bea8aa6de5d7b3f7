/** What happens to a data directory before it is opened: migration, and the checks that refuse a wrong one. */
import { createHasher } from '../codec/mod.ts';
import type { BrokerConfig } from '../platform/config/mod.ts';
import { NodeDisk } from '../platform/system/node-disk.ts';
import { manifestName } from '../storage/backup/backup-manifest.ts';
import { canRejoinCluster, leaveCluster } from '../storage/backup/fork-history.ts';
import { holdsLog, refuseFewerShards, refuseMissingShards } from '../storage/backup/shard-folders.ts';
import { strangerAmong } from '../storage/backup/verify.ts';
import type { Say } from '../storage/folder/snapshots.ts';
import { needsMigration } from '../storage/segments/legacy-layout.ts';
import { checkKey, refuseWrongKey } from './key-check.ts';

export async function prepareFolder(location: string, config: BrokerConfig, say: Say): Promise<void> {
  const disk = new NodeDisk(location);
  if (await needsMigration(disk, await createHasher(0, 0))) {
    const { migrateDataFolder } = await import('../storage/migration/migrate.ts');
    await migrateDataFolder(location, say, undefined, (staged) => checkKey(staged, config, say));
  }
  if (config.newLog === 'refused' && !(await holdsLog(disk))) throw new NoLog(location);
  await disk.makeFolder('');
  await refuseForeignFolder(disk);
  await refuseFewerShards(disk, config.shards);
  // A new first shard would take the tenants of the others for deleted. A first shard with a log is checked when it is open.
  if (config.cluster.length === 0 && !(await holdsLog(disk))) await refuseMissingShards(location);
  await refuseWrongKey(location, config, say);
  if (config.cluster.length > 0) return;
  if (config.leaveCluster === 'refused' && (await canRejoinCluster(location))) throw new MemberServedAlone(location);
  if (await leaveCluster(location)) say('info', `${location} has left its cluster, and cannot rejoin it`);
}

/**
 * Refuses a folder that holds foreign files, which was probably named by mistake, and a backup, which a broker would make
 * useless by writing to it.
 */
async function refuseForeignFolder(disk: NodeDisk): Promise<void> {
  const names = await disk.list('');
  if (names.includes(manifestName)) throw new BackupServed(disk.location);
  if (names.some((name) => ownNames.has(name))) return;
  const foreign = strangerAmong(names);
  if (foreign === undefined) return;
  throw new ForeignFolder(disk.location, foreign);
}

class NoLog extends Error {
  readonly code = 'ENOLOG';

  constructor(location: string) {
    super(
      `${location} holds no log, and --new-log is refused: mount the volume that holds it, or allow a new log for this one start`,
    );
    this.name = 'NoLog';
  }
}

class MemberServedAlone extends Error {
  readonly code = 'ECLUSTERMEMBER';

  constructor(location: string) {
    super(
      `${location} belongs to a cluster: start the broker with --cluster. To serve it alone, after which it can never ` +
        'rejoin, pass --leave-cluster allowed',
    );
    this.name = 'MemberServedAlone';
  }
}

class ForeignFolder extends Error {
  readonly code = 'EFOREIGNFOLDER';

  constructor(location: string, found: string) {
    super(
      `${location} is not empty (it holds ${found}) and is not a LaneMQ data directory: name an empty or a new ` +
        'one with --data',
    );
    this.name = 'ForeignFolder';
  }
}

class BackupServed extends Error {
  readonly code = 'EBACKUPSERVED';

  constructor(location: string) {
    super(`${location} is a backup, and a broker would change it`);
    this.name = 'BackupServed';
  }
}

/** Every data folder has at least one of these from its first start on. */
const ownNames: ReadonlySet<string> = new Set(['lock', 'segments']);
