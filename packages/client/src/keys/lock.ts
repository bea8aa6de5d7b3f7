/** The handle of a lock or a semaphore: acquires, renews in the background, and tells when the lock is lost. */
/// <reference lib="esnext.disposable" preserve="true" />

import type { KvOperationBody, LockAcquireResult, LockGrant, LockRenewResult } from '@lanemq/protocol';
import { checkMethods } from '../arguments/check-methods.ts';
import * as signatures from '../arguments/signatures.ts';
import { durationMillis } from '../duration.ts';
import { LaneError, LOCK_NOT_HELD } from '../errors.ts';
import { idleTimer, programName } from '../host.ts';
import type { Log } from '../log.ts';
import { newTransactionId } from '../producer/transaction-id.ts';
import { badArgument } from '../transport/answers.ts';
import type { LongPoll } from '../transport/long-poll.ts';
import { closedError, pause } from '../transport/transport.ts';
import { checkLockLimit, checkLockText, type LockLifetime, type Locks, lockOperation, lockSeconds } from './locks.ts';

/** Options of a lock. */
export type LockOptions = LockLifetime & {
  /**
   * Name of the holder, at most 256 bytes. Two handles with one name are one holder. Default: host, process and a random
   * number.
   */
  readonly owner?: string;
  /** False: the lock is held for its lifetime only, unless `renew()` is called. Default: true. */
  readonly autoRenew?: boolean;
  /** Time between two renewals, shorter than the lifetime. Default: a third of it. */
  readonly renewEvery?: string;
  /** With a broker that does not let acquires wait: shortest and longest time between two tries. Default: 100 and 1000. */
  readonly retryMinMs?: number;
  readonly retryMaxMs?: number;
};

/** How long to wait for a lock. */
export interface LockWaitOptions {
  /** Longest wait, such as `'10s'`. Default: no waiting. Those who wait get the lock in the order in which they came. */
  readonly wait?: string;
  /** Ends the wait. */
  readonly signal?: AbortSignal;
}

/**
 * How a lock was lost: a renewal was refused, a guarded transaction was refused, or its lifetime ended and no renewal had been
 * answered.
 */
export type LockLossReason = 'renew' | 'guard' | 'expired';

const lossTexts: Readonly<Record<LockLossReason, string>> = {
  renew: 'the broker did not renew it',
  guard: 'a transaction found another holder',
  expired: 'it expired, and no renewal was confirmed',
};

/** Longest wait of one request. */
const requestWaitMillisMax = 30_000;
/** How long an answer may take, beside the wait. */
const answerMillis = 10_000;
/** Time until a renewal that failed is tried again: this part of the lifetime, and at most a second. */
const againShare = 0.1;
const againMillisMax = 1000;
/** Grants that may arrive after their lifetime before an acquire gives up. */
const lateGrantsMax = 3;

/** A slot that the handle holds. Times are those of `performance.now()`. */
interface Hold extends LockGrant {
  /** Counted from the sending of the request, so that it is not later than the end at the broker. */
  readonly endsAtMs: number;
  readonly renewsAtMs: number;
  /** True after a renewal without an answer: the broker may have given a new token. */
  readonly mayHaveNewToken: boolean;
}

/**
 * A lock, or a slot of a semaphore; made by `client.lock()` and `client.semaphore()`. The lock belongs to this handle until it is
 * released or lost. Whoever was frozen or cut off for longer than the lifetime has lost it and does not know yet: that is what
 * `guard()`, `token` and `signal` are for.
 */
export class Lock {
  /** Name of the lock. */
  readonly name: string;
  /** Name of the holder. */
  readonly owner: string;
  /** Number of holders at the same time. */
  readonly limit: number;
  /** Seconds for which the lock is held unless it is renewed. */
  readonly ttlSeconds: number;
  readonly #locks: Locks;
  readonly #options: LockOptions;
  readonly #renewMillis: number;
  readonly #lossListeners: ((reason: LockLossReason) => void)[] = [];
  #hold: Hold | null = null;
  #loss = new AbortController();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #renewing: Promise<boolean> | null = null;
  #isRunning = false;
  #isWorking = false;

