/**
 * A browser's `EventSource` cannot send headers, so an event stream also takes its token as `?access_token=` (RFC 6750).
 * URLs end up in the logs of proxies, so only short-lived tokens are accepted there.
 */
import type { ClientRequest } from '../exchange/client-request.ts';
import { issuedKeyId } from './identity.ts';

const prefix = 'access_token=';

export const longLivedInQuery =
  'access_token takes only a token from POST /api/v1/tokens: send others in the Authorization header';

function isShortLived(token: string): boolean {
  return /^[\w.-]+$/.test(token) && Buffer.from(token.split('.', 1)[0], 'base64url').includes(`"${issuedKeyId}"`);
}

/**
 * Rewrites the request as if it had sent the token in the header, for other threads and brokers too. Returns the rest
 * of the query; null if the token is not accepted there.
 */
export function moveQueryToken(request: ClientRequest, path: string, query: string, isStrict: boolean): string | null {
  if (!query.includes(prefix)) return query;
  const pairs = query.split('&');
  const tokens = pairs.filter((pair) => pair.startsWith(prefix)).map((pair) => pair.slice(prefix.length));
  if (isStrict && !tokens.every(isShortLived)) return null;
  const rest = pairs.filter((pair) => !pair.startsWith(prefix)).join('&');
  const added = isStrict ? tokens.flatMap((token) => ['Authorization', `Bearer ${token}`]) : [];
  Object.assign(request, {
    url: rest === '' ? path : `${path}?${rest}`,
    rawHeaders: [...request.rawHeaders, ...added],
  });
  return rest;
}
