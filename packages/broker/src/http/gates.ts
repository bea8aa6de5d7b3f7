/**
 * The parts of a server that send requests to other threads and brokers, as handlers see them. build-services.ts wires
 * their classes, which document the methods.
 */

import type { Times } from '../answers/mod.ts';
import type { HttpTransport } from '../cluster/transport/forwarded.ts';
import type { AckItems, PushItems, PushNames, Refusal, RequestId, TenantPlacements } from '../core/mod.ts';
import type { Caller, ClusterNode, Siblings, SwitchChange } from '../engine/mod.ts';
import type { Coordinator } from '../routing/coordinator.ts';
import type { Path } from '../routing/delivery.ts';
import type { Heartbeats } from '../routing/heartbeats.ts';
import type { AskedShards } from '../routing/merge/asked-shards.ts';
import type { RefusedRequests } from '../routing/operations.ts';
import type { PlacedTenants } from '../routing/placed-tenants.ts';
import type { KnownOwner, ShardOwner } from '../routing/shard-owner.ts';
import type { SpreadTraffic } from '../routing/spread-traffic.ts';
import type { Context } from '../routing/transport.ts';
import type { Identifier } from './access/identity.ts';
import type { Call, Route, Visit } from './call.ts';
import type { Exchange } from './exchange/exchange.ts';
import type { SenderCheck } from './forwarding/headers.ts';
import type { LinkServer, RunLinked } from './forwarding/link-server.ts';
import type { ClusterOptions } from './forwarding/options.ts';
import type {
  ClusterState,
  ForwardingCounts,
  Introduction,
  MemberFacts,
  NumberedReport,
  RefusedRequest,
} from './thread-messages.ts';

export interface Destination extends Context {
  readonly shard: number;
  /** The tenant's number on this thread. */
  readonly number: number;
  /** See `Router.deliver`. */
  readonly isPinned?: boolean;
  /** Leads to the owner of an ephemeral queue instead of the shard's leader. */
  readonly path?: Path<HttpTransport>;
}

/** A request whose body has been read. */
export interface ReadRequest {
  readonly exchange: Exchange;
  readonly body: Uint8Array;
  /** Called when the body is no longer needed. */
  readonly answered: () => void;
}

/** forwarding/peer-gate.ts */
export interface OtherMembers {
  readonly senders: SenderCheck;
  readonly links: LinkServer;
  readonly keys: { protect(visit: Visit, route: Route): void };
  readonly owners: readonly KnownOwner[];
  nodes(): readonly MemberFacts[];
  transportTo(node: ClusterNode, shard: number): HttpTransport;
  relay(call: Call, route: Route, to: Destination): void;
  refuseMoved(visit: Visit): void;
  refuseStranger(visit: Visit): void;
  serveInternal(visit: Visit, run: RunLinked): void;
  drain(): void;
  close(): void;
}

/** forwarding/cluster-gate.ts */
export interface Cluster extends OtherMembers {
  readonly options: ClusterOptions;
  readonly isClosed: boolean;
  readonly owners: readonly ShardOwner[];
  readonly heartbeats: Heartbeats;
  readonly ephemeral: {
    takes(call: Call, route: Route, caller: Caller, name: string): boolean;
    leave(): Promise<void>;
  };
  admits(visit: Visit, route: Route): boolean;
}

/** forwarding/thread-gate.ts */
export interface ClusterMirror {
  update(state: ClusterState): void;
  takeCounts(): ForwardingCounts[];
}

/** forwarding/shard-gate.ts */
export interface OtherShards {
  readonly tenants: PlacedTenants;
  readonly siblings: Siblings;
  readonly coordinator: Coordinator;
  begin(): Promise<readonly string[]>;
  introduce(headers: readonly string[]): Promise<Introduction | Refusal | null>;
  noteRefused(shard: number, requests: RefusedRequests): Promise<boolean>;
  switch(change: SwitchChange, step?: RequestId): Promise<Refusal | null>;
  reports(kind?: 'report' | 'health'): Promise<NumberedReport[]>;
}

/** access/listener.ts */
export interface ListeningThread {
  readonly senders: Pick<Identifier, 'isStrict' | 'endOf'>;
  /** Null = standalone. */
  readonly mirror: ClusterMirror | null;
  take(call: Call, route: Route, handle: (call: Call) => void): void;
  refer(call: Call): void;
  callerOf(name: string): Caller | undefined;
  whyGone(name: string, number: number): Refusal | null;
  placed(placements: TenantPlacements): void;
  placementsAfter(name: string, epoch: number): TenantPlacements | undefined;
  noteRefused(request: RefusedRequest): void;
  forget(tenant: string, version: number): Promise<void>;
}

/** forwarding/placement.ts */
export interface ShardFinder {
  readonly traffic: SpreadTraffic;
  route(call: Call, route: Route, caller: Caller, name: string): Caller | null;
  homeOf(call: Call, name: string): Destination | null;
  placementsOf(services: Call['services'], name: string, number: number): TenantPlacements | undefined;
  reroutes(exchange: Exchange, refusal: Refusal): boolean;
  shardsOf(caller: Caller, times: Times): AskedShards | undefined;
  describePush(call: Call, items: PushNames): void;
  passesPush(items: PushItems, request: ReadRequest): boolean;
  passesBinaryPush(request: ReadRequest): boolean;
  passesAck(items: AckItems, request: ReadRequest): boolean;
}
