/** Asks the shards that have parts of a tenant's queues, on behalf of one request. */

import type { Times } from '../../answers/mod.ts';
import type { Refusal, RequestId } from '../../core/mod.ts';
import { AuditNote, type Caller, type Cancel, type Engine, type Reply, type Runnable } from '../../engine/mod.ts';
import { isRefused, orThrow, Refused } from '../called.ts';
import { isUncertain, partlyApplied } from '../idempotence.ts';
import type { Peer } from '../operation.ts';
import { refreshMap } from '../refresh-map.ts';
import type { Pending, Routing } from '../router.ts';
import { changing, changingRefusal, guestsOf, type SpreadTenant, shardOfLane } from '../shard-map.ts';
import type { ShardTime } from '../shard-time.ts';
import { stepOf, withStep } from '../steps.ts';
import { scopedContext } from '../transport.ts';

export { type Pending, Refused };

interface Callable<In, Out> {
  readonly peer?: Peer<In, Out, unknown>;
}

export interface RoutedOperation<In, Out, R = Reply<Out>, Sent = Out, Session = never>
  extends Runnable<In, R, Session> {
  /** Wire name and retry rule. Omitted if no other shard calls the operation. */
  readonly peer?: Peer<In, Sent, R>;
  /**
   * Combines the shards of a tenant with spread queues. Omitted if one shard has the whole result. It resolves with the
   * output, or responds by itself and returns a function that cancels it.
   */
  readonly merge?: (shards: AskedShards, input: In, reply: R) => Promise<Out> | Cancel;
}

/** A note that only counts: another shard writes it down. */
function partOf({ facts }: AuditNote): AuditNote {
  const part = new AuditNote(facts);
  part.isPart = true;
  return part;
}

export class AskedShards {
  /** Shard with all that the tenant owns beside spread queues. */
  readonly home: number;
  readonly times: Times;
  readonly time: ShardTime;
  readonly engine: Engine;
  readonly #routing: Routing;
  readonly #tenant: SpreadTenant;
  readonly #caller: Caller;
  readonly #audit: AuditNote | undefined;
  /** How often each shard was asked for each write. */
  readonly #writes = new Map<string, number>();

  constructor(routing: Routing, tenant: SpreadTenant, caller: Caller, times: Times) {
    this.#routing = routing;
    this.#tenant = tenant;
    this.#caller = caller;
    this.#audit = caller.audit;
    this.engine = routing.engine;
    this.times = times;
    this.time = routing.time;
    this.home = tenant.home;
  }

  isSpread(queue: string): boolean {
    return this.#tenant.queues.has(queue);
  }

