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
  copies = 0;
  /** A shard has failed while it had the pop. */
  mayHaveOtherLease = false;

  constructor(session: ClientSession, keeper: LeaseKeeper | undefined) {
    this.session = session;
    this.text = `${session.key}.${session.sequence}`;
    this.take = keeper?.expect(this.text);
  }

  /** The header for the next copy of the pop. */
  nextCopy(): string {
    return this.copies++ === 0 ? this.text + firstCopyMark : this.text;
  }
}

const cancelPath = ({ text }: PopId, keptLeaseId?: string): string =>
  `/api/v1/pops/${text}/cancel${keptLeaseId === undefined ? '' : `?keep=${keptLeaseId}`}`;

export class PopIds {
  readonly #transport: Transport;
  /** The broker keeps one entry per key, so keys are reused. */
  readonly #sessions = new SessionPool(randomKey);
  /** The paths of the cancellations that are still to be sent. */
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
  end(id: PopId, leaseId?: string): boolean {
    const isTaken = id.take?.() !== false;
    // The keeper's request may have failed.
    if (!isTaken) void this.#cancelOrKeep(cancelPath(id));
    // Another copy may have a lease in another shard, or still be on its way.
    else if (id.copies > 1 || id.mayHaveOtherLease) void this.#cancelOrKeep(cancelPath(id, leaseId));
    else this.#sessions.release(id.session, false);
    return isTaken;
  }

  /** For a pop that may have got a lease. Resolves after one attempt; each later pop makes another. */
  cancel(id: PopId): Promise<void> {
    id.take?.();
    return this.#cancelOrKeep(cancelPath(id));
  }

  async #cancelOrKeep(path: string): Promise<void> {
    if (!(await this.#send(path)) && this.#lost.size < lostMax) this.#lost.add(path);
  }

  async #cancelLost(): Promise<void> {
    if (this.#isCancelling) return;
    this.#isCancelling = true;
    for (const path of this.#lost) {
      if (!(await this.#send(path))) break;
      this.#lost.delete(path);
    }
    this.#isCancelling = false;
  }

  /** Resolves false if another attempt may succeed. */
  #send(path: string): Promise<boolean> {
    // A signal limits the time for all addresses together.
    const signal = AbortSignal.timeout(cancelMillis);
    return this.#transport.send({ method: 'POST', path, hasKey: false, attempts: 1, signal }).then(
      () => true,
      (error: unknown) => !isOutage(error) && !signal.aborted,
    );
  }
}
