/** Thread of one shard: opens its folder, serves the requests that other threads pass on, and listens beside the main thread. See shard-threads.ts. */
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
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
import { collectBuffersEarly } from '../../platform/system/system-memory.ts';
import { SystemScheduler } from '../../platform/system/system-scheduler.ts';
import { Shard } from '../../runtime/mod.ts';
import type { ClusterSide } from '../cluster/cluster-side.ts';
import { tellView } from '../cluster/shard-view.ts';
import { readDashboard } from '../dashboard-files.ts';
import { tierOf } from '../tier.ts';
import { admissionOf, fatalExitCode, httpOptions, readCertificate, shardOptions } from './shard-options.ts';
import { ShardParts } from './shard-parts.ts';
import { siblingsThrough } from './sibling-port.ts';

export interface ShardOrder {
  readonly config: BrokerConfig;
  /** Number of the shard, and what all shards of the broker share. */
  readonly identity: BrokerIdentity;
  /** Data folder of the shard. */
  readonly location: string;
  readonly instance: string;
  /** These bring requests of the other threads. The first one is that of the main thread. */
  readonly askedPorts: readonly MessagePort[];
  /** Ways to all other shards, in their order. */
  readonly askingPorts: readonly MessagePort[];
  readonly siblingPort: MessagePort;
  /** See HttpOptions. Null = only the main thread listens. */
  readonly openConnections: Int32Array | null;
  /** See HttpOptions. */
  readonly answerMemory: Float64Array;
  /** See ShardTimes. */
  readonly timesUs: Float64Array | null;
  /** Null = the broker runs alone. */
  readonly cluster: ShardMembership | null;
}

/** What the thread of a shard of a cluster needs beside. */
export interface ShardMembership {
  /** See shard-view.ts. */
  readonly port: MessagePort;
  /** True: nobody has owned anything in the shard yet, so that its shared log may begin. */
  readonly isNew: boolean;
}

/** What the thread tells beside its answers. */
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

const order = workerData as ShardOrder;
const { config, identity, cluster } = order;
const control = parentPort as MessagePort;
/** Null until requests are served. */
let server: ShardServer | null = null;
const tell = (news: ShardNews): void => control.postMessage(news);
const log = ({ level, text }: LogLine): void => {
  // Programs read the lines of the audit log, which name the tenant.
  const line = text.startsWith('audit ') ? text : `shard ${identity.shard}: ${text}`;
  if (server === null) tell({ kind: 'log', line: { level, text: line } });
  else server.log({ level, text: line });
};
const say = (level: 'info' | 'warn' | 'error', text: string): void => log({ level, text });

const fatal = (error: Error): void => {
  // What goes with the answers would be lost.
  server = null;
  say('error', `the shard state is inconsistent: ${error.stack ?? error.message}`);
  process.exit(fatalExitCode);
};

const tier = await tierOf(config, say);
const parts = new ShardParts({ ...order, tier, scheduler: new SystemScheduler(), say, fatal });

async function serve(): Promise<void> {
  await parts.disk.makeFolder('');
  const member = cluster === null ? null : await join(cluster);
  // A member of a cluster opens the folder by itself, and follows.
  const store = member === null ? await parts.folder.open() : null;
  const siblings = siblingsThrough(order.siblingPort, config.shards);
  const host = { ...parts.host(member?.side ?? null), siblings, waitsGoOn: member !== null };
  const shard = new Shard(
    store,
    host,
    shardOptions(config, () => 1),
  );
  // Before anything is awaited, because the shard may become the leader meanwhile.
  member?.begin(shard);
  const opened = member && firstOpening(member.side, shard);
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
  };
  const http = openConnections === null ? null : buildHttpServer(shard, { ...options, loop: parts.scheduler });
  if (http !== null && config.dashboard === 'on') http.servePages(await readDashboard());
  const serving =
    http?.serveThreads(askedPorts) ?? serveShard(askedPorts, shard, { ...options, shardView: member?.side }, null);
  server = serving;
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
      server = null;
      serving.close();
      await member?.end();
      await parts.close();
      process.exit(0);
    }
  };
  control.on('message', (command: ShardCommand) => void obey(command).catch(fail));
  tell({ kind: 'ready', recovered: store?.recovered ?? '' });
}

/** Resolves with the shard's identity, without which this thread can neither read nor write IDs. The shard keeps it from then on. */
function firstOpening({ member }: ClusterSide, shard: Shard): Promise<BrokerIdentity> {
  return new Promise((resolve) => {
    member.onOpened = () => resolve(shard.identity);
  });
}

interface Member {
  readonly side: ClusterSide;
  /** The shard is there, and decides when it is this broker's turn. */
  begin(shard: Shard): void;
  end(): Promise<void>;
}

/** Connects with the log that the brokers of the cluster share for this shard. */
async function join({ port: viewPort, isNew }: ShardMembership): Promise<Member> {
  const { openJetStream } = await import('../cluster/open-shared-log.ts');
  const shared = await openJetStream(config, identity.shard, say);
  const side = await parts.join(shared, isNew ? identity : null);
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

async function fail(error: Error & { readonly code?: string }): Promise<void> {
  tell({ kind: 'failed', message: error.message, code: error.code });
  await parts.close().catch(() => undefined);
  process.exit(0);
}

collectBuffersEarly();
serve().catch(fail);
