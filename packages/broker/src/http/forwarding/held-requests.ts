/** Holds requests, with their bodies unread, while their shard has no owner. Then they are routed anew. */

import type { Refusal } from '../../core/mod.ts';
import type { Dependent, KnownOwner } from '../../routing/shard-owner.ts';
import { anonymousCall, enter } from '../access/enter.ts';
import type { Route, Visit } from '../call.ts';
import { announcedBytes } from '../exchange/broker-request.ts';
import { errorsOfPath } from '../exchange/error-format.ts';
import { exchangeOf } from '../exchange/exchange.ts';
import { failUnexpectedly } from '../exchange/unexpected-error.ts';
import { waitedFor } from './waited-for.ts';

/** Node buffers at most this much of an unread body. */
const unreadBytesMax = 64 * 1024;

export class HeldRequests {
  #bytes = 0;

  hold(owner: KnownOwner, visit: Visit, route: Route): void {
    const { services, request, response } = visit;
    const { options, time } = services;
    const bytes = Math.min(announcedBytes(request), unreadBytesMax);
    const sinceMs = time.nowMs();
    const end = (): void => {
      if (owner.held.delete(held)) this.#bytes -= bytes;
      cancelTimer();
    };
    const fail = ({ code, message }: Omit<Refusal, 'ok'>): void => {
      end();
      owner.counters.unserved++;
      exchangeOf(anonymousCall(visit), errorsOfPath(visit.request.url ?? '')).fail(code, message);
    };
    const held: Dependent = {
      stop: () => fail({ code: 'stopping', message: 'the broker is shutting down, and there is no other leader' }),
      ownerChanged: () => {
        end();
        if (response.destroyed) return;
        try {
          enter({ ...visit, query: waitedFor(visit.query, time.nowMs() - sinceMs) }, route);
        } catch (error) {
          failUnexpectedly(services, request, response, error);
        }
      },
    };
    const cancelTimer = time.after(owner.holdMs, () => fail(owner.noLeader));
    owner.held.add(held);
    this.#bytes += bytes;
    if (this.#bytes <= options.admissionBytes) response.once('close', end);
    else fail({ code: 'no_leader', message: 'there is no leader, and too many requests are waiting for one' });
  }
}