  /** @internal */
  constructor(locks: Locks, name: string, limit: number, options: LockOptions) {
    this.#locks = locks;
    this.#options = options;
    this.name = name;
    this.limit = limit;
    this.ttlSeconds = lockSeconds(options);
    this.owner = options.owner ?? `${programName()}:${newTransactionId().slice(-12)}`;
    const { renewEvery } = options;
    const lifetimeMillis = this.ttlSeconds * 1000;
    this.#renewMillis = renewEvery === undefined ? lifetimeMillis / 3 : durationMillis('renewEvery', renewEvery);
    if (this.#renewMillis <= 0 || this.#renewMillis >= lifetimeMillis) {
      throw badArgument('renewEvery must be shorter than the lifetime of the lock, and longer than zero');
    }
    checkLockText('owner', this.owner);
    checkLockLimit(limit);
    lockOperation.get(name);
  }

  /** @internal For `checkMethods`. */
  get log(): Log {
    return this.#locks.log;
  }

  /**
   * False when the lock was not acquired, was released or lost, or its lifetime has ended by this machine's clock.
   *
   * @example
   * await client.lock('nightly-report', { ttl: '30s' }).run(async (lock) => {
   *   for (const account of ['account-7', 'account-42']) if (lock.held) await charge(account, lock.token);
   * });
   */
  get held(): boolean {
    return this.#hold !== null && performance.now() < this.#hold.endsAtMs;
  }

