/**
 * The tenants of a broker with several shards. The first shard knows all of them, and which shard has what they own; use and quotas are
 * asked there.
 *
 * A tenant is deleted in the first shard first. What the others have of it then belongs to nobody, and is deleted next; until that is done, the
 * name is not free. After a stop in between, the next start goes on (`deleteRemains`), or the next broker of the cluster that decides for the first shard.
 */
import type { Refusal } from '../core/mod.ts';
import {
  type AuditList,
  type AuditRequest,
  type Caller,
  defaultCaller,
  type Engine,
  type QuotaChange,
  type Reply,
  type TenantEngine,
  type TenantList,
  type TenantView,
} from '../engine/mod.ts';
import { asked, type Called, isRefused, orThrow } from './called.ts';
import { copyQuota } from './copy-quota.ts';
import { joinTenant } from './merge/tenants.ts';
import type { PlacedTenant } from './operations.ts';
import type { Routing } from './router.ts';
import type { ShardMap } from './shard-map.ts';
import type { ShardTime } from './shard-time.ts';
import { pause } from './shard-time.ts';
import { stepOf, stepReply, withStep } from './steps.ts';
import { noTenant } from './transport.ts';

const notNow: Refusal = { ok: false, code: 'retry', message: 'a shard did not respond' };

/** Pause before a shard that could not delete a tenant is asked again. */
const againMs = 500;

export type TenantDirectory = Pick<TenantEngine, 'callerOf'>;

export class PlacedTenants implements TenantEngine {
  readonly #engine: Engine;
  readonly #router: Routing['router'];
  readonly #map: ShardMap;
  /**
   * Deletions under way, by the names of the tenants. Until one ends, another shard may have something of its tenant.
   * `home`: `callerOf` forgets a tenant before its deletion is durable, while reads may still show it.
   */
  readonly #deletions = new Map<string, { readonly done: Promise<unknown>; readonly home?: number }>();

  readonly #directory: TenantDirectory | null;
  /** Resolves when nothing on this broker can recreate the tenant in another shard any more. */
  readonly #quiesce: (tenant: string) => Promise<void>;
  readonly #time: ShardTime;

  /** @param directory this broker's replica of shard 0; null = standalone */
  constructor(
    { engine, router, map, time }: Routing,
    directory: TenantDirectory | null,
    quiesce: (tenant: string) => Promise<void>,
  ) {
    this.#time = time;
    this.#directory = directory;
    this.#engine = engine;
    this.#router = router;
    this.#map = map;
    this.#quiesce = quiesce;
  }

