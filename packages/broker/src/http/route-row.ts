/**
 * How a row of the table of routes is made. A row without an access level and a target does not compile, nor does one that may change something
 * and does not say what the audit log keeps of it:
 *
 *   noted('queue.delete', row)   an entry for each request
 *   traffic(row)                 nothing: the daily work of producers and consumers, too much to note
 *   reading(row)                 nothing: the requests change nothing, although they need a strong role
 */
import type { Access } from '@lanemq/protocol';
import type { AuditAction, Target as CallTarget, Handler, Method, Route } from './call.ts';
import type { SpreadRequest } from './forwarding/spread-request.ts';

type Target = CallTarget<SpreadRequest>;

/** Rights that let nobody change anything. */
type ReadingAccess = 'public' | 'identified' | 'read-only';

/** A row that does not say yet what the audit log keeps. */
type OpenRow = Omit<Route, 'audit'>;

/** A route that takes no body. */
export function route(method: Method, path: string, access: ReadingAccess, target: Target, handler: Handler): Route;
export function route(method: Method, path: string, access: Access, target: Target, handler: Handler): OpenRow;
export function route(method: Method, path: string, access: Access, target: Target, handler: Handler): Route {
  return { method, path, access, target, handler, takesBody: false, audit: 'reading' };
}

/** A route whose handler reads the body. */
export function bodyRoute(method: Method, path: string, access: ReadingAccess, target: Target, handler: Handler): Route;
export function bodyRoute(method: Method, path: string, access: Access, target: Target, handler: Handler): OpenRow;
export function bodyRoute(method: Method, path: string, access: Access, target: Target, handler: Handler): Route {
  return { method, path, access, target, handler, takesBody: true, body: handler.body, audit: 'reading' };
}

export function noted(action: AuditAction, row: OpenRow): Route {
  return { ...row, audit: action };
}

export function traffic(row: OpenRow): Route {
  return { ...row, audit: 'traffic' };
}

export function reading(row: OpenRow): Route {
  return { ...row, audit: 'reading' };
}

export function hashed(ephemeral: NonNullable<Route['ephemeral']>, row: Route): Route {
  return { ...row, ephemeral };
}

/** A GET that clients repeat for each message, so it is served without Node's HTTP parser, as a pop is. */
export function polled(row: Route): Route {
  return { ...row, isPolled: true };
}

/** The route, whose answer is a stream of events without an end. */
export function endless(row: Route): Route {
  return { ...row, isEndless: true };
}
