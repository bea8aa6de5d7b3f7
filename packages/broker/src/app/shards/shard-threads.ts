/**
 * All shards but the first, which is on the main thread, and the worker threads that run them. A thread ends only when all its
 * shards are asked to: if one ends by itself, the broker fails.
 */

import { MessageChannel, type MessagePort, type Worker } from 'node:worker_threads';
import { startThread } from '../../cluster/transport/thread/start-thread.ts';
import type { BrokerIdentity } from '../../core/mod.ts';
import type { Siblings } from '../../engine/mod.ts';
import type { BrokerConfig, LogLine } from '../../platform/config/mod.ts';
import { shardsByThread, threadLimits } from '../../platform/config/mod.ts';
import { shardLocation, shardsText } from '../../storage/backup/shard-folders.ts';
import type { ShardCommand, ShardNews, ShardOrder, ThreadOrder } from './shard-thread.ts';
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

export class ShardThreads {
  readonly #order: ThreadsOrder;
  readonly #shards: readonly ThreadShard[];
  /** The shards of each worker thread. */
  readonly #threads: readonly (readonly ThreadShard[])[];
  /** The first shard of each, or none if only the main thread listens. */
  readonly #listening: readonly ThreadShard[];
  readonly #routed = settled();
  #siblings: Siblings | undefined;