  get #own(): TenantEngine {
    return this.#engine.tenants;
  }

  #find(name: string): Caller | undefined {
    return (this.#directory ?? this.#own).callerOf(name);
  }

  #homeOf(name: string): number {
    return this.#find(name)?.shard ?? 0;
  }

  callerOf(name: string): Caller | undefined {
    return this.#deletions.size > 0 && this.#deletions.has(name) ? undefined : this.#find(name);
  }

  create(name: string, reply: Reply<object>): void {
    this.#whenFree(name, () => this.#own.create(name, reply));
  }

  /** Calls `then` at once, or when the tenant that had the name is deleted. */
  #whenFree(name: string, then: () => void): void {
    const deletion = this.#deletions.get(name);
    if (deletion === undefined) then();
    else void deletion.done.then(() => this.#whenFree(name, then));
  }

  known(): ReturnType<TenantEngine['known']> {
    return this.#own.known();
  }

  list(page: { readonly limit: number; readonly after: string }, reply: Reply<TenantList>): void {
    const elsewhere = Promise.all(this.#map.further.map((shard) => this.#router.call(shard, 'listTenants', page)));
    answerLater(
      reply,
      (own: Reply<TenantList>) => this.#own.list(page, own),
      async ({ tenants, hasNext }) => {
        const lists = await elsewhere;
        const refusal = lists.find(isRefused);
        if (refusal !== undefined) return refusal;
        const known = lists.map((list) => viewsByName(isRefused(list) ? [] : list.tenants));
        const joined = tenants.map((own) =>
          this.#joined(own, new Map(this.#map.further.map((shard, i) => [shard, known[i].get(own.name)]))),
        );
        return { tenants: joined, hasNext };
      },
    );
  }

  show(name: string | null, reply: Reply<TenantView | null>): void {
    if (name === null) {
      this.#own.show(name, reply);
      return;
    }
    answerLater(
      reply,
      (own: Reply<TenantView | null>) => this.#own.show(name, own),
      async (own) => {
        const { tenant, shard: home } = this.#own.callerOf(name) ?? defaultCaller;
        const isSpread = this.#map.of(tenant) !== undefined;
        const views = new Map<number, TenantView | undefined>();
        for (const shard of this.#map.further.filter((each) => isSpread || each === home)) {
          const view = await this.#router.call(shard, 'showTenant', name);
          if (isRefused(view)) return view;
          views.set(shard, view ?? undefined);
        }
        return own && this.#joined(own, views);
      },
    );
  }

  /**
   * A tenant with what it has in all shards: one with spread queues has partitions in several.
   *
   * @param others what other shards know of it, by their numbers
   */
  #joined(own: TenantView, others: ReadonlyMap<number, TenantView | undefined>): TenantView {
    const home = others.get(this.#own.callerOf(own.name)?.shard ?? this.#deletions.get(own.name)?.home ?? 0) ?? own;
    const rest = [own, ...others.values()].filter((view) => view !== home);
    return joinTenant([home, ...rest.filter((view) => view !== undefined)]);
  }

  changeQuota(name: string, change: QuotaChange, reply: Reply<TenantView>): void {
    const step = stepOf(reply.caller, 'changeQuota');
    answerLater(
      reply,
      (own: Reply<TenantView>) => this.#whenFree(name, () => this.#own.changeQuota(name, change, stepReply(own, step))),
      async (view) => {
        const { tenant, shard: home = 0 } = this.#own.callerOf(name) ?? defaultCaller;
        const atHome =
          home === 0 ? view : await this.#router.call(home, 'changeQuota', { name, change }, withStep(noTenant, step));
        if (isRefused(atHome) || this.#map.of(tenant) === undefined) return atHome;
        const refusal = await copyQuota(this.#router, name, this.#map.further);
        if (refusal === null) return (await asked<TenantView | null>((all) => this.show(name, all))) ?? atHome;
        const message = `the quota has not reached every shard, send the request again: ${refusal.message}`;
        return { ok: false, code: 'outcome_unknown', message } as const;
      },
    );
  }

  delete(name: string, reply: Reply<{ readonly existed: boolean }>): void {
    this.#whenFree(name, () => {
      const home = this.#homeOf(name);
      this.#deletions.set(name, { home, done: this.#delete(name, reply).finally(() => this.#deletions.delete(name)) });
    });
  }

  async #delete(name: string, reply: Reply<{ readonly existed: boolean }>): Promise<void> {
    const { caller } = reply;
    const { tenant } = this.#own.callerOf(name) ?? {};
    const home = this.#homeOf(name);
    const refusal = home === 0 ? null : countUse(await this.#router.call(home, 'showTenant', name), caller);
    if (refusal !== null) {
      reply.send(refusal);
      return;
    }
    // No thread may make the tenant anew for a request that is on its way.
    await this.#quiesce(name);
    const failure = await new Promise<Refusal | null>((resolve) => {
      this.#own.delete(name, { caller, encode: (outcome) => reply.encode(outcome), send: resolve });
    });
    if (failure === null && tenant !== undefined) this.#map.forget(tenant);
    // Even a deletion that failed may be on disk.
    const deletions = this.#map.further.map((shard) => this.#deleteIn(shard, { name, number: tenant ?? 0 }));
    // Nobody waits for a shard that cannot write and has at most a part of spread queues.
    if (failure === null && home > 0) await deletions[home - 1];
    reply.send(failure);
    await Promise.all(deletions);
    // It was done after all.
    if (tenant !== undefined && this.#own.callerOf(name) === undefined) this.#map.forget(tenant);
  }

  /** Deletes what a shard has of a tenant that the first one does not know any more, and tries until it is done. */
  async #deleteIn(shard: number, placed: PlacedTenant): Promise<void> {
    for (;;) {
      if (this.#engine.isServing) {
        if (this.#own.callerOf(placed.name) !== undefined) return;
        const deleted = await this.#router.call(shard, 'deleteTenant', placed);
        if (!isRefused(deleted)) return;
      } else if (this.#directory !== null) return;
      await pause(this.#time, againMs);
    }
  }

  /**
   * Deletes what other shards have of tenants that do not exist any more, or now have their things elsewhere: the broker was killed while it deleted
   * them, or the data folder is a copy whose parts were made one after the other. Resolves with their names. Rejects when the log of the first
   * shard is older than such a tenant: then it does not know of him, and he is not deleted.
   */
  async deleteRemains(): Promise<readonly string[]> {
    const names = new Set<string>();
    for (const shard of this.#map.further) {
      for (const { name, isHome, createdAtUs } of orThrow(await this.#router.call(shard, 'knownTenants', null))) {
        const placed = this.#own.callerOf(name);
        if (this.#deletions.has(name) || (placed !== undefined && isHome === (this.#homeOf(name) === shard))) continue;
        if (createdAtUs > this.#own.openedUs) throw new OldDirectory(name, shard);
        const deletion = this.#router.call(shard, 'deleteTenant', { name, number: 0 });
        // In a cluster there are requests already: nobody may get the name meanwhile.
        const end = (): void => void this.#deletions.delete(name);
        this.#deletions.set(name, { done: deletion.then(end, end) });
        const deleted = await deletion;
        if (isRefused(deleted)) throw new Error(`the tenant ${name} could not be deleted: ${deleted.message}`);
        names.add(name);
      }
    }
    return [...names];
  }

  /** Completes quota changes that a crash interrupted, or that an earlier release made in the home shard only. */
  async copyQuotas(): Promise<void> {
    const { tenants } = orThrow(await this.#router.call(0, 'inventory', null));
    for (const { name } of tenants.filter(({ queues }) => queues.length > 0)) {
      orThrow(await copyQuota(this.#router, name, this.#map.further));
    }
  }

  get openedUs(): number {
    return this.#own.openedUs;
  }

  auditEntries(request: AuditRequest, reply: Reply<AuditList>): void {
    this.#own.auditEntries(request, reply);
  }

  note(reply: Reply<object>): void {
    this.#own.note(reply);
  }
}

function viewsByName(views: readonly TenantView[]): Map<string, TenantView> {
  return new Map(views.map((view) => [view.name, view]));
}

/** Notes how much the deletion of a tenant will delete. Returns a refusal when its shard does not answer. */
function countUse(view: TenantView | Refusal | null, { audit }: Caller): Refusal | null {
  if (isRefused(view)) return view;
  const { queues = 0, partitions = 0, messages = 0, bytes = 0 } = view?.use ?? {};
  for (const [kind, count] of Object.entries({ queues, partitions, messages, bytes })) audit?.add(kind, -count);
  return null;
}

/** Asks the first shard, and answers with what `complete` makes of its outcome. */
function answerLater<Outcome extends object | null>(
  reply: Reply<Outcome>,
  ask: (own: Reply<Outcome>) => void,
  complete: (outcome: Outcome) => Called<Outcome>,
): void {
  asked(ask, reply.caller)
    .then((own) => (isRefused(own) ? own : complete(own)))
    .then(
      (outcome) => {
        if (isRefused(outcome)) {
          reply.send(outcome);
          return;
        }
        reply.encode(outcome);
        reply.send(null);
      },
      () => reply.send(notNow),
    );
}

class OldDirectory extends Error {
  readonly code = 'EOLDSHARD';
  override readonly name = 'OldDirectory';

  constructor(tenant: string, shard: number) {
    super(
      `the log of the first shard is older than that of shard ${shard}, and does not know its tenant ${tenant}: ` +
        'probably the first shard alone was restored. Restore the whole data directory',
    );
  }
}
