/**
 * A request that changes state is refused if it has a query parameter, a conditional header or a body that its route does
 * not declare: ignoring `?customer=acme` would delete the whole queue. The router asks here before any handler runs.
 *
 * Parameters are declared in scripts/openapi/operations. The fields of a body are declared by its schema
 * (exchange/body-schema.ts) or by its scanner (codec/declared-fields.ts), which refuse all others.
 */
import { undeclaredText } from '../codec/mod.ts';
import type { Route } from './call.ts';
import { announcedBytes, unwantedBytesMax } from './exchange/broker-request.ts';
import type { ClientRequest } from './exchange/client-request.ts';
import { isEmptyList, isObject, parseJson } from './exchange/small-body.ts';
import { parametersOf } from './route-facts.ts';

/** A route that reads no body waits no longer than this for one. */
const bodyWaitMs = 1000;
const unwantedBody = 'this route takes no body: remove it';

/** In a pop, an empty one of these counts as omitted, which takes no more messages than any other value would. */
const emptyInPops: readonly string[] = ['consumerGroup', 'group', 'consumer', 'namespace', 'task'];

/** The reason to refuse a request to a route that changes state; null if there is none. A promise waits for a body. */
export function undeclaredInput(
  route: Route,
  request: ClientRequest,
  query: string,
): Promise<string | null> | string | null {
  return undeclaredCondition(request) ?? undeclaredParameter(route, query) ?? undeclaredBody(route, request);
}

/** No route evaluates `If-Match` or any other precondition of HTTP. */
export function undeclaredCondition({ rawHeaders }: ClientRequest): string | null {
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const name = rawHeaders[at];
    if (name[2] !== '-' || !/^if-/i.test(name)) continue;
    return `this route cannot evaluate the header ${name.slice(0, 64)}. A key takes its condition as the field expect, and an append as expectedOffset`;
  }
  return null;
}

function undeclaredParameter(route: Route, query: string): string | null {
  const known = query === '' ? [] : parametersOf(route);
  for (let start = 0, end = 0; start < query.length; start = end + 1) {
    end = query.indexOf('&', start);
    if (end < 0) end = query.length;
    if (end === start) continue;
    const equals = query.indexOf('=', start);
    const nameEnd = equals < 0 || equals > end ? end : equals;
    let name = query.slice(start, nameEnd);
    if (!known.includes(name)) {
      [name = ''] = new URLSearchParams(`&${name}`).keys();
      if (!known.includes(name)) return undeclaredText('this route', name, known, 'query parameter');
    }
    // An empty value is usually a variable that was not set, and omitting a filter would change more.
    if (nameEnd + 1 >= end && !(route.method === 'GET' && emptyInPops.includes(name)))
      return `${name} is empty. Give it a value, or omit it`;
  }
  return null;
}

function undeclaredBody(route: Route, request: ClientRequest): Promise<string | null> | string | null {
  if (route.takesBody || announcedBytes(request) === 0) return null;
  if (request.awaitsContinue) return unwantedBody;
  const { incoming, wholeBody } = request;
  if (incoming === null) return wholeBody === null ? null : bodyFault(route, wholeBody);
  return new Promise((resolve) => {
    const chunks: Buffer[] = [];
    const timer = setTimeout(resolve, bodyWaitMs, unwantedBody).unref();
    let bytes = 0;
    incoming.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      if (bytes <= unwantedBytesMax) chunks.push(chunk);
      else resolve(unwantedBody);
    });
    incoming.once('end', () => {
      clearTimeout(timer);
      resolve(bodyFault(route, Buffer.concat(chunks)));
    });
  });
}

/** Many clients send `{}` or `null` where they have nothing to say. */
function bodyFault({ method }: Route, body: Uint8Array): string | null {
  const value = body.length === 0 ? null : parseJson(body);
  if (!isObject(value)) return value === null || (method !== 'DELETE' && isEmptyList(value)) ? null : unwantedBody;
  const name = Object.keys(value).find((each) => value[each] !== null);
  return name === undefined ? null : undeclaredText('this route takes no body, so it', name, []);
}
