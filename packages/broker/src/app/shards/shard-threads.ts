/**
 * The threads of all shards but the first, which is on the main thread. A thread ends only when it is asked to: if one ends by itself, the broker
 * fails.
 */

import { MessageChannel, type MessagePort, type Worker } from 'node:worker_threads';
import { counted } from '@lanemq/protocol';
import { startThread } from '../../cluster/transport/thread/start-thread.ts';
import type { BrokerIdentity } from '../../core/mod.ts';
import type { Siblings } from '../../engine/mod.ts';
import type { BrokerConfig, LogLine } from '../../platform/config/mod.ts';
import { threadLimits } from '../../platform/config/mod.ts';
import { NodeDisk } from '../../platform/system/node-disk.ts';
import { holdsLog, shardLocation } from '../../storage/backup/shard-folders.ts';
import type { ShardCommand, ShardNews, ShardOrder } from './shard-thread.ts';
import { serveSiblings } from './sibling-port.ts';

export interface ThreadsOrder {
  readonly config: BrokerConfig;
  /** Data folder of the broker. */
  readonly location: string;
  readonly instance: string;
  /** Null = only the main thread listens. */
  readonly openConnections: Int32Array | null;
  readonly answerMemory: Float64Array;
  readonly timesUs: Float64Array | null;
  readonly log: (line: LogLine) => void;
  /** Called when a thread that has served ends by itself. */
  readonly fail: (error: Error) => void;
}

/** What the threads need of the first shard. */
export interface FirstShard {
  readonly identity: BrokerIdentity;
  /** Number of tenants that a shard has. */
  tenantsOf(shard: number): number;
}

export class ShardThreads {
  readonly #order: ThreadsOrder;
  readonly #threads: readonly ShardThread[];
  readonly #routed = settled();
  #siblings: Siblings | undefined;

