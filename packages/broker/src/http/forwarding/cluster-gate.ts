/**
 * The HTTP side of a cluster member. A broker that does not own shard 0 routes a request itself if its replica knows the tenant. All other
 * requests, including those to be denied and audited, go to the owner of shard 0.
 */

import { MemberClient } from '../../cluster/transport/peer/member-client.ts';
import { membersPath, readInternalPath } from '../../cluster/transport/peer/peer-headers.ts';
import type { Refusal } from '../../core/mod.ts';
import { defaultTenantName } from '../../core/mod.ts';
import type { KnownNode } from '../../engine/mod.ts';
import { EphemeralMember } from '../../routing/ephemeral-member.ts';
import { Heartbeats } from '../../routing/heartbeats.ts';
import { ShardOwner } from '../../routing/shard-owner.ts';
import { entryRefusal } from '../access/authorize.ts';
import { anonymousCall, routesPublicly } from '../access/enter.ts';
import type { Identity } from '../access/identity.ts';
import { runForTenant, tenantWanted } from '../access/tenancy.ts';
import type { Call, Route, Visit } from '../call.ts';
import { exchangeByPath } from '../exchange/exchange.ts';
import { failUnexpectedly } from '../exchange/unexpected-error.ts';
import type { Cluster } from '../gates.ts';
import type { Services } from '../services.ts';
import { EphemeralGate } from './ephemeral-gate.ts';
import { ephemeralHostOf } from './ephemeral-host.ts';
import { FolderExchange } from './folder-exchange.ts';
import { coordinator } from './forward.ts';
import { MemberExchange } from './member-exchange.ts';
import { NodesExchange } from './nodes-exchange.ts';
import type { ClusterOptions } from './options.ts';
import { PeerGate } from './peer-gate.ts';

export class ClusterGate extends PeerGate implements Cluster {
  readonly options: ClusterOptions;
  readonly owners: readonly ShardOwner[];
  readonly heartbeats: Heartbeats;
  readonly ephemeral: EphemeralGate;
  isClosed = false;
  readonly #member: EphemeralMember;

  constructor(options: ClusterOptions, services: Services) {
    const { peers, holdMs, leaseMs, further } = options;
    super(peers, services);
    this.options = options;
    this.owners = [options.view, ...(further?.views ?? [])].map((view, shard) => new ShardOwner(shard, view, holdMs));
    this.heartbeats = new Heartbeats({
      owners: this.owners,
      leaseMs,
      run: Math.random(),
      time: services.time,
      transport: new MemberClient(this.client, peers, this.owners.length > 1),
      failures: peers,
    });
    // If a member that cannot reach some leader got a shard, that leader could not reach the shard either.
    further?.balanceBy({
      avoided: () => this.heartbeats.members.failed,
      leaders: () => this.owners.map(({ view, node }) => (view.isHeld ? view.owner : node)?.url),
    });
    this.#member = new EphemeralMember(this.heartbeats, ephemeralHostOf(services));
    if (further !== undefined) further.replicas.holdsQueues = (shard) => this.#member.holdsQueues(shard);
    this.ephemeral = new EphemeralGate(this.#member, this);
  }

  nodes(): readonly KnownNode[] {
    return this.options.view.nodes();
  }

  /** False = the gate has taken over the request. */
  admits(visit: Visit, route: Route): boolean {
    const mayForward = !this.owners[0].isSelf || this.owners.length > 1 || route.ephemeral !== undefined;
    if (mayForward) this.keys.protect(visit, route);
    if (route.target === 'node' || this.owners[0].isSelf) return true;
    const { services, request, response } = visit;
    const isEphemeral = route.ephemeral !== undefined;
    if (isEphemeral && this.#member.isExcluded && request.forwardedFor === null) {
      this.relay(anonymousCall(visit), route, coordinator);
      return false;
    }
    const mayRoute = (this.options.further !== undefined || isEphemeral) && route.access !== 'public';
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

  protected serveMember(call: Call): void {
    const { url = '' } = call.request;
    const asked = readInternalPath(url);
    const owner = this.owners[asked?.shard ?? -1];
    if (url === membersPath) new MemberExchange(call, this.#member).start();
    else if (asked?.what === 'nodes' && owner !== undefined) new NodesExchange(call, owner.view).start();
    else if (asked?.what === 'folder' && owner !== undefined) new FolderExchange(call, owner.view.folder).start();
    else exchangeByPath(call).fail('no_such_route', `this broker has no ${url}`);
  }

  override drain(): void {
    super.drain();
    this.#member.drain();
  }

  override close(): void {
    this.isClosed = true;
    this.heartbeats.close();
    super.close();
  }
}