  /**
   * Fencing token: greater than those of all holders before. Each renewal changes it. Null when the lock is not held.
   * It protects another system only if that system refuses tokens lower than one it has seen.
   *
   * @example
   * await client.lock('nightly-report', { ttl: '30s' }).run(({ token }) => charge('account-42', token));
   */
  get token(): number | null {
    return this.held ? (this.#hold?.token ?? null) : null;
  }

  /**
   * Number of the slot; 0 for a lock. Null when it is not held.
   *
   * @example
   * await client.semaphore('exports', 3, { ttl: '30s' }).run(({ slot }) => console.log(`exporting in slot ${slot}`));
   */
  get slot(): number | null {
    return this.held ? (this.#hold?.slot ?? null) : null;
  }

  /**
   * Milliseconds since 1970 until which the lock is held at least; 0 when it is not.
   *
   * @example
   * await client.lock('nightly-report', { ttl: '30s' }).run(({ validUntil }) => console.log(new Date(validUntil)));
   */
  get validUntil(): number {
    return this.#hold !== null && this.held ? performance.timeOrigin + this.#hold.endsAtMs : 0;
  }

  /**
   * Fires when the lock is lost, and when the client closes: a function of `run()` has the lock until it ends, and is asked to
   * hurry. Does not fire when you release the lock. A lock that is acquired again has another signal.
   *
   * @example
   * await client.lock('nightly-report', { ttl: '30s' }).run(({ signal }) => charge('account-42', signal));
   */
  get signal(): AbortSignal {
    return this.#loss.signal;
  }

  /**
   * Calls a function when the lock is lost.
   *
   * @example
   * const lock = client.lock('nightly-report', { ttl: '30s' }).onLost((reason) => console.log(`lost: ${reason}`));
   */
  onLost(listener: (reason: LockLossReason) => void): this {
    this.#lossListeners.push(listener);
    return this;
  }

  /**
   * An operation on keys that makes a call of `client.kv.run` depend on the lock. `guard(lock)` of a transaction adds it by itself.
   * It holds the current token, so a renewal that reaches the broker first fails the call although the lock is still held.
   * A transaction retries in that case.
   *
   * @throws LaneError `LOCK_NOT_HELD`.
   *
   * @example
   * await client.lock('rates', { ttl: '30s' }).run(async (lock) => {
   *   const outcome = await client.kv.run([lock.guard(), { op: 'put', ns: 'rates', key: 'eur', value: 1.08, forever: true }]);
   *   if (!('results' in outcome)) console.log('nothing was written: the lock was lost or renewed');
   * });
   */
  guard(): KvOperationBody {
    if (this.#hold !== null && this.held) return this.#hold.guard;
    throw new LaneError({ code: LOCK_NOT_HELD, message: `the lock ${this.name} is not held` });
  }

  /**
   * Takes the lock. Check the result: it is false when somebody else has the lock and the wait, if any, is over. A handle that
   * holds the lock resolves with true. The lock is renewed until you release it, so prefer `run`, which does both.
   *
   * @throws LaneError `aborted` when the signal fires; as other calls when the broker does not answer.
   *
   * @example
   * const lock = client.lock('nightly-report', { ttl: '30s' });
   * if (await lock.acquire({ wait: '5s' })) {
   *   try {
   *     await charge('account-42', lock.token);
   *   } finally {
   *     await lock.release();
   *   }
   * }
   */
  async acquire(options: LockWaitOptions = {}): Promise<boolean> {
    const { wait, signal } = options;
    const endMs = performance.now() + (wait === undefined ? 0 : durationMillis('wait', wait));
    const { retryMinMs = 100, retryMaxMs = 1000 } = this.#options;
    let lateGrants = 0;
    for (let pauseMillis = retryMinMs; !this.held; pauseMillis = Math.min(pauseMillis * 1.5, retryMaxMs)) {
      const sentAtMs = performance.now();
      // When a slot came free during the wait is not known: a short wait leaves most of the lifetime in any case.
      const longestMillis = Math.min(requestWaitMillisMax, (this.ttlSeconds * 1000) / 3);
      const waitMs = Math.floor(Math.min(longestMillis, Math.max(0, endMs - sentAtMs)));
      const result = await this.#ask(waitMs, signal);
      if (result.acquired) {
        // Queen MQ, and a broker with `--compat queen`, keep the old expiry when the owner already holds the slot.
        const { name, owner, ttlSeconds } = this;
        const renewal = lockOperation.renew(name, { token: result.token, slot: result.slot, ttlSeconds, owner });
        const grant = result.already ? ((await this.#locks.one(renewal, { signal })) as LockRenewResult) : result;
        if (!('token' in grant)) continue;
        if (performance.now() < sentAtMs + ttlSeconds * 1000) {
          this.#take(grant, sentAtMs);
          return true;
        }
        // A failover can delay the response until the lock has expired and has another holder.
        if (++lateGrants < lateGrantsMax) continue;
        const message = `the lock ${name} was not acquired: responses take longer than its lifetime of ${ttlSeconds} s`;
        throw new LaneError({ code: 'deadline', message });
      }
      const nowMs = performance.now();
      if (nowMs >= endMs) return false;
      // The broker has let the request wait, and keeps its place for the next one. Other brokers answer at once.
      if (nowMs - sentAtMs >= waitMs / 2) continue;
      const spread = 0.75 + Math.random() / 4;
      await pause(Math.min(pauseMillis * spread, endMs - nowMs), signal ?? new AbortController().signal);
    }
    return true;
  }

  async #ask(waitMs: number, signal: AbortSignal | undefined): Promise<LockAcquireResult> {
    const { name, owner, limit, ttlSeconds } = this;
    const slots = limit === 1 ? {} : { limit };
    const operation = lockOperation.acquire(name, { ttlSeconds, owner, ...slots });
    const longPoll: LongPoll = {
      waitMillis: waitMs,
      shortened: (shorterMs) => ({ body: { operations: [{ ...operation, waitMs: shorterMs }] } }),
      isEmpty: (body) => !(body as { results: LockAcquireResult[] }).results[0].acquired,
    };
    const result =
      waitMs === 0
        ? await this.#locks.one(operation, { signal })
        : await this.#locks.one(
            { ...operation, waitMs },
            { signal, timeoutMillis: waitMs + answerMillis, waiting: true, longPoll },
          );
    return result as LockAcquireResult;
  }

  /**
   * Renews the lock now. Resolves with false when it is lost.
   *
   * @throws LaneError when the broker does not answer; the lock is then held until its lifetime ends.
   *
   * @example
   * const lock = client.lock('nightly-report', { ttl: '30s', autoRenew: false });
   * if (await lock.acquire()) {
   *   await charge('account-7', lock.token);
   *   if (await lock.renew()) await charge('account-42', lock.token);
   *   await lock.release();
   * }
   */
  async renew(): Promise<boolean> {
    const hold = this.#hold;
    if (hold === null) return false;
    if (this.#renewing !== null) return await this.#renewing;
    const renewing = this.#renewOnce(hold).finally(() => {
      if (this.#renewing === renewing) this.#renewing = null;
    });
    this.#renewing = renewing;
    return await renewing;
  }

  async #renewOnce(hold: Hold): Promise<boolean> {
    const sentAtMs = performance.now();
    let result: LockRenewResult;
    try {
      result = await this.#askForRenewal(hold, Math.max(1000, hold.endsAtMs - sentAtMs));
    } catch (error) {
      if (this.#hold === hold) {
        const againMillis = Math.min(againMillisMax, this.ttlSeconds * 1000 * againShare);
        this.#keep({ ...hold, mayHaveNewToken: true, renewsAtMs: performance.now() + againMillis });
      }
      throw error;
    }
    if (this.#hold !== hold) return false;
    if (result.renewed) this.#keep(this.#holdOf(result, sentAtMs));
    else this.lose('renew');
    return result.renewed;
  }

  /** One try: the next one is made in time, or the lock is lost. */
  async #askForRenewal({ token, slot }: Hold, timeoutMillis: number): Promise<LockRenewResult> {
    const { name, owner, limit, ttlSeconds } = this;
    const place = limit === 1 ? { token } : { token, slot };
    const operation = lockOperation.renew(name, { ...place, ttlSeconds, owner });
    return (await this.#locks.one(operation, { attempts: 1, timeoutMillis })) as LockRenewResult;
  }

  /**
   * Gives the lock back. Resolves with false when it was not held any more.
   *
   * @example
   * const lock = client.lock('nightly-report', { ttl: '30s' });
   * if (await lock.acquire()) await lock.release();
   */
  async release(): Promise<boolean> {
    await this.settled();
    const hold = this.#hold;
    if (hold === null) return false;
    this.#drop();
    let { token } = hold;
    if (hold.mayHaveNewToken) {
      const renewal = await this.#askForRenewal(hold, answerMillis);
      if (!renewal.renewed) return false;
      token = renewal.token;
    }
    const place = this.limit === 1 ? { token } : { token, slot: hold.slot };
    const result = await this.#locks.one(lockOperation.release(this.name, place));
    return 'released' in result && result.released;
  }

  /**
   * Runs a function while the lock is held, and releases the lock whatever the function does. Calls that overlap take turns, also
   * on one handle. When the lock is lost the function goes on: it has to heed `lock.signal`.
   *
   * `client.close()`, also on SIGTERM, fires `lock.signal` and waits for the function as long as for a handler (`closeTimeoutMillis`). If
   * that is not enough, the lock is not released, and ends after its lifetime.
   *
   * @throws LaneError `closed` when the client closes before the lock is acquired.
   *
   * @example
   * const result = await client
   *   .lock('nightly-report', { ttl: '30s' })
   *   .run(async ({ token, signal }) => charge('report', token, signal), { wait: '5s' });
   * if (!result.acquired) console.log('somebody else does it');
   */
  async run<T>(
    work: (lock: Lock) => T | Promise<T>,
    options: LockWaitOptions = {},
  ): Promise<{ readonly acquired: false } | { readonly acquired: true; readonly value: T }> {
    if (this.#isRunning) return await new Lock(this.#locks, this.name, this.limit, this.#options).run(work, options);
    this.#isRunning = true;
    const closing = new AbortController();
    const untrack = this.#locks.track(() => {
      closing.abort();
      if (this.#isWorking) this.fireClosed();
    });
    try {
      if (!(await this.#acquireUnless(closing.signal, options))) return { acquired: false };
      this.#isWorking = true;
      try {
        return { acquired: true, value: await work(this) };
      } finally {
        this.#isWorking = false;
        await this.#locks.releaseQuietly(this);
      }
    } finally {
      this.#isRunning = false;
      untrack();
    }
  }

  /** As {@link acquire}; the wait ends when the client closes. */
  async #acquireUnless(closing: AbortSignal, options: LockWaitOptions): Promise<boolean> {
    const { signal = closing } = options;
    try {
      const isAcquired = await this.acquire({ ...options, signal: AbortSignal.any([closing, signal]) });
      if (!closing.aborted) return isAcquired;
    } catch (error) {
      if (!closing.aborted) throw error;
    }
    await this.#locks.releaseQuietly(this);
    throw closedError();
  }

  /** As {@link release}, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#locks.releaseQuietly(this);
  }

  /** @internal True while a function of `run()` works: nobody else may release the lock. */
  get isWorking(): boolean {
    return this.#isWorking;
  }

  /** @internal Tells whoever works with the lock that the client closes. */
  fireClosed(): void {
    this.#loss.abort(closedError());
  }

  /** @internal Resolves when no renewal is under way: the token is then the latest. */
  async settled(): Promise<void> {
    await this.#renewing?.catch(() => {});
  }

  /** @internal The lock is not held any more, and was not released. */
  lose(reason: LockLossReason): void {
    if (this.#hold === null) return;
    this.#drop();
    this.#loss.abort(
      new LaneError({ code: 'lease_lost', message: `the lock ${this.name} is lost: ${lossTexts[reason]}` }),
    );
    for (const listener of this.#lossListeners) listener(reason);
  }

  #take(grant: LockGrant, sentAtMs: number): void {
    if (this.#loss.signal.aborted) this.#loss = new AbortController();
    this.#keep(this.#holdOf(grant, sentAtMs));
    this.#locks.noteHeld(this);
  }

  #holdOf({ slot, token, guard }: LockGrant, sentAtMs: number): Hold {
    const endsAtMs = sentAtMs + this.ttlSeconds * 1000;
    return { slot, token, guard, endsAtMs, renewsAtMs: sentAtMs + this.#renewMillis, mayHaveNewToken: false };
  }

  #keep(hold: Hold): void {
    this.#hold = hold;
    clearTimeout(this.#timer);
    // The timers do not keep a program running: a lock that nobody releases ends after its lifetime.
    const isRenewed = this.#options.autoRenew !== false;
    const nextMs = isRenewed ? Math.min(hold.renewsAtMs, hold.endsAtMs) : hold.endsAtMs;
    this.#at(nextMs, () => {
      if (performance.now() >= hold.endsAtMs) {
        this.lose('expired');
        return;
      }
      this.#at(hold.endsAtMs, () => this.lose('expired'));
      // A failure is no loss: the renewal is tried again until the lifetime ends.
      this.renew().catch(() => {});
    });
  }

  /** Never runs `work` early, however far away `atMs` is. */
  #at(atMs: number, work: () => void): void {
    const check = () => (performance.now() < atMs ? this.#at(atMs, work) : work());
    this.#timer = idleTimer(check, Math.max(0, atMs - performance.now()));
  }

  #drop(): void {
    this.#hold = null;
    this.#renewing = null;
    clearTimeout(this.#timer);
    this.#locks.noteFree(this);
  }
}
checkMethods(Lock, signatures.Lock);
