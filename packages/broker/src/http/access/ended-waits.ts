/**
 * Ends requests that wait on behalf of an identity that is not valid any more: its token has expired or was revoked. All
 * other requests take their course, because what they do may be done already.
 */

import type { ClientRequest } from '../exchange/client-request.ts';
import { Exchange } from '../exchange/exchange.ts';
import type { Services } from '../services.ts';
import { refuseAccess } from './challenge.ts';
import type { Identifier } from './identity.ts';

/** A look at 100,000 connections takes a few milliseconds. */
const lookEveryMs = 1000;

/** Looks for such requests until the returned function is called. */
export function endWaitsInTime(services: Services): () => void {
  if (!services.identifier.isStrict) return () => undefined;
  const timer = setInterval(() => endWaits(services), lookEveryMs);
  timer.unref();
  return () => clearInterval(timer);
}

function endWaits({ connections, identifier, peers, referred }: Services): void {
  for (const { current } of connections) if (current !== null) endWait(current, identifier);
  for (const request of peers?.links.running() ?? []) endWait(request, identifier);
  for (const request of referred) endWait(request, identifier);
}

function endWait({ exchange }: ClientRequest, identifier: Pick<Identifier, 'endOf'>): void {
  if (!(exchange instanceof Exchange) || !exchange.isWaiting) return;
  const end = identifier.endOf(exchange.call.identity);
  if (end === null) return;
  // A stream of events ends; its client comes again and hears why.
  if (!exchange.response.headersSent) refuseAccess(exchange, end);
  exchange.endWait();
}
