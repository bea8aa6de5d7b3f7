/** Connects the first shard to the HTTP server, listens, and stops everything in reverse order. */
import { once } from 'node:events';
import { buildHttpServer, type HttpOptions } from '../http/mod.ts';
import type { BrokerConfig } from '../platform/config/mod.ts';
import type { SharedLog } from '../platform/ports/mod.ts';
import { Shard } from '../runtime/mod.ts';
import type { OpenedFolder } from '../storage/folder/open-folder.ts';
import type { Say } from '../storage/folder/snapshots.ts';
import type { Authentication } from './authentication.ts';
import type { ClusterSide } from './cluster/cluster-side.ts';
import type { FurtherShards } from './cluster/further-shards.ts';
import { readDashboard } from './dashboard-files.ts';
import { admissionOf, type httpOptions, shardOptions, threadsListen } from './shards/shard-options.ts';
import type { ShardParts } from './shards/shard-parts.ts';
import type { ShardThreads } from './shards/shard-threads.ts';

/** What a broker has opened before it serves. */
export interface Storage {
  readonly parts: ShardParts;
  readonly options: ReturnType<typeof httpOptions>;
  readonly authentication: Authentication;
  /** Null in a cluster. */
  readonly store: OpenedFolder | null;
  /** Null without a cluster. */
  readonly shared: SharedLog | null;
  readonly cluster: ClusterSide | null;
  /** Null with one shard. */
  readonly threads: ShardThreads | null;
  /** Only in a cluster with several shards. */
  readonly further: FurtherShards | null;
}

/** The first error after which the broker cannot go on. */
export class Failure {
  readonly #controller = new AbortController();
  readonly signal: AbortSignal = this.#controller.signal;
  readonly #say: Say;
  readonly #onFailure: () => void;

  constructor(say: Say, onFailure: () => void) {
    this.#say = say;
    this.#onFailure = onFailure;
  }

  readonly fail = (error: Error, text: string = error.message): void => {
    if (this.signal.aborted) return;
    this.#say('error', `the broker is stopping because ${text}`);
    this.#onFailure();
    this.#controller.abort(error);
  };

  readonly fatal = (error: Error): void =>
    this.fail(error, `its state is inconsistent: ${error.stack ?? error.message}`);
}

export class RunningBroker {
  readonly #config: BrokerConfig;
  readonly #storage: Storage;
  readonly #failure: Failure;
  readonly #failed: Promise<unknown>;
  readonly #say: Say;
  readonly #shard: Shard;
  readonly #http: ReturnType<typeof buildHttpServer>;
  /** Serves the requests that the other threads pass on. */
  readonly #forThreads: { close(): void } | null;
  #stopped: Promise<void> | undefined;

  constructor(config: BrokerConfig, storage: Storage, tls: Tls, failure: Failure, say: Say, isEmbedded: boolean) {
    const { parts, store, authentication, cluster, threads, further } = storage;
    this.#config = config;
    this.#storage = storage;
    this.#failure = failure;
    this.#say = say;
    const mayBlock = cluster === null && threads === null && !isEmbedded;
    const host = { ...parts.host(cluster), siblings: threads?.siblings, mayBlock };
    this.#shard = new Shard(
      store,
      host,
      shardOptions(
        config,
        parts.heldMax,
        () => further?.forTenants() ?? config.shards,
        () => further?.firstShardForData() ?? 0,
      ),
    );
    this.#failed = once(failure.signal, 'abort');
    failure.signal.addEventListener('abort', () => this.#shard.halt());
    const tokens = authentication.connect(this.#shard, cluster);
    cluster?.connect(this.#shard, tokens);
    this.#http = buildHttpServer(this.#shard, { ...serverOptions(config, storage, tls), loop: parts.scheduler });
    if (this.#http.siblings !== undefined) threads?.route(this.#http.siblings);
    this.#forThreads = threadsListen(config) ? this.#http.serveThreads(threads?.mainPorts ?? []) : null;
  }

  /** Resolves with the URL. If that fails, everything is closed. */
  async listen(): Promise<string> {
    const { cluster, threads } = this.#storage;
    try {
      if (this.#config.dashboard === 'on') await this.#serveDashboard();
      if (threads !== null && !threadsListen(this.#config)) this.#say('warn', oneListenerWarning);
      const { url, port } = await this.#http.listen();
      // In a cluster, each thread listens once it has opened its replica.
      if (cluster !== null) threads?.listen(port).catch(this.#failure.fail);
      else await threads?.listen(port);
      this.#failure.signal.throwIfAborted();
      this.#failed.then(() => this.stop()).catch(() => undefined);
      return url;
    } catch (error) {
      await Promise.allSettled([this.#http.close(0), this.#close()]);
      throw error;
    }
  }

  async #serveDashboard(): Promise<void> {
    const files = await readDashboard();
    if (files.length === 0)
      this.#say('warn', 'there is no dashboard at /, because it was not built: run npm run build');
    this.#http.servePages(files);
  }

  /** After a failure, rejects with its cause. */
  stop(): Promise<void> {
    this.#stopped ??= this.#stopServing().finally(() => this.#failure.signal.throwIfAborted());
    return this.#stopped;
  }

  async #stopServing(): Promise<void> {
    const { cluster, threads } = this.#storage;
    const { signal } = this.#failure;
    if (cluster !== null && !signal.aborted) await Promise.race([this.#failed, this.#http.handOverEphemeral()]);
    // After a failure, some requests never get a response.
    const closed = this.#http.close(signal.aborted ? 0 : undefined, threads?.stopListening());
    this.#leaveCluster();
    try {
      await Promise.race([this.#failed, this.#http.noteRefusals()]);
      await this.#stopShards();
    } finally {
      await closed;
      await this.#close();
    }
  }

  #leaveCluster(): void {
    this.#storage.cluster?.leave();
    this.#storage.further?.leave();
  }

  /** Every shard closes its log, even if another fails to. */
  async #stopShards(): Promise<void> {
    const stopped = await Promise.allSettled([this.#shard.stop(), this.#storage.threads?.stop()]);
    for (const each of stopped) if (each.status === 'rejected') throw each.reason;
  }

  async #close(): Promise<void> {
    const { authentication, cluster, threads, shared, parts } = this.#storage;
    await authentication.close();
    this.#leaveCluster();
    await cluster?.close();
    try {
      await this.#stopShards();
    } finally {
      await threads?.end();
      this.#forThreads?.close();
      await shared?.close();
      await parts.close();
    }
  }
}

type Tls = NonNullable<HttpOptions['tls']> | null;

const oneListenerWarning =
  'the main thread accepts all connections, so the shards share the work of storing messages but will not raise the ' +
  'throughput: that needs Linux';

function serverOptions(config: BrokerConfig, storage: Storage, tls: Tls): HttpOptions {
  const { options, authentication, cluster, threads, further } = storage;
  return {
    ...options,
    tls,
    healthPort: config.healthPort,
    admission: admissionOf(config),
    identifier: authentication.identifier,
    trustsTenantHeader: config.trustTenantHeader === 'true',
    cluster: cluster && {
      view: cluster,
      peers: cluster.peers,
      holdMs: config.clusterHoldMs,
      leaseMs: config.clusterLeaseMs,
      ...further?.options,
    },
    firstShardForData: () => further?.firstShardForData() ?? 0,
    ownShard: 0,
    shardPorts: threads?.ports ?? [],
    sharesPort: threadsListen(config),
  };
}
