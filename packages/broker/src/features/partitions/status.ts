/** The state of one message in one group, and the wait for a final state. */

import type { MessageOutcome, MessageState } from '@lanemq/protocol';
import {
  aliasKey,
  currentRecord,
  type DeadLetterRecord,
  defaultGroup,
  findQueue,
  type GroupMessage,
  isBeforeStart,
  isCancelled,
  isErased,
  isGivenUpText,
  isGone,
  isLive,
  type NeedsLoad,
  type OriginPlace,
  openError,
  outcomeOf,
  type Place,
  phaseOf,
  progressKey,
  type Refusal,
  resultKey,
  type Subscription,
  supersededKey,
  suspensionOf,
} from '../../core/mod.ts';
import type { Caller, Reply } from '../../engine/mod.ts';
import { slotOfName } from '../../runtime/changes/names.ts';
import { readResult } from '../../runtime/changes/result-keys.ts';
import { isNeedsLoad, isRefusal } from '../../runtime/loop/operations.ts';
import { Wait } from '../../runtime/loop/parked.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { utf8 } from '../../runtime/loop/text.ts';
import { standingOf } from '../../runtime/reads/group-standing.ts';
import { stampsOf } from '../../runtime/reads/sight.ts';
import type { WaitingStatus } from '../../runtime/reads/status-waiters.ts';
import { FetchedFacts } from '../../runtime/store/store-access.ts';
import { currentPlace, type Found, type Located, linkIn, originOf, withMessage } from './located-message.ts';
import { pauseOf } from './status-pause.ts';
import type { GroupMessageName, StatusRequest, StatusView } from './views.ts';

/** Nothing signals that a backfill has reached a message, so a wait looks again after this time. */
const backfillPollUs = 200_000;
/** Least time between two searches for an awaited message, while other messages are pushed to its partition. */
const searchIntervalUs = 200_000;

type MessageView = Omit<StatusView, 'final'>;

type Request = GroupMessageName & Partial<Pick<StatusRequest, 'waitMs' | 'waitIfUnknown'>>;

export interface Standing {
  readonly status: StatusView;
  readonly found: Found | null;
  /** The message as the group reads it: its link, for a filtered group. Null = there is none. */
  readonly place: Place | null;
  /** The same with the group, if that exists. */
  readonly logged: GroupMessage | null;
}

/** What a request does with the status. */
interface Use<Output> {
  /** True ends the wait before the message is final. Without `status`, it only asks whether that may be so. */
  hasNews?(standing: Pick<Standing, 'logged'> & Partial<Standing>): boolean;
  /** The broker's own entries come with a change of the cursor, so `hasNews` is asked then too. */
  readonly readsLog?: true;
  /** Runs in the decision. */
  output(standing: Standing): Output | Refusal | NeedsLoad;
}

export const undecryptable: Refusal = {
  ok: false,
  code: 'encryption_key_missing',
  message: 'the result is encrypted, and the broker has no key or another one: start it with LANEMQ_ENCRYPTION_KEY',
};

const unknown: MessageView = { state: 'unknown', offset: null, attempts: null, lastError: null, nextDeliveryUs: 0 };

function isFinal(state: MessageState): boolean {
  return state === 'completed' || state === 'dead' || state === 'cancelled' || state === 'unknown';
}

export class StatusRead<Output extends object> implements WaitingStatus {
  readonly caller: Caller;
  facts = new FetchedFacts();
  slot = -1;
  readonly #session: Session;
  readonly #request: Request;
  readonly #reply: Reply<Output>;
  readonly #wait: Wait<WaitingStatus>;
  readonly #use: Use<Output>;
  /** The end of the partition before the last search for an awaited message; '' = it did not exist. */
  #searchedEnd = '';
  #nextSearchUs = 0;
  #searchesAgain = false;
  #wasReplaced = false;
  #message: Found | null = null;
  #origin: OriginPlace | undefined;
  /** The message as the group reads it: its link, for a filtered group. */
  #copy: Located | null | undefined;
  /** The message was seen ahead of the cursor, so the group gets it, wherever the group began. */
  #wasAhead = false;
  /** The outcome at the moment when the wait was ended. Retention may remove the message before the next decision. */
  #seenOutcome: MessageOutcome | undefined;

