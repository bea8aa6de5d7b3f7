/**
 * An engine that receives requests and does not answer, which is the worst case for HTTP. Tests look at the received
 * requests and answer them when they want.
 */
import { routes } from '../../src/app/routes.ts';
import {
  type AckItems,
  type AckOutcome,
  type Committed,
  type ExtendOutcome,
  type PopOutcome,
  type PushItems,
  type PushOutcome,
  type RolledBack,
  Timeline,
} from '../../src/core/mod.ts';
import type {
  Engine,
  EphemeralEngine,
  HealthReport,
  Measurements,
  PopRequest,
  Reply,
  RowsReply,
  SentTransaction,
  TenantEngine,
} from '../../src/engine/mod.ts';
import { listLetters } from '../../src/features/dead-letters/operations.ts';
import type { DeadLetterPage } from '../../src/features/dead-letters/views.ts';
import { operations } from '../../src/features/operations.ts';
import { deleteQueue, listQueues } from '../../src/features/queues/operations.ts';
import type { QueueList, QueueSummary } from '../../src/features/queues/views.ts';
import { buildHttpServer, type HttpOptions, withoutAuthentication } from '../../src/http/mod.ts';
import { RouteTable } from '../../src/http/route-table.ts';

export type Arrived =
  | { readonly route: 'push'; readonly items: PushItems; readonly reply: Reply<PushOutcome> }
  | { readonly route: 'pop'; readonly request: PopRequest; readonly reply: Reply<PopOutcome> }
  | { readonly route: 'ack'; readonly group: string; readonly items: AckItems; readonly reply: Reply<AckOutcome> }
  | {
      readonly route: 'transaction';
      readonly request: SentTransaction;
      readonly reply: Reply<Committed | RolledBack>;
    }
  | { readonly route: 'extend'; readonly stamp: number; readonly seconds: number; readonly reply: Reply<ExtendOutcome> }
  | { readonly route: 'delete'; readonly queue: string; readonly reply: Reply<{ existed: boolean }> }
  | { readonly route: 'list'; readonly reply: RowsReply<QueueSummary, QueueList> }
  | { readonly route: 'dead letters'; readonly filter: object; readonly reply: Reply<DeadLetterPage> }
  | { readonly route: 'cancel'; readonly request: PopRequest };

type Route = Arrived['route'];

export class SilentEngine implements Engine {
  readonly isServing = true;
  memoryRefusal: Engine['memoryRefusal'] = null;
  readonly identity = { shard: 0, saltHigh: 1, saltLow: 2, seedHigh: 3, seedLow: 4 };
  readonly timeline = new Timeline();
  readonly arrived: Arrived[] = [];
  report: HealthReport = {
    state: 'healthy',
    detail: '',
    epoch: 3,
    sequence: 9,
    durableSequence: 7,
    storageReady: true,
  };
  #wake: () => void = () => undefined;

