/** The state of one message in one group, and the wait for a final state. */
import type { MessageState } from '@lanemq/protocol';
import {
  currentRecord,
  type DeadLetterRecord,
  findQueue,
  isCancelled,
  isGivenUpText,
  isGone,
  isLive,
  type OriginPlace,
  progressKey,
  type Refusal,
  resultKey,
  supersededKey,
} from '../../core/mod.ts';
import type { Caller, Reply } from '../../engine/mod.ts';
import { slotOfName } from '../../runtime/changes/names.ts';
import { readResult } from '../../runtime/changes/result-keys.ts';
import { Wait } from '../../runtime/loop/parked.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { utf8 } from '../../runtime/loop/text.ts';
import { standingOf } from '../../runtime/reads/group-standing.ts';
import { stampsOf } from '../../runtime/reads/sight.ts';
import type { WaitingStatus } from '../../runtime/reads/status-waiters.ts';
import { FetchedFacts } from '../../runtime/store/store-access.ts';
import { type Found, isBeforeStart, type Located, linkIn, originOf } from './located-message.ts';
import type { StatusRequest, StatusView } from './views.ts';

/** Nothing signals that a backfill has reached a message, so a wait looks again after this time. */
const backfillPollUs = 200_000;
/** Least time between two searches for an awaited message, while other messages are pushed to its partition. */
const searchIntervalUs = 200_000;

type MessageView = Omit<StatusView, 'final'>;
type Search = (next: (message: Found | null) => void) => void;

const undecryptable: Refusal = {
  ok: false,
  code: 'encryption_key_missing',
  message: 'the result is encrypted, and the broker has no key or another one: start it with LANEMQ_ENCRYPTION_KEY',
};

const unknown: MessageView = { state: 'unknown', offset: null, attempts: null, lastError: null, nextDeliveryUs: 0 };

function isFinal(state: MessageState): boolean {
  return state === 'completed' || state === 'dead' || state === 'cancelled' || state === 'unknown';
}

export class StatusRead implements WaitingStatus {
  readonly caller: Caller;
  facts = new FetchedFacts();
  slot = -1;
  readonly #session: Session;
  readonly #request: StatusRequest;
  readonly #reply: Reply<StatusView>;
  readonly #wait: Wait<WaitingStatus>;
  readonly #search: Search;
  /** The end of the partition before the last search for an awaited message; '' = it did not exist. */
  #searchedEnd = '';
  #nextSearchUs = 0;
  #searchesAgain = false;
  #message: Found | null = null;
  #origin: OriginPlace | undefined;
  /** The message as the group reads it: its link, for a filtered group. */
  #copy: Located | null | undefined;
  /** The message was seen ahead of the cursor, so the group gets it, wherever the group began. */
  #wasAhead = false;

  constructor(session: Session, request: StatusRequest, reply: Reply<StatusView>, search: Search) {
    this.#search = search;
    this.#session = session;
    this.#request = request;
    this.#reply = reply;
    this.caller = reply.caller;
    this.#wait = new Wait(session, session.parkedStatuses, this, request.waitMs);
  }

