/**
 * Creates, configures and deletes spread queues. It runs on the owner of shard 0, one change per tenant at a time.
 *
 *   fence    record `changing` in shard 0, then in the queue's other shards, which refuse lower epochs from then on
 *   change   create the parts, the home shard last; or delete the home shard's part
 *   settle   fence again, ask the home shard whether the queue exists, make the other parts agree or delete them, record the result
 *
 * Settling needs only the `changing` record, so any later coordinator can do it. Its fence stops every call of the change
 * that is still under way, which makes the home shard's response final.
 */
import {
  firstShardField,
  missingPlacements,
  noQueue,
  type PartCopy,
  type QueuePlacement,
  type Refusal,
  type TenantPlacements,
  tenantGone,
} from '../core/mod.ts';
import { asked, type Called, isRefused, orThrow, Refused } from './called.ts';
import { copyQuota } from './copy-quota.ts';
import { cancelled } from './delivery.ts';
import { partlyApplied } from './idempotence.ts';
import type { Routing } from './router.ts';
import { guestsOf, type TenantPlace, tenantChanging } from './shard-map.ts';
import { pause } from './shard-time.ts';
import type { Context } from './transport.ts';

/** A client's request to configure or delete a queue. */
export interface QueueChange<Response> {
  readonly tenant: TenantPlace;
  readonly queue: string;
  /** Applies the request to one shard. `width`: 0 = the queue is not spread. */
  send(shard: number, epoch: number, width: number, isRedone?: boolean): Called<Response>;
  /** The client has stopped waiting, so the change should not begin. */
  isAbandoned(): boolean;
}

export interface CoordinatorHost extends Pick<Routing, 'engine' | 'router' | 'map' | 'time'> {
  /** False while the tenant is being deleted. */
  isOpen(tenant: TenantPlace): boolean;
  /** Passes durable placements on to other threads. Resolves with true when every router has them, which a cluster never knows. */
  publish(placements: TenantPlacements): Promise<boolean>;
}

const retryMs = 500;
/** As many as a shard records in one turn. */
const requestsPerCall = 2000;

function widthOf({ queues }: TenantPlacements, name: string): number {
  return queues.find(({ queue }) => queue === name)?.width ?? 0;
}

function settled(queue: string, width: number, separator?: string): QueuePlacement {
  return { queue, width, state: width === 0 ? 'removed' : 'active', ...(separator && { separator }) };
}

function contextOf({ name, epoch }: TenantPlacements): Context {
  return { tenant: name, epoch };
}

function refusalOf(error: unknown): Refusal {
  if (error instanceof Refused) return error.refusal;
  throw error;
}

export class Coordinator {
  readonly #host: CoordinatorHost;
  /** The end of the last queued change, by tenant name. */
  readonly #tails = new Map<string, Promise<unknown>>();
  readonly #recovering = new Set<number>();

  constructor(host: CoordinatorHost) {
    this.#host = host;
  }