  /** Shards that may have something of a queue, the home of the tenant first. Null = of any queue. */
  of(queue: string | null): number[] {
    const { queues } = this.#tenant;
    const spread = queue === null ? Math.max(0, ...queues.values()) : queues.get(queue);
    if (spread === undefined) return [this.home];
    if (spread === changing && queue !== null) throw new Refused(changingRefusal(queue));
    return [this.home, ...guestsOf(this.#tenant, spread)];
  }

  /** The shard of a partition, whether its queue is spread or not. */
  ofPartition(queue: string, partition: string): number {
    if (this.#tenant.queues.get(queue) === changing) throw new Refused(changingRefusal(queue));
    return shardOfLane(this.#tenant, queue, partition);
  }

  /** The separator keeps the partitions of an account in one shard. */
  ofAccount(queue: string, account: string): number[] {
    return this.#tenant.separators.has(queue) ? [this.ofPartition(queue, account)] : this.of(queue);
  }

  ofPid(pid: number): number {
    return this.#routing.map.shardOfId(pid, this.home);
  }

  /** Shards in which a filter may find something. */
  matching({
    queue,
    partition = null,
  }: {
    readonly queue: string | null;
    readonly partition?: string | null;
  }): number[] {
    return queue === null || partition === null ? this.of(queue) : [this.ofPartition(queue, partition)];
  }

  /** The next pop of each group makes it known to all shards again. */
  async forgetGroups(): Promise<void> {
    const result = await this.#routing.raiseEpoch(this.#tenant);
    if (isRefused(result)) throw new Refused(partlyApplied(result, 'send the request again'));
  }

  /** Asks one shard. Rejects with `Refused`. */
  ask<In, Out>(shard: number, operation: Callable<In, Out>, argument: NoInfer<In>): Promise<Out> {
    return this.begin(shard, operation, argument).answer;
  }

  /** Asks several shards at once. */
  askAll<In, Out>(shards: readonly number[], operation: Callable<In, Out>, argument: NoInfer<In>): Promise<Out[]> {
    return Promise.all(shards.map((shard) => this.ask(shard, operation, argument)));
  }

  /**
   * Makes the same change in several shards, in the first one last: its audit log says what was done in all of them. Outcomes are in the order of
   * the shards.
   */
  async change<In, Out>(
    [first, ...others]: readonly number[],
    operation: Callable<In, Out>,
    argument: NoInfer<In>,
  ): Promise<Out[]> {
    const audit = this.#audit;
    const outcomes = new Map<number, Out>();
    const refusals: Refusal[] = [];
    const apply = async (shard: number, note: AuditNote | undefined): Promise<void> => {
      await this.begin(shard, operation, argument, note).answer.then(
        (outcome) => outcomes.set(shard, outcome),
        (error: Error) => refusals.push(refusalOf(error, true)),
      );
      if (note !== audit) for (const [kind, change] of note?.effects ?? []) audit?.add(kind, change);
    };
    await Promise.all(others.map((shard) => apply(shard, audit && partOf(audit))));
    if (refusals.length === 0) await apply(first, audit);
    if (refusals.length === 0) return [first, ...others].map((shard) => outcomes.get(shard) as Out);
    const refusal = refusals.find(isUncertain) ?? refusals[0];
    throw new Refused(outcomes.size === 0 ? refusal : partlyApplied(refusal, 'send the request again'));
  }

  begin<In, Out>(shard: number, operation: Callable<In, Out>, argument: NoInfer<In>, audit?: AuditNote): Pending<Out> {
    const { peer } = operation;
    if (peer === undefined) throw new Error('an operation that other shards run needs a peer name');
    return this.#begin(shard, peer, argument, audit, peer.retry === 'read' ? undefined : this.#nextStep(shard, peer));
  }

  /** A retry of the request makes the same writes in the same order, and so gives them the same names. */
  #nextStep(shard: number, { name }: { readonly name: string }): RequestId | undefined {
    const write = `${name} ${shard}`;
    const count = this.#writes.get(write) ?? 0;
    this.#writes.set(write, count + 1);
    return stepOf(this.#caller, `${write} ${count}`);
  }

  #begin<In, Out>(
    shard: number,
    peer: Peer<In, Out, unknown>,
    argument: In,
    audit: AuditNote | undefined,
    step: RequestId | undefined,
  ): Pending<Out> {
    const { map, router } = this.#routing;
    const context = withStep(scopedContext(map.contextOf(this.#tenant), this.#caller), step);
    const note = audit && { facts: audit.facts, request: audit.request, isPart: audit.isPart, effects: audit.effects };
    const { answer, withdraw } = router.begin(shard, peer, argument, note ? { ...context, audit: note } : context);
    // A read is routed again whole. A write may be done in other shards, so only its refused part is repeated.
    const repeated = answer.then(async (result): Promise<Out> => {
      const isStale = this.#audit !== undefined && isRefused(result) && result.isStale;
      const mayRepeat = isStale && (await refreshMap(this.#routing, this.#tenant, context.epoch));
      return mayRepeat ? this.#begin(shard, peer, argument, audit, step).answer : orThrow(result);
    });
    return { answer: repeated, withdraw };
  }

  /** Replies with an outcome that several shards gave together. */
  answer<Outcome>(reply: Reply<Outcome>, outcome: Promise<Outcome>): void {
    outcome
      .then((found) => {
        reply.encode(found);
        reply.send(null);
      })
      .catch((error: Error) => reply.send(refusalOf(error, reply.caller.audit !== undefined)));
  }
}

export function refusalOf(error: Error, mayHaveChanged = false): Refusal {
  if (error instanceof Refused) return mayHaveChanged ? { ...error.refusal, isStale: false } : error.refusal;
  return { ok: false, code: mayHaveChanged ? 'outcome_unknown' : 'retry', message: error.message };
}