  /** Searches for the message, and then submits this read. */
  search(): void {
    this.#search((message) => {
      if (this.#searchesAgain) this.#nextSearchUs = this.#session.host.clock.nowUs() + searchIntervalUs;
      this.#searchesAgain = false;
      this.#message = message;
      this.#session.submit(this);
    });
  }

  get awaited(): StatusRequest | null {
    return this.#message === null ? this.#request : null;
  }

  get followsProgress(): boolean {
    return this.#request.progressAfter !== null;
  }

  /** The client has gone. */
  cancel(): void {
    this.#wait.cancel();
  }

  release(failure: Refusal | null): void {
    if (failure === null && this.#searchesAgain) this.search();
    else this.#reply.send(failure ?? this.facts.refusal);
  }

  decide(): 'done' | 'parked' | 'needs-load' {
    const { context, access } = this.#session;
    if (this.facts.refusal !== null) return 'done';
    const bare = this.#view();
    if (bare === undefined) return 'needs-load';
    const view = this.#withResults(bare);
    if ('code' in view) {
      this.facts.refusal = view;
      return 'done';
    }
    if (this.#request.waitIfUnknown && this.#message === null && view.state === 'unknown') return this.#awaitPush();
    const final = isFinal(view.state);
    const hasProgressed = (view.progressVersion ?? 0) > (this.#request.progressAfter ?? Number.POSITIVE_INFINITY);
    const untilUs = this.#copy ? undefined : context.nowUs + backfillPollUs;
    if (final || hasProgressed || !this.#wait.park(untilUs)) {
      this.#reply.encode({ ...view, final });
      return 'done';
    }
    access.end(this.facts);
    return 'parked';
  }

  /** Searches again if the partition has grown since the last search. Otherwise waits until it does. */
  #awaitPush(): 'done' | 'parked' {
    const session = this.#session;
    const { context, state, access } = session;
    const queue = findQueue(context, this.#request.queue);
    const slot = queue === undefined ? -1 : slotOfName(session, queue, this.#request.partition);
    const end = slot < 0 ? '' : `${state.partitions.pid[slot]}.${state.partitions.nextOffset[slot]}`;
    const hasGrown = end !== this.#searchedEnd;
    if (hasGrown && context.nowUs >= this.#nextSearchUs) {
      this.#searchedEnd = end;
      this.#searchesAgain = true;
      return 'done';
    }
    if (!this.#wait.park(hasGrown ? this.#nextSearchUs : undefined)) {
      this.#reply.encode({ ...unknown, final: false });
      return 'done';
    }
    access.end(this.facts);
    return 'parked';
  }

  mayBeFinal(): boolean {
    const { cursors, partitions, due } = this.#session.state;
    const copy = this.#copy;
    if (!copy || copy.offset < partitions.logStart[this.slot] || due.isCancelledAt(copy.pid, copy.offset)) return true;
    for (let row = partitions.firstCursor[this.slot]; row >= 0; row = cursors.nextOfSlot[row]) {
      if (this.#session.state.subscriptionOf(row)?.group === this.#request.group) {
        return cursors.committed[row] >= copy.offset;
      }
    }
    return false;
  }

  /** A result outlives its message, and then tells that the message was completed. */
  #withResults(view: MessageView): MessageView | Refusal {
    const session = this.#session;
    const { queue, partition, group, id } = this.#request;
    const subscription = findQueue(session.context, queue)?.forGroup(group).subscription(group);
    if (subscription === undefined || view.state === 'cancelled') return view;
    const copy = this.#copy;
    const report = copy && readResult(session, progressKey(subscription, partition, copy));
    const shown = report?.text ? { ...view, progress: report.text, progressVersion: report.version } : view;
    if (view.state !== 'completed' && view.state !== 'unknown') return shown;
    const { hasher } = session;
    const keys = (this.#message?.ids ?? [id]).map(utf8).map((name) => {
      hasher.hash(name, 0, name.length);
      return resultKey(subscription, partition, hasher.high, hasher.low);
    });
    if (copy) keys.push(supersededKey(subscription, partition, copy));
    for (const key of keys) {
      const result = readResult(session, key);
      // An earlier message may have had the same transactionId.
      const isOwn = !copy || (result?.pid === copy.pid && result.offset === copy.offset);
      if (result === null || !isOwn) continue;
      return result.text === null ? undecryptable : { ...shown, state: 'completed', result: result.text };
    }
    return shown;
  }

  /** Undefined = something must be loaded. */
  #view(): MessageView | undefined {
    const { context, state } = this.#session;
    const message = this.#message;
    const queue = findQueue(context, this.#request.queue)?.forGroup(this.#request.group);
    if (queue === undefined || message === null || state.slotOf(message.pid) < 0) return unknown;
    // A message that expired during the wait may have been completed just before.
    if (!this.#copy && !isLive(state, message.pid, message.offset, 1)) return unknown;
    this.#origin ??= originOf(context, message);
    const origin = this.#origin;
    if (origin === undefined) return undefined;
    const { offset } = message;
    if (isCancelled(state, message.pid, offset, origin)) {
      const own = queue.subscription(this.#request.group)?.number;
      const groups = [
        ...state.due.groupsAt(message.pid, offset),
        ...state.due.groupsAt(origin.originPid, origin.originOffset),
      ];
      const isCompleted = groups.some((each) => each.subscription === own && each.state === 'completed');
      return { ...unknown, state: isCompleted ? 'completed' : 'cancelled', offset };
    }
    this.#copy ??= queue.group === null ? message : linkIn(this.#session, queue, message, origin);
    const copy = this.#copy;
    if (copy === undefined) return undefined;
    if (copy === null) {
      const isToCome = queue.backfill !== null && queue.backfill.nextUs <= message.stampUs;
      return isToCome ? { ...unknown, state: 'pending', offset } : unknown;
    }
    this.slot = state.slotOf(copy.pid);
    const view = this.slot < 0 ? unknown : this.#viewOf(copy, origin);
    return view === unknown ? view : { ...view, offset };
  }

  #viewOf(message: Located, origin: OriginPlace): MessageView {
    const { pid, offset, stampUs } = message;
    const { state, schedule, context } = this.#session;
    const { cursors, partitions, due } = state;
    const { nowUs } = context;
    const { slot } = this;
    const queue = state.queueOfSlot(slot);
    const subscription = queue.subscription(this.#request.group);
    const row = subscription === undefined ? -1 : cursors.find(partitions.firstCursor[slot], subscription.number);
    const standing = standingOf(state, nowUs, stampsOf(this.#session), queue, subscription, slot);
    const { lease } = standing;
    const isHead = row >= 0 && subscription !== undefined && currentRecord(state, subscription, row, nowUs) === offset;
    const lastError = isHead ? schedule.notes.errorOf(row) : null;
    if (lease !== null && offset >= lease.from && offset <= lease.end) {
      return { ...unknown, state: 'leased', attempts: Math.max(1, standing.attemptCount), lastError };
    }
    const position = row < 0 ? -1 : cursors.committed[row];
    const isPassed = offset <= Math.max(position, partitions.logStart[slot] - 1);
    if (!standing.comesAgain(offset)) {
      const letter = state.deadLetters.rowsAt(pid, offset).find(({ group }) => group === this.#request.group);
      if (letter !== undefined && isPassed) return deadView(letter);
      if (subscription && !this.#wasAhead && isBeforeStart(state, subscription, row, message)) return unknown;
      if (offset <= position) return { ...unknown, state: 'completed' };
      if (isPassed || (origin.originPid !== pid && isGone(state, origin))) return unknown;
    }
    this.#wasAhead = row >= 0;
    const dueRow = due.find(pid, offset);
    const ownUs = Math.max(stampUs + queue.delayUs, dueRow < 0 ? 0 : due.dueUsOf(dueRow));
    const blockerUs = standing.waitsFrom < offset ? due.dueUsOf(due.find(pid, standing.waitsFrom)) : 0;
    const atUs = Math.max(ownUs, blockerUs, standing.heldUntilUs, standing.delayedUntilUs, standing.throttledUntilUs);
    const attempts = isHead ? standing.attemptCount : 0;
    const isDelayed = ownUs > nowUs || standing.delayedUntilUs > nowUs;
    const waiting = attempts > 0 ? 'retrying' : isDelayed ? 'delayed' : 'pending';
    return { state: waiting, offset, attempts, lastError, nextDeliveryUs: atUs > nowUs ? atUs : 0 };
  }
}

function deadView({ offset, error, retryCount }: DeadLetterRecord): MessageView {
  // The broker's text for lost leases has the number of deliveries, which the dead letter does not.
  const attempts = isGivenUpText(error) ? null : retryCount + 1;
  return { state: 'dead', offset, attempts, lastError: error, nextDeliveryUs: 0 };
}