  /** What is sent to the threads before they are started waits for them. */
  constructor(order: ThreadsOrder) {
    this.#order = order;
    this.#threads = Array.from({ length: order.config.shards - 1 }, (_, i) => new ShardThread(order, i + 1));
    if (order.openConnections === null) return;
    for (const thread of this.#threads) {
      for (const other of this.#threads) if (other !== thread) thread.connect(other);
    }
  }

  /** Starts the threads. Resolves when all of them serve; in a cluster, when they follow or decide. */
  async start(first: FirstShard): Promise<void> {
    const isAlone = this.#order.config.cluster.length === 0;
    // A member of a cluster copies what it lacks.
    if (isAlone) for (const { shard } of this.#threads) await refuseLostLog(this.#order, first, shard);
    const started = await Promise.allSettled(this.#threads.map((thread) => thread.start(first)));
    const failed = started.find((each) => each.status === 'rejected');
    if (failed === undefined) return;
    await this.stop().catch(() => undefined);
    await this.end();
    throw failed.reason;
  }

  /** For the shard on the main thread. Like those of the other threads, its calls wait for `route`. */
  get siblings(): Siblings {
    const routed = this.#routed.promise.then(() => this.#siblings as Siblings);
    return {
      count: this.#order.config.shards,
      shareLimits: async (...input) => (await routed).shareLimits(...input),
      push: async (...input) => (await routed).push(...input),
    };
  }

  route(siblings: Siblings): void {
    this.#siblings = siblings;
    this.#routed.resolve();
    for (const { siblingCalls } of this.#threads) serveSiblings(siblingCalls.port1, siblings);
  }

  /** Ways to the threads, in the order of their shards. */
  get ports(): readonly MessagePort[] {
    return this.#threads.map(({ port }) => port);
  }

  /** The ends of their ways to the main thread. */
  get mainPorts(): readonly MessagePort[] {
    return this.#threads.map(({ mainPort }) => mainPort);
  }

  /** Has all threads listen at a port, at which the main thread listens already. Does nothing when only that one listens. */
  async listen(port: number): Promise<void> {
    if (this.#order.openConnections !== null) await Promise.all(this.#threads.map((thread) => thread.listen(port)));
  }

  /** Has the threads take no more connections. Resolves when those that they have are closed: until then they may need each other. */
  async stopListening(): Promise<void> {
    if (this.#order.openConnections !== null) await Promise.all(this.#threads.map((thread) => thread.stopListening()));
  }

  /** Has the threads read the files of the certificate. */
  reloadCertificate(): void {
    if (this.#order.openConnections !== null) for (const thread of this.#threads) thread.reloadCertificate();
  }

  /** Ways to what they know of the cluster, see shard-view.ts. */
  get viewPorts(): readonly MessagePort[] {
    return this.#threads.map(({ viewPort }) => viewPort);
  }

  /** Text about the recovery of each folder; none for the member of a cluster, which serves before its folders are open. */
  get recovered(): readonly string[] {
    const open = this.#threads.filter(({ recovered }) => recovered !== '');
    return open.map(({ shard, recovered }) => `shard ${shard}: ${recovered}`);
  }

  /**
   * Answers what waits, finishes what has begun, and closes all logs. The threads refuse requests from then on. Rejects when a log could not be
   * closed.
   */
  async stop(): Promise<void> {
    const stopped = await Promise.allSettled(this.#threads.map((thread) => thread.stop()));
    for (const each of stopped) if (each.status === 'rejected') throw each.reason;
  }

  /** Ends the threads, which are stopped. */
  async end(): Promise<void> {
    await Promise.all(this.#threads.map((thread) => thread.end()));
  }
}

/** Rejects when a shard has tenants and no log: it would greet them as if they had never been there. */
async function refuseLostLog({ location }: ThreadsOrder, { tenantsOf }: FirstShard, shard: number): Promise<void> {
  const own = shardLocation(location, shard);
  const tenants = tenantsOf(shard);
  if (tenants === 0 || (await holdsLog(new NodeDisk(own)))) return;
  throw Object.assign(new Error(`${own} holds no log, but should hold ${counted(tenants, 'tenant')}: restore it`), {
    code: 'ENOLOG',
  });
}

class ShardThread {
  readonly shard: number;
  readonly #requests = new MessageChannel();
  readonly siblingCalls = new MessageChannel();
  readonly #toMain = new MessageChannel();
  /** Ways of this thread to those of other shards, in their order. */
  readonly #asking: MessagePort[] = [];
  /** Ways of other threads to this one. */
  readonly #asked: MessagePort[] = [];
  readonly #views = new MessageChannel();
  recovered = '';
  readonly #order: ThreadsOrder;
  /** Null = it was not started. */
  #worker: Worker | null = null;
  #stopped: Promise<void> = Promise.resolve();
  readonly #listening: Settled = settled();
  readonly #ready: Settled = settled();
  readonly #closed: Settled = settled();
  #ended: Promise<number> = Promise.resolve(0);
  #isStopping = false;

  constructor(order: ThreadsOrder, shard: number) {
    this.#order = order;
    this.shard = shard;
  }

  get port(): MessagePort {
    return this.#requests.port1;
  }

  get mainPort(): MessagePort {
    return this.#toMain.port1;
  }

  /** Gives this thread a way to another one. */
  connect(other: ShardThread): void {
    const { port1, port2 } = new MessageChannel();
    this.#asking.push(port1);
    other.#asked.push(port2);
  }

  get viewPort(): MessagePort {
    return this.#views.port1;
  }

  /** Resolves when it serves. Does nothing when the broker stops already. */
  async start({ identity, tenantsOf }: FirstShard): Promise<void> {
    if (this.#isStopping) return;
    const { answerMemory, config, fail, instance, location, log, openConnections, timesUs } = this.#order;
    const { shard } = this;
    const askedPorts = [this.#requests.port2, ...this.#asked];
    const askingPorts = [this.#toMain.port2, ...this.#asking];
    const viewPort = this.#views.port2;
    const isAlone = config.cluster.length === 0;
    const order: ShardOrder = {
      config,
      identity: { ...identity, shard },
      location: shardLocation(location, shard),
      instance,
      askedPorts,
      askingPorts,
      siblingPort: this.siblingCalls.port2,
      openConnections,
      answerMemory,
      timesUs,
      cluster: isAlone ? null : { port: viewPort, isNew: tenantsOf(shard) === 0 },
    };
    const worker = startThread(new URL('./shard-thread.js', import.meta.url), {
      resourceLimits: threadLimits(),
      name: `shard ${shard}`,
      workerData: order,
      transferList: [order.siblingPort, ...askedPorts, ...askingPorts, ...(isAlone ? [] : [viewPort])],
    });
    this.#worker = worker;
    this.#ended = new Promise((resolve) => {
      worker.once('exit', resolve);
    });
    const ready = this.#ready;
    const stopped = settled();
    this.#stopped = stopped.promise;
    let isReady = false;
    let cause: Error | undefined;
    worker.on('message', (news: ShardNews) => {
      switch (news.kind) {
        case 'log':
          log(news.line);
          break;
        case 'ready':
          this.recovered = news.recovered;
          isReady = true;
          ready.resolve();
          break;
        case 'closed':
          this.#closed.resolve();
          break;
        case 'stopped':
          stopped.resolve();
          break;
        case 'listening':
          if (news.problem === null) this.#listening.resolve();
          else this.#listening.reject(new Error(`shard ${shard}: ${news.problem}`));
          break;
        case 'failed': {
          this.#isStopping = true;
          const failure = Object.assign(new Error(`shard ${shard}: ${news.message}`), { code: news.code });
          ready.reject(failure);
          stopped.reject(failure);
        }
      }
    });
    worker.on('error', (error: Error) => {
      cause = error;
      log({ level: 'error', text: `shard ${shard} has failed: ${error.stack ?? error.message}` });
    });
    worker.on('exit', (code) => {
      const reason = cause === undefined ? '' : `: ${cause.message}`;
      const error = new Error(`the thread of shard ${shard} exited with code ${code}${reason}`, { cause });
      if (isReady && !(this.#isStopping && code === 0)) fail(error);
      for (const awaited of [ready, stopped]) awaited.reject(error);
      if (this.#isStopping) this.#listening.resolve();
      else this.#listening.reject(error);
      this.#closed.resolve();
    });
    await ready.promise;
  }

  stop(): Promise<void> {
    if (!this.#isStopping) {
      this.#isStopping = true;
      this.#command('stop');
    }
    return this.#stopped;
  }

  async end(): Promise<void> {
    this.#command('end');
    await this.#ended;
  }

  /** Never settles for a thread that does not start. */
  async listen(port: number): Promise<void> {
    this.#ready.promise.then(
      () => this.#command({ listenAt: port }),
      () => undefined,
    );
    await this.#listening.promise;
  }

  async stopListening(): Promise<void> {
    if (this.#worker === null) return;
    this.#command('stop listening');
    await this.#closed.promise;
  }

  reloadCertificate(): void {
    this.#command('reload certificate');
  }

  #command(command: ShardCommand): void {
    this.#worker?.postMessage(command);
  }
}

type Settled = PromiseWithResolvers<void>;

/** A promise that is settled from outside. Nobody has to look at it. */
function settled(): Settled {
  const resolvers = Promise.withResolvers<void>();
  resolvers.promise.catch(() => undefined);
  return resolvers;
}
