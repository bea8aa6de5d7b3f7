/** The retry rules of forwarded requests. */
import { isUtf8 } from 'node:buffer';
import type { AckBody, AckItem } from '@lanemq/protocol';
import { isBinaryAck, isBinaryPush } from '../../codec/mod.ts';
import { isIdempotentPush } from '../../routing/idempotence.ts';
import type { Route } from '../call.ts';
import { largeBodyBytes } from '../exchange/large-bodies.ts';
import { scanPush } from '../exchange/scan-body.ts';

/** In the query of a pop: what is delivered is settled, and does not come again. */
const commitsOnDelivery = /(^|&)(autoAck|commitOnDelivery)=true(&|$)/;

/** A leased pop counts as a read: if its response is lost, a retry with its ID gets the lease, or that expires. */
export function isWrite({ method, access }: Pick<Route, 'method' | 'access'>, query: string): boolean {
  return (method !== 'GET' && access !== 'read-only') || commitsOnDelivery.test(query);
}

/**
 * @param query without its question mark
 * @param body as it came from the client, perhaps packed: then nothing is known of it
 * @param forgetful names of queues that remember no transactionIds; null = not known
 */
export function isIdempotent(
  { method, path, access }: Pick<Route, 'method' | 'path' | 'access'>,
  query: string,
  body: Uint8Array,
  forgetful: ReadonlySet<string> | null,
): boolean {
  if (!isWrite({ method, access }, query)) return true;
  if (body.length > largeBodyBytes) return false;
  switch (path) {
    case '/api/v1/push':
      return forgetful !== null && isNamedPush(body, forgetful);
    case '/api/v1/ack':
    case '/api/v1/ack/batch':
      return isLeasedAck(body);
    case '/api/v1/pops/*/cancel':
    case '/api/v1/lease/*/extend':
    case '/api/v1/lease/*/progress':
      return true;
    default:
      return false;
  }
}

/** True when the broker recognizes all messages by their transactionIds. */
function isNamedPush(body: Uint8Array, forgetful: ReadonlySet<string>): boolean {
  if (!isBinaryPush(body) && !isUtf8(body)) return false;
  const scanned = scanPush(body);
  return scanned.ok && isIdempotentPush(scanned.items, forgetful);
}

/** True when each item names its lease, or completes its message: without a lease, a failure would count twice. */
function isLeasedAck(body: Uint8Array): boolean {
  if (isBinaryAck(body)) return true;
  let ack: (Partial<AckBody> & Partial<AckItem>) | null;
  try {
    ack = JSON.parse(Buffer.from(body).toString()) as typeof ack;
  } catch {
    return false;
  }
  const items: unknown = ack?.acknowledgments ?? [ack];
  return (
    Array.isArray(items) &&
    items.every((item: Partial<AckItem> | null) => item?.leaseId || item?.status === 'completed')
  );
}
