/** Decides which shard serves a request of a known tenant, by the target of its route. */

import type { Times } from '../../answers/mod.ts';
import type { ForwardedResponse } from '../../cluster/transport/forwarded.ts';
import { soleGroupOf } from '../../codec/mod.ts';
import { type AckItems, type PushNames, pushSlice, type Refusal, type TenantPlacements } from '../../core/mod.ts';
import type { Caller } from '../../engine/mod.ts';
import { AskedShards } from '../../routing/merge/asked-shards.ts';
import { fenced } from '../../routing/operation.ts';
import type { Routing } from '../../routing/router.ts';
import { unspreadTenant } from '../../routing/shard-map.ts';
import { SpreadTraffic } from '../../routing/spread-traffic.ts';
import type { Call, Route, Way } from '../call.ts';
import type { Exchange } from '../exchange/exchange.ts';
import type { Destination, ReadRequest, ShardFinder } from '../gates.ts';
import { coordinator, Forward, type ForwardedRoute } from './forward.ts';
import { addressOf } from './headers.ts';
import { relay, respond } from './relay.ts';
import { reroute } from './reroute.ts';
import { describeHome, describeQueue } from './shard-hints.ts';
import { SpreadRequest } from './spread-request.ts';
import { changedStream } from './stream-targets.ts';
import { configuredQueue, wayOf } from './targets.ts';

const decoder = new TextDecoder();
const pushRoute: ForwardedRoute = { method: 'POST', path: '/api/v1/push', access: 'write-only' };
const ackRoute: ForwardedRoute = { method: 'POST', path: '/api/v1/ack', access: 'read-write' };

export class Placement implements ShardFinder {
  readonly traffic: SpreadTraffic;
  readonly #routing: Routing;

  constructor(routing: Routing) {
    this.#routing = routing;
    this.traffic = new SpreadTraffic(routing);
  }

  /** Returns the caller for whom the handler is to run on this thread, or null if the request has been sent elsewhere. */
  route(call: Call, route: Route, caller: Caller, name: string): Caller | null {
    if (route.target === 'node') return caller;
    const { map, router } = this.#routing;
    const { peers } = call.services;
    const { tenant: number, shard: home = router.own } = caller;
    const address = peers === null ? null : addressOf(call.request);
    if (address !== null) {
      const hasPart = address.shard === home || address.epoch > 0 || map.of(number) !== undefined;
      if (hasPart && router.isOwner(address.shard))
        send(call, route, { ...address, tenant: name, number, isPinned: true });
      else peers?.refuseMoved(call);
      return null;
    }
    const epoch = this.#epochOf(call.services, name, number);
    const routed = { name, number, home, route, epoch, changingQueue: '', isRerouted: false, isDescribed: false };
    if (route.target !== 'tenant') call.routed = routed;
    if (home > 0 && route.audit === 'traffic' && map.of(number) === undefined) describeHome(call, home);
    const way = this.#wayOf(call, route, name, number, home);
    const sent = routed.changingQueue === '' ? epoch : 0;
    const isCoordinated = way === 'coordinator' || (way === 0 && peers !== null);
    if (typeof way === 'function') way();
    else if (way === 'here' || router.isLocal(isCoordinated ? 0 : (way as number))) {
      return route.target === 'tenant' ? caller : fenced(caller, sent);
    } else send(call, route, isCoordinated ? coordinator : { shard: way as number, tenant: name, number, epoch: sent });
    return null;
  }

