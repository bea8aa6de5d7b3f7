/** Retries or cancels jobs. Each job's phase is checked again in the decision that changes it. */

import type { JobPhase, JobRetry } from '@lanemq/protocol';
import {
  changeDue,
  decideRetryNow,
  defaultGroup,
  type JobPlace,
  type NeedsLoad,
  phaseOf,
  type Refusal,
} from '../../core/mod.ts';
import type { Caller, Reply } from '../../engine/mod.ts';
import { decideReplay } from '../../runtime/changes/replay.ts';
import { compare as comparePlaces } from '../../runtime/jobs/job-table.ts';
import { isNeedsLoad, isRefusal } from '../../runtime/loop/operations.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { SlicedOperation, type Unfinished, unfinished } from '../../runtime/loop/sliced-operation.ts';
import { readThen } from '../browse/stepped-read.ts';
import { decideCancel } from '../partitions/cancellation.ts';
import { type Selected, type SelectedJob, selectJobs } from './selection.ts';
import type { ChangeRequest, ChangeView } from './views.ts';

/** Ends the wait of a job that is delayed or retrying. A delay of the whole queue stays. */
function runNow({ context, state }: Session, { pid, offset }: JobPlace, phase: JobPhase): JobRetry {
  const slot = state.slotOf(pid);
  const group = state.queueOfSlot(slot).subscription(defaultGroup);
  const row = state.due.find(pid, offset);
  if (phase === 'retrying' && group !== undefined) decideRetryNow(context, group, slot);
  else if (row >= 0 && state.due.isWaiting(row, context.nowUs))
    changeDue(context, { pid, offset, dueUs: context.nowUs, isDate: false });
  else return { changed: false };
  return { changed: true };
}

export function decideRetry(
  session: Session,
  job: JobPlace,
  phases: readonly JobPhase[],
): JobRetry | Refusal | NeedsLoad {
  const { context, state } = session;
  const phase = phaseOf(context, job, context.nowUs)?.[0];
  if (phase === undefined || !phases.includes(phase)) return { changed: false };
  if (phase !== 'failed') return runNow(session, job, phase);
  // After a seek back, a job may have failed twice.
  for (const letter of state.deadLetters.rowsAt(job.pid, job.offset)) {
    if (letter.group !== defaultGroup) continue;
    const outcome = decideReplay(session, letter, { toAllGroups: false });
    if (isNeedsLoad(outcome)) return outcome;
    if (outcome.result === 'refused') return outcome.refusal;
  }
  return { changed: true };
}

const placeText = ({ pid, offset }: JobPlace): string => `${pid}:${offset}`;

/** `counted` only narrows the selection, so a forged one reaches no job that the caller may not change. */
async function select(session: Session, caller: Caller, request: ChangeRequest): Promise<Selected> {
  // Retried jobs must run in their lane's order. A cancellation goes backwards, so that it frees no job that it is about to cancel.
  const direction = request.action === 'retry' ? 1 : -1;
  const options = { direction, keepsLaneOrder: true, withRecords: false } as const;
  if (request.counted === undefined) return await selectJobs(session, caller, request, options);
  const [fromUs, toUs, places] = request.counted[session.state.identity.shard] ?? [0, 0, []];
  const period = { fromUs: Math.max(fromUs, request.fromUs ?? 0), toUs: Math.min(toUs, request.toUs ?? toUs) };
  const page = await selectJobs(session, caller, { ...request, ...period }, options);
  const wanted = new Set(places);
  return { ...page, jobs: page.jobs.filter((job) => wanted.has(placeText(job))) };
}

export function changeJobs(session: Session, request: ChangeRequest, reply: Reply<ChangeView>): void {
  readThen(
    session,
    'jobs',
    reply,
    (caller) => select(session, caller, request),
    (selected) => session.submit(new JobChanges(session, request, selected, reply)),
  );
}

class JobChanges extends SlicedOperation<ChangeView> {
  readonly #session: Session;
  readonly #request: ChangeRequest;
  readonly #selected: Selected;
  #done = 0;
  readonly #matched: SelectedJob[] = [];

  constructor(session: Session, request: ChangeRequest, selected: Selected, reply: Reply<ChangeView>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#request = request;
    this.#selected = selected;
  }

  protected slice(): ChangeView | Refusal | NeedsLoad | Unfinished {
    const { jobs, next } = this.#selected;
    if (this.#request.action !== 'retry') this.#session.turns.startWindow.follow();
    while (this.#done < jobs.length) {
      const outcome = this.#change(jobs[this.#done]);
      if (isNeedsLoad(outcome)) return outcome;
      if (isRefusal(outcome)) return this.refused(outcome);
      if (outcome.changed) this.#matched.push(jobs[this.#done]);
      this.changed = this.#matched.length > 0 && !this.#request.dryRun;
      if (++this.#done % 16 === 0 && this.isTimeOver) return unfinished;
    }
    if (this.#matched.length === 0 || !this.#request.dryRun) return { changed: this.#matched.length, next };
    const { shard } = this.#session.state.identity;
    // A debounced job may appear again at its first call. Both pages name it, but only the later one counts it.
    const end = this.#request.action === 'cancel' && next?.[shard];
    const last = end && { stampUs: end[0], pid: end[1], offset: end[2] };
    const changed = this.#matched.filter(({ firstCall }) => !last || comparePlaces(firstCall, last) >= 0).length;
    const stamps = this.#matched.map(({ stampUs }) => stampUs);
    const own = [Math.min(...stamps), Math.max(...stamps), this.#matched.map(placeText)] as const;
    return { changed, next, counted: { [shard]: own } };
  }

  protected override refused(refusal: Refusal): Refusal {
    return this.changed
      ? { ...refusal, message: `after ${this.#matched.length} jobs were changed: ${refusal.message}` }
      : refusal;
  }

  #change(selected: SelectedJob): JobRetry | Refusal | NeedsLoad {
    const { context, state } = this.#session;
    const { queue, phases, action, dryRun } = this.#request;
    const isReplaced = state.due.withdrawalAt(selected.pid, selected.offset) === 'merged';
    const job = (isReplaced && state.jobs.options.placeByFirstCall(selected.firstCall)) || selected;
    const phase = phaseOf(context, job, context.nowUs)?.[0];
    const isSelected = phase !== undefined && phases.includes(phase);
    if (!isSelected || dryRun) return { changed: isSelected };
    if (action === 'retry') return decideRetry(this.#session, job, phases);
    const partition = state.partitions.nameText(state.slotOf(job.pid));
    return decideCancel(this.#session, { queue, partition, id: `at offset ${job.offset}` }, job);
  }
}
