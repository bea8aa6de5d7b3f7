/**
 * Pausing of queues, partitions, accounts, and groups on a queue. A pause may end by itself: `decideEndedPauses` writes that end into
 * the log, so that a restart finds it.
 */
import { limits } from '@lanemq/protocol';
import type { PauseTerms } from '../record-kinds.ts';
import { Queue, type Subscription } from '../state/queue.ts';
import type { Paused } from '../state/timed-pauses.ts';
import { accountRecord, writeAccount } from './accounts.ts';
import type { DecisionContext } from './decision.ts';
import type { Refusal } from './outcomes.ts';
import { sharedBoundFault } from './shared-bounds.ts';

/** The terms of the new pause; null = the pause ends. */
export type PauseChange = PauseTerms | null;

/** A pause without an end, an author or a reason. */
export const withoutTerms: PauseTerms = { untilTimeUs: 0, by: '', reason: '' };

const endOf = (terms: PauseTerms | null): number => terms?.untilTimeUs || Number.POSITIVE_INFINITY;

/** The `by` of a pause that a handler has asked for. */
export const byHandler = 'RetryLater';

/** A handler and an operator share the later end. The operator's name and reason stay, since they say whether to resume. */
function merged(terms: PauseTerms | null, change: PauseTerms): PauseTerms {
  if (terms === null || (terms.by === byHandler) === (change.by === byHandler)) return change;
  const { by, reason } = change.by === byHandler ? terms : change;
  const { untilTimeUs } = endOf(terms) > endOf(change) ? terms : change;
  return by === '' && reason === '' ? change : { untilTimeUs, by, reason };
}

/**
 * The fields of a record that change a pause, or null when the change has no effect. Operators and workers pause
 * without knowing of each other, so of two pauses the one that ends later stays, with the begin of the first.
 */
function changed(
  context: DecisionContext,
  pausedAtUs: number,
  terms: PauseTerms | null,
  asked: PauseChange,
): { readonly pausedAtUs: number; readonly pauseTerms?: PauseTerms } | null {
  if (asked === null) return pausedAtUs === 0 ? null : { pausedAtUs: 0 };
  const change = merged(terms, asked);
  const isTold = change.untilTimeUs > 0 || change.by !== '' || change.reason !== '';
  const isSame = terms?.untilTimeUs === change.untilTimeUs && terms.by === change.by && terms.reason === change.reason;
  const isNews = endOf(change) === endOf(terms) ? isTold && !isSame : endOf(change) > endOf(terms);
  if (pausedAtUs !== 0 && !isNews) return null;
  return { pausedAtUs: pausedAtUs || context.nowUs, ...(isTold ? { pauseTerms: change } : {}) };
}

/** The decisions about pauses return whether anything changed. */
export function decidePauseQueue(context: DecisionContext, queue: Queue, change: PauseChange): boolean {
  const fields = changed(context, queue.pausedAtUs, queue.pauseTerms, change);
  if (fields === null) return false;
  const { pauseTerms, ...record } = queue.record();
  context.journal.queue({ ...record, ...fields });
  return true;
}

export function decidePauseGroup(context: DecisionContext, subscription: Subscription, change: PauseChange): boolean {
  const fields = changed(context, subscription.pausedAtUs, subscription.pauseTerms, change);
  if (fields === null) return false;
  const { pauseTerms, ...record } = subscription.record();
  context.journal.subscription({ ...record, ...fields });
  return true;
}

export function decidePausePartition(context: DecisionContext, slot: number, change: PauseChange): boolean | Refusal {
  const { partitions, pausedPartitions, partitionPauseTerms, tenants } = context.state;
  const pid = partitions.pid[slot];
  const pausedAtUs = pausedPartitions.get(pid) ?? 0;
  const fields = changed(context, pausedAtUs, partitionPauseTerms.get(pid) ?? null, change);
  if (fields === null) return false;
  const bound = {
    what: 'paused partitions',
    max: limits.pausedPartitionsMax,
    used: pausedPartitions.size,
    own: () => countPaused(context),
  };
  const fault = sharedBoundFault(tenants, bound, pausedAtUs === 0 ? 1 : 0);
  if (fault !== null) {
    return { ok: false, code: 'too_many_paused', message: `${fault}; resume some, or pause the queue` };
  }
  context.journal.partitionPaused({ pid, ...fields });
  return true;
}

export function decidePauseAccount(
  context: DecisionContext,
  queue: Queue,
  account: string,
  change: PauseChange,
): Refusal | null {
  const { pauseTerms = null, ...record } = accountRecord(queue, account);
  const fields = changed(context, record.pausedAtUs, pauseTerms, change);
  return fields === null ? null : writeAccount(context, queue, { ...record, ...fields });
}

/** Number of single partitions that the tenant has paused. */
function countPaused({ state, tenant }: DecisionContext): number {
  let count = 0;
  for (const pid of state.pausedPartitions.keys()) {
    const slot = state.slotOf(pid);
    if (slot >= 0 && state.queueByNumber.get(state.partitions.queueNumber[slot])?.owner.number === tenant) count++;
  }
  return count;
}

/** Ends the pauses whose time has come. */
export function decideEndedPauses(context: DecisionContext): void {
  const { state, nowUs } = context;
  const timeUs = nowUs - state.timeline.aheadUs;
  for (let paused = state.timedPauses.take(timeUs); paused !== undefined; paused = state.timedPauses.take(timeUs)) {
    if (!isKept(context, paused)) continue;
    if (typeof paused === 'number') decidePausePartition(context, state.slotOf(paused), null);
    else if (paused instanceof Queue) decidePauseQueue(context, paused, null);
    else if ('account' in paused)
      decidePauseAccount(context, state.links.queue(paused.queueNumber), paused.account, null);
    else decidePauseGroup(context, paused, null);
  }
}

/** False when what was paused was deleted. */
function isKept({ state }: DecisionContext, paused: Paused): boolean {
  if (typeof paused === 'number') return state.slotOf(paused) >= 0;
  if (paused instanceof Queue) return state.queueByNumber.get(paused.number) === paused;
  if ('account' in paused) return state.queueByNumber.has(paused.queueNumber);
  return state.subscriptions.get(paused.number) === paused;
}
