/**
 * The composition root: builds the adapters, connects them to a shard and the HTTP server, starts all in order and stops
 * them in reverse order.
 */

import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { createHasher } from '../codec/mod.ts';
import { allMembersHave, awaitsMembers } from '../engine/mod.ts';
import { buildHttpServer } from '../http/mod.ts';
import type { BrokerConfig, LogLine } from '../platform/config/mod.ts';
import { version } from '../platform/config/version.ts';
import type { SharedLog } from '../platform/ports/mod.ts';
import { CronCalendar } from '../platform/system/cron-calendar.ts';
import { NodeDisk } from '../platform/system/node-disk.ts';
import { hostSources, SystemClock } from '../platform/system/system-clock.ts';
import { SystemRandom } from '../platform/system/system-random.ts';
import { SystemScheduler } from '../platform/system/system-scheduler.ts';
import { Shard } from '../runtime/mod.ts';
import { manifestName } from '../storage/backup/backup-manifest.ts';
import { leaveCluster } from '../storage/backup/fork-history.ts';
import { holdsLog, refuseFewerShards, refuseTenantsElsewhere } from '../storage/backup/shard-folders.ts';
import { strangerAmong } from '../storage/backup/verify.ts';
import { KeptFolder } from '../storage/folder/kept-folder.ts';
import type { OpenedFolder } from '../storage/folder/open-folder.ts';
import { FolderSeries } from '../storage/folder/series-file.ts';
import { ReservedDisk } from '../storage/reserve.ts';
import { needsMigration } from '../storage/segments/legacy-layout.ts';
import { type Authentication, openAuthentication } from './authentication.ts';
import type { ClusterSide } from './cluster/cluster-side.ts';
import { FurtherShards, firstShardOf } from './cluster/further-shards.ts';
import type { OpenSharedLog } from './cluster/open-shared-log.ts';
import { readDashboard } from './dashboard-files.ts';
import { checkKey, refuseWrongKey, rememberKey } from './key-check.ts';
import {
  admissionOf,
  cipherOf,
  fatalExitCode,
  folderOptions,
  httpOptions,
  readCertificate,
  shardOptions,
  threadsListen,
} from './shards/shard-options.ts';
import { ShardThreads } from './shards/shard-threads.ts';
import { tierOf } from './tier.ts';
import { WorkerBackground } from './worker-background.ts';

export { type BrokerConfig, parseConfig } from '../platform/config/mod.ts';
export { collectBuffersEarly } from '../platform/system/system-memory.ts';

export interface Broker {
  readonly url: string;
  /** Text that describes the recovered data folder. */
  readonly recovered: string;
  /** Takes the certificate files as they are now; null = the broker does not speak TLS. */
  readonly reloadCertificate: (() => Promise<void>) | null;
  stop(): Promise<void>;
}

/**
 * Opens a data folder and serves it. Rejects when the folder is in use or damaged, or the port is taken.
 * A broker that belongs to a cluster serves from the start, by passing requests on to the leader.
 *
 * @param onFailure called when the state contradicts itself or a shard's thread dies. If it returns, the broker stops by itself,
 * and `stop` rejects with the cause.
 */
