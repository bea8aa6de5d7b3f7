/**
 * Redrive: replays many dead letters, oldest failure first, at a given pace. A job lives only in this process, and ends
 * with it or with the failure of the log. Nothing is lost then: a dead letter is removed only with or after its
 * replay, so a new job continues with the remaining ones.
 *
 *   running ──no row left, or `max` moved──▶ done
 *      ├──cancelled by a client──▶ cancelled
 *      └──the broker stops or its log fails──▶ failed
 *
 * Dead letters are decided one at a time, so that messages keep their order; the next one does not wait for the answer
 * of the one before. A temporary refusal (queue full, disk full) is tried again; a permanent one is counted, and its
 * dead letter stays. Those for a full account wait for a further pass, so that they hold up no other account's. If they
 * make no progress for `fullAccountWaitUs`, they count as refused.
 */
import { errorTable, limits, type RedriveState } from '@lanemq/protocol';
import {
  type DeadLetterRecord,
  findQueue,
  idText,
  isKnown,
  isListed,
  type LetterPlace,
  type Refusal,
  redriveIdIndex,
} from '../../core/mod.ts';
import type { Caller, RedrivePart, RedriveRequest, RedriveView, ReplayOutcome } from '../../engine/mod.ts';
import type { Operation } from '../loop/operations.ts';
import type { Session } from '../loop/session.ts';
import type { ShardHost } from '../loop/shard-host.ts';
import { matchesFilter } from '../reads/letter-filter.ts';
import { FetchedFacts } from '../store/store-access.ts';
import { DeferredLetters } from './deferred-letters.ts';
import { allGroupsRefusal, copyRefusal, decideReplay, gone } from './replay.ts';

/** Dead letters examined in one turn. */
const walkedMax = 10_000;
/** Dead letters moved in one turn. */
const movedInARow = 64;
const retryDelayMs = 1000;
const usPerSecond = 1_000_000;
const fullAccountWaitUs = 30 * usPerSecond;

/** What has become of a dead letter; `again`: it was refused for now. */
type StepResult = 'moved' | 'duplicate' | 'gone' | 'refused' | 'again';

function resultOf(outcome: ReplayOutcome): StepResult {
  return outcome.result === 'refused' && errorTable[outcome.refusal.code].retriable ? 'again' : outcome.result;
}

class RedriveStep implements Operation {
  readonly caller: Caller;
  readonly facts = new FetchedFacts();
  readonly #session: Session;
  readonly #job: RedriveJob;
  /** Null once it was decided: thousands of steps may wait for the disk. */
  #row: DeadLetterRecord | null;
  #result: StepResult | null = null;

  constructor(session: Session, job: RedriveJob, row: DeadLetterRecord) {
    this.caller = job.caller;
    this.#session = session;
    this.#job = job;
    this.#row = row;
  }

  decide(): 'done' | 'needs-load' {
    const row = this.#row as DeadLetterRecord;
    const found = this.#session.state.deadLetters.get(row.stampUs, row.pid, row.index);
    const isCancelled = !this.#job.isRunning && this.facts.remotePush === null;
    const outcome =
      found === undefined || isCancelled ? gone : decideReplay(this.#session, found, this.#job.request.target);
    if ('ok' in outcome) return 'needs-load';
    this.#row = null;
    this.#result = resultOf(outcome);
    this.#job.decided(row, outcome);
    return 'done';
  }

  release(failure: Refusal | null): void {
    this.#job.released(this.#result, failure);
  }
}

class RedriveJob {
  readonly id: string;
  readonly request: RedriveRequest;
  readonly #part: RedrivePart;
  /** Who started it. */
  readonly caller: Caller;
  readonly #host: ShardHost;
  /** Null = the job has ended; it is kept for views, and its session is not. */
  #session: Session | null;
  readonly #startedAtUs: number;
  readonly #place: LetterPlace = { stampUs: -1, index: 0 };
  readonly #deferred = new DeferredLetters();
  #lastMoveUs: number;
  #state: RedriveState = 'running';
  #endedAtUs = 0;
  #moved = 0;
  #duplicates = 0;
  #failed = 0;
  #lastError = '';
  /** Dead letters whose move was decided, durable or not. */
  #taken = 0;
  #inFlight = 0;
  /** True when no dead letter is left to take; the job is done with the last answer. */
  #exhausted = false;
  #inARow = 0;
  #nextAtUs = 0;
  #cancelTimer: (() => void) | null = null;

