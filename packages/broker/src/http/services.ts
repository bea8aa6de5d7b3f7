/** Objects and counters that all exchanges of a server share. */

import type { Socket } from 'node:net';
import { BlockPopWriter, FramedPopWriter, PopAnswerWriter, Times } from '../answers/mod.ts';
import type { HttpTransport } from '../cluster/transport/forwarded.ts';
import { type BrokerRefusal, refusalName } from '../cluster/transport/peer/peer-headers.ts';
import { ByteWriter, keptBytesMax } from '../codec/mod.ts';
import { type BrokerIdentity, type Refusal, tenantGone } from '../core/mod.ts';
import type { Caller, Engine, HealthReport, TenantEngine } from '../engine/mod.ts';
import { Histogram } from '../platform/base/histogram.ts';
import { isHandingOver } from '../routing/operation.ts';
import type { Router } from '../routing/router.ts';
import type { ShardTime } from '../routing/shard-time.ts';
import type { Traffic } from '../routing/spread-traffic.ts';
import { Admission } from './access/admission.ts';
import type { Identifier } from './access/identity.ts';
import { RefusalNotes } from './access/refusal-notes.ts';
import { TenantTurns } from './access/tenant-turns.ts';
import { AnswerPieces, pieceCapacity, pooledBytesMin } from './exchange/answer-pieces.ts';
import { BodyBudget } from './exchange/body-budget.ts';
import type { ClientRequest } from './exchange/client-request.ts';
import type { ClientResponse } from './exchange/client-response.ts';
import type { Connection } from './exchange/connection.ts';
import { Intake } from './exchange/intake.ts';
import { LargeBodies } from './exchange/large-bodies.ts';
import { LargeReads } from './exchange/large-reads.ts';
import { Slices } from './exchange/slices.ts';
import { Supervisor } from './exchange/supervisor.ts';
import { WaitMemory } from './exchange/wait-memory.ts';
import { addressOf, staleName } from './forwarding/headers.ts';
import type { Cluster, ListeningThread, OtherMembers, OtherShards, ShardFinder } from './gates.ts';
import { LoopLag } from './loop-lag.ts';
import type { HttpOptions } from './options.ts';
import type { HttpCounters } from './thread-messages.ts';

/** Share of the memory for push bodies that is reserved for small ones. */
const smallPushShare = 0.25;

/** Interval between two log lines about the same mistake of clients. */
const mistakeEveryMs = 60_000;

/** Writers of the forms that an answer to a pop may have. */
export interface PopAnswers {
  readonly json: PopAnswerWriter;
  readonly framed: FramedPopWriter;
  readonly blocks: BlockPopWriter;
}

const hostTime: ShardTime = {
  nowMs: () => performance.now(),
  after: (ms, task) => {
    const timer = setTimeout(task, ms).unref();
    return () => clearTimeout(timer);
  },
};

