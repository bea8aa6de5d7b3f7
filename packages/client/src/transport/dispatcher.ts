/** Version 1 of undici's dispatcher API, and the dispatcher that an application's `fetch` would use. */
import { builtinModule, isProcess } from '../host.ts';

/** A header name or value: a string, or a Node `Buffer`. */
export interface HeaderField {
  readonly length: number;
  toString(encoding: 'latin1'): string;
}

export interface DispatchedRequest {
  readonly origin: string;
  readonly path: string;
  readonly method: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | Uint8Array | null;
  /** As in `Call`. */
  readonly shard?: number | undefined;
}

export interface ResponseHandler {
  onConnect(abort: (reason: Error) => void): void;
  /** `fields` alternates names and values. */
  onHeaders(status: number, fields: readonly HeaderField[]): boolean;
  onData(chunk: Uint8Array): boolean;
  onComplete(): void;
  onError(error: unknown): void;
}

export interface Dispatcher {
  dispatch(request: DispatchedRequest, handler: ResponseHandler): unknown;
}

interface Diagnostics {
  channel(name: string): { readonly hasSubscribers: boolean };
}

/** All copies of undici in a process share it. Node sets it on the first use of a fetch class. */
const dispatcherKey = Symbol.for('undici.globalDispatcher.1');
/** In Node, the dispatcher of version 1 only wraps this one. */
const wrappedKey = Symbol.for('undici.globalDispatcher.2');
const holder = globalThis as { [dispatcherKey]?: Dispatcher; [wrappedKey]?: Dispatcher };

const diagnostics = builtinModule?.('node:diagnostics_channel') as Diagnostics | undefined;
const events = ['request:create', 'request:headers', 'request:trailers', 'request:error', 'client:sendHeaders'];
const channels = diagnostics && events.map((event) => diagnostics.channel(`undici:${event}`));

let inspectedFetch: unknown;
let isNodeFetch = false;
let inspectedDispatcher: unknown;
/** The `dispatch` method of that dispatcher, if it is an `Agent` without options. */
let plainDispatch: unknown;

/** `fields` alternates names and values; `name` is in lower case. Repeated headers are joined, as in `fetch`. */
export function headerOf(fields: readonly HeaderField[], name: string): string | null {
  let found: string | null = null;
  for (let at = 0; at < fields.length; at += 2) {
    if (fields[at].length !== name.length || fields[at].toString('latin1').toLowerCase() !== name) continue;
    const value = fields[at + 1].toString('latin1');
    found = found === null ? value : `${found}, ${value}`;
  }
  return found;
}

const tlsKey = Symbol.for('lanemq.tlsOptions.1');

/** Gives options of `tls.connect`, if `lanemq/tasks` has a CA or a client certificate for the origin. */
export function tlsOptionsOf(origin: string): (() => object) | undefined {
  return (globalThis as { [tlsKey]?: Map<string, () => object> })[tlsKey]?.get(origin);
}

/** False outside Node, and when the application has replaced the global `fetch`. */
export function hasNodeFetch(): boolean {
  if (inspectedFetch !== fetch) {
    inspectedFetch = fetch;
    // The source identifies Node's function even if it was replaced before this module was loaded.
    isNodeFetch = /internal\/deps\/undici|lazyUndici\(/.test(Function.prototype.toString.call(fetch));
  }
  return isNodeFetch;
}

export function globalDispatcher(): Dispatcher | undefined {
  if (holder[dispatcherKey] === undefined) new Headers();
  return holder[dispatcherKey];
}

/** True when no proxy, mock, option or instrumentation would notice that a request bypasses undici. */
export function mayBypassUndici(): boolean {
  if (channels === undefined || channels.some((channel) => channel.hasSubscribers)) return false;
  const outer = holder[dispatcherKey];
  if (outer === undefined) return true;
  const dispatcher = unwrapped(outer);
  if (inspectedDispatcher !== dispatcher) {
    inspectedDispatcher = dispatcher;
    plainDispatch = isPlainAgent(dispatcher) ? Object.getPrototypeOf(dispatcher).dispatch : undefined;
  }
  return dispatcher.dispatch === plainDispatch;
}

/** False where a request may have to wait for a free connection: in a browser, and with a dispatcher that may limit them. */
export function hasUnlimitedConnections(): boolean {
  if (!isProcess || 'document' in globalThis) return false;
  const outer = holder[dispatcherKey];
  if (outer === undefined) return true;
  const options = agentOptionsOf(unwrapped(outer));
  return options !== null && !options['connections'];
}

function unwrapped(outer: Dispatcher): Dispatcher {
  const isWrapper =
    outer.constructor?.name === 'Dispatcher1Wrapper' && outer.dispatch === Object.getPrototypeOf(outer).dispatch;
  return (isWrapper && holder[wrappedKey]) || outer;
}

/** Null unless it is an `Agent` with the default factory. Reads private fields of undici, which a later version may rename. */
function agentOptionsOf(dispatcher: Dispatcher): Readonly<Record<string, unknown>> | null {
  const symbols = Object.getOwnPropertySymbols(dispatcher);
  const { factory, options } = Object.fromEntries(
    symbols.map((symbol) => [symbol.description, Reflect.get(dispatcher, symbol)]),
  );
  return dispatcher.constructor?.name === 'Agent' && factory?.name === 'defaultFactory' && options ? options : null;
}

function isPlainAgent(dispatcher: Dispatcher): boolean {
  const options = agentOptionsOf(dispatcher);
  if (options === null) return false;
  return Object.values(options).every((value) => value === undefined || value === Number.POSITIVE_INFINITY);
}
