/**
 * Operations wait in the queue of a shard. An operation is decided, several times when it has to fetch data or wait for
 * messages; then its answer is held until the entries that it saw are durable.
 */
import type { NeedsLoad, Refusal } from '../../core/mod.ts';
import type { Caller } from '../../engine/mod.ts';
import { FetchedFacts } from '../store/store-access.ts';

export interface Operation {
  /** The caller who asked for this operation. */
  readonly caller: Caller;
  /** Facts fetched for this operation. */
  readonly facts: FetchedFacts;
  /** Why a decided operation is refused; null = it is not. Missing where the audit log does not ask for it. */
  readonly refusal?: Refusal | null;
  /** A periodic check that no client waits for. It does not keep a shard of a cluster from being idle, unless it writes. */
  readonly isRoutine?: boolean;
  /** Makes the decision. 'done' = the answer is encoded, or a refusal is noted, and is sent once durable. */
  decide(): 'done' | 'needs-load' | 'later' | 'parked';
  /** Sends the answer, or the failure when it is not null. Called at most once. */
  release(failure: Refusal | null): void;
}

interface AnyReply<Outcome> {
  readonly caller: Caller;
  encode(outcome: Outcome): void;
  send(failure: Refusal | null): void;
}

/** An operation whose decision is one function of the state. */
export class SimpleOperation<Outcome extends object | null> implements Operation {
  readonly caller: Caller;
  readonly facts = new FetchedFacts();
  readonly #decide: () => Outcome | Refusal | NeedsLoad;
  readonly #reply: AnyReply<Outcome>;
  refusal: Refusal | null = null;

  constructor(decide: () => Outcome | Refusal | NeedsLoad, reply: AnyReply<Outcome>) {
    this.caller = reply.caller;
    this.#decide = decide;
    this.#reply = reply;
  }

  decide(): 'done' | 'needs-load' {
    const outcome = this.facts.refusal ?? this.#decide();
    if (isNeedsLoad(outcome) || this.facts.awaited !== null) return 'needs-load';
    if (isRefusal(outcome)) this.refusal = outcome;
    else this.#reply.encode(outcome);
    return 'done';
  }

  release(failure: Refusal | null): void {
    this.#reply.send(failure ?? this.refusal);
  }
}

export function isRefusal(outcome: object | null): outcome is Refusal {
  return outcome !== null && 'ok' in outcome && outcome.ok === false;
}

export function isNeedsLoad(outcome: object | null): outcome is NeedsLoad {
  return outcome !== null && 'ok' in outcome && outcome.ok === 'needs-load';
}

/** Refusals of operations that a failure or a stop ended. */
export const refusals = {
  retry: { ok: false, code: 'retry', message: 'the broker is reloading its log: try again', retryAfterSeconds: 1 },
  ownerMoved: {
    ok: false,
    code: 'retry',
    message: 'the leader has changed: try again',
    retryAfterSeconds: 1,
  },
  stopping: { ok: false, code: 'stopping', message: 'the broker is shutting down', retryAfterSeconds: 1 },
  outcomeUnknown: {
    ok: false,
    code: 'outcome_unknown',
    message:
      'the log failed while the request was being made durable: it may have taken effect or not; repeating it is safe with a transactionId or a leaseId',
    retryAfterSeconds: 1,
  },
} as const satisfies Record<string, Refusal>;
