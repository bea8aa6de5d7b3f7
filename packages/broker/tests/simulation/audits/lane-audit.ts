/**
 * Holds the answer to "why does this lane not move?" against the pop that is decided right after it: a group whose next record
 * is said to be ready gets it, and one that is said to wait gets nothing.
 */
import { readiness } from '../../../src/core/readiness/schedule.ts';
import type { PopRequest } from '../../../src/engine/mod.ts';
import type { StandingView } from '../../../src/features/diagnostics/views.ts';
import type { PopAnswer } from './delivery-audit.ts';
import type { Moment } from './moment.ts';
import { ensure } from './violation.ts';

/** An answer, and the turn of the loop in which it was decided. */
export interface Told {
  readonly standing: StandingView;
  readonly turn: number;
}

function saysReady({ head, reasons }: StandingView): boolean {
  if (head < 0) return false;
  return reasons.every(
    ({ kind, untilUs }) => kind === 'in_line' || kind === 'no_worker' || (kind === 'retrying' && untilUs === 0),
  );
}

export class LaneAudit {
  readonly counts = { ready: 0, waiting: 0 };

  /** A pop of one partition was decided in `turn`, with nothing between it and what was told. */
  popDecided(
    moment: Moment,
    request: PopRequest,
    told: Told | null,
    { conflation, deliveries }: PopAnswer,
    turn: number,
  ): void {
    if (told === null || told.turn !== turn || request.target.kind !== 'partition') return;
    const { standing } = told;
    const text = `${request.target.queue}/${request.target.partition}: ${JSON.stringify(standing)}`;
    const [delivery] = deliveries;
    if (delivery !== undefined) {
      const got = `${text}, gets ${delivery.records.map(({ offset }) => offset).join()}${delivery.isRedriven ? ' again' : ''}`;
      // Pops without a lease know no limit of leases, and time goes on between the two decisions.
      const hasEnded = standing.reasons.some(
        ({ kind, untilUs }) =>
          (kind === 'leased_partitions' && request.commitOnDelivery) ||
          kind === 'bucket_unreadable' ||
          (untilUs > 0 && untilUs <= moment.nowUs),
      );
      // A pop that waits may be woken in the same turn, by an ack that came after the answer.
      ensure(saysReady(standing) || hasEnded || request.wait, `a group gets records that are said to wait: ${got}`);
      // Of a group with conflation, an older record may pass while the newest is held.
      const isBefore = delivery.records[0].offset < standing.head;
      ensure(!isBefore || conflation, `records before the head are delivered: ${got}`);
      this.counts.ready++;
      return;
    }
    this.counts.waiting++;
    if (saysReady(standing)) {
      ensure(mayBePassed(moment, request), `a group does not get a record that is said to be ready: ${text}`);
    }
  }
}

/** True when the records may have expired, been cancelled or been given up, or are being read for another pop. */
function mayBePassed({ state }: Moment, { group, target, backoff }: PopRequest): boolean {
  const queue = target.kind === 'partition' ? state.queues.get(0, target.queue) : undefined;
  if (queue === undefined || backoff || queue.lifetimeUs > 0 || queue.deliveriesMax > 0 || state.due.size > 0)
    return true;
  const { cursors } = state;
  const number = queue.subscription(group)?.number;
  for (let row = 0; row < cursors.rowLimit; row++) {
    if (cursors.subscription[row] === number && cursors.readiness[row] === readiness.loading) return true;
  }
  return false;
}
