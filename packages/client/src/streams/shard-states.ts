/**
 * The state of a stream, by shard. On a spread queue every key is a partition name, and its state and alarms live in that
 * partition's shard. A cycle still covers many partitions, as long as they share a shard.
 */
import { Closer } from './closer.ts';
import { type CycleHost, Cycles } from './cycles.ts';
import type { Plan } from './plan.ts';
import type { Lane } from './source-reader.ts';
import { StateStore } from './state-store.ts';

const partitionIdsPerShard = 2 ** 36;

export interface ShardState {
  readonly cycles: Cycles;
  readonly closer: Closer | null;
}

export class ShardStates {
  /** Shards up to the last one of the source queue; 0 = it is not spread, and the state has one part. */
  readonly width: number;
  readonly all: readonly ShardState[];

  constructor(plan: Plan, shape: string, width: number, host: CycleHost) {
    const { operator, branches } = plan;
    const { transport } = branches[0].source.context;
    this.width = width;
    this.all = Array.from({ length: Math.max(width, 1) }, (_, shard) => {
      const store = new StateStore(transport, host.metrics.serverQueryId, shape, width === 0 ? null : shard);
      const isQuiet = operator === null || operator.idleFlushMs === 0;
      const closer = isQuiet
        ? null
        : new Closer(plan, operator, store, host.locks, (error) => host.report(error, 'flush'));
      return { cycles: new Cycles(plan, store, closer, host), closer };
    });
  }

  /** If the width is out of date, the broker refuses the cycle with `other_shard`. */
  of({ partitionId }: Lane): ShardState {
    return this.all[Math.floor(Number(partitionId) / partitionIdsPerShard)] ?? this.all[0];
  }
}