/** Made by `buildServices`, which sets the router and the gates. */
export class Services {
  readonly engine: Engine;
  readonly times: Times;
  readonly options: HttpOptions;
  readonly admission: Admission;
  readonly refusalNotes: RefusalNotes;
  readonly supervisor: Supervisor;
  /** Memory for the bodies of pushes. Small ones have a separate share, so that slow large ones do not block them. */
  readonly pushBudget: BodyBudget;
  readonly smallPushBudget: BodyBudget;
  /** Memory for all other bodies, so that pushes do not block them. */
  readonly bodyBudget: BodyBudget;
  readonly waitMemory: WaitMemory;
  /** Shared buffer in which answers are built, one at a time; see `takeAnswer`. */
  readonly writer = new ByteWriter(16 * 1024);
  readonly pieces = new AnswerPieces();
  readonly largeBodies: LargeBodies;
  readonly slices = new Slices();
  /** Null without `options.loop`. */
  readonly intake: Intake | null;
  readonly tenantTurns = new TenantTurns();
  #popAnswers: PopAnswers | null = null;
  #anyIdentity: BrokerIdentity | null = null;
  readonly counters: HttpCounters = {
    pushRequests: 0,
    popRequests: 0,
    ackRequests: 0,
    otherRequests: 0,
    malformedRequests: 0,
    failedHandshakes: 0,
    foreignRequests: 0,
    deniedRequests: 0,
    popsAbandoned: 0,
  };
  /** How long the engine worked on requests, by route. */
  readonly requestTimes = { push: new Histogram(), ack: new Histogram(), other: new Histogram() } as const;
  /** Null = the broker runs alone, or this is not its main thread. */
  cluster: Cluster | null = null;
  /** Null = the broker runs alone. On the main thread, it is `cluster`. */
  peers: OtherMembers | null = null;
  /** Has no transports if all requests are for this thread's engine. */
  router!: Router<HttpTransport>;
  readonly time: ShardTime;
  /** The other shards, as the main thread knows them; null = there are none, or this is another thread. */
  shards: OtherShards | null = null;
  /** Null = this is the main thread, or it does not listen. */
  listener: ListeningThread | null = null;
  /** Finds the shards of requests; null = all are for the one on this thread. */
  placement: ShardFinder | null = null;
  /** Of a backend: the services for this thread's own clients, if it listens. */
  readonly front: Services | null;
  /** Serves routed requests on this thread's shard, with budgets of its own; null = nothing is routed. */
  backend: Services | null = null;
  /** Requests that another thread gave to this one because it does not know the sender. */
  readonly referred = new Set<ClientRequest>();
  readonly loopLag: LoopLag;
  /** Answers by status. */
  readonly answers = new Map<number, number>();
  /** Sockets of all clients, also of those that are still in the handshake of TLS. */
  readonly sockets = new Set<Socket>();
  requestsAhead = 0;
  unparsedBytes = 0;
  readonly connections = new Set<Connection>();
  turn = 0;
  isTurnEnding = false;
  readonly largeReads = new LargeReads();
  /** True once the server closes: every answer then ends its connection. */
  closing = false;
  /** Time of the last log line about each kind of mistake, in milliseconds of the monotonic clock. */
  readonly #toldAtMs = new Map<string, number>();
  #lastCallStampUs = 0;

  constructor(engine: Engine, options: HttpOptions, front: Services | null = null) {
    this.front = front;
    this.loopLag = (front ?? options.thread)?.loopLag ?? new LoopLag(options.onTicks);
    this.largeBodies = (front ?? options.thread)?.largeBodies ?? new LargeBodies();
    this.engine = engine;
    this.times = new Times(engine);
    this.options = options;
    this.admission = new Admission(options.admission);
    this.supervisor = new Supervisor(options);
    this.time = options.shardTime ?? hostTime;
    this.refusalNotes = new RefusalNotes(engine, this);
    const { admissionBytes: bytesMax, admissionWaitMs: waitMs } = options;
    const smallBytesMax = bytesMax * smallPushShare;
    this.intake = options.loop === undefined ? null : new Intake(options.loop);
    this.pushBudget = new BodyBudget({ bytesMax: bytesMax - smallBytesMax, waitMs });
    this.smallPushBudget = new BodyBudget({ bytesMax: smallBytesMax, waitMs });
    this.bodyBudget = new BodyBudget({ bytesMax, waitMs });
    this.waitMemory = new WaitMemory(options.waitLimits, options.openConnections);
  }