export async function startBroker(
  config: BrokerConfig,
  log: (line: LogLine) => void,
  openSharedLog: OpenSharedLog = async (...input) =>
    (await import('./cluster/open-shared-log.ts')).openJetStream(...input),
  onFailure: () => void = () => process.exit(fatalExitCode),
): Promise<Broker> {
  const tls = await readCertificate(config, log);
  const location = resolve(config.dataFolder);
  const disk = new NodeDisk(location);
  const say = (level: 'info' | 'warn' | 'error', text: string): void => log({ level, text });
  if (await needsMigration(disk, await createHasher(0, 0))) {
    const { migrateDataFolder } = await import('../storage/migration/migrate.ts');
    await migrateDataFolder(location, say, undefined, (staged) => checkKey(staged, config, say));
  }
  if (config.newLog === 'refused' && !(await holdsLog(disk))) throw new NoLog(location);
  await disk.makeFolder('');
  await refuseForeignFolder(disk);
  await refuseFewerShards(disk, config.shards);
  await refuseWrongKey(location, config, say);
  if (config.cluster.length === 0 && (await leaveCluster(location)))
    say(
      'warn',
      `${location} belonged to a cluster and is served without --cluster: it can no longer rejoin that cluster`,
    );
  const background = new WorkerBackground(disk, (text) => say('warn', text));
  const isClustered = config.cluster.length > 0;
  // In a cluster, a shard continues the stamps of its previous leader instead.
  const timesUs =
    isClustered || config.shards === 1 ? null : new Float64Array(new SharedArrayBuffer(8 * config.shards));
  const clock = new SystemClock(hostSources, timesUs && { timesUs, shard: 0 });
  const failure = new AbortController();
  const fail = (error: Error, text = error.message): void => {
    if (failure.signal.aborted) return;
    say('error', `the broker is stopping because ${text}`);
    onFailure();
    failure.abort(error);
  };
  const fatal = (error: Error): void => fail(error, `its state is inconsistent: ${error.stack ?? error.message}`);
  const scheduler = new SystemScheduler(fatal);
  const cipher = cipherOf(config);
  const reserved = new ReservedDisk(disk);
  const random = new SystemRandom();
  const sharesPort = threadsListen(config);
  const instance = isClustered ? instanceOf(config) : drawnInstance();
  const folder = new KeptFolder({
    disk: reserved,
    ...folderOptions(config, isClustered),
    tier: await tierOf(config, say),
    scheduler,
    clock,
    random,
    background,
    log: say,
  });
  const commonOptions = httpOptions(config, cipher, { version, instance, log });
  const { answerMemory } = commonOptions;
  const openConnections = sharesPort ? commonOptions.openConnections : null;
  let store: OpenedFolder | null;
  let cluster: ClusterSide | null;
  let shared: SharedLog | null = null;
  let authentication: Authentication;
  let threads: ShardThreads | null = null;
  let further: FurtherShards | null = null;
  try {
    shared = isClustered ? await openSharedLog(config, 0, say) : null;
    cluster =
      shared === null
        ? null
        : new (await import('./cluster/cluster-side.ts')).ClusterSide(config, {
            shard: 0,
            beginsAs: null,
            shared,
            disk: reserved,
            dataDisk: disk,
            folder,
            clock,
            scheduler,
            random,
            plain: await createHasher(0, 0),
            fatal,
            log: say,
          });
    // A member of a cluster opens the folder by itself, and follows.
    store = cluster === null ? await folder.open() : null;
    if (store !== null) refuseTenantsElsewhere(store.state.tenants, config.shards);
    await rememberKey(disk, config, say);
    authentication = await openAuthentication(config, location, log);
    if (config.shards > 1) {
      threads = new ShardThreads({ config, location, instance, openConnections, answerMemory, timesUs, log, fail });
      if (store !== null) await threads.start(firstShardOf(store.state));
      if (cluster !== null) further = new FurtherShards(cluster, threads, log, fail);
    }
  } catch (error) {
    await shared?.close();
    await background.close();
    await folder.close();
    throw error;
  }
  const shard: Shard = new Shard(
    store,
    {
      clock,
      calendar: new CronCalendar(),
      scheduler,
      cipher,
      siblings: threads?.siblings,
      series: new FolderSeries(disk),
      reopen: () => (cluster === null ? folder.open() : cluster.member.open()),
      replica: () => cluster?.member.store?.state,
      servingChanged: () => cluster?.servingChanged(),
      hasFollowers: cluster !== null,
      clusterErasureAgeSeconds: () => cluster?.erasureAgeSeconds ?? 0,
      allMembersHave: (feature) => allMembersHave(cluster, feature),
      awaitsMembers: () => awaitsMembers(cluster),
      isDiskFull: () => folder.isDiskFull(),
      diskUsedShare: () => folder.diskUsedShare(),
      roomToCopy: () => folder.roomToCopy(),
      log: say,
      fatal,
    },
    shardOptions(config, () => further?.forTenants() ?? config.shards),
  );
  const failed = once(failure.signal, 'abort');
  failure.signal.addEventListener('abort', () => shard.halt());
  const tokens = authentication.connect(shard, cluster);
  cluster?.connect(shard, tokens);
  const http = buildHttpServer(shard, {
    ...commonOptions,
    tls,
    healthPort: config.healthPort,
    admission: admissionOf(config),
    identifier: authentication.identifier,
    trustsTenantHeader: config.trustTenantHeader === 'true',
    cluster:
      cluster === null
        ? null
        : {
            view: cluster,
            peers: cluster.peers,
            holdMs: config.clusterHoldMs,
            leaseMs: config.clusterLeaseMs,
            ...further?.options,
          },
    ownShard: 0,
    shardPorts: threads?.ports ?? [],
    sharesPort,
  });
  if (http.siblings !== undefined) threads?.route(http.siblings);
  const forThreads = sharesPort ? http.serveThreads(threads?.mainPorts ?? []) : null;
  const stopShards = async (): Promise<void> => {
    // Each closes its log, whatever becomes of the others.
    const stopped = await Promise.allSettled([shard.stop(), threads?.stop()]);
    for (const each of stopped) if (each.status === 'rejected') throw each.reason;
  };
  const shutDown = async (): Promise<void> => {
    await authentication.close();
    cluster?.leave();
    further?.leave();
    await cluster?.close();
    try {
      await stopShards();
    } finally {
      await threads?.end();
      forThreads?.close();
      await shared?.close();
      await background.close();
      await folder.close();
    }
  };
  let stopped: Promise<void> | undefined;
  const stopServing = async (): Promise<void> => {
    if (cluster !== null && !failure.signal.aborted) await Promise.race([failed, http.handOverEphemeral()]);
    // After a failure, some requests never get a response.
    const closed = http.close(failure.signal.aborted ? 0 : undefined, threads?.stopListening());
    cluster?.leave();
    further?.leave();
    try {
      await Promise.race([failed, http.noteRefusals()]);
      await stopShards();
    } finally {
      await closed;
      await shutDown();
    }
  };
  const stop = (): Promise<void> => {
    stopped ??= stopServing().finally(() => failure.signal.throwIfAborted());
    return stopped;
  };
  let url: string;
  try {
    if (config.dashboard === 'on') {
      const files = await readDashboard();
      if (files.length === 0) say('warn', 'there is no dashboard at /, because it was not built: run npm run build');
      http.servePages(files);
    }
    if (config.shards > 1 && !sharesPort) {
      say(
        'warn',
        'the main thread accepts all connections, so the shards share the work of storing messages but will not raise the ' +
          'throughput: that needs Node 22.12 or newer, on Linux',
      );
    }
    const listening = await http.listen();
    url = listening.url;
    // In a cluster, each thread listens once it has opened its replica.
    if (isClustered) threads?.listen(listening.port).catch(fail);
    else await threads?.listen(listening.port);
    failure.signal.throwIfAborted();
  } catch (error) {
    await Promise.allSettled([http.close(0), shutDown()]);
    throw error;
  }
  failed.then(stop).catch(() => undefined);
  return {
    url,
    recovered: [
      store?.recovered ?? `a broker of the cluster ${config.clusterName}`,
      ...(threads?.recovered ?? []),
    ].join('; '),
    reloadCertificate:
      tls === null
        ? null
        : () => {
            threads?.reloadCertificate();
            return tls.certificate.reload();
          },
    stop,
  };
}

/** The same 32 hexadecimal digits for all brokers of a cluster: clients take addresses with different ones for different brokers. */
function instanceOf({ clusterName, clusterToken }: BrokerConfig): string {
  return createHmac('sha256', clusterToken).update(`instance ${clusterName}`).digest('hex').slice(0, 32);
}

/** 32 random hexadecimal digits. */
function drawnInstance(): string {
  const drawn = new Uint8Array(16);
  new SystemRandom().fill(drawn);
  return Buffer.from(drawn).toString('hex');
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
