/**
 * A thread that takes connections of clients by itself, beside the main thread. It answers the daily requests of producers and consumers whom the
 * main thread has introduced, or passes them on to the thread that has their shard. All others it gives to the main thread as they are.
 */

import { defaultTenantName, type Refusal, type TenantPlacements } from '../../core/mod.ts';
import type { Caller, Engine } from '../../engine/mod.ts';
import type { Router } from '../../routing/router.ts';
import { tenantChanging } from '../../routing/shard-map.ts';
import type { Call, Route } from '../call.ts';
import { exchangeOf } from '../exchange/exchange.ts';
import { mainThread } from '../forwarding/forward.ts';
import { addressOf } from '../forwarding/headers.ts';
import { type RelayedRoute, relay } from '../forwarding/relay.ts';
import { callThread } from '../forwarding/thread-calls.ts';
import type { ClusterMirror, ListeningThread } from '../gates.ts';
import type { Introduction, RefusedRequest } from '../thread-messages.ts';
import { entryRefusal } from './authorize.ts';
import { isPublicPath } from './enter.ts';
import type { Identity } from './identity.ts';
import { KnownSenders, type SenderSource } from './known-senders.ts';

/** Reads that are daily work, too, by the beginnings of their paths. */
const dailyReads = [
  '/api/v1/feed',
  '/api/v1/fetch',
  '/api/v1/partitions/changed',
  '/api/v1/kv/',
  '/queue/v1/namespaces/*/queues/*/partitions/*/poll',
  '/graph/v3/databases/*/tables/*/edges/',
  '/streams/v1/state/get',
] as const;

function isDaily({ access, audit, path }: Route): boolean {
  return audit === 'traffic' || (access === 'read-only' && dailyReads.some((each) => path.startsWith(each)));
}

/** Most tenants that are remembered; then all are forgotten. */
const tenantsMax = 10_000;

/** A route for requests that the main thread refuses, whatever they ask for. */
const refusedRoute: RelayedRoute & Pick<Route, 'target'> = {
  method: 'GET',
  path: '',
  target: 'node',
  access: 'public',
  takesBody: false,
};

export class Listener implements ListeningThread {
  readonly senders: KnownSenders;
  readonly mirror: ClusterMirror | null;
  readonly #engine: Engine;
  readonly #router: Router;
  readonly #tenants = new Map<string, Introduction>();
  /** The last change of a tenant of which the main thread has told. */
  #version = 0;

  constructor(
    engine: Engine,
    router: Router,
    mirror: ClusterMirror | null,
    source: Pick<SenderSource, 'asksForTokens' | 'trustsTenantHeader'>,
  ) {
    this.mirror = mirror;
    this.#engine = engine;
    this.#router = router;
    this.senders = new KnownSenders({
      ...source,
      ask: (headers) => callThread(router.transports[0], 'identify', headers),
      accept: (introduction) => this.#accept(introduction),
    });
  }

  #accept(introduction: Introduction): boolean {
    const { tenant: name, version } = introduction;
    if (version < this.#version) return false;
    if (this.#tenants.size >= tenantsMax) {
      this.#tenants.clear();
      this.senders.forgetAll();
    }
    this.#tenants.set(name, introduction);
    return true;
  }

  placed(placements: TenantPlacements): void {
    const known = this.#tenants.get(placements.name);
    if (known?.number === placements.number) this.#tenants.set(placements.name, { ...known, placements });
  }

  placementsAfter(name: string, epoch: number): TenantPlacements | undefined {
    const placements = this.#tenants.get(name)?.placements;
    return placements !== undefined && placements.epoch > epoch ? placements : undefined;
  }

  /** On whose behalf requests of a tenant run, as `TenantEngine.callerOf` says it. */
  callerOf(name: string): Caller | undefined {
    const known = this.#tenants.get(name);
    if (known === undefined) return undefined;
    const { number, home } = known;
    // In a cluster, the engine's tenants change with the leadership. Shard 0's number would name another tenant in it.
    if (this.mirror !== null) return { tenant: 0 - number, shard: home };
    const here = this.#engine.tenants.callerOf(name);
    if (here !== undefined) return { tenant: here.tenant, shard: home };
    // The shard of this thread has nothing of the tenant, and no number for him.
    return home === this.#router.own ? undefined : { tenant: -number, shard: home };
  }

  /** Why a request must not go on that began on behalf of this tenant; null = it may. */
  whyGone(name: string, number: number): Refusal | null {
    return this.callerOf(name)?.tenant === number ? null : tenantChanging;
  }

  /** Deals with a request whose route is found: calls `handle` on behalf of its sender, or gives it to the main thread. */
  take(call: Call, route: Route, handle: (call: Call) => void): void {
    // Also for a request that goes to the main thread, which would never see its response close and release the session.
    call.services.peers?.keys.protect(call, route);
    // Another broker sends a request without a shard when it needs the current map. The main thread has the ephemeral queues' owners.
    const needsMain = route.ephemeral !== undefined || (call.request.forwardedFor !== null && !addressOf(call.request));
    if ((this.mirror !== null && needsMain) || (!isDaily(route) && (route.access === 'public' || !route.takesBody))) {
      this.refer(call, route);
      return;
    }
    const sender = this.#find(call);
    if (sender !== undefined) {
      this.#takeOf(sender, call, route, handle);
      return;
    }
    const { request, response } = call;
    this.senders.meet(request).then(
      (refusal) => {
        // The client may have gone meanwhile, and no handler would hear of it any more.
        if (response.destroyed) return;
        // The main thread refuses it without its body. In a cluster, it asks the leader, which may know the token.
        if (refusal !== null && this.mirror === null && !isPublicPath(call)) this.refer(call);
        else this.#takeOf(this.#find(call), call, route, handle);
      },
      () => this.refer(call, route),
    );
  }

  #find({ request }: Call): Identity | undefined {
    const sender = this.senders.find(request);
    // A tenant that was forgotten meanwhile must not begin anew here.
    return sender !== undefined && this.#tenants.has(sender.tenant ?? '') ? sender : undefined;
  }

  #takeOf(sender: Identity | undefined, call: Call, route: Route, handle: (call: Call) => void): void {
    if (sender === undefined || !isDaily(route) || entryRefusal(sender, route, call) !== null) {
      this.refer(call, route);
      return;
    }
    const caller = sender.tenant === defaultTenantName ? this.callerOf(defaultTenantName) : undefined;
    handle({ ...call, identity: sender, caller: caller ?? call.caller });
  }

  /** Gives a request to the main thread. */
  refer(call: Call, route: RelayedRoute & Pick<Route, 'target'> = refusedRoute): void {
    const isReading = route.access === 'read-only' && route.target !== 'node';
    if (isReading && !call.services.supervisor.hasRoomForAnswer()) exchangeOf(call).failWithoutRoom();
    else relay(call, route, mainThread);
  }

  /** Has the main thread note a request that was refused here. */
  noteRefused(request: RefusedRequest): void {
    void callThread(this.#router.transports[0], 'noteRefusal', request);
  }

  /** Forgets what the main thread has said of a tenant. Resolves when all shards have got what this thread has sent them before. */
  async forget(tenant: string, version: number): Promise<void> {
    this.#version = Math.max(this.#version, version);
    this.#tenants.delete(tenant);
    this.senders.forget(tenant);
    await Promise.all(this.#router.transports.map((thread) => callThread(thread, 'arrive', null)));
  }
}
