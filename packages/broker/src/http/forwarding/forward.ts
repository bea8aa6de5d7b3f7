/** Hands a client's request to the router. */

import { replayedHeader } from '@lanemq/protocol';
import type { ForwardedResponse, HttpTransport } from '../../cluster/transport/forwarded.ts';
import type { Refusal } from '../../core/mod.ts';
import { Delivery, type Receiver, type Work } from '../../routing/delivery.ts';
import type { KnownOwner } from '../../routing/shard-owner.ts';
import { type Cancel, noTenant, type Sink } from '../../routing/transport.ts';
import type { Call, Route } from '../call.ts';
import { smallBytes } from '../exchange/body-exchange.ts';
import { keyTextOf } from '../exchange/idempotency-key.ts';
import type { Destination } from '../gates.ts';
import { askForLease, forwardedHeaders } from './headers.ts';
import { isIdempotent, isWrite } from './idempotent-requests.ts';
import { isStrict } from './key-issuer.ts';
import { senderText, unknownClient } from './sender.ts';
import { waitedFor } from './waited-for.ts';

export const noBody = new Uint8Array(0);

export type ForwardedRoute = Pick<Route, 'method' | 'path' | 'access' | 'ephemeral'>;

/** The main thread of the owner of shard 0. It knows every tenant, and authenticates and routes the request itself. */
export const coordinator: Destination = { ...noTenant, shard: 0, number: 0 };

/** The main thread of this broker, which takes the request as if it had accepted the connection itself. */
export const mainThread: Destination = { ...coordinator, isPinned: true };

/** Stands for the requests between brokers. */
export const internalRoute = { method: 'POST', path: '', access: 'admin', takesBody: true } as const;

export interface ForwardOptions {
  readonly body?: Uint8Array;
  /** The body is as it arrived, possibly compressed, and nobody else uses it. */
  readonly isRaw?: boolean;
  /** Replaces the client's query. */
  readonly query?: string;
  /** Added to the client's headers. */
  readonly headers?: readonly string[];
  readonly failsFast?: boolean;
  readonly onLost?: (() => void) | undefined;
  /** Replaces the request's idempotency key. */
  readonly key?: string;
}

export class Forward implements Work<HttpTransport, ForwardedResponse> {
  readonly isWrite: boolean;
  readonly failsFast: boolean | undefined;
  readonly #call: Call;
  readonly #route: ForwardedRoute;
  readonly #to: Destination;
  readonly #options: ForwardOptions;
  readonly #query: string;
  readonly #key: string;
  /** Null if it never waits or retries: on a standalone broker, or on its way to the main thread. */
  readonly #sinceMs: number | null;
  #isRetry = false;

  constructor(call: Call, route: ForwardedRoute, to: Destination, options: ForwardOptions) {
    this.#call = call;
    this.#route = route;
    this.#to = to;
    this.#options = options;
    this.#query = options.query ?? call.query;
    this.#key = options.key ?? keyTextOf(call.request);
    this.#sinceMs = call.services.router.isClustered && to !== mainThread ? call.services.time.nowMs() : null;
    this.isWrite = isWrite(route, this.#query);
    this.failsFast = options.failsFast;
  }

  send(receiver: Receiver<ForwardedResponse>): Cancel {
    const { path, shard, isPinned } = this.#to;
    if (path !== undefined) return new Delivery(path, this, receiver).start();
    return this.#call.services.router.deliver(shard, this, receiver, isPinned);
  }

  attempt(transport: HttpTransport, sink: Sink<ForwardedResponse>): Cancel | Refusal {
    const { request, identity, services } = this.#call;
    const { body = noBody, isRaw = false, headers: added } = this.#options;
    const to = this.#to;
    const isAddressed = to !== coordinator && to !== mainThread;
    // The shard would recreate a tenant that was deleted in the meantime.
    const gone = isAddressed ? services.whyGone(to.tenant, to.number) : null;
    if (gone !== null) return gone;
    // A broker that rejects a token responds as if it were not the leader, and would do so until the hold time ends.
    const ended = this.#isRetry && transport.kind === 'peer' ? services.identifier.endOf(identity) : null;
    if (ended !== null) return ended;
    this.#isRetry = true;
    const sinceMs = this.#sinceMs;
    const query = sinceMs === null ? this.#query : waitedFor(this.#query, services.time.nowMs() - sinceMs);
    const { method = 'GET', url = '' } = request;
    const isUnchanged = query === '' || (sinceMs === null && query === this.#call.query);
    const isIdentified = isAddressed && transport.kind !== 'peer';
    const scope = isIdentified ? 'content' : sinceMs === null ? 'all' : 'credentials';
    const headers = forwardedHeaders(request, scope, body.length, isRaw, this.#key);
    if (added !== undefined) headers.push(...added);
    if (this.#route.path.startsWith('/api/v1/pop')) headers.push(...askForLease);
    const isLastUse = isRaw && sinceMs === null && transport.kind === 'thread';
    const isOfClient = to === mainThread && request.forwardedFor === null;
    const forwarded = {
      method,
      target: isUnchanged ? url : `${url.split('?', 1)[0]}?${query}`,
      client: request.clientAddress ?? '',
      sender: isIdentified ? senderText(identity) : isOfClient ? unknownClient : '',
      headers,
      body,
      isOwnBody: isLastUse && body.length > smallBytes && body.byteOffset === 0,
    };
    return transport.forward(to, forwarded, sink);
  }

  /** The owner of an ephemeral queue confirms that a cancelled pop has taken nothing, also by way of the leader. */
  get isLongPoll(): boolean {
    return this.#route.ephemeral !== undefined && this.#route.method === 'GET';
  }

  get onLost(): (() => void) | undefined {
    return this.#options.onLost;
  }

  get reaches(): readonly KnownOwner[] | undefined {
    return this.#to === coordinator ? this.#call.services.router.owners : undefined;
  }

  isIdempotent(withoutDedup: ReadonlySet<string> | null): boolean {
    // Pops ignore the key, and another owner of an ephemeral queue would not know it.
    if (isStrict(this.#key) && this.#route.method !== 'GET' && this.#to.path === undefined) return true;
    return isIdempotent(this.#route, this.#query, this.#options.body ?? noBody, withoutDedup);
  }

  errorOf({ status, headers }: ForwardedResponse): string | null {
    return status >= 400 && !headers.includes(replayedHeader) ? `status ${status}` : null;
  }
}
