/**
 * The HTTP side of a cluster member. A broker that does not own shard 0 routes a request itself if its replica knows the tenant. All other
 * requests, including those to be denied and audited, go to the owner of shard 0.
 */

import { MemberClient } from '../../cluster/transport/peer/member-client.ts';
import { PeerClient } from '../../cluster/transport/peer/peer-client.ts';
import {
  type BrokerRefusal,
  linkPath,
  membersPath,
  readInternalPath,
  refusalName,
} from '../../cluster/transport/peer/peer-headers.ts';
import { PeerTransport } from '../../cluster/transport/peer/peer-transport.ts';
import type { Refusal } from '../../core/mod.ts';
import { defaultTenantName } from '../../core/mod.ts';
import { allMembersHave, type ClusterNode, type Feature } from '../../engine/mod.ts';
import { EphemeralMember } from '../../routing/ephemeral-member.ts';
import { Heartbeats } from '../../routing/heartbeats.ts';
import { ownerMoved, ShardOwner } from '../../routing/shard-owner.ts';
import { entryRefusal } from '../access/authorize.ts';
import { refuseAccess } from '../access/challenge.ts';
import { anonymousCall, routesPublicly } from '../access/enter.ts';
import type { Identity } from '../access/identity.ts';
import { runForTenant, tenantWanted } from '../access/tenancy.ts';
import type { Call, Route, Visit } from '../call.ts';
import { exchangeByPath } from '../exchange/exchange.ts';
import { failUnexpectedly } from '../exchange/unexpected-error.ts';
import type { Cluster, Destination } from '../gates.ts';
import type { Services } from '../services.ts';
import { CallExchange } from './call-exchange.ts';
import { EphemeralGate } from './ephemeral-gate.ts';
import { ephemeralHostOf } from './ephemeral-host.ts';
import { FolderExchange } from './folder-exchange.ts';
import { coordinator } from './forward.ts';
import { SenderCheck } from './headers.ts';
import { HeldRequests } from './held-requests.ts';
import { KeyIssuer } from './key-issuer.ts';
import { LinkServer, type RunLinked } from './link-server.ts';
import { MemberExchange } from './member-exchange.ts';
import { NodesExchange } from './nodes-exchange.ts';
import type { ClusterOptions } from './options.ts';
import { relay } from './relay.ts';

/** Time for which the features of the members are remembered. */
const featuresMs = 500;

export class ClusterGate implements Cluster {
  readonly options: ClusterOptions;
  readonly senders: SenderCheck;
  /** Connections of other brokers. */
  readonly links = new LinkServer();
  /** One for each shard, in the order of their numbers. */
  readonly owners: readonly ShardOwner[];
  readonly heartbeats: Heartbeats;
  readonly ephemeral: EphemeralGate;
  readonly #member: EphemeralMember;
  readonly #held = new HeldRequests();
  readonly #keys = new KeyIssuer(this);
  readonly #client: PeerClient;
  readonly #features = new Map<Feature, { readonly isCommon: boolean; readonly atMs: number }>();
  readonly #warn: (text: string) => void;

