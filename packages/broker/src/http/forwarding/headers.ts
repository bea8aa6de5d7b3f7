/** The headers of forwarded requests: which ones travel, and what they say about the sender. */

import { createHash, timingSafeEqual } from 'node:crypto';
import { idempotencyKeyHeader, popIdHeader } from '@lanemq/protocol';
import type { ForwardedResponse } from '../../cluster/transport/forwarded.ts';
import {
  clientName,
  epochName,
  forwardedName,
  shardName,
  tokenName,
} from '../../cluster/transport/peer/peer-headers.ts';
import type { Refusal } from '../../core/mod.ts';
import { type ClientRequest, headerOf, overrunName } from '../exchange/client-request.ts';

/** Task workers send it with pops, and with the lease extensions that precede a start. See runtime/loop/start-window.ts. */
export const confirmName = 'lanemq-confirm';

/** A long poll that a router sends with this header does not create its group. */
export const needsGroupName = 'lanemq-needs-group';

/** A pop that a router sends with this header only checks the start of its group, and changes nothing. */
export const trialName = 'lanemq-trial';

/** A pop that a router sends with this header gets the lease that its ID has, and no other. */
export const repeatsOnlyName = 'lanemq-repeats-only';

const content: ReadonlySet<string> = new Set([
  'accept',
  'content-type',
  'content-encoding',
  'last-event-id',
  'prefer',
  confirmName,
  needsGroupName,
  trialName,
  popIdHeader,
  repeatsOnlyName,
]);
const hopByHop: ReadonlySet<string> = new Set([
  'connection',
  'content-length',
  'expect',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
]);

/** What the receiver needs: a handler, a broker that also authenticates, or a thread that also checks the origin. */
const scopes = {
  content,
  credentials: new Set([...content, 'authorization', 'x-queen-tenant']),
  all: { has: (name: string) => !hopByHop.has(name) },
};

/** @param isRaw false = the body has been decompressed @param key the idempotency key; '' = none */
export function forwardedHeaders(
  { rawHeaders, isOverrun }: ClientRequest,
  scope: keyof typeof scopes,
  bodyBytes: number,
  isRaw: boolean,
  key: string,
): string[] {
  const headers: string[] = [];
  for (let i = 0; i < rawHeaders.length; i += 2) {
    const name = rawHeaders[i].toLowerCase();
    if (scopes[scope].has(name) && name !== idempotencyKeyHeader && (isRaw || name !== 'content-encoding'))
      headers.push(rawHeaders[i], rawHeaders[i + 1]);
  }
  if (bodyBytes > 0) headers.push('Content-Length', String(bodyBytes));
  if (key !== '') headers.push(idempotencyKeyHeader, key);
  if (isOverrun) headers.push(overrunName, '1');
  return headers;
}

/** The shard to which another broker has routed a request; null = it has not been routed yet. */
export function addressOf(request: ClientRequest): { readonly shard: number; readonly epoch: number } | null {
  const shard = request.forwardedFor === null ? undefined : headerOf(request, shardName);
  return shard === undefined ? null : { shard: Number(shard), epoch: Number(headerOf(request, epochName) ?? 0) };
}

/** Marks the response of a shard that has refused the request's placement epoch. */
export const staleName = 'lanemq-stale-placement';

export function isStale(answer: ForwardedResponse | Refusal): boolean {
  return 'code' in answer ? answer.isStale === true : answer.status === 503 && answer.headers.includes(staleName);
}

/** A pop with this header gets the stamp of its lease in the same header of the response; 0 = committed on delivery. */
export const deliveryName = 'LaneMQ-Delivery';
/** Likewise for the lease's shard. A stamp is unique only within one, and a pop may be routed again on its way. */
export const deliveryShardName = 'LaneMQ-Delivery-Shard';
const leaseNames = [deliveryName, deliveryShardName];
export const askForLease: readonly string[] = leaseNames.flatMap((name) => [name.toLowerCase(), 'tell']);

export function asksFor(request: ClientRequest, name: string): boolean {
  return headerOf(request, name.toLowerCase()) !== undefined;
}

/** The number in a header of a response; −1 = there is no such header. */
export function numberIn({ headers }: ForwardedResponse, name: string): number {
  const at = headers.indexOf(name);
  return at < 0 ? -1 : Number(headers[at + 1]);
}

/** Removes the lease headers that the request has not asked for, so that clients get none. */
export function dropUnasked(request: ClientRequest, { headers }: ForwardedResponse): void {
  for (const name of leaseNames) {
    const at = headers.indexOf(name);
    if (at >= 0 && !asksFor(request, name)) headers.splice(at, 2);
  }
}

/** Who sent a request: a client, a broker of this cluster, or somebody who only says so. */
export type Sender = 'client' | 'broker' | 'stranger';

function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}

/** Finds out who sent a request, and notes the client's address in one that a broker has passed on. */
export class SenderCheck {
  readonly #digest: Buffer;

  /** @param token secret of the cluster */
  constructor(token: string) {
    this.#digest = digest(token);
  }

  look(request: ClientRequest): Sender {
    // It came in a frame, from a broker that has shown the token.
    if (request.forwardedFor !== null) return 'broker';
    const { rawHeaders } = request;
    let isForwarded = false;
    let token = '';
    let client = '';
    for (let i = 0; i < rawHeaders.length; i += 2) {
      const name = rawHeaders[i];
      if (name.length === forwardedName.length && name.toLowerCase() === forwardedName) isForwarded = true;
      else if (name.length === tokenName.length && name.toLowerCase() === tokenName) token = rawHeaders[i + 1];
      else if (name.length === clientName.length && name.toLowerCase() === clientName) client = rawHeaders[i + 1];
    }
    if (token === '') return isForwarded ? 'stranger' : 'client';
    // Digests have one length, and comparing them tells nothing of the token.
    if (!timingSafeEqual(digest(token), this.#digest)) return 'stranger';
    request.forwardedFor = client;
    return 'broker';
  }
}