  /** The writers of answers to pops. They are made at the first one: a broker that has never decided knows no identity. */
  get popAnswers(): PopAnswers {
    const { engine, options, times, writer } = this;
    this.#popAnswers ??= {
      json: new PopAnswerWriter(writer, engine.identity, times, options.decrypt),
      framed: new FramedPopWriter(writer, engine.identity, times),
      blocks: new BlockPopWriter(writer, engine.identity, times),
    };
    return this.#popAnswers;
  }

  /** The identity for writing ids of partitions and messages in any shard: their numbers name it. */
  get anyIdentity(): BrokerIdentity {
    this.#anyIdentity ??= { ...this.engine.identity, shard: 0 };
    return this.#anyIdentity;
  }

  /** Tells the broker that has passed on a request when it was refused only because this one does not decide. */
  markRefusal(request: ClientRequest, response: ClientResponse, refusal: Refusal): void {
    const isOwner = this.options.shardView?.decidesHere ?? this.router.isOwner(addressOf(request)?.shard ?? 0);
    const isMoved = refusal.code === 'owner_moved' || (!isOwner && isHandingOver(refusal.code));
    if (refusal.isStale && this.placement === null) response.setHeader(staleName, '1');
    if (isMoved) response.setHeader(refusalName, 'moved' satisfies BrokerRefusal);
  }

  /** Stops timers, helper threads and connections to other brokers. */
  close(): void {
    void this.refusalNotes.close();
    this.supervisor.close();
    this.loopLag.stop();
    this.largeBodies.close();
    this.peers?.close();
    this.backend?.close();
  }

  /** The tenants of all shards. */
  get tenants(): TenantEngine {
    return this.shards?.tenants ?? this.engine.tenants;
  }

  /** On whose behalf requests of the tenant with this name run; undefined = it is not known. */
  callerOf(name: string): Caller | undefined {
    const view = this.placement === null ? (this.options.shardView ?? this.options.cluster?.view) : undefined;
    return view?.callerOf ? view.callerOf(name) : (this.listener ?? this.tenants).callerOf(name);
  }

  /** Why a request must not go on that began on behalf of this tenant; null = it may. */
  whyGone(name: string, number: number): Refusal | null {
    if (this.listener !== null) return this.listener.whyGone(name, number);
    return this.callerOf(name)?.tenant === number ? null : tenantGone;
  }

  /** Finds out who makes requests. */
  get identifier(): Pick<Identifier, 'isStrict' | 'endOf'> {
    return this.listener?.senders ?? this.options.identifier;
  }

  /** Takes pushes and acks, for all shards. */
  get traffic(): Traffic {
    return this.placement?.traffic ?? this.engine;
  }

  /** The identity with which ids in the requests of a caller are read. */
  identityFor(caller: Caller): BrokerIdentity {
    return this.placement?.traffic.identityFor(caller) ?? this.engine.identity;
  }

  /** The condition of the broker; `leads`: requests are decided here. */
  health(): { readonly report: HealthReport; readonly leads: boolean } {
    const report = this.engine.health();
    if (this.cluster === null) return { report, leads: true };
    return { report: this.cluster.heartbeats.readiness[0].health(report), leads: this.router.isOwner(0) };
  }

  /** A stamp for the id of a call, given once only. */
  nextCallStampUs(): number {
    this.#lastCallStampUs = Math.max(this.engine.nowUs(), this.#lastCallStampUs + 1);
    return this.#lastCallStampUs;
  }

  /** Logs an ack with an unknown status, at most once a minute: most clients ignore warnings. */
  tellUnknownStatus(group: string, warning: string): void {
    this.tellSeldom('unknown status', `an ack of the group ${JSON.stringify(group)}: ${warning}`);
  }

  /** Counts a refused request, and logs it at most once a minute: browsers hide the answer from the page that sent it. */
  tellForeignRequest(reason: string): void {
    this.counters.foreignRequests++;
    this.tellSeldom('foreign request', `a request was refused: ${reason}`);
  }

  /** Logs a connection that never got to HTTP, at most once a minute: the client hardly ever learns the reason. */
  tellFailedHandshake(reason: string, address: string | undefined): void {
    this.tellSeldom('failed handshake', `a TLS handshake with ${address ?? 'a disconnected client'} failed: ${reason}`);
  }

  /** Counts a request without a valid token or the right it needs, and logs one of them a minute. */
  tellDeniedRequest(address: string | null, reason: string): void {
    this.counters.deniedRequests++;
    this.tellSeldom('denied request', `a request from ${address ?? 'a closed connection'} was refused: ${reason}`);
  }

  /** Logs a mistake, at most once a minute. */
  tellSeldom(mistake: string, text: string): void {
    const nowMs = performance.now();
    if (nowMs < (this.#toldAtMs.get(mistake) ?? Number.NEGATIVE_INFINITY) + mistakeEveryMs) return;
    this.#toldAtMs.set(mistake, nowMs);
    this.options.log({ level: 'warn', text });
  }

  /** Moves the answer in `writer` into bytes that belong to the caller, and empties the writer. */
  takeAnswer(): Uint8Array {
    const { writer } = this;
    const { length } = writer;
    // A large answer takes the writer's memory along, which saves a copy.
    if (length > keptBytesMax) return writer.take();
    const isPooled = length > pooledBytesMin && length <= pieceCapacity;
    const answer = isPooled ? this.pieces.take(length).subarray(0, length) : Buffer.allocUnsafe(length);
    answer.set(new Uint8Array(writer.bytes.buffer, writer.bytes.byteOffset, length));
    writer.reset();
    return answer;
  }
}