  /** What is sent to the threads before they are started waits for them. */
  constructor(order: ThreadsOrder) {
    this.#order = order;
    const { config, openConnections } = order;
    this.#shards = Array.from({ length: config.shards - 1 }, (_, i) => new ThreadShard(order, i + 1));
    const [, ...threads] = shardsByThread(config.shards);
    this.#threads = threads.map((shards) => shards.map((shard) => this.#shards[shard - 1]));
    this.#listening = openConnections === null ? [] : this.#threads.map(([first]) => first);
    for (const listening of this.#listening) {
      listening.listens = true;
      for (const other of this.#shards) if (other !== listening) listening.connect(other);
    }
  }

  /** Starts the threads. Resolves when all of them serve; in a cluster, when they follow or decide. */
  async start(identity: BrokerIdentity): Promise<void> {
    if (this.#shards.some(({ isStopping }) => isStopping)) return;
    for (const shards of this.#threads) startWorker(this.#order, identity, shards);
    const started = await Promise.allSettled(this.#shards.map(({ ready }) => ready));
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
    for (const { siblingCalls } of this.#shards) serveSiblings(siblingCalls.port1, siblings);
  }

  /** Ways to the shards, in their order. */
  get ports(): readonly MessagePort[] {
    return this.#shards.map(({ port }) => port);
  }

  /** The ends of the listening threads' ways to the main thread. */
  get mainPorts(): readonly MessagePort[] {
    return this.#listening.map(({ mainPort }) => mainPort);
  }

  /** Has all threads listen at a port, at which the main thread listens already. Does nothing when only that one listens. */
  async listen(port: number): Promise<void> {
    await Promise.all(this.#listening.map((thread) => thread.listen(port)));
  }

  /** Has the threads take no more connections. Resolves when those that they have are closed: until then they may need each other. */
  async stopListening(): Promise<void> {
    await Promise.all(this.#listening.map((thread) => thread.stopListening()));
  }

  /** Has the threads read the files of the certificate. */
  reloadCertificate(): void {
    for (const thread of this.#listening) thread.reloadCertificate();
  }

  /** Ways to what they know of the cluster, see shard-view.ts. */
  get viewPorts(): readonly MessagePort[] {
    return this.#shards.map(({ viewPort }) => viewPort);
  }

  /** Text about the recovery of each folder; none for the member of a cluster, which serves before its folders are open. */
  get recovered(): readonly string[] {
    const open = this.#shards.filter(({ recovered }) => recovered !== '');
    return open.map(({ shard, recovered }) => `shard ${shard}: ${recovered}`);
  }

  /**
   * Answers what waits, finishes what has begun, and closes all logs. The threads refuse requests from then on. Rejects when a log could not be
   * closed.
   */
  async stop(): Promise<void> {
    const stopped = await Promise.allSettled(this.#shards.map((shard) => shard.stop()));
    for (const each of stopped) if (each.status === 'rejected') throw each.reason;
  }

  /** Ends the threads, which are stopped. */
  async end(): Promise<void> {
    await Promise.all(this.#shards.map((shard) => shard.end()));
  }
}

function startWorker(threadsOrder: ThreadsOrder, identity: BrokerIdentity, shards: readonly ThreadShard[]): void {
  const { answerMemory, config, instance, log, timesUs } = threadsOrder;
  const orders = shards.map((shard) => shard.order());
  const order: ThreadOrder = { config, identity, instance, answerMemory, timesUs, shards: orders };
  const name = shardsText(shards.map(({ shard }) => shard));
  const worker = startThread(new URL('./thread-main.js', import.meta.url), {
    resourceLimits: threadLimits(),
    name,
    workerData: order,
    transferList: orders.flatMap(({ siblingPort, askedPorts, askingPorts, cluster }) => [
      siblingPort,
      ...askedPorts,
      ...askingPorts,
      ...(cluster === null ? [] : [cluster.port]),
    ]),
  });
  for (const shard of shards) shard.runOn(worker);
  worker.on('message', ([number, news]: [number, ShardNews]) =>
    shards.find(({ shard }) => shard === number)?.hear(news),
  );
  let cause: Error | undefined;
  worker.on('error', (error: Error) => {
    cause = error;
    log({
      level: 'error',
      text: `${name} ${shards.length === 1 ? 'has' : 'have'} failed: ${error.stack ?? error.message}`,
    });
  });
  worker.on('exit', (code) => {
    const reason = cause === undefined ? '' : `: ${cause.message}`;
    const error = new Error(`the thread of ${name} exited with code ${code}${reason}`, { cause });
    for (const shard of shards) shard.exited(code, error);
  });
}

/** A shard on a worker thread, as the main thread controls it. */
class ThreadShard {
  readonly shard: number;
  listens = false;
  isStopping = false;
  readonly #requests = new MessageChannel();
  readonly siblingCalls = new MessageChannel();
  readonly #toMain = new MessageChannel();
  /** Ways to the other shards, in their order. */
  readonly #asking: MessagePort[] = [];
  /** Ways of the listening threads to this shard. */
  readonly #asked: MessagePort[] = [];
  readonly #views = new MessageChannel();
  recovered = '';
  readonly #order: ThreadsOrder;
  /** Null = it was not started. */
  #worker: Worker | null = null;
  readonly #stopped: Settled = settled();
  readonly #listening: Settled = settled();
  readonly #ready: Settled = settled();
  readonly #closed: Settled = settled();
  readonly #ended: Settled = settled();
  #isReady = false;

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

  /** Gives this shard a way to another one. */
  connect(other: ThreadShard): void {
    const { port1, port2 } = new MessageChannel();
    this.#asking.push(port1);
    other.#asked.push(port2);
  }

  get viewPort(): MessagePort {
    return this.#views.port1;
  }

  /** Resolves when it serves. */
  get ready(): Promise<void> {
    return this.#ready.promise;
  }

  order(): ShardOrder {
    const { config, location, openConnections } = this.#order;
    const { shard, listens } = this;
    return {
      shard,
      location: shardLocation(location, shard),
      askedPorts: [this.#requests.port2, ...this.#asked],
      askingPorts: listens ? [this.#toMain.port2, ...this.#asking] : [],
      siblingPort: this.siblingCalls.port2,
      openConnections: listens ? openConnections : null,
      cluster: config.cluster.length === 0 ? null : { port: this.#views.port2 },
    };
  }

  runOn(worker: Worker): void {
    this.#worker = worker;
  }

  hear(news: ShardNews): void {
    const { shard } = this;
    switch (news.kind) {
      case 'log':
        this.#order.log(news.line);
        break;
      case 'ready':
        this.recovered = news.recovered;
        this.#isReady = true;
        this.#ready.resolve();
        break;
      case 'closed':
        this.#closed.resolve();
        break;
      case 'stopped':
        this.#stopped.resolve();
        break;
      case 'listening':
        if (news.problem === null) this.#listening.resolve();
        else this.#listening.reject(new Error(`shard ${shard}: ${news.problem}`));
        break;
      case 'failed':
        this.isStopping = true;
        this.#settle(Object.assign(new Error(`shard ${shard}: ${news.message}`), { code: news.code }));
    }
  }

  /** Its thread has ended. */
  exited(code: number, error: Error): void {
    if (this.#isReady && !(this.isStopping && code === 0)) this.#order.fail(error);
    this.#settle(error);
    this.#ended.resolve();
  }

  /** Ends every wait for a shard that will tell nothing more. */
  #settle(error: Error): void {
    for (const awaited of [this.#ready, this.#stopped]) awaited.reject(error);
    if (this.isStopping) this.#listening.resolve();
    else this.#listening.reject(error);
    this.#closed.resolve();
  }

  async stop(): Promise<void> {
    if (!this.isStopping) {
      this.isStopping = true;
      this.#command('stop');
    }
    if (this.#worker !== null) await this.#stopped.promise;
  }

  async end(): Promise<void> {
    this.#command('end');
    if (this.#worker !== null) await this.#ended.promise;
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
    this.#worker?.postMessage([this.shard, command]);
  }
}

type Settled = PromiseWithResolvers<void>;

/** A promise that is settled from outside. Nobody has to look at it. */
function settled(): Settled {
  const resolvers = Promise.withResolvers<void>();
  resolvers.promise.catch(() => undefined);
  return resolvers;
}