  /** Waits for the next request of a kind and removes it from the received ones. */
  async next<Name extends Route>(route: Name): Promise<Extract<Arrived, { route: Name }>> {
    for (;;) {
      const index = this.arrived.findIndex((each) => each.route === route);
      if (index >= 0) return this.arrived.splice(index, 1)[0] as Extract<Arrived, { route: Name }>;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  handBack(): void {
    throw new Error('the silent engine delivers nothing');
  }

  nowUs(): number {
    return 0;
  }

  #arrive(arrived: Arrived): void {
    this.arrived.push(arrived);
    this.#wake();
  }

  run(operation: unknown, input: never, reply: never): undefined {
    if (operation === listLetters) this.#arrive({ route: 'dead letters', filter: input, reply });
    else if (operation === deleteQueue)
      this.#arrive({ route: 'delete', queue: (input as { queue: string }).queue, reply });
    else if (operation === listQueues) this.#arrive({ route: 'list', reply });
    else throw new Error('the silent engine does not know this operation');
  }

  push(items: PushItems, reply: Reply<PushOutcome>): void {
    this.#arrive({ route: 'push', items, reply });
  }

  pop(request: PopRequest, reply: Reply<PopOutcome>): () => void {
    this.#arrive({ route: 'pop', request, reply });
    return () => this.#arrive({ route: 'cancel', request });
  }

  ack(group: string, items: AckItems, reply: Reply<AckOutcome>): void {
    this.#arrive({ route: 'ack', group, items, reply });
  }

  transact(request: SentTransaction, reply: Reply<Committed | RolledBack>): void {
    this.#arrive({ route: 'transaction', request, reply });
  }

  extendLease(stamp: number, seconds: number, reply: Reply<ExtendOutcome>): void {
    this.#arrive({ route: 'extend', stamp, seconds, reply });
  }

  get ephemeral(): EphemeralEngine {
    throw new Error('the silent engine knows no ephemeral queues');
  }

  health(): HealthReport {
    return this.report;
  }

  /** Knows no tenants, and drops notes for the audit log. */
  get tenants(): TenantEngine {
    const tenants: Pick<TenantEngine, 'callerOf' | 'note'> = { callerOf: () => undefined, note: () => undefined };
    return tenants as TenantEngine;
  }

  metrics(): Readonly<Record<string, number>> {
    return { turns: 5, somethingNew: 6 };
  }

  measurements(): Measurements {
    return { queues: [], groups: [], tenants: [], sortedQueues: [], commits: { counts: [], sum: 0 } };
  }
}

/** The outcome of a push of `count` items that were all stored. */
export function queued(count: number): PushOutcome {
  const zeros = () => new Float64Array(count);
  return {
    ok: true,
    count,
    statuses: new Uint8Array(count),
    offsets: zeros(),
    pids: zeros().fill(17),
    stamps: zeros().fill(1_790_000_000_000_000),
    indexes: new Uint32Array(count),
    messageIds: null,
    dues: null,
  };
}

export const nothing: PopOutcome = {
  ok: true,
  queue: 'q',
  group: 'g',
  leaseStamp: 0,
  leaseUs: 0,
  runs: [],
  conflation: false,
  conflationConflict: false,
  autopilot: null,
  notes: null,
};

export interface RunningServer {
  readonly port: number;
  readonly log: string[];
  close(): Promise<void>;
}

export interface TestServer extends RunningServer {
  readonly engine: SilentEngine;
}

const kiB = 1024;

/** Starts a server on a free port, with a silent engine. */
export async function startServer(options: Partial<HttpOptions> = {}): Promise<TestServer> {
  const engine = new SilentEngine();
  return { engine, ...(await serve(engine, options)) };
}

/** Starts a server on a free port, with any engine. */
export async function serve(engine: Engine, options: Partial<HttpOptions>): Promise<RunningServer> {
  const log: string[] = [];
  const server = buildHttpServer(engine, {
    routes: new RouteTable(routes),
    operations,
    port: 0,
    host: '127.0.0.1',
    tls: null,
    admission: { isLoopback: true, allowedHosts: [], allowedOrigins: [] },
    identifier: withoutAuthentication,
    trustsTenantHeader: false,
    publicPaths: [],
    waitLimits: { connectionsMax: Number.POSITIVE_INFINITY, bodyBytesMax: Number.POSITIVE_INFINITY },
    openConnections: new Int32Array(new SharedArrayBuffer(4)),
    answerMemory: new Float64Array(1),
    ownShard: 0,
    sharesPort: false,
    maxBodyBytes: 100 * kiB,
    defaultSubscriptionMode: 'new',
    admissionBytes: 1024 * kiB,
    admissionWaitMs: 10_000,
    answerBytes: 1024 * kiB,
    slowReaderSeconds: 30,
    requestTimeoutMs: 30_000,
    receiveTimeoutMs: 60_000,
    keepAliveMs: 60_000,
    maxConnections: 1000,
    maxHeaderBytes: 8 * kiB,
    stopGraceMs: 50,
    traceUrl: null,
    cluster: null,
    shardPorts: [],
    shards: 1,
    version: '1.2.3',
    instance: '5d0c',
    decrypt: null,
    log: ({ level, text }) => log.push(`${level} ${text}`),
    ...options,
  });
  const { port } = await server.listen();
  return { port, log, close: () => server.close() };
}
