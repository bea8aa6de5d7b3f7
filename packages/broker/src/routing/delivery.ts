/**
 * The retry loop, for calls and forwarded requests alike.
 *
 *   attempt ── answered ───────────────────▶ done
 *      ▲  ├─── unknown, not idempotent ────▶ outcome_unknown
 *      │  └─── not executed, or idempotent ─┐
 *      └─────── until the hold time ends ───┘
 *
 * Once a write may have been applied, every error becomes `outcome_unknown`.
 */
import type { Refusal } from '../core/mod.ts';
import type { ClusterNode } from '../engine/mod.ts';
import { type Dependent, type Owner, ownerMoved } from './shard-owner.ts';
import type { ShardTime } from './shard-time.ts';
import type { Cancel, Failure, Sink } from './transport.ts';

/** Gets exactly one of `answered` and `refused`, also after a cancellation. */
export interface Receiver<Result> extends Pick<Sink<Result>, 'answered' | 'piece'> {
  refused(refusal: Refusal): void;
}

export interface Work<Transport, Result> {
  readonly isWrite: boolean;
  /** A write that may wait for long, and that has no effect if it is cancelled meanwhile. */
  readonly isLongPoll?: boolean | undefined;
  /** Fails rather than wait for an owner. */
  readonly failsFast?: boolean | undefined;
  /** The answer comes from the former owner, as that of a hand-over does. */
  readonly outlivesOwner?: boolean | undefined;
  /** The shards in which the work may end up, if its receiver routes it again. */
  readonly reaches?: readonly Owner[] | undefined;
  /** Called when an attempt's response is lost, unless it was cancelled. The refusal of a read does not show that. */
  readonly onLost?: (() => void) | undefined;
  /** Returns a refusal if the work must not be sent any more. */
  attempt(transport: Transport, sink: Sink<Result>): Cancel | Refusal;
  /** Of a write. `withoutDedup`: names of queues whose deduplication is off; null = not known. */
  isIdempotent(withoutDedup: ReadonlySet<string> | null): boolean;
  /** Describes an error; null for a success. */
  errorOf(result: Result): string | null;
}

/** The ways to one shard. */
export interface Path<Transport> {
  /** To the shard on this broker. */
  readonly here: Transport;
  /** Null = there is one attempt, on this broker. */
  readonly owner: Owner | null;
  readonly time: ShardTime;
  peer(node: ClusterNode): Transport;
}

const retryMs = 100;
/** An attempt that fails within this time counts as waiting. A longer one may have been a long poll. */
const failedAttemptMs = 4000;

export const cancelled: Refusal = { ok: false, code: 'retry', message: 'the request was cancelled' };
const stopping: Refusal = { ok: false, code: 'stopping', message: 'the broker is shutting down' };

interface Attempt {
  readonly to: string | undefined;
  readonly sinceMs: number;
  cancel: Cancel | null;
}

export class Delivery<Transport, Result> implements Dependent {
  readonly #path: Path<Transport>;
  readonly #work: Work<Transport, Result>;
  readonly #receiver: Receiver<Result>;
  #attempt: Attempt | null = null;
  #cancelTimer: Cancel | null = null;
  #heldMs = 0;
  /** Null unless it waits for the next attempt. */
  #heldSinceMs: number | null = null;
  #mayHaveApplied = false;
  /** Cancelled, or partly streamed: there is no further attempt. */
  #isLast = false;
  #isStopping = false;
  #isDone = false;

  constructor(path: Path<Transport>, work: Work<Transport, Result>, receiver: Receiver<Result>) {
    this.#path = path;
    this.#work = work;
    this.#receiver = receiver;
  }

  start(): Cancel {
    this.#path.owner?.running.add(this);
    this.#send();
    return () => this.#cancel(cancelled);
  }

  /** An attempt under way still reports its outcome: its response may cross the cancellation. */
  #cancel(refusal: Refusal): void {
    this.#isLast = true;
    if (this.#attempt === null) this.#refuse(refusal);
    else this.#attempt.cancel?.();
  }

  #send(): void {
    const { here, owner, time } = this.#path;
    const sinceMs = owner === null ? 0 : time.nowMs();
    this.#heldMs += sinceMs - (this.#heldSinceMs ?? sinceMs);
    this.#heldSinceMs = null;
    const node = owner?.node ?? null;
    if (owner !== null && node === null) {
      this.#hold(owner, owner.holdMs - this.#heldMs);
      return;
    }
    const attempt: Attempt = { to: node?.url, sinceMs, cancel: null };
    const sink: Sink<Result> = {
      answered: (result) => this.#answered(attempt, result),
      failed: (failure, cause) => this.#failed(attempt, failure, cause),
    };
    if (this.#receiver.piece !== undefined) {
      sink.piece = (piece, resume) => {
        if (this.#attempt !== attempt) return;
        this.#isLast = true;
        this.#receiver.piece?.(piece, resume);
      };
    }
    this.#attempt = attempt;
    const sent = this.#work.attempt(node === null || owner?.isSelf ? here : this.#path.peer(node), sink);
    if (typeof sent === 'function') attempt.cancel = sent;
    else this.#refuse(sent);
  }

