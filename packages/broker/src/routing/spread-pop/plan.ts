/**
 * This directory has the rules of a pop across shards. This file derives them from what the client asks for, pop.ts carries them
 * out, shard-turns.ts remembers which shards are empty, and registration.ts serves pops of one partition.
 */
import { defaultGroup } from '../../core/mod.ts';
import type { SpreadTenant } from '../shard-map.ts';
import type { Popped, PopSource } from './pop.ts';

/** A client's pop, as far as its routing depends on it. */
export interface AskedPop {
  /** Empty for a pop by labels. */
  readonly queue: string;
  readonly group: string;
  /** Identifies the labels, and the grants that limit their queues. */
  readonly labels: string;
  readonly waitMs: number;
  readonly commitsOnDelivery: boolean;
  /** It has conflation or a filter. */
  readonly setsGroup: boolean;
  /** It says where a new group starts. */
  readonly namesStart: boolean;
  readonly isStrict: boolean;
  readonly isQueenMode: boolean;
}

/** What a probe asks for. The lease is short, because a probe whose response is lost holds its partition until then. */
export const probeSettings = { batch: '1', partitions: '1', leaseSeconds: '10' };

/** Longest wait of a pop by labels while a queue is being created, whose shards are not known yet. */
const changingWaitMs = 250;

type Plan = Pick<PopSource<unknown>, 'key' | 'isByLabels' | 'watched' | 'waitMs' | 'commitsOnDelivery' | 'needsTrial'>;

export function planOf(tenant: SpreadTenant, asked: AskedPop): Required<Plan> {
  const { queue, group, waitMs, commitsOnDelivery } = asked;
  const isByLabels = queue === '';
  const labelsWaitMs = asked.isQueenMode ? 0 : tenant.isChanging ? changingWaitMs : waitMs;
  return {
    key: `${queue}\n${group}${isByLabels ? asked.labels : ''}`,
    isByLabels,
    watched: () => (isByLabels ? null : { queue, group }),
    waitMs: isByLabels ? Math.min(waitMs, labelsWaitMs) : waitMs,
    commitsOnDelivery,
    needsTrial: asked.setsGroup || (!asked.namesStart && group !== defaultGroup && asked.isStrict),
  };
}

/** As in `decideArrival`. */
export function storesStart({ group, isQueenMode, isStrict }: AskedPop): boolean {
  return group !== defaultGroup && (!isQueenMode || isStrict);
}

/**
 * What a shard's response without messages means for the pop.
 *
 * @param mayHaveCommitted it may have taken messages that cannot be returned
 */
export function kindWithoutMessages(
  status: number,
  isStale: boolean,
  mayHaveCommitted: boolean,
): Popped<unknown>['kind'] {
  if (status < 400) return 'empty';
  return status < 500 || isStale || mayHaveCommitted ? 'refused' : 'unavailable';
}