  constructor(options: ClusterOptions, services: Services) {
    const { peers, holdMs, leaseMs, further } = options;
    this.options = options;
    this.senders = new SenderCheck(peers.token);
    this.#client = new PeerClient(peers);
    this.#warn = (text) => services.tellSeldom('cluster token', text);
    this.owners = [options.view, ...(further?.views ?? [])].map((view, shard) => new ShardOwner(shard, view, holdMs));
    this.heartbeats = new Heartbeats({
      owners: this.owners,
      leaseMs,
      run: Math.random(),
      time: services.time,
      transport: new MemberClient(this.#client, peers),
      failures: peers,
    });
    this.#member = new EphemeralMember(this.heartbeats, ephemeralHostOf(services));
    this.ephemeral = new EphemeralGate(this.#member, this);
  }

  transportTo({ url }: ClusterNode, shard: number): PeerTransport {
    return new PeerTransport(this.#client, url, shard, this.#warn);
  }

  /** `allMembersHave`, cheap enough for every request. */
  allHave(feature: Feature): boolean {
    const atMs = performance.now();
    let known = this.#features.get(feature);
    if (known === undefined || atMs - known.atMs > featuresMs) {
      known = { isCommon: allMembersHave(this.options.view, feature), atMs };
      this.#features.set(feature, known);
    }
    return known.isCommon;
  }

  /** False = the gate has taken over the request. */
  admits(visit: Visit, route: Route): boolean {
    const mayForward = !this.owners[0].isSelf || this.owners.length > 1 || route.ephemeral !== undefined;
    if (mayForward && visit.request.forwardedFor === null) this.#keys.protect(visit, route);
    if (route.target === 'node' || this.owners[0].isSelf) return true;
    const { services, request, response } = visit;
    const isHashed = route.ephemeral !== undefined && this.#member.isHashing;
    if (isHashed && this.#member.isExcluded && request.forwardedFor === null) {
      this.relay(anonymousCall(visit), route, coordinator);
      return false;
    }
    const mayRoute = (this.options.further !== undefined || isHashed) && route.access !== 'public';
    const identified = mayRoute ? services.options.identifier.identify(request) : null;
    if (identified instanceof Promise) {
      identified
        .then((identity) => response.destroyed || this.#route(visit, route, identity))
        .catch((error: unknown) => failUnexpectedly(services, request, response, error));
    } else this.#route(visit, route, identified);
    return false;
  }

  #route(visit: Visit, route: Route, identity: Identity | Refusal | null): void {
    if (identity !== null && !('code' in identity) && entryRefusal(identity, route, visit) === null) {
      const call = { ...anonymousCall(visit), identity };
      const name = tenantWanted(call) ?? defaultTenantName;
      const caller = typeof name === 'string' ? visit.services.callerOf(name) : undefined;
      if (caller !== undefined && this.options.further !== undefined) {
        runForTenant(call, route, caller, name as string);
        return;
      }
      if (caller !== undefined && this.ephemeral.takes(call, route, caller, name as string)) return;
    } else if (routesPublicly(visit, route)) return;
    this.relay(anonymousCall(visit), route, coordinator);
  }

  relay(call: Call, route: Route, to: Destination): void {
    const owner = this.owners[to.shard] as ShardOwner | undefined;
    if (to === coordinator && call.request.forwardedFor !== null) this.refuseMoved(call);
    else if (owner?.node === null) this.#held.hold(owner, call, route);
    else relay(call, route, to);
  }

  /** Refuses what another broker has passed on, because this one does not decide about it. */
  refuseMoved(visit: Visit): void {
    visit.response.setHeader(refusalName, 'moved' satisfies BrokerRefusal);
    const { code, message } = ownerMoved;
    exchangeByPath(anonymousCall(visit)).fail(code, message);
  }

  /** Refuses a request that says that it comes from a broker, without the token of the cluster. */
  refuseStranger(visit: Visit): void {
    visit.response.setHeader(refusalName, 'stranger' satisfies BrokerRefusal);
    const message = 'requests between brokers need the token of the cluster, see --cluster-token-file';
    refuseAccess(exchangeByPath(anonymousCall(visit)), { ok: false, code: 'forbidden', message });
  }

  /** Serves what only other brokers may ask for. `run` runs the requests that arrive in frames. */
  serveInternal(visit: Visit, run: RunLinked): void {
    const { request } = visit;
    const connection = request.url === linkPath ? request.clientConnection : null;
    if (connection !== null) {
      this.links.open(connection.release(), run);
      return;
    }
    const asked = readInternalPath(request.url ?? '');
    const owner = this.owners[asked?.shard ?? -1];
    const call = anonymousCall(visit);
    if (request.url === membersPath) new MemberExchange(call, this.#member).start();
    else if (asked?.what === 'nodes' && owner !== undefined) new NodesExchange(call, owner.view).start();
    else if (asked?.what === 'folder' && owner !== undefined) new FolderExchange(call, owner.view.folder).start();
    else if (asked?.what === 'call' && owner !== undefined) new CallExchange(call, owner.shard).start();
    else exchangeByPath(call).fail('no_such_route', `this broker has no ${request.url}`);
  }

  /** Takes no further requests from other brokers, ends each connection when its requests are answered, and refuses those that wait. */
  drain(): void {
    for (const owner of this.owners) owner.drain();
    this.#member.drain();
    this.links.close();
  }

  close(): void {
    this.heartbeats.close();
    this.#client.close();
  }
}
