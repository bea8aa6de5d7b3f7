/**
 * One shard on a worker thread: opens its directory, and serves the requests that are passed on to it. The first shard of each
 * thread also listens beside the main thread. See shard-threads.ts.
 */
import type { MessagePort } from 'node:worker_threads';
import type { BrokerIdentity } from '../../core/mod.ts';
import {
  buildHttpServer,
  type HttpOptions,
  introducedOnly,
  type ShardServer,
  serveShard,
  withoutAuthentication,
} from '../../http/mod.ts';
import type { BrokerConfig, LogLine } from '../../platform/config/mod.ts';
import { version } from '../../platform/config/version.ts';
import type { SystemScheduler } from '../../platform/system/system-scheduler.ts';
import { Shard } from '../../runtime/mod.ts';
import type { BackgroundWorkers } from '../background-workers.ts';
import type { ClusterSide } from '../cluster/cluster-side.ts';
import { tellView } from '../cluster/shard-view.ts';
import { readDashboard } from '../dashboard-files.ts';
import { tierOf } from '../tier.ts';
import { admissionOf, fatalExitCode, httpOptions, readCertificate, type Say, shardOptions } from './shard-options.ts';
import { ShardParts } from './shard-parts.ts';
import { siblingsThrough } from './sibling-port.ts';

export interface ThreadOrder {
  readonly config: BrokerConfig;
  /** What all shards of the broker share. */
  readonly identity: BrokerIdentity;
  readonly instance: string;
  /** See HttpOptions. */
  readonly answerMemory: Float64Array;
  /** See ShardTimes. */
  readonly timesUs: Float64Array | null;
  readonly shards: readonly ShardOrder[];
}

export interface ShardOrder {
  readonly shard: number;
  /** Data folder of the shard. */
  readonly location: string;
  /** These bring the requests of the listening threads. The first one is that of the main thread. */
  readonly askedPorts: readonly MessagePort[];
  /** Ways to all other shards, in their order. None unless the shard listens. */
  readonly askingPorts: readonly MessagePort[];
  readonly siblingPort: MessagePort;
  /** See HttpOptions. Null = this shard does not listen. */
  readonly openConnections: Int32Array | null;
  /** Null = the broker runs alone. */
  readonly cluster: ShardMembership | null;
}

type Order = Omit<ThreadOrder, 'shards'> & ShardOrder;

/** What a shard has of its thread. */
export interface ShardThread {
  readonly scheduler: SystemScheduler;
  readonly workers: BackgroundWorkers;
  readonly http: NonNullable<HttpOptions['thread']>;
  /** Of all its shards. Each adds its own. */
  readonly parts: ShardParts[];
  tell(news: ShardNews): void;
  /** The shard has released its directory. */
  ended(): void;
}

/** What a shard of a cluster needs beside. */
export interface ShardMembership {
  /** See shard-view.ts. */
  readonly port: MessagePort;
}

/** What a shard tells beside its answers. */
export type ShardNews =
  | { readonly kind: 'log'; readonly line: LogLine }
  /** It serves. `recovered`: text about the recovery of its folder. */
  | { readonly kind: 'ready'; readonly recovered: string }
  /** It listens, or says why it does not. */
  | { readonly kind: 'listening'; readonly problem: string | null }
  /** It takes no connections any more, and all that it had have ended. */
  | { readonly kind: 'closed' }
  /** Its log is closed, and it refuses requests until it ends. */
  | { readonly kind: 'stopped' }
  /** It could not open its folder, or not close it cleanly, and ends. */
  | { readonly kind: 'failed'; readonly message: string; readonly code: string | undefined };

/** What the main thread asks of it, one after the other. */
export type ShardCommand = { readonly listenAt: number } | 'reload certificate' | 'stop listening' | 'stop' | 'end';

/** Starts a shard, and returns the function that takes its commands. Those wait until it serves. */
export function runShard(order: Order, thread: ShardThread): (command: ShardCommand) => void {
  const { config, identity } = order;
  const { scheduler, workers, tell, ended } = thread;
  const logger = new ShardLogger(identity.shard, tell);
  const { say } = logger;
  const fatal = (error: Error): void => {
    // What goes with the answers would be lost.
    logger.server = null;
    say('error', `the shard state is inconsistent: ${error.stack ?? error.message}`);
    process.exit(fatalExitCode);
  };
  let parts: ShardParts | undefined;
  const fail = async (error: Error & { readonly code?: string }): Promise<void> => {
    tell({ kind: 'failed', message: error.message, code: error.code });
    await parts?.close().catch(() => undefined);
    ended();
  };
  const start = async (): Promise<Obey> => {
    parts = new ShardParts({ ...order, tier: await tierOf(config, say), scheduler, workers, say, fatal });
    thread.parts.push(parts);
    return serve(order, parts, logger, thread);
  };
  const started = start().catch(fail);
  return (command) => void started.then((obey) => obey?.(command)).catch(fail);
}

