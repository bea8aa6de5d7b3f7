/**
 * A pop of a spread queue. One shard answers it, with one lease.
 *
 * The shards are tried in turn, starting after the last one that had messages. If none has any, a long poll waits in all of them: the first
 * delivery wins, and the other leases are released. Messages that are committed on delivery cannot be released, so such a pop waits with a
 * probe, releases that too, and then takes the messages where they are.
 *
 * Shards that are known to be empty come last: see shard-turns.ts. A pop that waits for its whole time, or not at all, responds without
 * messages only after it has asked every shard.
 *
 * A pop that may be a repetition first asks every shard for the lease of its ID.
 *
 * An unavailable shard does not hold back the others. Its error is the answer only if they have no messages. If it may
 * have taken a lease before it failed, the response tells the client to cancel the pop.
 */

import type { GroupOnQueue, ReadyWatchOutcome } from '../../engine/mod.ts';
import { isRefused } from '../called.ts';
import type { Pending, Routing } from '../router.ts';
import type { SpreadTenant } from '../shard-map.ts';
import { pause } from '../shard-time.ts';
import { type Join, ShardTurns } from './shard-turns.ts';

export interface PopAttempt {
  /** Takes one message under a lease, whatever the client asked for. */
  readonly isProbe: boolean;
  readonly waitMs: number;
  /** Does not wait for the shard to have an owner. */
  readonly failsFast: boolean;
  /** The group was in every shard when the pop began to wait. A shard without it has deleted it since, and ends the wait. */
  readonly needsGroup?: boolean;
  /** Only asks whether the shard would refuse the start of the group. */
  readonly isTrial?: boolean;
  /** Only asks for the lease that an earlier copy of the pop has got. */
  readonly repeatsOnly?: boolean;
  /** For a pop by labels: since when the group has been polling them; '0' asks for that. */
  readonly continues?: string | undefined;
}

export interface Popped<Response> {
  /** `refused` ends the pop. After `unavailable`, other shards are tried. */
  readonly kind: 'delivered' | 'empty' | 'refused' | 'unavailable';
  readonly shard: number;
  /** 0 = there is no lease. */
  readonly leaseStamp: number;
  readonly response: Response;
  /** The response to `continues`. */
  readonly pollingSince?: string | undefined;
}

/** What the front end supplies. Its rules come from plan.ts. */
export interface PopSource<Response> {
  /** Identifies the group, and its queue or labels. */
  readonly key: string;
  readonly isByLabels: boolean;
  /** Those that may have messages. */
  readonly shards: readonly number[];
  readonly waitMs: number;
  readonly commitsOnDelivery: boolean;
  /** The pop has an ID, and its client does not say that this is the first copy. */
  readonly mayBeRepeated?: boolean;
  /** A shard may refuse the group as new, or refuse its filter. No other shard must have registered it then. */
  readonly needsTrial?: boolean;
  /** The client takes turns among the shards itself, and has sent the pop to this one. */
  readonly firstShard?: number;
  tenant(): SpreadTenant;
  /** What a watch on an empty shard waits for; null = shards cannot be watched. */
  watched(): GroupOnQueue | null;
  attempt(shard: number, attempt: PopAttempt): Pending<Popped<Response>>;
}

/** Pairs of queue and group whose turns are remembered per tenant. */
export const turnsMax = 10_000;
/** Pause before a long poll returns to an unavailable shard. */
const retryMs = 1000;
/** After this time, a pop visits a watched shard again, which thus still sees the group's workers. */
const watchMs = 20_000;
/** Longest time for which a waiting pop relies on watches alone. */
const lingerMsMax = 100;
/** After this time, a pop waits in the tenant's home shard even if that is watched. */
const countedAfterMs = 1000;
/** A shard's timer may end a wait this much before the router's deadline. */
const timerErrorMs = 5;