  /** First updates the map from this broker's replica of shard 0, or from what the main thread has published. */
  #epochOf(services: Call['services'], name: string, number: number): number {
    const { map } = this.#routing;
    const epoch = map.epochOf(number);
    const newer = (services.listener ?? services.options.cluster?.further)?.placementsAfter(name, epoch);
    if (newer === undefined) return epoch;
    map.prune((tenant) => services.callerOf(tenant.name)?.tenant === tenant.number);
    map.update(newer, number);
    return newer.epoch;
  }

  placementsOf(services: Call['services'], name: string, number: number): TenantPlacements | undefined {
    this.#epochOf(services, name, number);
    return this.#routing.map.find(number)?.placements;
  }

  /** Where all requests of a tenant go; null = it is unknown, or has spread queues. */
  homeOf(call: Call, name: string): Destination | null {
    const caller = call.services.callerOf(name);
    if (caller === undefined) return null;
    const { tenant: number, shard = 0 } = caller;
    const epoch = this.#epochOf(call.services, name, number);
    if (this.#routing.map.of(number) !== undefined) return null;
    return shard === 0 ? coordinator : { shard, tenant: name, number, epoch };
  }

  reroutes(exchange: Exchange, refusal: Refusal): boolean {
    return reroute(this.#routing, exchange, refusal);
  }

  #wayOf(call: Call, route: Route, name: string, number: number, home: number): Way {
    const known = this.#routing.map.of(number);
    const maySpread = route.target === configuredQueue && call.services.options.shards > 1;
    const hasCopies = route.target === changedStream && this.#routing.map.epochOf(number) > 0;
    if (known === undefined && !maySpread && !hasCopies) return home;
    // The end of a change is recorded in shard 0 only, so no fence would tell that this map is stale.
    if (known?.isChanging && route.target !== 'tenant' && !this.#routing.router.isLocal(0)) return 'coordinator';
    return wayOf(new SpreadRequest(this.#routing, call, route, known ?? unspreadTenant({ name, number, home })));
  }

  /** The shards of a tenant with spread queues; undefined = the tenant has none. */
  shardsOf(caller: Caller, times: Times): AskedShards | undefined {
    const tenant = this.#routing.map.of(caller.tenant);
    return tenant && new AskedShards(this.#routing, tenant, caller, times);
  }

  /** Tells the client where the queue of the first item is. */
  describePush(call: Call, { bytes, slices, count }: PushNames): void {
    const tenant = this.#routing.map.of(call.caller.tenant);
    if (tenant === undefined || count === 0) return;
    describeQueue(
      call,
      tenant,
      decoder.decode(bytes.subarray(slices[pushSlice.queueStart], slices[pushSlice.queueEnd])),
    );
  }

  /** Forwards a push whole if all its items belong to one other shard. */
  passesPush(items: PushNames, request: ReadRequest): boolean {
    return this.#passes(this.traffic.soleShardOfPush(items, request.exchange.caller), pushRoute, request);
  }

  /** Forwards a binary push to one partition before it is parsed, so that only its own shard pays for that. */
  passesBinaryPush(request: ReadRequest): boolean {
    const names = this.#routing.map.of(request.exchange.caller.tenant) === undefined ? null : soleGroupOf(request.body);
    if (names === null) return false;
    this.describePush(request.exchange.call, names);
    return this.passesPush(names, request);
  }

  passesAck(items: AckItems, request: ReadRequest): boolean {
    return this.#passes(this.traffic.soleShardOfAck(items, request.exchange.caller), ackRoute, request);
  }

  #passes(shard: number | null, route: ForwardedRoute, { exchange, body, answered }: ReadRequest): boolean {
    const { map, router } = this.#routing;
    const tenant = shard === null ? undefined : map.of(exchange.caller.tenant);
    if (shard === null || tenant === undefined || router.isLocal(shard)) return false;
    const finish = (response: ForwardedResponse | Refusal): void => {
      answered();
      respond(exchange, response);
    };
    exchange.services.supervisor.handedOver(exchange);
    const to = { shard, tenant: tenant.name, number: tenant.number, epoch: map.epochOf(tenant.number) };
    new Forward(exchange.call, route, to, { body }).send({ answered: finish, refused: finish });
    return true;
  }
}

function send(call: Call, route: Route, to: Destination): void {
  const { peers, supervisor } = call.services;
  // Disconnects slow readers that hold the memory which the shard needs for its response.
  supervisor.hasRoomForAnswer();
  if (peers === null) relay(call, route, to);
  else peers.relay(call, route, to);
}
