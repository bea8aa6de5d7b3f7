/** What the threads of one broker tell each other. */

import type { Role } from '@lanemq/protocol';
import type { GrantList, Refusal, TenantPlacements } from '../core/mod.ts';
import type { Durations, HealthReport, KnownNode, Measurements } from '../engine/mod.ts';
import type { OwnerState } from '../routing/mirrored-owner.ts';
import type { KnownOwner } from '../routing/shard-owner.ts';

/** Counters since the start of the process. */
export interface HttpCounters {
  pushRequests: number;
  popRequests: number;
  ackRequests: number;
  otherRequests: number;
  /** Malformed requests: not HTTP, too slow, or with too large headers. */
  malformedRequests: number;
  /** Handshakes of TLS that failed. */
  failedHandshakes: number;
  /** Requests refused because a foreign web page may have sent them. */
  foreignRequests: number;
  /** Requests refused for lack of a valid token or of a right. */
  deniedRequests: number;
  /** Pops whose client disconnected before the answer. */
  popsAbandoned: number;
}

export interface HttpFigures extends HttpCounters {
  readersCut: number;
  workingRequests: number;
  unsentAnswerBytes: number;
  admittedBytes: number;
  admissionWaiting: number;
}

export interface ThreadFigures {
  readonly figures: Readonly<HttpFigures>;
  /** Answers by status. */
  readonly answers: ReadonlyMap<number, number>;
}

/** What a shard says of itself on the pages for monitoring. */
export interface ShardReport {
  readonly health: HealthReport;
  readonly metrics: Readonly<Record<string, number>>;
  readonly measurements: Measurements;
  /** How long its engine worked on requests, by route. */
  readonly requestTimes: Readonly<Record<string, Durations>>;
  readonly loopLag: Durations;
  /** What its thread counts of the requests that clients send to it; null = it does not listen, or is the main thread. */
  readonly http: ThreadFigures | null;
  /** Of a listening thread in a cluster, by the shard that the requests were for. */
  readonly forwarding?: readonly ForwardingCounts[] | undefined;
}

export interface ForwardingCounts {
  /** Since the last report. */
  readonly counters: KnownOwner['counters'];
  readonly held: number;
  readonly running: number;
}

export type MemberFacts = Pick<KnownNode, 'features' | 'knowsMembers' | 'timeMs' | 'heardMs'>;

/** What a listening thread needs to know of its cluster. */
export interface ClusterState {
  /** By shard. */
  readonly owners: readonly OwnerState[];
  readonly nodes: readonly MemberFacts[];
}

export interface NumberedReport {
  readonly shard: number;
  readonly health: HealthReport;
  /** Null = the shard does not answer, or was asked only for its health. */
  readonly figures: ShardReport | null;
}

/** What is noted of a request. */
export interface RefusedRequest {
  readonly subject: string | null;
  /** Name of the tenant of its sender; null = the default one, or not known. */
  readonly tenant: string | null;
  readonly address: string | null;
  readonly method: string;
  readonly target: string;
  readonly refusal: Refusal;
}

/** What a thread has to know of a sender to serve him. */
export interface Introduction {
  /** Introductions before the last deletion of a tenant count no more, see `Introductions.forget`. */
  readonly version: number;
  readonly subject: string | null;
  readonly roles: readonly Role[];
  readonly grants?: GrantList | undefined;
  /** Milliseconds since 1970. */
  readonly expiresAtMs: number;
  /** Name of the tenant. */
  readonly tenant: string;
  /** Number of the tenant in the first shard. */
  readonly number: number;
  /** Shard that has all that the tenant owns beside spread queues. */
  readonly home: number;
  readonly placements: TenantPlacements | undefined;
}