  constructor(session: Session, id: string, request: RedriveRequest, part: RedrivePart, caller: Caller) {
    this.id = id;
    this.request = request;
    this.#part = part;
    this.caller = { ...caller, request: undefined };
    this.#host = session.host;
    this.#session = session;
    this.#startedAtUs = session.context.nowUs;
    this.#lastMoveUs = this.#startedAtUs;
    this.#place.stampUs = Math.max(-1, (request.fromUs ?? 0) - 1);
    this.#place.index = Number.MAX_SAFE_INTEGER;
  }

  get isRunning(): boolean {
    return this.#state === 'running';
  }

  view(): RedriveView {
    return {
      id: this.id,
      state: this.#state,
      request: this.request,
      moved: this.#moved,
      duplicates: this.#duplicates,
      failed: this.#failed,
      startedAtUs: this.#startedAtUs,
      endedAtUs: this.#endedAtUs,
      lastError: this.#lastError,
    };
  }

  end(state: RedriveState, error = this.#lastError): void {
    if (!this.isRunning) return;
    this.#state = state;
    this.#endedAtUs = this.#host.clock.nowUs();
    this.#lastError = error;
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    this.#session = null;
  }

  /** Takes the next dead letter, now or when the pace allows. */
  next(): void {
    const session = this.#session;
    if (session === null) return;
    const { request } = this;
    const { max, perSecond } = this.#part;
    if (this.#exhausted || (max !== null && this.#taken >= max)) {
      this.#exhausted = true;
      this.#lookDone();
      return;
    }
    const nowUs = this.#host.clock.nowUs();
    if (perSecond !== null) {
      if (this.#nextAtUs > nowUs) {
        this.#later(Math.ceil((this.#nextAtUs - nowUs) / 1000));
        return;
      }
      // A job that fell behind its pace catches up by at most a tenth of a second's worth.
      this.#nextAtUs = Math.max(this.#nextAtUs, nowUs - usPerSecond / 10) + usPerSecond / perSecond;
    }
    const queue = session.state.queues.get(this.caller.tenant, request.queue);
    let found: DeadLetterRecord | null = null;
    const selection = { queueNumber: queue?.number ?? -1, group: request.group };
    const lastUs = Math.min(request.toUs ?? this.#startedAtUs, this.#startedAtUs);
    let isPastLast = false;
    const atEnd = session.state.deadLetters.walk(selection, this.#place, walkedMax, (row) => {
      if (row.stampUs > lastUs) isPastLast = true;
      else if (this.#takes(session, row)) found = row;
      return found === null && !isPastLast;
    });
    if (found !== null) {
      this.#inFlight++;
      session.submit(new RedriveStep(session, this, found));
      return;
    }
    // The pace counts only dead letters that were taken.
    this.#nextAtUs = Math.min(this.#nextAtUs, nowUs);
    if (atEnd || isPastLast) this.#endPass(nowUs);
    else this.#host.scheduler.soon(() => this.next());
  }

  #takes({ state }: Session, row: DeadLetterRecord): boolean {
    const { target } = this.request;
    const partitionOf = (): string =>
      (target.toAllGroups ? target.partition : null) ??
      row.partition ??
      state.partitions.nameText(state.slotOf(row.pid));
    return matchesFilter(state, row, this.request) && this.#deferred.admits(row, partitionOf);
  }

  #endPass(nowUs: number): void {
    if (this.#deferred.count > 0 && nowUs - this.#lastMoveUs < fullAccountWaitUs) {
      this.#retryFrom(this.#deferred.resume());
      return;
    }
    this.#failed += this.#deferred.count;
    this.#exhausted = true;
    this.#host.scheduler.soon(() => this.next());
  }