  constructor(session: Session, request: Request, reply: Reply<Output>, use: Use<Output>) {
    this.#use = use;
    this.#session = session;
    this.#request = request;
    this.#reply = reply;
    this.caller = reply.caller;
    this.#wait = new Wait(session, session.parkedStatuses, this, request.waitMs ?? 0);
  }

  /** @param known the message, if an earlier read has found it */
  start(known: Found | null = null): void {
    this.#message = known;
    if (known === null) this.#search();
    else this.#session.submit(this);
  }

  /** Like `start`, and tells when the search for the message has ended. */
  startSearch(searched: () => void): void {
    this.#search(searched);
  }

  /** Searches for the message, and then submits this read. */
  #search(searched?: () => void): void {
    const id = this.#message?.ids[1] ?? this.#request.id;
    withMessage(this.#session, { ...this.#request, id }, this.#reply, (message) => {
      if (this.#searchesAgain) this.#nextSearchUs = this.#session.host.clock.nowUs() + searchIntervalUs;
      this.#searchesAgain = false;
      this.#message = message;
      this.#session.submit(this);
      searched?.();
    });
  }

  get awaited(): Request | null {
    return this.#message === null ? this.#request : null;
  }

  get refusal(): Refusal | null {
    return this.facts.refusal;
  }

  mayHaveNews(): boolean {
    return this.#use.hasNews?.({ logged: this.#logged() }) === true;
  }

  hasNewEntries(): boolean {
    return this.#use.readsLog === true && this.mayHaveNews();
  }

  /** The client has gone. */
  cancel(): void {
    this.#wait.cancel();
  }

  release(failure: Refusal | null): void {
    if (failure === null && this.#searchesAgain) this.#search();
    else this.#reply.send(failure ?? this.facts.refusal);
  }

  decide(): 'done' | 'parked' | 'needs-load' {
    const { context, access } = this.#session;
    if (this.facts.refusal !== null) return 'done';
    this.#followReplacement();
    const bare = this.#view();
    if (bare === undefined) return 'needs-load';
    if (this.#wasReplaced && bare.state === 'completed') {
      // A result may be stored under the transactionId of the job's last message.
      this.#wasReplaced = false;
      this.#searchesAgain = true;
      return 'done';
    }
    const view = this.#withResults(bare);
    if ('code' in view) {
      this.facts.refusal = view;
      return 'done';
    }
    if (this.#request.waitIfUnknown && this.#message === null && view.state === 'unknown') return this.#awaitPush();
    const standing = this.#standing(view, isFinal(view.state));
    const untilUs = this.#copy ? undefined : context.nowUs + backfillPollUs;
    if (standing.status.final || this.#use.hasNews?.(standing) || !this.#wait.park(untilUs))
      return this.#finish(standing);
    access.end(this.facts);
    return 'parked';
  }

  #followReplacement(): void {
    const current = currentPlace(this.#session.state, this.#message);
    if (current === this.#message) return;
    this.#message = current;
    this.#origin = undefined;
    this.#copy = undefined;
    this.#wasReplaced = true;
  }

  #finish(standing: Standing): 'done' | 'needs-load' {
    const output = this.#use.output(standing);
    if (isNeedsLoad(output) || this.facts.awaited !== null) return 'needs-load';
    if (isRefusal(output)) this.facts.refusal = output;
    else this.#reply.encode(output);
    return 'done';
  }

  #subscription(): Subscription | undefined {
    const { queue, group } = this.#request;
    return findQueue(this.#session.context, queue)?.forGroup(group).subscription(group);
  }

  #logged(): GroupMessage | null {
    const [copy, subscription] = [this.#copy, this.#subscription()];
    return copy && subscription ? { pid: copy.pid, subscription: subscription.number, offset: copy.offset } : null;
  }

  #standing(view: MessageView, final: boolean): Standing {
    const { state } = this.#session;
    const { logs } = state.jobs;
    const logged = this.#logged();
    const row = logged === null ? -1 : state.jobs.logOf(logged);
    const { state: messageState, outcome: known, ...rest } = view;
    const outcome = final ? (known ?? this.#outcome(view.state, logged)) : undefined;
    const message = view.offset === null ? null : this.#message;
    const status = {
      state: messageState,
      ...rest,
      final,
      ...(outcome && { outcome, phase: outcome }),
      ...(message !== null && {
        enqueuedUs: message.stampUs,
        priority: state.jobs.options.priorityAt(message.pid, message.offset),
      }),
      ...(this.#message?.uniqueKey !== undefined && { messageId: this.#message.ids[1] }),
      ...(row >= 0 && logs.length[row] > 0 && { log: { length: logs.length[row], events: logs.events[row] } }),
    };
    const place = this.#copy && state.slotOf(this.#copy.pid) >= 0 ? this.#copy : null;
    return { status, found: this.#message, place, logged };
  }

  #outcome(state: MessageState, logged: GroupMessage | null): MessageOutcome {
    const { context } = this.#session;
    if (state === 'dead') return 'failed';
    if (state === 'cancelled') return state;
    const isKnown = state === 'completed' && logged !== null && context.state.jobs.isKept(logged);
    return isKnown ? outcomeOf(context, logged) : (this.#seenOutcome ?? 'unknown');
  }

  /** Searches again if the partition has grown since the last search. Otherwise waits until it does. */
  #awaitPush(): 'done' | 'parked' | 'needs-load' {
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
    if (!this.#wait.park(hasGrown ? this.#nextSearchUs : undefined))
      return this.#finish(this.#standing(unknown, false));
    access.end(this.facts);
    return 'parked';
  }

  mayBeFinal(): boolean {
    const { context, state } = this.#session;
    const { cursors, partitions, due, revisits } = state;
    const copy = this.#copy;
    if (!copy || due.isCancelledAt(copy.pid, copy.offset)) return true;
    const isRemoved = copy.offset < partitions.logStart[this.slot];
    for (let row = partitions.firstCursor[this.slot]; row >= 0; row = cursors.nextOfSlot[row]) {
      if (state.subscriptionOf(row)?.group !== this.#request.group) continue;
      const message = { pid: copy.pid, subscription: cursors.subscription[row], offset: copy.offset };
      const isPassed = cursors.committed[row] >= copy.offset;
      if (isPassed && !revisits.holds(message.subscription, copy.pid, copy.offset)) {
        this.#seenOutcome = outcomeOf(context, message);
      } else if (isRemoved && !isPassed && !isErased(state, copy.pid, copy.offset, this.#origin))
        this.#seenOutcome = 'expired';
      return isPassed || isRemoved;
    }
    return isRemoved;
  }

  /** A result outlives its message, and then tells that the message was completed. */
  #withResults(view: MessageView): MessageView | Refusal {
    const session = this.#session;
    const { partition, id } = this.#request;
    const subscription = this.#subscription();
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
    const alias = copy ? null : readResult(session, aliasKey(subscription, partition, id));
    if (alias?.text === null) return undecryptable;
    if (alias !== null) keys.push(JSON.parse(alias.text));
    const place = copy ?? alias;
    if (place) keys.push(supersededKey(subscription, partition, place));
    for (const key of keys) {
      const result = readResult(session, key);
      // An earlier message may have had the same transactionId.
      const isOwn = !place || (result?.pid === place.pid && result.offset === place.offset);
      if (result === null || !isOwn) continue;
      return result.text === null
        ? undecryptable
        : { ...shown, state: 'completed', outcome: 'succeeded', result: result.text };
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
    this.#copy ??= queue.group === null ? message : linkIn(this.#session, queue, message, origin);
    const copy = this.#copy;
    if (copy === undefined) return undefined;
    if (state.due.withdrawalAt(message.pid, offset) === 'expired')
      return { ...unknown, state: 'completed', outcome: 'expired', offset };
    if (isCancelled(state, message.pid, offset, origin)) {
      const own = queue.subscription(this.#request.group)?.number;
      const groups = [
        ...state.due.groupsAt(message.pid, offset),
        ...state.due.groupsAt(origin.originPid, origin.originOffset),
      ];
      const passed = groups.find((each) => each.subscription === own && each.state === 'completed');
      if (passed === undefined) return { ...unknown, state: 'cancelled', offset };
      return { ...unknown, state: 'completed', outcome: passed.outcome ?? 'succeeded', offset };
    }
    if (copy === null) {
      const isToCome = queue.backfill !== null && queue.backfill.nextUs <= message.stampUs;
      return isToCome ? { ...unknown, state: 'pending', phase: 'queued', offset } : unknown;
    }
    this.slot = state.slotOf(copy.pid);
    const view = this.slot < 0 ? unknown : this.#viewOf(copy, origin);
    return view.state === 'unknown' ? view : { ...view, offset };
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
      if (this.#request.group === defaultGroup && phaseOf(context, message, nowUs)?.[0] === 'queued') {
        const pause = pauseOf(state, queue, subscription, slot);
        return { ...unknown, state: 'leased', phase: 'queued', attempts: 0, ...(pause && { pause }) };
      }
      const worker = schedule.notes.workerOf(row)?.consumer;
      const attempt = {
        attempts: Math.max(1, standing.attemptCount),
        startedUs: lease.stampUs,
        ...(worker && { worker }),
      };
      return { ...unknown, state: 'leased', phase: 'running', ...attempt, lastError };
    }
    const position = row < 0 ? -1 : cursors.committed[row];
    const isPassed = offset <= Math.max(position, partitions.logStart[slot] - 1);
    if (!standing.comesAgain(offset)) {
      const letter = state.deadLetters.rowsAt(pid, offset).find(({ group }) => group === this.#request.group);
      if (letter !== undefined && isPassed) return deadView({ ...letter, error: openError(state, letter.error) });
      if (subscription && !this.#wasAhead && isBeforeStart(context, subscription, row, message)) {
        return { ...unknown, outcome: 'skipped' };
      }
      if (offset <= position) return { ...unknown, state: 'completed' };
      if (isPassed || (origin.originPid !== pid && isGone(state, origin))) return unknown;
    }
    this.#wasAhead = row >= 0;
    const dueRow = due.find(pid, offset);
    const ownUs = Math.max(stampUs + queue.delayUs, dueRow < 0 ? 0 : due.dueUsOf(dueRow));
    const blockerUs = standing.waitsFrom < offset ? due.dueUsOf(due.find(pid, standing.waitsFrom)) : 0;
    const atUs = Math.max(ownUs, blockerUs, standing.heldUntilUs, standing.delayedUntilUs, standing.throttledUntilUs);
    const attempts = isHead ? standing.attemptCount : 0;
    const isSuspended = isHead && standing.heldUntilUs > 0 && cursors.isSuspension(cursors.claim[row]);
    const pause = pauseOf(state, queue, subscription, slot);
    const isDelayed = isSuspended || ownUs > nowUs || standing.delayedUntilUs > nowUs;
    const waiting = attempts > 0 ? 'retrying' : isDelayed ? 'delayed' : 'pending';
    return {
      state: waiting,
      phase: attempts > 0 ? 'retrying' : isSuspended ? 'waiting' : ownUs > nowUs ? 'delayed' : 'queued',
      offset,
      attempts,
      lastError,
      nextDeliveryUs: Math.max(atUs > nowUs ? atUs : 0, pause?.untilUs ?? 0),
      ...(pause && { pause }),
      ...(isSuspended && { suspension: { untilEvents: suspensionOf(state, row).untilEvents } }),
    };
  }
}

function deadView({ offset, error, retryCount, stampUs }: DeadLetterRecord): MessageView {
  // The broker's text for lost leases has the number of deliveries, which the dead letter does not.
  const attempts = isGivenUpText(error) ? null : retryCount + 1;
  return { state: 'dead', offset, attempts, lastError: error, nextDeliveryUs: 0, finishedUs: stampUs };
}
