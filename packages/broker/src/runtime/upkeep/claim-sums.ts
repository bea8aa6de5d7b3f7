/**
 * Sums over the claims of each group, for monitoring: how many workers there are, and how many partitions wait for a retry. Whoever
 * reads them gets the last ones and has new ones made, in slices beside requests. So reading walks nothing, and a broker that nobody
 * watches does no work for it.
 */

import { defaultCaller } from '../../engine/mod.ts';
import type { Session } from '../loop/session.ts';
import { type Walk, WalkOperation, walkStepRows } from '../loop/walk.ts';
import { triedSince } from '../reads/group-standing.ts';

/** Sums that are younger are not made again. */
const freshUs = 5_000_000;

export interface ClaimSum {
  readonly workers: number;
  /** Partitions whose next message failed, or lost its lease, and was not settled since. */
  readonly retrying: number;
  /** Partitions whose next message is suspended. */
  readonly suspended: number;
  /** Stamp since which the message that has been tried for longest is tried; Infinity = none is. */
  readonly retryingSinceUs: number;
}

export const noClaims: ClaimSum = { workers: 0, retrying: 0, suspended: 0, retryingSinceUs: Number.POSITIVE_INFINITY };

interface Sum {
  readonly workers: Set<string>;
  retrying: number;
  suspended: number;
  retryingSinceUs: number;
}

export class ClaimSums {
  readonly #session: Session;
  #sums: ReadonlyMap<number, ClaimSum> = new Map();
  #isWalking = false;
  #madeAtUs = Number.NEGATIVE_INFINITY;

  constructor(session: Session) {
    this.#session = session;
  }

  /** The last sum of a group, by the number of its subscription. */
  of(subscription: number): ClaimSum {
    return this.#sums.get(subscription) ?? noClaims;
  }

  /** Has new sums made, unless the last ones are fresh. */
  refresh(): void {
    const session = this.#session;
    const nowUs = session.host.clock.nowUs();
    if (this.#isWalking || nowUs - this.#madeAtUs < freshUs) return;
    this.#isWalking = true;
    const send = (): void => {
      this.#isWalking = false;
      this.#madeAtUs = nowUs;
    };
    const reply = { caller: defaultCaller, encode: () => {}, send };
    session.submit(new WalkOperation(session.turns.budget, () => this.#walk(), reply));
  }

  *#walk(): Walk<object> {
    const { parkedPops, schedule, state } = this.#session;
    const { cursors } = state;
    const sums = new Map<number, Sum>();
    const sumOf = (subscription: number): Sum => {
      let sum = sums.get(subscription);
      if (sum === undefined) {
        sum = { workers: new Set(), retrying: 0, suspended: 0, retryingSinceUs: Number.POSITIVE_INFINITY };
        sums.set(subscription, sum);
      }
      return sum;
    };
    let looked = 0;
    for (const subscription of state.subscriptions.values()) {
      // Prepares the demand that the next scrape reports.
      this.#session.sharedLimits?.askLeases(subscription);
      while (state.subscriptions.has(subscription.number) && !schedule.skipHeldBacklog(subscription, walkStepRows))
        yield walkStepRows;
      if (++looked % walkStepRows === 0) yield walkStepRows;
    }
    for (const pop of parkedPops.all()) {
      const { caller, group, worker } = pop;
      for (const name of parkedPops.queuesOf(pop)) {
        if (++looked % walkStepRows === 0) yield walkStepRows;
        const subscription = state.queues.get(caller.tenant, name)?.forGroup(group).subscription(group);
        if (subscription !== undefined) sumOf(subscription.number).workers.add(nameOf(worker));
      }
    }
    for (let claim = 0; claim < cursors.claimLimit; claim++) {
      if (claim % walkStepRows === walkStepRows - 1) yield walkStepRows;
      const row = cursors.rowOfClaim(claim);
      if (row < 0) continue;
      const sum = sumOf(cursors.subscription[row]);
      if (cursors.hasLiveLease(row, schedule.nowUs)) sum.workers.add(nameOf(schedule.notes.workerOf(row)));
      if (cursors.isSuspension(claim) && cursors.heldUntilUs[claim] > schedule.nowUs) sum.suspended++;
      if (cursors.retryCount[claim] === 0 && cursors.lostCount[claim] === 0) continue;
      sum.retrying++;
      const sinceUs = triedSince(this.#session, row);
      if (sinceUs > 0) sum.retryingSinceUs = Math.min(sum.retryingSinceUs, sinceUs);
    }
    this.#sums = new Map([...sums].map(([number, sum]) => [number, { ...sum, workers: sum.workers.size }]));
    return {};
  }
}

/** Workers whose name is not known count as one. */
function nameOf(worker: { readonly consumer: string | null; readonly address: string | null } | null): string {
  return worker?.consumer ?? worker?.address ?? '';
}
