/**
 * Lets tenants begin requests in turn. The event loop takes what all connections have sent before it does anything else, and a
 * tenant may have thousands of connections. So while several tenants are active, each begins only some requests in one turn of
 * the event loop; its further ones wait, with their bodies unread, while those of others begin.
 *
 * A request of a broker that one tenant uses passes with one comparison.
 */

import { FairQueue } from '../../platform/base/fair-queue.ts';
import { announcedBytes } from '../exchange/broker-request.ts';
import type { ClientRequest } from '../exchange/client-request.ts';

/** Work that one tenant may begin in a turn, in bytes: a fraction of a millisecond. */
const shareBytes = 64 * 1024;
/** Work that a request counts for, beside the length of its body. */
const requestBytes = 8 * 1024;
/** A tenant counts as active for so long after a request. */
const activeMs = 1000;

interface Waiting {
  readonly request: ClientRequest;
  readonly begin: () => void;
}

export class TenantTurns {
  /** The tenant that made the last request. */
  #last = 0;
  /** Until then several tenants count as active; milliseconds of the monotonic clock. */
  #sharedUntilMs = Number.NEGATIVE_INFINITY;
  /** Work that tenants have begun in this turn of the event loop. */
  readonly #begun = new Map<number, number>();
  readonly #waiting = new FairQueue<Waiting>(shareBytes);
  #isTurnEnding = false;

  /** True when the request may begin now. Otherwise it has to `wait`. */
  mayBegin(tenant: number, request: ClientRequest): boolean {
    if (tenant !== this.#last) {
      this.#last = tenant;
      this.#sharedUntilMs = performance.now() + activeMs;
    } else if (this.#sharedUntilMs === Number.NEGATIVE_INFINITY) return true;
    else if (this.#waiting.size === 0 && performance.now() > this.#sharedUntilMs) {
      this.#sharedUntilMs = Number.NEGATIVE_INFINITY;
      return true;
    }
    this.#endTurnLater();
    const begun = this.#begun.get(tenant) ?? 0;
    if (begun < shareBytes) {
      this.#begun.set(tenant, begun + workOf(request));
      return true;
    }
    return false;
  }

  /** Calls `begin` when it is the request's turn. */
  wait(tenant: number, request: ClientRequest, begin: () => void): void {
    this.#waiting.push(tenant, { request, begin });
  }

  #endTurnLater(): void {
    if (this.#isTurnEnding) return;
    this.#isTurnEnding = true;
    setImmediate(() => {
      this.#isTurnEnding = false;
      this.#begun.clear();
      this.#beginWaiting();
    });
  }

  /** Begins a share of the requests that wait, those of all tenants in turn. */
  #beginWaiting(): void {
    for (let left = shareBytes; left > 0;) {
      const next = this.#waiting.shift();
      if (next === null) return;
      const work = workOf(next.request);
      left -= work;
      this.#waiting.spend(work);
      next.begin();
    }
    this.#endTurnLater();
  }
}

function workOf(request: ClientRequest): number {
  const bytes = announcedBytes(request);
  return requestBytes + (bytes === Number.POSITIVE_INFINITY ? shareBytes : bytes);
}