  /**
   * @param wanted the width of a queue that is not spread yet; 0 = leave it so
   * @param usable the shards for it. `first` applies only to a tenant without spread queues, whose later ones begin at the same shard
   */
  configure<Response>(
    change: QueueChange<Response>,
    wanted: number,
    usable = { first: 0, end: this.#host.map.count },
  ): Called<Response> {
    return this.#request(change, (current, existing) => {
      if (existing > 0 || wanted === 0) return this.#reconfigure(current, change, existing);
      const firstShard = current.queues.length > 0 ? (current.firstShard ?? 0) : usable.first;
      const width = Math.min(wanted, Math.max(2, usable.end - firstShard));
      return this.#change({ ...current, firstShard }, change.queue, width, (fenced) =>
        this.#create(fenced, change, width),
      );
    });
  }

  delete<Response>(change: QueueChange<Response>): Called<Response> {
    return this.#request(change, (current, width) => {
      const send = ({ home, epoch }: TenantPlacements) => change.send(home, epoch, width);
      return width === 0 ? send(current) : this.#change(current, change.queue, width, send);
    });
  }

  /** Makes every router drop what it has cached about the tenant's groups. */
  raiseEpoch(tenant: TenantPlace): Called<unknown> {
    return this.#exclusive(tenant, async (current) => {
      const width = current.queues.reduce((widest, each) => Math.max(widest, each.width), 0);
      return this.#fence(await this.#place(current, noQueue), { ...noQueue, width });
    });
  }

  /** Resolves when the tenant's queued changes have ended. */
  async idle(tenant: string): Promise<void> {
    await this.#tails.get(tenant);
  }

  /** Compares all shards, see `missingPlacements`. Only before the first request. */
  async reconcile(): Promise<void> {
    const { engine, map, router } = this.#host;
    const shards = await Promise.all([0, ...map.further].map((shard) => router.call(shard, 'inventory', null)));
    let epoch = 0;
    for (const record of missingPlacements(shards.map(orThrow))) {
      const change = { ...record, epoch: Math.max(epoch, record.epoch) };
      epoch = orThrow(await asked<TenantPlacements>((reply) => engine.placements.place(change, reply))).epoch;
    }
  }

  /** Loads the map, and tries once to finish what an earlier coordinator began. Further attempts run in the background. */
  async recover(): Promise<void> {
    const { tenants } = orThrow(await this.#host.router.call(0, 'inventory', null));
    for (const tenant of tenants) this.#host.map.update(tenant);
    const unsettled = tenants.filter(({ queues }) => queues.some(({ state }) => state === 'changing'));
    await Promise.all(unsettled.map((tenant) => this.#recover(tenant)));
  }

  async #recover(tenant: TenantPlace): Promise<void> {
    const found = await this.#exclusive(tenant, async (current) => current);
    const results = [found];
    // A queue that cannot be settled yet must not hold up the others.
    for (const { queue, state } of isRefused(found) ? [] : found.queues)
      if (state === 'changing') results.push(await this.#exclusive(tenant, (current) => this.#settle(current, queue)));
    if (results.some((each) => isRefused(each) && each !== tenantGone && each.code !== 'stopping'))
      void this.#recoverLater(tenant);
  }

  async #recoverLater(tenant: TenantPlace): Promise<void> {
    if (this.#recovering.has(tenant.number)) return;
    this.#recovering.add(tenant.number);
    await pause(this.#host.time, retryMs);
    this.#recovering.delete(tenant.number);
    if (this.#host.router.isOwner(0)) await this.#recover(tenant);
  }

  /** Runs `work` after the tenant's earlier changes, with its durable placements. */
  #exclusive<Result>(tenant: TenantPlace, work: (current: TenantPlacements) => Called<Result>): Called<Result> {
    const { name, number } = tenant;
    const run = async (): Called<Result> => {
      const current = orThrow(await asked<TenantPlacements>((reply) => this.#host.engine.placements.of(name, reply)));
      if (current.number !== number) return tenantGone;
      return this.#host.isOpen(tenant) ? work(this.#adopt(current)) : tenantChanging;
    };
    const result = this.idle(name).then(run).catch(refusalOf);
    const end = (): unknown => this.#tails.get(name) === tail && this.#tails.delete(name);
    const tail: Promise<unknown> = result.then(end, end);
    this.#tails.set(name, tail);
    return result;
  }

  #request<Response>(
    { tenant, queue, isAbandoned }: QueueChange<Response>,
    work: (current: TenantPlacements, width: number) => Called<Response>,
  ): Called<Response> {
    return this.#exclusive(tenant, async (found) => {
      if (isAbandoned()) return cancelled;
      const current = await this.#settle(found, queue);
      return work(current, widthOf(current, queue));
    });
  }

  async #change<Response>(
    current: TenantPlacements,
    queue: string,
    width: number,
    work: (fenced: TenantPlacements) => Called<Response>,
  ): Called<Response> {
    const placement = { queue, width, state: 'changing' } as const;
    // Routers may see the first epoch before its fence arrives. A shard takes an unknown tenant with an epoch for a deleted one.
    const unknown = current.epoch === 0 ? await this.#fence(current, noQueue) : null;
    if (unknown !== null && !unknown.isStale) return unknown;
    let response: Response | Refusal | undefined;
    try {
      const marked = await this.#place(current, placement);
      let refusal = await this.#fence(marked, placement);
      // A standalone broker deletes a queue even if a shard cannot write, because it can tell all its routers instead.
      if (refusal !== null && widthOf(current, queue) > 0 && (await this.#host.publish(marked))) {
        refusal = await this.#fence(marked, { ...placement, width: 0 });
      }
      response = refusal ?? (await work(marked).catch(refusalOf));
      // If the fence failed, no part was touched, and the queue need not wait for the shard that is down.
      await (refusal === null
        ? this.#settle(marked, queue)
        : this.#place(marked, current.queues.find((each) => each.queue === queue) ?? settled(queue, 0)));
      return response;
    } catch (error) {
      void this.#recoverLater(current);
      const refusal = refusalOf(error);
      return response ?? refusal;
    }
  }

  async #create<Response>(tenant: TenantPlacements, change: QueueChange<Response>, width: number): Called<Response> {
    const { router } = this.#host;
    const { name, home, epoch } = tenant;
    const { queue } = change;
    const context = contextOf(tenant);
    orThrow(await copyQuota(router, name, guestsOf(tenant, width)));
    // Consumers may have started before the queue was configured. Their groups must be everywhere once it is spread.
    const records = orThrow(await router.call(home, 'registrations', queue, context));
    for (const shard of guestsOf(tenant, width)) {
      // Settling has deleted the parts that an earlier attempt of this request created.
      orThrow(await change.send(shard, epoch, width, true));
      if (records.length > 0) orThrow(await router.call(shard, 'adopt', { queue, records }, context));
    }
    const response = await change.send(home, epoch, width);
    if (isRefused(response)) return response;
    // Only the home shard knows the filtered groups of an unspread queue that had this name.
    const { deletedFilters = [] } = orThrow(await router.call(home, 'spreadOf', queue, context));
    for (const shard of deletedFilters.length > 0 ? guestsOf(tenant, width) : [])
      orThrow(await router.call(shard, 'adopt', { queue, records: [], deletedFilters }, context));
    await this.#copyPools(tenant, queue, width);
    return response;
  }

  /** Only the home shard knows all groups that pop by labels. It registers them when a queue gets those labels. */
  async #copyPools(tenant: TenantPlacements, queue: string, width: number): Promise<void> {
    const { router } = this.#host;
    const context = contextOf(tenant);
    const groupsIn = async (shard: number) => orThrow(await router.call(shard, 'registrations', queue, context));
    const pools = (await groupsIn(tenant.home)).filter((each) => each.pools !== undefined);
    for (const shard of pools.length > 0 ? guestsOf(tenant, width) : []) {
      const known = new Set((await groupsIn(shard)).map(({ group }) => group));
      const records = pools.filter(({ group }) => !known.has(group));
      if (records.length > 0) orThrow(await router.call(shard, 'adopt', { queue, records }, context));
    }
  }

  async #reconfigure<Response>(
    tenant: TenantPlacements,
    change: QueueChange<Response>,
    width: number,
  ): Called<Response> {
    const partly = (refusal: Refusal): Refusal => partlyApplied(refusal, 'send the request again');
    const shards = [...guestsOf(tenant, width), tenant.home];
    for (let i = 0; ; i++) {
      const response = await change.send(shards[i], tenant.epoch, width);
      if (isRefused(response)) return i === 0 ? response : partly(response);
      if (i < shards.length - 1) continue;
      if (width === 0) return response;
      return this.#copyPools(tenant, change.queue, width).then(
        () => response,
        (error: unknown) => partly(refusalOf(error)),
      );
    }
  }

  async #settle(found: TenantPlacements, queue: string): Promise<TenantPlacements> {
    const { router } = this.#host;
    const placement = found.queues.find((each) => each.queue === queue);
    if (placement?.state !== 'changing') return found;
    const { width } = placement;
    let current = await this.#place(found, placement);
    orThrow(await this.#fence(current, placement));
    const { shards, separator, copy } = orThrow(await router.call(current.home, 'spreadOf', queue, contextOf(current)));
    const uneven = placement.isUneven ? copy : undefined;
    for (const source of uneven?.reading.from ?? []) current = await this.#settle(current, source.queue);
    const context = contextOf(current);
    const kept = guestsOf(current, shards);
    if (uneven !== undefined) await this.#copyPart(uneven, kept, context);
    // After a restore, shard 0 may have a part of an earlier queue with this name.
    const orphans = guestsOf({ home: current.home }, (current.firstShard ?? 0) + width).filter(
      (shard) => !kept.includes(shard),
    );
    (await Promise.all(orphans.map((shard) => router.call(shard, 'deleteQueue', queue, context)))).forEach(orThrow);
    // Late copies of earlier requests now go to other shards than those that have applied them.
    for (const guest of guestsOf(current, width)) {
      if (shards > 0) await this.#copyRequests(current.home, guest, context);
      else await this.#copyRequests(guest, current.home, context);
    }
    return this.#place(current, settled(queue, shards, separator));
  }

  /** After a restore or a repair, a shard may lack the part, or have an outdated one. */
  async #copyPart(copy: PartCopy, shards: readonly number[], context: Context): Promise<void> {
    const { router } = this.#host;
    const queue = copy.record.name;
    const adopt = async (shard: number): Promise<void> => {
      if (!orThrow(await router.call(shard, 'adopt', { queue, records: [], copy }, context)).isOtherQueue) return;
      orThrow(await router.call(shard, 'deleteQueue', queue, context));
      await adopt(shard);
    };
    orThrow(await copyQuota(router, context.tenant, shards));
    await Promise.all(shards.map(adopt));
  }

  async #copyRequests(from: number, to: number, context: Context): Promise<void> {
    await this.#copyPage(from, to, null, context);
    let after: string | undefined = '';
    while (after !== undefined) after = await this.#copyPage(from, to, after, context);
  }

  /** Resolves with the last key; undefined = there was none. */
  async #copyPage(from: number, to: number, after: string | null, context: Context): Promise<string | undefined> {
    const { router } = this.#host;
    const requests = orThrow(await router.call(from, 'appliedRequests', after, context));
    for (let at = 0; at < requests.length; at += requestsPerCall) {
      orThrow(await router.call(to, 'adoptRequests', requests.slice(at, at + requestsPerCall), context));
    }
    return requests.at(-1)?.key;
  }

  /** Uses this broker's engine directly, so a deposed coordinator cannot write to the new owner. */
  async #place({ number, epoch, firstShard }: TenantPlacements, placement: QueuePlacement): Promise<TenantPlacements> {
    const change = { tenant: number, epoch, ...placement, ...firstShardField(firstShard) };
    return this.#adopt(
      orThrow(await asked<TenantPlacements>((reply) => this.#host.engine.placements.place(change, reply))),
    );
  }

  #adopt(placements: TenantPlacements): TenantPlacements {
    this.#host.map.update(placements);
    void this.#host.publish(placements);
    return placements;
  }

  async #fence({ queues: _, ...tenant }: TenantPlacements, placement: QueuePlacement): Called<null> {
    const shards = [tenant.home, ...guestsOf(tenant, placement.width)].filter((shard) => shard !== 0);
    const results = await Promise.all(
      shards.map((shard) => this.#host.router.call(shard, 'fence', { ...tenant, placement })),
    );
    return results.find(isRefused) ?? null;
  }
}
