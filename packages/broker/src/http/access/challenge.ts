/**
 * Refuses a request for lack of a token or a right, with the header that tells clients how to authenticate (RFC 6750), and notes it
 * in the audit log.
 */
import { errorTable } from '@lanemq/protocol';
import type { Refusal } from '../../core/mod.ts';
import type { Exchange } from '../exchange/exchange.ts';

/** @param refusal of any code: a token may also be refused because it cannot be verified at the moment */
export function refuseAccess(exchange: Exchange, refusal: Refusal): void {
  const { call, request, services } = exchange;
  services.tellDeniedRequest(request.clientAddress, refusal.message);
  const { status } = errorTable[refusal.code];
  if (status === 401 || status === 403) services.refusalNotes.add(call, refusal);
  const fault = faultOf(exchange, refusal);
  if (fault !== null) exchange.response.setHeader('WWW-Authenticate', `Bearer realm="lanemq"${fault}`);
  exchange.refuse(refusal);
}

/** What is wrong with the token; empty when none was sent, null when no token is to blame. */
function faultOf({ request, services }: Exchange, { code, message }: Refusal): string | null {
  if (!services.identifier.isStrict) return null;
  if (code === 'forbidden' || code === 'scope_denied') return ', error="insufficient_scope"';
  if (code !== 'auth_required') return null;
  if (request.headers.authorization === undefined) return '';
  return `, error="invalid_token", error_description="${message.replace(/[^ !#-[\]-~]/g, "'")}"`;
}
