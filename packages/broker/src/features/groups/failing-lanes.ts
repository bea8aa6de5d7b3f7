/**
 * Lanes on which groups fail, summed up for each group: when a service that a handler needs is away, that is one thing to look at, and
 * not one for each lane.
 */

import { limits } from '@lanemq/protocol';
import type { Session } from '../../runtime/loop/session.ts';
import { comparedPerRow, walkStepRows } from '../../runtime/loop/walk.ts';
import { triedSince } from '../../runtime/reads/group-standing.ts';
import type { FailingLanes } from './views.ts';

const usPerSecond = 1_000_000;

interface Sum {
  lanes: number;
  /** Stamp since which the message that has failed for longest is tried; Infinity = not known. */
  sinceUs: number;
  /** The error that most lanes have, if more than half of them have the same one; else one of the errors. */
  error: string | null;
  /** Lanes with `error` that no lane with another one has cancelled out. */
  errorWeight: number;
}

/** By the number of the subscription. A lane counts when its next message has failed often enough, or for long enough. */
export function* failingLanes(session: Session): Generator<number, ReadonlyMap<number, FailingLanes>, undefined> {
  const { schedule, state } = session;
  const { cursors } = state;
  const sums = new Map<number, Sum>();
  for (let claim = 0; claim < cursors.claimLimit; claim++) {
    if (claim % walkStepRows === walkStepRows - 1) yield walkStepRows / comparedPerRow;
    const failures = cursors.retryCount[claim] + cursors.lostCount[claim];
    const row = failures === 0 ? -1 : cursors.rowOfClaim(claim);
    if (row < 0) continue;
    const sinceUs = triedSince(session, row) || Number.POSITIVE_INFINITY;
    const isLong = schedule.nowUs - sinceUs > limits.failingAfterSeconds * usPerSecond;
    if (failures < limits.failingAfterFailures && !isLong) continue;
    const number = cursors.subscription[row];
    let sum = sums.get(number);
    if (sum === undefined) {
      sum = { lanes: 0, sinceUs, error: null, errorWeight: 0 };
      sums.set(number, sum);
    }
    sum.lanes++;
    sum.sinceUs = Math.min(sum.sinceUs, sinceUs);
    countError(sum, schedule.notes.errorOf(row));
  }
  return new Map(
    [...sums].map(([number, { lanes, sinceUs, error }]) => {
      return [number, { lanes, sinceUs: Number.isFinite(sinceUs) ? sinceUs : 0, lastError: error }];
    }),
  );
}

function countError(sum: Sum, error: string | null): void {
  if (error === null) return;
  if (sum.errorWeight === 0) sum.error = error;
  sum.errorWeight += sum.error === error ? 1 : -1;
}
