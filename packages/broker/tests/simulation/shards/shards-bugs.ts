/** Bugs that are put into a broker with several shards on purpose: a simulation that does not catch them proves nothing. */
import { itemStatus, newOutcome, type PushOutcome } from '../../../src/core/mod.ts';
import { isRefused } from '../../../src/routing/called.ts';
import type { Input, OperationName } from '../../../src/routing/operations.ts';
import { Router } from '../../../src/routing/router.ts';
import { drawShards, type ShardsFaults, type ShardsOptions } from './shards-options.ts';
import { runShards } from './shards-world.ts';

export interface ShardsBug {
  /** Seeds that show the bug in its world. */
  readonly seeds: readonly number[];
  /** What the world must be like. */
  readonly world: Partial<ShardsOptions>;
  /** Plants the bug; the result takes it out. */
  readonly plant: () => () => void;
}

export function worldOf({ world }: ShardsBug, seed: number): ShardsOptions {
  return { ...drawShards(seed), ...world };
}

/** What the auditor says of a world with the bug; null = nothing. */
export async function objectionTo(bug: ShardsBug, seed: number): Promise<Error | null> {
  const remove = bug.plant();
  const { failure } = await runShards(worldOf(bug, seed)).finally(remove);
  return failure;
}

const noFaults: ShardsFaults = {
  kills: false,
  powerCuts: false,
  stops: false,
  lostThreads: false,
  failingOperations: false,
  fullDisks: false,
};

/** A short world with few lanes and one kind of fault. */
function shortWorld(fault: keyof ShardsFaults | null, more: Partial<ShardsOptions> = {}): Partial<ShardsOptions> {
  const faults = fault === null ? noFaults : { ...noFaults, [fault]: true };
  return { durationMs: 3000, faultEveryMs: 300, queues: 1, partitions: 6, thinkMs: 10, lossShare: 0, faults, ...more };
}

/** Changes how the main thread makes calls of one name. */
function calling(
  name: OperationName,
  change: (argument: unknown, call: () => Promise<unknown>) => Promise<unknown>,
): ShardsBug['plant'] {
  return () => {
    const { call } = Router.prototype;
    const changed = function (
      this: Router,
      shard: number,
      called: OperationName,
      argument: never,
      context: never,
    ): Promise<unknown> {
      const ask = (): Promise<unknown> => call.call(this, shard, called, argument, context);
      return called === name && shard > 0 ? change(argument, ask) : ask();
    };
    Router.prototype.call = changed as typeof call;
    return () => {
      Router.prototype.call = call;
    };
  };
}

/** The outcome of a push that was stored. */
function stored({ count }: Input<'push'>): PushOutcome {
  const outcome = { ...newOutcome(count), count };
  outcome.statuses.fill(itemStatus.queued);
  return outcome;
}

export const shardsBugs: Readonly<Record<string, ShardsBug>> = {
  'a shard that refuses its part of a push counts as one that has stored it': {
    seeds: [3],
    world: shortWorld('failingOperations', { deletes: false, spreadsFirst: true }),
    plant: calling('push', async (argument, call) => {
      const outcome = await call();
      return isRefused(outcome) ? stored(argument as Input<'push'>) : outcome;
    }),
  },
  'other shards keep their parts of a deleted queue': {
    seeds: [2],
    world: shortWorld(null, { tenants: 0, operators: 3, deletes: true }),
    plant: calling('deleteQueue', () => Promise.resolve({ existed: true })),
  },
};