type Obey = (command: ShardCommand) => Promise<void>;

class ShardLogger {
  /** Lines go with its responses. Null while no requests are served. */
  server: ShardServer | null = null;
  readonly log: (line: LogLine) => void;
  readonly say: Say = (level, text) => this.log({ level, text });

  constructor(shard: number, tell: ShardThread['tell']) {
    this.log = ({ level, text }) => {
      // Programs read the lines of the audit log, which name the tenant.
      const line = { level, text: text.startsWith('audit ') ? text : `shard ${shard}: ${text}` };
      if (this.server === null) tell({ kind: 'log', line });
      else this.server.log(line);
    };
  }
}

async function serve(
  order: Order,
  parts: ShardParts,
  logger: ShardLogger,
  { http: thread, tell, ended }: ShardThread,
): Promise<Obey> {
  const { config, identity, cluster } = order;
  const { log, say } = logger;
  await parts.disk.makeFolder('');
  const member = cluster === null ? null : await join(order, cluster, parts, say);
  // A member of a cluster opens the folder by itself, and follows.
  const store = member === null ? await parts.folder.open() : null;
  const siblings = siblingsThrough(order.siblingPort, config.shards);
  const host = { ...parts.host(member?.side ?? null), siblings, waitsGoOn: member !== null };
  const shard = new Shard(store, host, shardOptions(config, parts.heldMax));
  // Before anything is awaited, because the shard may become the leader meanwhile.
  member?.begin(shard);
  const opened = member && firstOpening(member.side);
  const { answerMemory, askedPorts, askingPorts, instance, openConnections } = order;
  const options: HttpOptions = {
    ...httpOptions(config, parts.cipher, { version, instance, log }),
    ...(openConnections === null ? {} : { openConnections }),
    answerMemory,
    tls: openConnections === null ? null : await readCertificate(config, () => undefined),
    admission: admissionOf(config),
    identifier: config.auth === 'off' ? withoutAuthentication : introducedOnly,
    trustsTenantHeader: config.trustTenantHeader === 'true',
    cluster: member && {
      view: member.side,
      peers: member.side.peers,
      holdMs: config.clusterHoldMs,
      leaseMs: config.clusterLeaseMs,
    },
    ownShard: identity.shard,
    shardPorts: askingPorts,
    sharesPort: true,
    loop: parts.scheduler,
    thread,
  };
  const http = openConnections === null ? null : buildHttpServer(shard, options);
  if (http !== null && config.dashboard === 'on') http.servePages(await readDashboard());
  const serving =
    http?.serveThreads(askedPorts) ?? serveShard(askedPorts, shard, { ...options, shardView: member?.side }, null);
  logger.server = serving;
  let isClosing = false;
  const obey = async (command: ShardCommand): Promise<void> => {
    if (typeof command === 'object') {
      await opened;
      if (isClosing) return;
      const problem = await http?.listen(command.listenAt).then(
        () => null,
        (error: Error) => error.message,
      );
      tell({ kind: 'listening', problem: problem ?? null });
    } else if (command === 'reload certificate') await options.tls?.certificate.reload();
    else if (command === 'stop listening') {
      isClosing = true;
      await http?.close();
      tell({ kind: 'closed' });
    } else if (command === 'stop') {
      member?.side.leave();
      await shard.stop();
      tell({ kind: 'stopped' });
    } else {
      logger.server = null;
      serving.close();
      await member?.end();
      await parts.close();
      ended();
    }
  };
  tell({ kind: 'ready', recovered: store?.recovered ?? '' });
  return obey;
}

/** Resolves when the replica is open, which keeps the thread busy, or when it turns out that this broker has none. */
function firstOpening(side: ClusterSide): Promise<void> {
  return new Promise((resolve) => {
    side.member.onOpened = () => resolve();
    side.watch(() => side.isHeld || resolve());
  });
}

interface Member {
  readonly side: ClusterSide;
  /** The shard is there, and decides when it is this broker's turn. */
  begin(shard: Shard): void;
  end(): Promise<void>;
}

/** Connects with the log that the brokers of the cluster share for this shard. */
async function join(
  { config, identity }: Order,
  { port: viewPort }: ShardMembership,
  parts: ShardParts,
  say: Say,
): Promise<Member> {
  const { openJetStream } = await import('../cluster/open-shared-log.ts');
  const shared = await openJetStream(config, identity.shard, say);
  const side = await parts.join(shared);
  let stopTelling = (): void => undefined;
  return {
    side,
    begin: (shard) => {
      side.connect(shard, null);
      stopTelling = tellView(viewPort, side);
    },
    end: async () => {
      stopTelling();
      await side.close();
      await shared.close();
    },
  };
}
