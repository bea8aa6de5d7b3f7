/** What the reads of queues and partitions share. */

import {
  type BrokerState,
  type GrantScope,
  idText,
  partitionIdIndex,
  type Queue,
  queueIdIndex,
  type Schedule,
} from '../../core/mod.ts';
import type { RouteViews } from '../links/route-views.ts';
import type { Session } from '../loop/session.ts';
import { walkStepRows } from '../loop/walk.ts';

/** The parts of a session that views read. */
export interface Sight {
  readonly state: BrokerState;
  /** Number of the tenant that asks: lists and sums leave out the queues of all others. */
  readonly tenant: number;
  readonly scope?: GrantScope | undefined;
  readonly schedule: Schedule;
  readonly segmentCount: number;
  readonly routes?: RouteViews;
}

/** Call it while an operation is being decided: only then is the tenant known. */
export function sightOf({ state, schedule, store, context, routes }: Session): Sight {
  return { state, tenant: context.tenant, scope: context.scope, schedule, segmentCount: store.segmentCount(), routes };
}

/** Looks up the stamp of a record. */
export function stampsOf({ access, state }: Session): (slot: number, offset: number) => number {
  return (slot, offset) => access.stampOf(slot, state.partitions.pid[slot], offset);
}

/** Ids of queues and partitions as text: their numbers, masked like message ids. */
export function queueId(state: BrokerState, queue: Queue): string {
  return idText(state.identity, queue.createdAtUs, queue.number, queueIdIndex);
}

export function partitionId(state: BrokerState, slot: number): string {
  return idText(state.identity, state.partitions.createdAtUs[slot], state.partitions.pid[slot], partitionIdIndex);
}

/** Calls `visit` with each slot behind the pid `after`, until it returns false. */
export function* walkSlots(
  state: BrokerState,
  queue: Queue,
  after: number,
  visit: (slot: number) => boolean,
): Generator<number, undefined, undefined> {
  let at = after;
  // A queue deleted meanwhile has no valid slots.
  while (state.queueByNumber.get(queue.number) === queue) {
    const first = state.slotIndexAfter(queue, at);
    const end = Math.min(queue.slotCount, first + walkStepRows);
    if (first >= end) return;
    for (let i = first; i < end; i++) if (!visit(queue.slots[i])) return;
    at = state.partitions.pid[queue.slots[end - 1]];
    yield end - first;
  }
}
