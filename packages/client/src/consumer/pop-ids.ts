/**
 * Gives each pop an ID. Its retries get the same lease, and a pop that ends without a response is cancelled, so that no partition
 * stays leased to nobody.
 */
import { type ClientSession, firstCopyMark, SessionPool } from '@lanemq/protocol';
import { randomKey } from '../transport/request-keys.ts';
import { isOutage, type Transport } from '../transport/transport.ts';
import type { LeaseKeeper } from './lease.ts';

const cancelMillis = 2000;
/** In an outage every pop fails, but only the first ones can have got a lease. */
const lostMax = 64;

export class PopId {
  readonly session: ClientSession;
  readonly text: string;
  /** See `LeaseKeeper.expect`. */
  readonly take: (() => boolean) | undefined;
  #isSent = false;

  constructor(session: ClientSession, keeper: LeaseKeeper | undefined) {
    this.session = session;
    this.text = `${session.key}.${session.sequence}`;
    this.take = keeper?.expect(this.text);
  }

  /** The header for the next copy of the pop. */
  nextCopy(): string {
    if (this.#isSent) return this.text;
    this.#isSent = true;
    return this.text + firstCopyMark;
  }
}

export class PopIds {
  readonly #transport: Transport;
  /** The broker keeps one entry per key, so keys are reused. */
  readonly #sessions = new SessionPool(randomKey);
  /** Pops that are still to be cancelled. */
  readonly #lost = new Set<string>();
  #isCancelling = false;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  begin(keeper: LeaseKeeper | undefined): PopId {
    if (this.#lost.size > 0) void this.#cancelLost();
    return new PopId(this.#sessions.take(), keeper);
  }

  /** For a pop whose outcome is known. False: the keeper has cancelled it, so its messages must not be handled. */
  end(id: PopId): boolean {
    const isTaken = id.take?.() !== false;
    if (isTaken) this.#sessions.release(id.session, false);
    // The keeper's request may have failed.
    else void this.#cancelOrKeep(id.text);
    return isTaken;
  }

  /** For a pop that may have got a lease. Resolves after one attempt; each later pop makes another. */
  cancel(id: PopId): Promise<void> {
    id.take?.();
    return this.#cancelOrKeep(id.text);
  }

  async #cancelOrKeep(text: string): Promise<void> {
    if (!(await this.#send(text)) && this.#lost.size < lostMax) this.#lost.add(text);
  }

  async #cancelLost(): Promise<void> {
    if (this.#isCancelling) return;
    this.#isCancelling = true;
    for (const text of this.#lost) {
      if (!(await this.#send(text))) break;
      this.#lost.delete(text);
    }
    this.#isCancelling = false;
  }

  /** Resolves false if another attempt may succeed. */
  #send(text: string): Promise<boolean> {
    const path = `/api/v1/pops/${text}/cancel`;
    // A signal limits the time for all addresses together.
    const signal = AbortSignal.timeout(cancelMillis);
    return this.#transport.send({ method: 'POST', path, hasKey: false, attempts: 1, signal }).then(
      () => true,
      (error: unknown) => !isOutage(error) && !signal.aborted,
    );
  }
}
