/** Starts a broker: prepares its data directory, opens its storage, and serves it as a `RunningBroker`. */
import { createHmac } from 'node:crypto';
import { resolve } from 'node:path';
import { type BrokerConfig, checkAddressLimit, type LogLine } from '../platform/config/mod.ts';
import { requireNode, version } from '../platform/config/version.ts';
import type { SharedLog } from '../platform/ports/mod.ts';
import { SystemRandom } from '../platform/system/system-random.ts';
import { SystemScheduler } from '../platform/system/system-scheduler.ts';
import { refuseMissingShards, refuseTenantsElsewhere } from '../storage/backup/shard-folders.ts';
import type { Say } from '../storage/folder/snapshots.ts';
import { openAuthentication } from './authentication.ts';
import { FurtherShards } from './cluster/further-shards.ts';
import type { OpenSharedLog } from './cluster/open-shared-log.ts';
import { rememberKey } from './key-check.ts';
import { prepareFolder } from './prepare-folder.ts';
import { Failure, RunningBroker, type Storage } from './running-broker.ts';
import { fatalExitCode, httpOptions, readCertificate, threadsListen } from './shards/shard-options.ts';
import { ShardParts } from './shards/shard-parts.ts';
import { ShardThreads } from './shards/shard-threads.ts';
import { tierOf } from './tier.ts';

export { type BrokerConfig, parseConfig } from '../platform/config/mod.ts';
export { collectBuffersEarly, letBuffersGrow } from '../platform/system/system-memory.ts';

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
 * and `stop` rejects with the cause. Only an embedded broker has one, so no write then blocks the event loop.
 */
export async function startBroker(
  config: BrokerConfig,
  log: (line: LogLine) => void,
  openSharedLog: OpenSharedLog = async (...input) =>
    (await import('./cluster/open-shared-log.ts')).openJetStream(...input),
  onFailure?: () => void,
): Promise<Broker> {
  requireNode();
  checkAddressLimit(config);
  const say: Say = (level, text) => log({ level, text });
  const tls = await readCertificate(config, log);
  const location = resolve(config.dataFolder);
  await prepareFolder(location, config, say);
  const failure = new Failure(say, onFailure ?? (() => process.exit(fatalExitCode)));
  const storage = await openStorage({ config, location, log, say, failure }, openSharedLog);
  const broker = new RunningBroker(config, storage, tls, failure, say, onFailure !== undefined);
  const url = await broker.listen();
  const { store, threads } = storage;
  const first = store?.recovered ?? `a broker of the cluster ${config.clusterName}`;
  return {
    url,
    recovered: [first, ...(threads?.recovered ?? [])].join('; '),
    reloadCertificate:
      tls &&
      (() => {
        threads?.reloadCertificate();
        return tls.certificate.reload();
      }),
    stop: () => broker.stop(),
  };
}

interface Start {
  readonly config: BrokerConfig;
  readonly location: string;
  readonly log: (line: LogLine) => void;
  readonly say: Say;
  readonly failure: Failure;
}

/** Opens the data directory or joins the cluster, and starts the further threads. If that fails, it releases the directory. */
async function openStorage(start: Start, openSharedLog: OpenSharedLog): Promise<Storage> {
  const { config, location, log, say, failure } = start;
  const { fail, fatal } = failure;
  const isClustered = config.cluster.length > 0;
  // In a cluster, a shard continues the stamps of its previous leader instead.
  const timesUs =
    isClustered || config.shards === 1 ? null : new Float64Array(new SharedArrayBuffer(8 * config.shards));
  const tier = await tierOf(config, say);
  const parts = new ShardParts({
    config,
    location,
    timesUs,
    tier,
    scheduler: new SystemScheduler(fatal),
    say,
    fatal,
    fail,
  });
  const instance = isClustered ? instanceOf(config) : drawnInstance();
  const options = httpOptions(config, parts.cipher, { version, instance, log });
  let shared: SharedLog | null = null;
  try {
    shared = isClustered ? await openSharedLog(config, 0, say) : null;
    const cluster = shared && (await parts.join(shared));
    // A member of a cluster opens the directory by itself, and follows.
    const store = cluster === null ? await parts.folder.open() : null;
    if (store !== null) {
      refuseTenantsElsewhere(store.state.tenants, config.shards);
      await refuseMissingShards(location, store.state);
    }
    await rememberKey(parts.disk, config, say);
    const authentication = await openAuthentication(config, location, log);
    const openConnections = threadsListen(config) ? options.openConnections : null;
    const forThreads = { config, location, instance, openConnections, answerMemory: options.answerMemory, timesUs };
    const threads = config.shards > 1 ? new ShardThreads({ ...forThreads, log, fail }) : null;
    if (store !== null) await threads?.start(store.state.identity);
    const further = cluster && threads && new FurtherShards(cluster, threads, log, fail);
    return { parts, options, shared, cluster, store, authentication, threads, further };
  } catch (error) {
    await shared?.close();
    await parts.close();
    throw error;
  }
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
