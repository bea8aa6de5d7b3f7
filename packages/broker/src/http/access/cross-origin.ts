/** The headers by which a browser lets pages of an allowed origin use the API (CORS). */

import type { ClientRequest } from '../exchange/client-request.ts';
import type { ClientResponse } from '../exchange/client-response.ts';

/** Headers of answers that pages may read, besides those that browsers always show. */
const exposedHeaders =
  'Allow, ETag, Idempotency-Key, Idempotent-Replayed, LaneMQ-Account-Separator, LaneMQ-Pop, LaneMQ-Warning, Retry-After, WWW-Authenticate';

/** Time for which a browser remembers the answer to a preflight. */
const preflightSeconds = 600;

/** Lets pages of `origin` read the answer. */
export function shareAnswer(response: ClientResponse, origin: string): void {
  response.setHeader('Access-Control-Allow-Origin', origin);
  response.setHeader('Access-Control-Expose-Headers', exposedHeaders);
  response.setHeader('Vary', 'Origin');
}

/** True when a browser asks whether a page may send a request. */
export function isPreflight({ method, headers }: ClientRequest): boolean {
  return method === 'OPTIONS' && headers['access-control-request-method'] !== undefined;
}

/** Headers of the answer to a preflight that allow the request. Whether its route exists is told to the request itself. */
export function preflightHeaders({ headers }: ClientRequest): string[] {
  const allowed = ['Access-Control-Allow-Methods', 'GET, HEAD, POST, PUT, DELETE'];
  const asked = headers['access-control-request-headers'];
  if (asked !== undefined) allowed.push('Access-Control-Allow-Headers', asked);
  allowed.push('Access-Control-Max-Age', String(preflightSeconds));
  return allowed;
}
