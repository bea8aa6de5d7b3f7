/** Follows redirects for every way of sending. `fetch` would turn a POST into a GET, which drops the call. */
import { LaneError } from '../errors.ts';
import type { FetchInit } from './host-fetch.ts';
import type { HttpResponse } from './node-dispatch.ts';
import { foreign } from './proxy-responses.ts';

export type Send = (url: string, init: FetchInit) => Promise<HttpResponse>;

const redirectsMax = 20;
/** Not sent to another origin. */
const privateHeaders: readonly string[] = ['authorization', 'proxy-authorization', 'cookie', 'host'];

export function isRedirect({ status, headers }: HttpResponse): boolean {
  return status > 300 && [301, 302, 303, 307, 308].includes(status) && headers.get('location') !== null;
}

const lastSegment = ({ pathname }: URL): string | undefined => pathname.split('/').at(-1);

/** Returns the final response to a request that got `redirect`. @throws LaneError when it cannot be followed. */
export async function follow(send: Send, url: string, init: FetchInit, redirect: HttpResponse): Promise<HttpResponse> {
  let response = redirect;
  let at = new URL(url);
  let { headers } = init;
  for (let count = 0; isRedirect(response); count++) {
    const { status } = response;
    const location = response.headers.get('location') ?? '';
    // Frees the connection.
    await response.arrayBuffer();
    const next = URL.canParse(location, at) ? new URL(location, at) : null;
    const fail = (fault: string): never => {
      const target = next === null ? '' : ` to ${next.protocol}//${next.host}${next.pathname}`;
      const message = `${init.method} ${at.pathname} was redirected with status ${status}${target}: ${fault}`;
      // 303 names the result of a request that was processed.
      throw foreign(new LaneError({ code: 'http_error', status, message, outcomeUnknown: status === 303 }));
    };
    if (next === null || !/^https?:$/.test(next.protocol) || next.username !== '' || next.password !== '')
      return fail('the Location header is not a usable address');
    if (count === redirectsMax) fail(`more than ${redirectsMax} redirects`);
    if (status === 303 ? init.method !== 'GET' : status < 303 && init.method === 'POST')
      fail("that turns it into a GET. Use the broker's final address, or redirect with 307 or 308");
    // Following a login page that redirects to itself could outlast a short timeout, which would hide the cause.
    if (count > 0 && status < 307 && next.href === at.href) fail('that is a loop');
    if (next.origin !== at.origin)
      headers = Object.fromEntries(Object.entries(headers).filter(([name]) => !privateHeaders.includes(name)));
    at = next;
    response = await send(at.href, { ...init, headers });
  }
  // Even a broker's error is then about another route, such as that of a login page.
  if (!response.ok && response.status !== 401 && lastSegment(at) !== lastSegment(new URL(url))) {
    await response.arrayBuffer();
    const message = `${init.method} was redirected to ${at.origin}${at.pathname}, which returned status ${response.status}`;
    throw foreign(new LaneError({ code: 'http_error', status: redirect.status, message }));
  }
  if (response.status !== 401 || 'authorization' in headers === 'authorization' in init.headers) return response;
  await response.arrayBuffer();
  const message = `credentials are not sent after a redirect to another origin: use ${at.origin} as the address`;
  throw foreign(new LaneError({ code: 'auth_required', status: 401, message }));
}