  #hold(owner: Owner, ms: number): void {
    if (this.#work.failsFast) {
      this.#refuse({ ...owner.noLeader, message: `shard ${owner.shard} has no leader: nothing was done` });
    } else if (this.#heldMs >= owner.holdMs) {
      if (!this.#mayHaveApplied) owner.counters.unserved++;
      owner.isDown = true;
      this.#refuse(owner.noLeader);
    } else {
      this.#heldSinceMs = this.#path.time.nowMs();
      this.#cancelTimer = this.#path.time.after(ms, () => this.#send());
    }
  }

  #answered(attempt: Attempt, result: Result): void {
    if (this.#attempt !== attempt) return;
    const error = this.#mayHaveApplied ? this.#work.errorOf(result) : null;
    if (error !== null) {
      this.#unknown(`the retry failed with ${error}`);
      return;
    }
    const { owner } = this.#path;
    if (owner !== null) {
      owner.counters.answered++;
      owner.isDown = false;
    }
    this.#end();
    this.#receiver.answered(result);
  }

  #failed(attempt: Attempt, failure: Failure, cause: string): void {
    if (this.#attempt !== attempt) return;
    this.#attempt = null;
    this.#cancelTimer?.();
    const { owner, time } = this.#path;
    if (failure === 'unknown' && !this.#isLast) this.#work.onLost?.();
    const isUncertain = failure === 'unknown' && this.#work.isWrite;
    this.#mayHaveApplied ||= isUncertain;
    if (owner === null || this.#isLast) {
      if (isUncertain) this.#unknown(cause);
      else if (this.#isStopping) this.#refuse(stopping);
      else this.#refuse(failure === 'unknown' ? { ok: false, code: 'retry', message: cause } : ownerMoved);
      return;
    }
    const tookMs = time.nowMs() - attempt.sinceMs;
    const wasWaiting = tookMs < failedAttemptMs || (this.#work.isWrite && !this.#work.isLongPoll);
    if (this.#heldMs > 0 && attempt.to === owner.node?.url && wasWaiting) this.#heldMs += tookMs;
    const retry = (withoutDedup: ReadonlySet<string> | null): void => {
      if (this.#isDone) return;
      if (isUncertain && !this.#work.isIdempotent(withoutDedup)) this.#unknown(cause);
      else {
        owner.counters.repeated++;
        this.#hold(owner, retryMs);
      }
    };
    if (isUncertain) queuesWithoutDedup(this.#work.reaches ?? [owner]).then(retry, () => retry(null));
    else retry(null);
  }

  ownerChanged(): void {
    const { owner, time } = this.#path;
    if (this.#isDone) return;
    this.#cancelTimer?.();
    if (this.#heldSinceMs !== null) this.#send();
    else if (owner && this.#attempt !== null && this.#attempt.to !== owner.node?.url && !this.#work.outlivesOwner) {
      this.#cancelTimer = time.after(owner.lateAnswerMs(this.#attempt.to), () => this.ownerSilent());
    }
  }

  ownerSilent(): void {
    const attempt = this.#attempt;
    if (attempt === null) return;
    // A transport that has not sent the attempt yet reports that at once.
    attempt.cancel?.();
    this.#failed(attempt, 'unknown', 'it is not responding');
  }

  /** A write is answered soon, whereas a read may wait for long. */
  stop(): void {
    if (this.#work.isWrite && !this.#work.isLongPoll) return;
    this.#isStopping = true;
    this.#cancel(stopping);
  }

  #refuse(refusal: Refusal): void {
    if (this.#isDone) return;
    if (this.#mayHaveApplied) this.#unknown(`the retry failed with ${refusal.code}`);
    else {
      this.#end();
      this.#receiver.refused(refusal);
    }
  }

  #unknown(cause: string): void {
    const { owner } = this.#path;
    if (owner !== null && !this.#isLast) owner.counters.unknown++;
    this.#end();
    const whose = owner === null ? 'shard' : 'leader';
    const message = `the ${whose}'s response was lost (${cause}): the request may have taken effect or not`;
    this.#receiver.refused({ ok: false, code: 'outcome_unknown', message });
  }

  #end(): void {
    this.#isDone = true;
    this.#attempt = null;
    this.#cancelTimer?.();
    this.#path.owner?.running.delete(this);
  }
}

async function queuesWithoutDedup(shards: readonly Owner[]): Promise<ReadonlySet<string> | null> {
  const names = await Promise.all(shards.map(({ view }) => view.forgetfulQueues()));
  return names.includes(null) ? null : new Set(names.flatMap((some) => [...(some ?? [])]));
}
