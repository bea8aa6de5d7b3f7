/**
 * Sends requests without the web streams that make up most of the cost of `fetch`: straight to a socket, or to the undici
 * dispatcher behind `fetch` wherever an application has installed a proxy, a mock or instrumentation.
 */

import { isProcess } from '../host.ts';
import { decoded } from './content-encoding.ts';
import {
  globalDispatcher,
  type HeaderField,
  hasNodeFetch,
  headerOf,
  mayBypassUndici,
  type ResponseHandler,
  tlsOptionsOf,
} from './dispatcher.ts';
import type { FetchInit } from './host-fetch.ts';
import type { RequestStop } from './request-stop.ts';
import { socketDispatcher } from './socket-dispatcher.ts';

/** The part of `Response` that the client reads. */
export interface HttpResponse extends Pick<Response, 'status' | 'ok' | 'arrayBuffer'> {
  readonly headers: Pick<Headers, 'get'>;
  readonly body?: unknown;
  text(): string | Promise<string>;
}

interface Target {
  readonly origin: string;
  readonly path: string;
  readonly hasCredentials: boolean;
}

const decoder = new TextDecoder();
const targetsMax = 100;
/** By URL. Most calls repeat one of a few. */
const targets = new Map<string, Target>();

function targetOf(url: string): Target {
  let target = targets.get(url);
  if (target === undefined) {
    const { origin, pathname, search, username, password } = new URL(url);
    const hasCredentials = username !== '' || password !== '';
    target = { origin, path: pathname + search, hasCredentials };
    if (targets.size >= targetsMax) targets.clear();
    targets.set(url, target);
  }
  return target;
}

/** Leaves redirects to the caller, except in a browser, which hides their target. */
export function plainFetch(url: string, { stop, shard: _, ...init }: FetchInit): Promise<HttpResponse> {
  const redirect = isProcess && !('document' in globalThis) ? 'manual' : 'follow';
  // Next.js caches responses, even to a POST.
  return fetch(url, { ...init, signal: stop.signal, redirect, cache: 'no-store' });
}

/**
 * Like {@link plainFetch}, for responses that are read whole, and uses it wherever the two would differ. Header names
 * must be in lower case.
 */
export function fastFetch(url: string, init: FetchInit): Promise<HttpResponse> {
  const hasTlsOptions = isProcess && url.startsWith('https:') && tlsOptionsOf(targetOf(url).origin) !== undefined;
  // `fetch` acts on these headers, or removes them.
  const needsFetch = !hasNodeFetch() || 'accept-encoding' in init.headers || 'host' in init.headers;
  if (needsFetch && !hasTlsOptions) return plainFetch(url, init);
  const { origin, path, hasCredentials } = targetOf(url);
  const isDirect = hasTlsOptions || (!('connection' in init.headers) && mayBypassUndici());
  const dispatcher = isDirect ? socketDispatcher : globalDispatcher();
  if (dispatcher === undefined || hasCredentials) return plainFetch(url, init);
  const headers: Record<string, string> = { accept: '*/*', 'accept-encoding': 'identity', 'user-agent': 'node' };
  for (const name of Object.keys(init.headers)) headers[name] = init.headers[name];
  const { method, body = null, stop, shard } = init;
  return new Promise((resolve, reject) => {
    const response = new BufferedResponse(stop, resolve, reject);
    dispatcher.dispatch({ origin, path, method, headers, body, shard }, response);
  });
}

function joined(chunks: readonly Uint8Array[]): ArrayBuffer {
  if (chunks.length === 1 && chunks[0].length === chunks[0].buffer.byteLength) return chunks[0].buffer as ArrayBuffer;
  const bytes = new Uint8Array(chunks.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, at);
    at += chunk.length;
  }
  return bytes.buffer;
}

/** Collects a response, and is handed out as soon as its head has arrived. */
class BufferedResponse implements HttpResponse, ResponseHandler {
  status = 0;
  ok = false;
  readonly headers: HttpResponse['headers'] = { get: (name) => headerOf(this.#fields, name) };
  #fields: readonly HeaderField[] = [];
  readonly #chunks: Uint8Array[] = [];
  readonly #stop: RequestStop;
  readonly #resolve: (response: HttpResponse) => void;
  readonly #reject: (error: Error) => void;
  #abortRequest: ((reason: Error) => void) | null = null;
  /** Undefined until the response has ended; null if it is complete. */
  #error: Error | null | undefined;
  #onEnd: (() => void) | null = null;

  constructor(stop: RequestStop, resolve: (response: HttpResponse) => void, reject: (error: Error) => void) {
    this.#stop = stop;
    this.#resolve = resolve;
    this.#reject = reject;
    // V8 would allocate a function literal here in the old generation, where it keeps the response alive.
    stop.onAbort = this.#abort.bind(this);
  }

  #abort(): void {
    this.#abortRequest?.(this.#stop.signal.reason);
    this.onError(this.#stop.signal.reason);
  }

  onConnect(abort: (reason: Error) => void): void {
    this.#abortRequest = abort;
    if (this.#stop.isAborted) abort(this.#stop.signal.reason);
  }

  onHeaders(status: number, fields: readonly HeaderField[]): boolean {
    if (status < 200) return true;
    this.status = status;
    this.ok = status < 300;
    this.#fields = fields;
    this.#resolve(this);
    return true;
  }

  onData(chunk: Uint8Array): boolean {
    this.#chunks.push(chunk);
    return true;
  }

  onComplete(): void {
    this.#error ??= null;
    this.#onEnd?.();
  }

  onError(cause: unknown): void {
    if (this.#error !== undefined) return;
    this.#error = new TypeError('fetch failed', { cause });
    this.#onEnd?.();
    this.#reject(this.#error);
  }

  text(): string | Promise<string> {
    const isPlain = this.#error === null && this.#chunks.length === 1 && this.headers.get('content-encoding') === null;
    return isPlain ? decoder.decode(this.#chunks[0]) : this.arrayBuffer().then((bytes) => decoder.decode(bytes));
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    if (this.#error === undefined) {
      await new Promise<void>((resolve) => {
        this.#onEnd = resolve;
      });
    }
    if (this.#error) throw this.#error;
    const bytes = joined(this.#chunks);
    const encoding = this.headers.get('content-encoding');
    if (encoding === null || bytes.byteLength === 0) return bytes;
    return await new Response(await decoded(new Blob([bytes]).stream(), encoding, this.status)).arrayBuffer();
  }
}