  /** Steps back, so that this dead letter is taken again after a pause. */
  #retryFrom({ stampUs, index }: LetterPlace): void {
    this.#place.stampUs = stampUs;
    this.#place.index = index - 1;
    this.#later(retryDelayMs);
  }

  #later(delayMs: number): void {
    this.#cancelTimer = this.#host.scheduler.after(delayMs, () => {
      this.#cancelTimer = null;
      this.next();
    });
  }

  decided(row: DeadLetterRecord, outcome: ReplayOutcome): void {
    if (outcome.result === 'moved') {
      this.#taken++;
      this.#lastMoveUs = this.#host.clock.nowUs();
    }
    if (outcome.result === 'refused') {
      const { code, message, fullAccount } = outcome.refusal;
      this.#lastError = message;
      if (fullAccount !== undefined) this.#deferred.defer(fullAccount, row);
      else if (errorTable[code].retriable) {
        this.#retryFrom(row);
        return;
      }
    }
    if (++this.#inARow < movedInARow) this.next();
    else {
      this.#inARow = 0;
      this.#host.scheduler.soon(() => this.next());
    }
  }

  /** `result` null: the step ended before its decision. */
  released(result: StepResult | null, failure: Refusal | null): void {
    this.#inFlight--;
    if (failure === null) {
      if (result === 'moved') this.#moved++;
      else if (result === 'duplicate') this.#duplicates++;
      else if (result === 'refused') this.#failed++;
    } else if ((failure.code === 'data_corrupt' || failure.code === 'internal') && result === null) {
      // Only this dead letter is damaged: the job goes on.
      this.#failed++;
      this.#lastError = failure.message;
      this.next();
    } else this.end('failed', failure.message);
    this.#lookDone();
  }

  #lookDone(): void {
    if (this.#exhausted && this.#inFlight === 0) this.end('done');
  }
}

function isShown({ caller, request: { queue, target } }: RedriveJob, viewer: Caller): boolean {
  const destination = (target.toAllGroups && target.queue) || queue;
  return caller.tenant === viewer.tenant && isListed(viewer, queue) && isKnown(viewer, destination);
}

export class RedriveJobs {
  /** In order of their start; above `redrivesKept`, the oldest ended jobs of a tenant are forgotten. */
  readonly #jobs = new Map<string, RedriveJob>();
  #started = 0;

  /** Starts a job; called inside a decision of the session. */
  start(session: Session, request: RedriveRequest, part: RedrivePart, caller: Caller): RedriveView | Refusal {
    const { target } = request;
    const destination = target.toAllGroups ? findQueue(session.context, target.queue ?? request.queue) : undefined;
    if (destination?.route && destination.name === request.queue) return allGroupsRefusal(destination);
    const copied = destination?.name === request.queue ? copyRefusal(destination) : null;
    if (copied !== null) return copied;
    const jobs = [...this.#jobs.values()].filter((each) => each.caller.tenant === caller.tenant);
    const running = jobs.filter((job) => job.isRunning).length;
    if (running >= limits.redrivesRunningMax) {
      return {
        ok: false,
        code: 'retry',
        message: `${running} redrives are running, which is the limit: wait for one to end, or cancel one`,
        retryAfterSeconds: 1,
      };
    }
    const { state, nowUs } = session.context;
    const id = part.id ?? idText(state.identity, nowUs, ++this.#started, redriveIdIndex);
    const job = new RedriveJob(session, id, request, part, caller);
    this.#jobs.set(job.id, job);
    const ended = jobs.filter((each) => !each.isRunning);
    for (const old of ended.slice(0, Math.max(0, jobs.length + 1 - limits.redrivesKept))) this.#jobs.delete(old.id);
    session.host.scheduler.soon(() => job.next());
    return job.view();
  }

  /** Those of the caller's tenant, newest first. */
  list(caller: Caller): RedriveView[] {
    const jobs = [...this.#jobs.values()].filter((job) => isShown(job, caller));
    return jobs.map((job) => job.view()).reverse();
  }

  #find(id: string, caller: Caller): RedriveJob | undefined {
    const job = this.#jobs.get(id);
    return job !== undefined && isShown(job, caller) ? job : undefined;
  }

  get(id: string, caller: Caller): RedriveView | null {
    return this.#find(id, caller)?.view() ?? null;
  }

  /** Cancels a job that still runs, and returns its state; null = no such job. */
  cancel(id: string, caller: Caller): RedriveView | null {
    const job = this.#find(id, caller);
    job?.end('cancelled');
    return job?.view() ?? null;
  }

  /** Ends all jobs, because their session has ended. */
  fail(why: string): void {
    for (const job of this.#jobs.values()) job.end('failed', why);
  }
}
