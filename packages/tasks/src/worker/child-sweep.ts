/** Cancels the children of parents that have ended without success. It reads the watches, so it does not matter who ended them. */
import type { DeliveryStatus, KvPage, KvWritten, LaneClient } from '@lanemq/client';
import { hasGivenUp, type Parents } from '../steps/parents.ts';
import { callKeys, childrenOf, unlessRefused, type Watch, watchPrefix } from '../steps/watches.ts';
import { sleep } from '../values/time.ts';

const pageRows = 500;
const pagePauseMs = 100;
/** Each refusal is an entry in the audit log, so the request is not repeated for this long. */
const deniedMs = 600_000;

export class ChildSweep {
  readonly #client: LaneClient;
  readonly #parents: Parents;
  readonly #deniedUntilMs = new Map<string, number>();
  #hasCancelled = false;

  constructor(client: LaneClient, parents: Parents) {
    this.#client = client;
    this.#parents = parents;
  }

  /**
   * @param takesTurns leaves a queue out if another worker has just swept it
   * @param isEmpty true for a queue that had no watches at the latest heartbeat
   */
  async sweep(queues: Iterable<string>, takesTurns: boolean, isEmpty?: (queue: string) => boolean): Promise<void> {
    const all = new Set([...queues, ...this.#parents.queues]);
    this.#hasCancelled = false;
    for (const queue of all)
      if (!isEmpty?.(queue)) await this.#unlessDenied(`read ${queue}`, () => this.#sweepQueue(queue, takesTurns));
    // Those children may be parents.
    if (this.#hasCancelled) await this.sweep(all, false);
  }

  async #sweepQueue(queue: string, takesTurns: boolean): Promise<void> {
    const read = (fields: object) =>
      callKeys<KvPage<Watch>>(this.#client, queue, 'getPrefix', { prefix: watchPrefix, ...fields });
    const write = (op: string, fields: object) =>
      this.#unlessDenied(`write ${queue}`, () => callKeys<KvWritten>(this.#client, queue, op, fields));
    // A worker that may not cancel must not take the turn of one that may.
    const turn = { key: `turn:${this.#deniedUntilMs.size}`, value: 0, ttlSeconds: 1 };
    if (takesTurns) {
      if ((await read({ limit: 1 })).rows.length === 0) return;
      if ((await write('putIfAbsent', turn))?.applied === false) return;
    }
    for (let after: string | null = null; ;) {
      const page: KvPage<Watch> = await read({ limit: pageRows, after });
      const { rows } = page;
      for (const parentQueue of new Set(rows.map(({ value }) => value.parent.queue))) {
        const own = rows.filter(({ value }) => value.parent.queue === parentQueue);
        const ask = () => this.#client.jobs.statuses(own.map(({ value }) => value.parent));
        for (const [at, status] of ((await this.#unlessDenied(`read ${parentQueue}`, ask)) ?? []).entries()) {
          const { key, value, version } = own[at];
          const passesOn = value.isInherited && status.outcome === 'succeeded';
          const parent = passesOn && (await this.#parents.soleParentOf(value.parent, status));
          if (parent) await write('put', { key, value: { ...value, parent }, forever: true });
          else if (await this.#settle(value, status)) await write('delete', { key, expect: version });
        }
      }
      after = page.nextAfter;
      if (after === null) return;
      await write('put', turn);
      await sleep(pagePauseMs);
    }
  }

  /** True if the watch is not needed any more. */
  async #settle(watch: Watch, status: DeliveryStatus): Promise<boolean> {
    const { outcome } = status;
    // An ancestor does not delete this watch when it succeeds, so the watch proves nothing.
    if (watch.isInherited && outcome === 'unknown') return true;
    const isAbandoned =
      outcome === 'failed' && watch.hasAncestors && (await this.#parents.isAbandoned(watch.parent, status));
    if (!hasGivenUp(outcome) && !isAbandoned) return outcome === 'succeeded';
    const counts = await this.#unlessDenied(`cancel ${watch.queue}`, () => this.#parents.cancel(childrenOf(watch)));
    if (counts?.cancelled) this.#hasCancelled = true;
    return counts?.shared === 0;
  }

  async #unlessDenied<T>(action: string, request: () => Promise<T>): Promise<T | undefined> {
    if (performance.now() < (this.#deniedUntilMs.get(action) ?? 0)) return undefined;
    return await request().catch((error) => {
      if (error.status === 403 && error.code !== 'kv_quota_exceeded')
        this.#deniedUntilMs.set(action, performance.now() + deniedMs);
      return unlessRefused(error);
    });
  }
}
