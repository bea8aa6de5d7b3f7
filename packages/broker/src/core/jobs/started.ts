/** Whether a job can still be withdrawn or moved without running twice. */
import type { DecisionContext } from '../decisions/decision.ts';
import { progressIn, workingGroups } from '../job-options/job-progress.ts';
import { type JobPlace, phaseOf } from './phases.ts';

/**
 * False only if no worker can have begun a job. Workers fetch ahead and ack later, so the broker cannot tell that of a job
 * which is leased, or which was in a lease that was lost. With `maxDeliveries`, they return an interrupted job as unhandled, so
 * that a deploy does not count against it. There, the broker cannot tell it of any job of the last lease.
 */
export function mayHaveStarted(context: DecisionContext, job: JobPlace): boolean {
  const { state, schedule, nowUs } = context;
  const { cursors } = state;
  const phase = phaseOf(context, job, nowUs)?.[0];
  if (phase !== 'queued' && phase !== 'delayed') return true;
  const slot = state.slotOf(job.pid);
  const queue = state.queueOfSlot(slot);
  return workingGroups(queue).some((group) => {
    const row = schedule.rowOf(group, slot);
    const wasLost = row >= 0 && cursors.claim[row] >= 0 && job.offset <= cursors.aloneThrough[cursors.claim[row]];
    const wasReturned =
      row >= 0 && queue.deliveriesMax > 0 && job.offset < cursors.memoFrom[row] + cursors.memoCount[row];
    return wasLost || wasReturned || progressIn(context, group, slot, job.offset, job.stampUs) !== 'unstarted';
  });
}