export class RoutedPop<Response> {
  readonly #routing: Routing;
  readonly #source: PopSource<Response>;
  readonly #running = new Set<Pending<Popped<Response>>>();
  /** The shards that had no messages for this pop. */
  readonly #empty = new Set<number>();
  #isCancelled = false;
  /** The latest response without messages. */
  emptyResponse: Response | null = null;

  constructor(routing: Routing, source: PopSource<Response>) {
    this.#routing = routing;
    this.#source = source;
  }

  /** Resolves with null after a cancellation. */
  async run(): Promise<Response | null> {
    const popped = await this.#find();
    if (popped === null || !this.#isCancelled) return popped?.response ?? null;
    await this.#release(popped);
    return null;
  }

  cancel(): void {
    this.#isCancelled = true;
    for (const each of this.#running) each.withdraw();
  }

  async #find(): Promise<Popped<Response> | null> {
    const { time } = this.#routing;
    const { waitMs, commitsOnDelivery } = this.#source;
    const deadlineMs = time.nowMs() + waitMs;
    const repeated = this.#source.mayBeRepeated && !commitsOnDelivery ? await this.#findEarlierLease() : null;
    if (repeated !== null) return repeated;
    const refused = await this.register();
    if (refused !== null) return refused;
    for (let probes = 0, releaseMs = 0; ; probes++) {
      const triedMs = time.nowMs();
      const found = await this.#tryInTurn(deadlineMs);
      if (found !== null) return found;
      const triesMs = time.nowMs() - triedMs;
      // A release wakes the next pop's probe. Without a backoff, waiting pops could pass one message around until they time out.
      const backoffMs = Math.min((releaseMs + triesMs) * 2 ** probes, retryMs, deadlineMs - time.nowMs());
      if (probes > 0 && backoffMs > 0) await pause(time, backoffMs);
      if (this.#isCancelled) return null;
      const first = await this.#race(deadlineMs, triesMs);
      if (first.kind !== 'delivered') return first;
      // After a probe, the next round starts where the messages are.
      this.#noteDelivery(first.shard, commitsOnDelivery ? first.shard - 1 : first.shard);
      if (!commitsOnDelivery) return first;
      const probedMs = time.nowMs();
      const taken = await this.#releaseAndTake(first);
      if (taken !== null) return taken;
      releaseMs = time.nowMs() - probedMs;
    }
  }

  /** Waits for a shard that is changing its leader, since that is a likely reason for the repetition. */
  async #findEarlierLease(): Promise<Popped<Response> | null> {
    for (const shard of this.#source.shards) {
      if (this.#isCancelled) break;
      const failsFast = this.#routing.router.isDown(shard);
      const popped = await this.#attempt(shard, { isProbe: false, waitMs: 0, failsFast, repeatsOnly: true });
      if (isFinal(popped)) return popped;
    }
    return null;
  }

  /**
   * Pipelines the pop after the release of its probe, so that the shard handles it before the probe that the release wakes.
   * Resolves with null if it got nothing, as when it has overtaken the release.
   */
  async #releaseAndTake(probe: Popped<Response>): Promise<Popped<Response> | null> {
    const [, popped] = await Promise.all([
      this.#release(probe),
      this.#isCancelled ? null : this.#attempt(probe.shard, { isProbe: false, waitMs: 0, failsFast: true }),
    ]);
    if (popped?.kind === 'delivered') this.#noteDelivery(probe.shard);
    return popped !== null && isFinal(popped) ? popped : null;
  }

  /** Registers the group in all shards, so that one which starts with new messages starts in all of them now. Resolves with a refusal, or null. */
  async register(): Promise<Popped<Response> | null> {
    const { home, turns } = this.#source.tenant();
    if (turns.has(this.#source.key)) return null;
    const { isByLabels } = this.#source;
    const shards = [...new Set([home, ...this.#source.shards])];
    const refused = await this.tryStart(shards);
    if (refused !== null) return refused;
    const probe = (shard: number, continues?: string) => this.#probe(shard, { continues });
    // The home shard knows all groups, even without partitions. It goes first, so that a group which it refuses is registered
    // nowhere, and to tell the others which queues were created after the group began to poll their labels.
    const first = await probe(home, isByLabels ? '0' : undefined);
    if (first.kind === 'refused') return first;
    const probes = await Promise.all(
      shards.map((shard) => (shard === home && !isByLabels ? first : probe(shard, first.pollingSince))),
    );
    if (probes.every(({ kind }) => kind === 'delivered' || kind === 'empty')) {
      if (turns.size >= turnsMax) turns.clear();
      if (!turns.has(this.#source.key)) turns.set(this.#source.key, new ShardTurns());
    }
    return probes.find(({ kind }) => kind === 'refused') ?? null;
  }

  /** Resolves with the refusal of a shard in which the group would skip messages or cannot have its filter, or null. */
  async tryStart(shards: readonly number[]): Promise<Popped<Response> | null> {
    if (!this.#source.needsTrial) return null;
    const { home } = this.#source.tenant();
    const first = this.#source.isByLabels ? await this.#probe(home, { isTrial: true, continues: '0' }) : null;
    const how = { isTrial: true, continues: first?.pollingSince };
    const trials = await Promise.all(shards.map((shard) => this.#probe(shard, how)));
    return trials.find(({ kind }) => kind === 'refused') ?? null;
  }

  async #probe(shard: number, how: Pick<PopAttempt, 'continues' | 'isTrial'>): Promise<Popped<Response>> {
    const failsFast = this.#routing.router.isDown(shard);
    const popped = await this.#attempt(shard, { isProbe: true, waitMs: 0, failsFast, ...how });
    await this.#release(popped);
    return popped;
  }

  /** Until the group is registered in all shards, nothing is remembered. */
  get #turns(): ShardTurns {
    return this.#source.tenant().turns.get(this.#source.key) ?? new ShardTurns();
  }

  #noteDelivery(shard: number, last = shard): void {
    const turns = this.#turns;
    turns.last = last;
    turns.delivered(shard, this.#empty, (empty) => this.#watch(empty));
    this.#empty.clear();
  }

  #watch(shard: number): Promise<ReadyWatchOutcome> | null {
    const { router, map } = this.#routing;
    const watched = this.#source.watched();
    if (watched === null) return null;
    return router
      .call(shard, 'watchReady', { ...watched, waitMs: watchMs }, map.contextOf(this.#source.tenant()))
      .then((outcome) => (isRefused(outcome) ? { stayedEmpty: false } : outcome));
  }

  /** Resolves with null if the pop is to wait, or was cancelled. */
  async #tryInTurn(deadlineMs: number): Promise<Popped<Response> | null> {
    const { router, time } = this.#routing;
    const { shards, waitMs, firstShard = -1 } = this.#source;
    const turns = this.#turns;
    const last = shards.includes(firstShard) ? firstShard - 1 : turns.last;
    const left = [...shards.filter((shard) => shard > last), ...shards.filter((shard) => shard <= last)];
    const repeated = new Set<number>();
    let kept: Popped<Response> | null = null;
    while (left.length > 0 && !this.#isCancelled) {
      const next = left.findIndex((shard) => !turns.isWatched(shard) && !repeated.has(shard));
      if (next < 0 && time.nowMs() < deadlineMs) return null;
      const [shard] = left.splice(Math.max(0, next), 1);
      const failsFast = !repeated.has(shard);
      const popped = await this.#attempt(shard, { isProbe: false, waitMs: 0, failsFast });
      if (popped.kind === 'delivered') this.#noteDelivery(shard);
      if (isFinal(popped)) return popped;
      if (popped.kind === 'empty') this.#empty.add(shard);
      // If the others have nothing, a pop that does not poll sits out a change of owner, as on an ordinary queue.
      const comesAgain = failsFast && waitMs === 0 && router.isClustered && !router.isDown(shard);
      if (popped.kind === 'unavailable' && comesAgain) {
        left.push(shard);
        repeated.add(shard);
      } else if (kept?.kind !== 'unavailable') kept = popped;
    }
    return time.nowMs() < deadlineMs ? null : kept;
  }

  /**
   * Waits in all shards. Resolves with the first delivery, else with an error, else with an empty response.
   *
   * @param triesMs how long the shards without a watch took to try
   */
  #race(deadlineMs: number, triesMs: number): Promise<Popped<Response>> {
    const { time } = this.#routing;
    const { shards, commitsOnDelivery, isByLabels, key } = this.#source;
    const needsGroup = !isByLabels && this.#source.tenant().turns.has(key);
    const turns = this.#turns;
    return new Promise((resolve) => {
      const errors = new Map<number, Popped<Response>>();
      const joined = new Set<number>();
      let waiting = 0;
      let isWon = false;
      const wait = async (shard: number): Promise<void> => {
        const leftMs = Math.round(deadlineMs - time.nowMs());
        waiting++;
        const attempt = { isProbe: commitsOnDelivery, waitMs: Math.max(1, leftMs), failsFast: leftMs < 1, needsGroup };
        const popped = await this.#attempt(shard, attempt);
        waiting--;
        if (isWon) return this.#release(popped);
        if (popped.kind === 'unavailable') errors.set(shard, popped);
        else errors.delete(shard);
        // After a deletion has ended the wait, a pop in another shard would create the group or queue again.
        const isEndedEarly = popped.kind === 'empty' && time.nowMs() < deadlineMs - timerErrorMs;
        if (!isFinal(popped) && !isEndedEarly) for (const each of shards) join(each);
        if (isFinal(popped) || waiting === 0) {
          isWon = true;
          cancelLinger?.();
          cancelCounting?.();
          turns.leave(join);
          for (const each of this.#running) each.withdraw();
          return resolve(isFinal(popped) ? popped : ([...errors.values()][0] ?? popped));
        }
        // A shard that changes its owner may also end the wait early, without an error.
        await waitAgain(shard);
      };
      const waitAgain = async (shard: number): Promise<void> => {
        await pause(time, retryMs);
        if (!isWon && !this.#isCancelled && time.nowMs() < deadlineMs) void wait(shard);
      };
      const join: Join = (shard, hasEnded) => {
        if (joined.has(shard) || this.#isCancelled) return;
        joined.add(shard);
        void (hasEnded ? waitAgain(shard) : wait(shard));
      };
      const unwatched = shards.filter((shard) => !turns.isWatched(shard));
      for (const shard of unwatched.length > 0 ? unwatched : shards) join(shard);
      turns.wait(join);
      // For as long as trying the watched shards would have taken, a watch finds a message there sooner than those tries.
      const lingerMs = Math.min(lingerMsMax, (triesMs * (shards.length - unwatched.length)) / (unwatched.length || 1));
      const cancelLinger = lingerMs < 1 ? null : time.after(lingerMs, () => turns.volunteer(join));
      if (cancelLinger === null) turns.volunteer(join);
      // `maxParkedPolls` and the reported numbers of waiting pops rely on one shard that sees them all.
      const { home } = this.#source.tenant();
      const counting = shards.includes(home) ? home : shards[0];
      const cancelCounting = joined.has(counting) ? null : time.after(countedAfterMs, () => join(counting));
    });
  }

  async #attempt(shard: number, attempt: PopAttempt): Promise<Popped<Response>> {
    const pending = this.#source.attempt(shard, attempt);
    this.#running.add(pending);
    const popped = await pending.answer;
    this.#running.delete(pending);
    if (popped.kind === 'empty') this.emptyResponse = popped.response;
    return popped;
  }

  /** If this fails, the lease expires instead. */
  async #release({ shard, leaseStamp }: Popped<Response>): Promise<void> {
    const { router, map } = this.#routing;
    if (leaseStamp > 0) await router.call(shard, 'handBack', leaseStamp, map.contextOf(this.#source.tenant()));
  }
}

function isFinal({ kind }: Popped<unknown>): boolean {
  return kind === 'delivered' || kind === 'refused';
}
