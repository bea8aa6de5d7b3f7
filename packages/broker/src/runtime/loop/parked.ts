/**
 * Requests that wait until something happens, until their time is over, or until the broker stops or fails:
 *
 *   decided ──nothing to answer yet──▶ parked ──woken, or time over──▶ decided again ─▶ …
 *                                        └──client gone──▶ forgotten
 *
 * `Wait` is the wait of one request, `ParkedRequests` has all that wait for things of one kind. Subclasses know which of
 * them to wake. Pops and fetches have waits of their own: a woken pop passes work on to the next, and a fetch counts what
 * is stored while it reads.
 */
import type { Refusal } from '../../core/mod.ts';
import type { Operation } from './operations.ts';
import type { Session } from './session.ts';

export class ParkedRequests<Request extends Operation = Operation> {
  readonly #waits = new Set<Wait<Request>>();
  #isClosed = false;

  get count(): number {
    return this.#waits.size;
  }

  /** True when requests may not wait any more: the broker stops. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  add(wait: Wait<Request>): void {
    this.#waits.add(wait);
  }

  remove(wait: Wait<Request>): void {
    this.#waits.delete(wait);
  }

  /** Answers all requests with what there is. Later requests do not wait. */
  endAll(): void {
    this.#isClosed = true;
    for (const wait of [...this.#waits]) wait.end();
  }

  /** Ends the waits of a tenant that was deleted: its requests are decided again, and refused. */
  endOf(tenant: number): void {
    for (const wait of [...this.#waits]) if (wait.request.caller.tenant === tenant) wait.end();
  }

  refuseAll(refusal: Refusal): void {
    for (const wait of [...this.#waits]) wait.refuse(refusal);
  }
}

export class Wait<Request extends Operation = Operation> {
  readonly request: Request;
  readonly #session: Session;
  readonly #parked: ParkedRequests<Request>;
  /** Stamp at which the request is answered even when nothing has happened. */
  #deadlineUs: number;
  #isParked = false;
  #cancelTimer: (() => void) | null = null;

  constructor(session: Session, parked: ParkedRequests<Request>, request: Request, waitMs: number) {
    this.request = request;
    this.#session = session;
    this.#parked = parked;
    this.#deadlineUs = waitMs === 0 ? 0 : session.host.clock.nowUs() + waitMs * 1000;
  }

  get isParked(): boolean {
    return this.#isParked;
  }

  /**
   * Parks the request, which is being decided. False when it may not wait, or not any longer: it is then answered.
   * `untilUs`: stamp at which it is decided again although nobody has woken it.
   */
  park(untilUs = Number.POSITIVE_INFINITY): boolean {
    const { context, host, options, pace } = this.#session;
    const parked = this.#parked;
    if (context.nowUs >= this.#deadlineUs || parked.isClosed) return false;
    const { tenant } = this.request.caller;
    if (pace.hasShareOf(tenant, parked.count, options.parkedPopsMax)) return false;
    const overQuota = pace.parkRefusal(tenant);
    parked.add(this);
    this.#isParked = true;
    pace.countParked(tenant, 1);
    if (overQuota !== null) {
      // It is being decided, and may be refused only afterwards.
      host.scheduler.soon(() => this.refuse(overQuota));
      return true;
    }
    const leftUs = Math.max(0, Math.min(this.#deadlineUs, untilUs) - context.nowUs);
    this.#cancelTimer = host.scheduler.after(Math.ceil(leftUs / 1000), () => this.wake());
    return true;
  }

  /** Ends the wait without an answer. False when the request was not parked. */
  leave(): boolean {
    if (!this.#isParked) return false;
    this.#isParked = false;
    this.#parked.remove(this);
    this.#session.pace.countParked(this.request.caller.tenant, -1);
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    return true;
  }

  /** Decides the request again. */
  wake(): void {
    if (this.leave()) this.#session.submit(this.request);
  }

  /** Decides the request again, without a further wait. */
  end(): void {
    this.#deadlineUs = 0;
    this.wake();
  }

  /** The client has gone: ends the wait, and prevents another one should a decision be due. */
  cancel(): void {
    this.#deadlineUs = 0;
    this.leave();
  }

  refuse(refusal: Refusal): void {
    if (this.leave()) this.request.release(refusal);
  }
}
