/** How far a job with options has come. Uniqueness and expiry read this from the cursors, so no end of a job has to tell them. */
import type { DecisionContext } from '../decisions/decision.ts';
import { unconfirmedLease } from '../decisions/write-cursor.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { defaultGroup, type Queue, type Subscription } from '../state/queue.ts';

/** `leased`: a worker has it for the first time, and may still return it without having begun. */
const stages = ['unstarted', 'leased', 'started', 'ended'] as const;
export type Progress = (typeof stages)[number];

/** The groups that run the jobs of a queue. Beside the default group, others only observe. */
export function workingGroups(queue: Queue): readonly Subscription[] {
  const group = queue.subscription(defaultGroup);
  return group === undefined ? queue.subscriptions : [group];
}

/** The progress of the group that is furthest. `row` is one of the table of options. */
export function progressOf(context: Pick<DecisionContext, 'state' | 'nowUs'>, row: number): Progress {
  const { state, nowUs } = context;
  const { options } = state.jobs;
  const [pid, offset] = [options.pid[row], options.offset[row]];
  const slot = state.slotOf(pid);
  if (slot < 0 || state.due.isCancelledAt(pid, offset)) return 'ended';
  const queue = state.queueOfSlot(slot);
  const groups = workingGroups(queue);
  if (groups.some((group) => group.revisits > 0 && state.revisits.holds(group.number, pid, offset))) return 'started';
  const stampUs = options.key[row] === 0 ? nowUs : options.stampUs[row];
  const isPastTtl = stampUs < state.timeline.expiredBefore(queue.lifetimeUs, nowUs);
  if (isPastTtl || offset < state.partitions.logStart[slot]) return 'ended';
  // A seek back delivers a failed job again, but leaves its dead letter, and so its status.
  const letters = queue.deadLetterCount === 0 ? [] : state.deadLetters.rowsAt(pid, offset);
  if (letters.some((letter) => letter.group === defaultGroup || groups.some(({ group }) => group === letter.group)))
    return 'ended';
  let stage = 0;
  for (const group of groups)
    stage = Math.max(stage, stages.indexOf(progressIn(context, group, slot, offset, stampUs)));
  return stages[stage];
}

export function progressIn(
  { state, nowUs }: Pick<DecisionContext, 'state' | 'nowUs'>,
  group: Subscription,
  slot: number,
  offset: number,
  stampUs: number,
): Progress {
  const { cursors, partitions, jobs } = state;
  const row = cursors.find(partitions.firstCursor[slot], group.number);
  if (row < 0 || !cursors.isPlaced(row))
    return group.registered && group.mode !== 'all' && stampUs < group.sinceUs ? 'ended' : 'unstarted';
  if (offset <= cursors.committed[row]) return 'ended';
  const message = { pid: partitions.pid[slot], subscription: group.number, offset };
  const log = jobs.logs.find(message);
  const hasRun = jobs.attempts.find(message) >= 0 || (log >= 0 && jobs.logs.length[log] > jobs.logs.events[log]);
  if (hasRun) return 'started';
  const claim = cursors.claim[row];
  if (claim < 0) return 'unstarted';
  if (cursors.leaseStamp[claim] !== 0 && offset <= cursors.leaseEnd[claim])
    return cursors.heldUntilUs[claim] === unconfirmedLease && !cursors.hasLiveLease(row, nowUs)
      ? 'unstarted'
      : 'leased';
  return cursors.attemptOffset[claim] === offset ? 'started' : 'unstarted';
}

/**
 * As `progressOf`, for expiry. A job whose runs have only asked for a delay, as with `RetryLater`, has put off its work, so
 * it counts as unstarted between them. A failure, a lost lease or a stored step may have left work half done, and that
 * job has to go on. So has one that a worker has interrupted, whose nack has removed the deadline.
 */
export function progressForExpiry(context: Pick<DecisionContext, 'state' | 'nowUs'>, row: number): Progress {
  const progress = progressOf(context, row);
  if (progress !== 'started') return progress;
  const { state, nowUs } = context;
  const { cursors, partitions, jobs } = state;
  const [pid, offset] = [jobs.options.pid[row], jobs.options.offset[row]];
  const slot = state.slotOf(pid);
  const group = state.queueOfSlot(slot).subscription(defaultGroup);
  const cursor = group === undefined ? -1 : cursors.find(partitions.firstCursor[slot], group.number);
  const claim = cursor < 0 ? -1 : cursors.claim[cursor];
  if (group === undefined || claim < 0 || offset <= cursors.committed[cursor]) return progress;
  const log = jobs.logs.find({ pid, subscription: group.number, offset });
  const hasWorked =
    cursors.retryCount[claim] + cursors.lostCount[claim] > 0 ||
    (log >= 0 && jobs.logs.length[log] > jobs.logs.events[log]);
  if (hasWorked || cursors.attemptOffset[claim] !== offset || cursors.attemptCount[claim] === 0) return progress;
  if (cursors.leaseStamp[claim] !== 0) return cursors.hasLiveLease(cursor, nowUs) ? 'leased' : progress;
  // A job that was returned without a delay runs again. It keeps its deadline, since that run may ask for a delay.
  return cursors.heldUntilUs[claim] > 0 ? 'unstarted' : 'leased';
}

/** True for a job that has not started by its deadline, but is not withdrawn yet. */
export function isOverdue(context: Pick<DecisionContext, 'state' | 'nowUs'>, row: number): boolean {
  const expiresUs = context.state.jobs.options.expiresUs[row];
  return expiresUs > 0 && expiresUs <= context.nowUs && progressForExpiry(context, row) === 'unstarted';
}

/** By offset, the deadlines of the jobs at [from, to) that have this progress; undefined if there are none. */
export function deadlinesWithin(
  context: DecisionContext,
  pid: number,
  from: number,
  to: number,
  progress: Progress = 'unstarted',
): Map<number, number> | undefined {
  const { options } = context.state.jobs;
  const deadlines = new Map<number, number>();
  for (const row of options.within(pid, from, to)) {
    if (options.expiresUs[row] > 0 && progressOf(context, row) === progress)
      deadlines.set(options.offset[row], options.expiresUs[row]);
  }
  return deadlines.size > 0 ? deadlines : undefined;
}

/** The partition's last offset, without the calls that were merged into a job before them. */
export function lastJobOffset({ partitions, due }: BrokerState, slot: number): number {
  const [pid, last] = [partitions.pid[slot], partitions.nextOffset[slot] - 1];
  return due.withdrawalAt(pid, last) === 'merged' ? due.firstOffsetOf(due.find(pid, last)) - 1 : last;
}
