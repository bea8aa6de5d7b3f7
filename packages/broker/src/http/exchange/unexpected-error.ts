/** Ends a request whose handler threw. Such errors in the engine end the process; here only the request fails. */

import type { Services } from '../services.ts';
import type { ClientRequest } from './client-request.ts';
import type { ClientResponse } from './client-response.ts';

export function failUnexpectedly(
  services: Services,
  request: ClientRequest,
  response: ClientResponse,
  error: unknown,
): void {
  services.options.log({ level: 'error', text: `${request.method} ${request.url}: ${(error as Error).stack}` });
  if (response.headersSent || request.exchange === null) response.destroy();
  else request.exchange.fail('internal', 'internal broker error; the outcome is unknown');
}
