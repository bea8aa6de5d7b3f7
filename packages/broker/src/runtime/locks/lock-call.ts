/**
 * A call on locks. An acquire that may wait stands in the line of its lock (lock-lines.ts) until it gets a slot:
 *
 *   decided ──a slot is free, or it does not wait──▶ answered
 *      └─▶ in the line ──a slot is free, and it is the first──▶ answered
 *               └──its time is over──▶ decided again, and answered
 */
import {
  decideLocks,
  type LockAcquireOperation,
  type LockOperation,
  type LockOutcome,
  type LockResult,
  nextFreeUs,
  type Refusal,
} from '../../core/mod.ts';
import type { Caller, Reply } from '../../engine/mod.ts';
import { isRefusal, type Operation, SimpleOperation } from '../loop/operations.ts';
import { Wait } from '../loop/parked.ts';
import type { Session } from '../loop/session.ts';
import { FetchedFacts } from '../store/store-access.ts';
import { appliedIn, grantLifetimes, refuseLateGrant } from './late-grants.ts';
import { lineOf } from './lock-lines.ts';

type Grant = Extract<LockResult, { readonly isRepeat: boolean }>;

export class LockCall implements Operation {
  readonly caller: Caller;
  readonly facts = new FetchedFacts();
  /** Line in which the call waits, and the owner for whom it does. */
  readonly line: string;
  readonly owner: string | null;
  readonly #session: Session;
  /** The key-value namespace of the locks. */
  readonly #namespace: string;
  readonly #operations: readonly LockOperation[];
  readonly #reply: Reply<LockOutcome>;
  readonly #wait: Wait<LockCall>;
  #results: readonly LockResult[] = [];
  refusal: Refusal | null = null;
  #clientIsGone = false;

  /** @param waitMs 0 unless the only operation is an acquire. */
  constructor(
    session: Session,
    namespace: string,
    operations: readonly LockOperation[],
    waitMs: number,
    reply: Reply<LockOutcome>,
  ) {
    const [first] = operations;
    this.#session = session;
    this.#namespace = namespace;
    this.#operations = operations;
    this.#reply = reply;
    this.caller = reply.caller;
    this.line = first === undefined ? '' : this.#lineOf(first.name);
    this.owner = first?.op === 'acquire' ? first.owner : null;
    this.#wait = new Wait(session, session.parkedLocks, this, waitMs);
    const ttlUsOf = (each: LockOperation): number[] => ('ttlSeconds' in each ? [each.ttlSeconds * 1_000_000] : []);
    if (this.caller.request !== undefined)
      this.caller.request.grantsIn = (response) => grantLifetimes(appliedIn(response, operations).flatMap(ttlUsOf));
  }

  decide(): 'done' | 'needs-load' | 'parked' {
    const { parkedLocks } = this.#session;
    const lines = this.#operations.map(({ name }) => this.#lineOf(name));
    // Slots whose time is over belong to those who wait.
    for (const line of lines) parkedLocks.serve(line);
    const outcome = this.#decide((name) => parkedLocks.isAwaited(this.#lineOf(name)));
    if (this.facts.awaited !== null) return 'needs-load';
    const freeUs = this.#freeUs(outcome);
    if (freeUs !== null && this.#wait.park()) {
      parkedLocks.lookAt(this.line, freeUs);
      return 'parked';
    }
    this.#take(outcome);
    for (const [i, { op }] of this.#results.entries()) if (op === 'release') parkedLocks.serve(lines[i]);
    return 'done';
  }

  #decide(isAwaited: (name: string) => boolean): LockOutcome | Refusal {
    return decideLocks(this.#session.context, this.#operations, isAwaited, this.#namespace);
  }

  #lineOf(name: string): string {
    return lineOf(this.caller, this.#namespace, name);
  }

  /** Tries again to acquire the lock, as the first in its line. Null = the call has its answer; else as `nextFreeUs`. */
  tryAgain(): number | null {
    const decide = (): LockOutcome | Refusal => this.#decide(() => false);
    // This runs within another operation.
    const outcome = this.#session.sharedLimits?.withoutWaiting(decide) ?? decide();
    const freeUs = this.#freeUs(outcome);
    if (freeUs === null) this.#take(outcome);
    return freeUs;
  }

  /** The stamp from which on a lock that is held may be free; null = the call did not only fail to acquire one. */
  #freeUs(outcome: LockOutcome | Refusal): number | null {
    if (isRefusal(outcome) || outcome.results.length !== 1) return null;
    const [result] = outcome.results;
    if (!('reason' in result) || result.reason !== 'held') return null;
    return nextFreeUs(result, (this.#operations[0] as LockAcquireOperation).limit);
  }

  #take(outcome: LockOutcome | Refusal): void {
    if (isRefusal(outcome)) {
      this.refusal = outcome;
      return;
    }
    this.#results = outcome.results;
    const { unsentTokens } = this.#session.parkedLocks;
    for (const { holder, isRepeat } of this.#grants()) {
      if (isRepeat) unsentTokens.delete(holder.token);
      else unsentTokens.add(holder.token);
    }
    this.#reply.encode(outcome);
  }

  /** The client has gone. */
  cancel(): void {
    this.#clientIsGone = true;
    this.#wait.cancel();
  }

  release(failure: Refusal | null): void {
    if (failure === null && !this.#clientIsGone && this.#hasExpiredGrant()) {
      const send = (refusal: Refusal): void => {
        this.#takeUnsent();
        this.#reply.send(refusal);
      };
      refuseLateGrant(this.#session, this.caller, send, () => this.#free(this.#takeUnsent()));
      return;
    }
    if (failure === null && this.#clientIsGone) this.#giveBack();
    else for (const { holder } of this.#grants()) this.#session.parkedLocks.unsentTokens.delete(holder.token);
    this.#reply.send(failure ?? this.refusal);
  }

  #grants(): Grant[] {
    return this.#results.flatMap((result) => ('isRepeat' in result ? [result] : []));
  }

  #hasExpiredGrant(): boolean {
    const nowUs = this.#session.host.clock.nowUs();
    return this.#results.some(
      (result) => 'holder' in result && result.holder.expiresUs > 0 && result.holder.expiresUs <= nowUs,
    );
  }

  /** The new grants that no response has carried. */
  #takeUnsent(): Grant[] {
    return this.#grants().filter(({ holder }) => this.#session.parkedLocks.unsentTokens.delete(holder.token));
  }

  #free(grants: readonly Grant[]): void {
    const { context, parkedLocks } = this.#session;
    for (const { name, holder } of grants) {
      decideLocks(
        context,
        [{ op: 'release', name, slot: holder.slot, token: holder.token }],
        () => false,
        this.#namespace,
      );
      parkedLocks.serve(this.#lineOf(name));
    }
  }

  /** Releases what nobody knows to hold. A client that has acquired again meanwhile keeps its slot. */
  #giveBack(): void {
    if (this.#grants().length === 0) return;
    const decide = (): null => {
      const unsent = this.#takeUnsent();
      if (unsent.length > 0 && this.#session.idempotency.undo(this.caller)) this.#free(unsent);
      return null;
    };
    const caller = { ...this.caller, request: undefined };
    this.#session.submit(new SimpleOperation(decide, { caller, encode: () => undefined, send: () => undefined }));
  }
}
