/**
 * Sends requests straight to the undici dispatcher behind Node's `fetch`, skipping the web streams that make up most of
 * the cost of `fetch`. Proxies, CAs and mocks installed with `setGlobalDispatcher` apply, as does undici instrumentation.
 */

import { isProcess } from '../host.ts';
import { decoded } from './content-encoding.ts';
import type { FetchInit } from './host-fetch.ts';

/** The part of `Response` that the client reads. */
export interface HttpResponse extends Pick<Response, 'status' | 'ok' | 'text' | 'arrayBuffer'> {
  readonly headers: Pick<Headers, 'get'>;
  readonly body?: unknown;
}

type NodeBuffer = Uint8Array & { toString(encoding: 'latin1'): string };

/** Version 1 of undici's dispatcher API, which all copies of undici in a process share under `dispatcherKey`. */
interface Dispatcher {
  dispatch(
    request: { origin: string; path: string; method: string; headers: object; body: string | Uint8Array | null },
    handler: {
      onConnect(abort: (reason: unknown) => void): void;
      onHeaders(status: number, fields: readonly NodeBuffer[]): boolean;
      onData(chunk: Uint8Array): boolean;
      onComplete(): void;
      onError(error: unknown): void;
    },
  ): unknown;
}

const dispatcherKey = Symbol.for('undici.globalDispatcher.1');
/** Request headers that `fetch` acts on or removes. */
const fetchHeaders: readonly string[] = ['accept-encoding', 'host'];
const decoder = new TextDecoder();
let inspected: unknown;
let isNodeFetch = false;

/** Undefined outside Node, and when the application has replaced the global `fetch`. */
function nodeDispatcher(): Dispatcher | undefined {
  if (inspected !== fetch) {
    inspected = fetch;
    // The source identifies Node's function even if it was replaced before this module was loaded.
    isNodeFetch = /internal\/deps\/undici|lazyUndici\(/.test(Function.prototype.toString.call(fetch));
    // Node creates the dispatcher when one of the fetch classes is first used.
    if (isNodeFetch) new Headers();
  }
  return isNodeFetch ? (globalThis as { [dispatcherKey]?: Dispatcher })[dispatcherKey] : undefined;
}

/** Leaves redirects to the caller, except in a browser, which hides their target. */
export function plainFetch(url: string, init: FetchInit): Promise<HttpResponse> {
  return fetch(url, isProcess && !('document' in globalThis) ? { ...init, redirect: 'manual' } : init);
}

/**
 * Like {@link plainFetch}, for responses that are read whole, and uses it wherever the two would differ. Header names
 * must be in lower case.
 */
export function fastFetch(url: string, init: FetchInit): Promise<HttpResponse> {
  const dispatcher = nodeDispatcher();
  if (dispatcher === undefined || fetchHeaders.some((name) => name in init.headers)) return plainFetch(url, init);
  const { origin, pathname, search, username, password } = new URL(url);
  if (username !== '' || password !== '') return plainFetch(url, init);
  const headers = { accept: '*/*', 'accept-encoding': 'identity', 'user-agent': 'node', ...init.headers };
  const { method, body = null, signal } = init;
  return new Promise((resolve, reject) => {
    let response: BufferedResponse | undefined;
    let abortRequest: ((reason: unknown) => void) | undefined;
    const onError = (cause: unknown) => {
      const error = new TypeError('fetch failed', { cause });
      response?.end(error);
      reject(error);
    };
    signal.addEventListener('abort', () => {
      abortRequest?.(signal.reason);
      onError(signal.reason);
    });
    dispatcher.dispatch(
      { origin, path: pathname + search, method, headers, body },
      {
        onConnect(abort) {
          abortRequest = abort;
          if (signal.aborted) abort(signal.reason);
        },
        onHeaders(status, fields) {
          if (status < 200) return true;
          response = new BufferedResponse(status, fields);
          resolve(response);
          return true;
        },
        onData(chunk) {
          response?.chunks.push(chunk);
          return true;
        },
        onComplete: () => response?.end(null),
        onError,
      },
    );
  });
}

class BufferedResponse implements HttpResponse {
  readonly status: number;
  readonly ok: boolean;
  readonly headers: HttpResponse['headers'];
  readonly chunks: Uint8Array[] = [];
  end!: (error: Error | null) => void;
  readonly #ended = new Promise<Error | null>((resolve) => {
    this.end = resolve;
  });

  constructor(status: number, fields: readonly NodeBuffer[]) {
    this.status = status;
    this.ok = status < 300;
    this.headers = { get: (name) => headerOf(fields, name) };
  }

  async text(): Promise<string> {
    const error = await this.#ended;
    if (error !== null) throw error;
    const isPlain = this.chunks.length === 1 && this.headers.get('content-encoding') === null;
    return decoder.decode(isPlain ? this.chunks[0] : await this.arrayBuffer());
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    const error = await this.#ended;
    if (error !== null) throw error;
    const bytes = new Uint8Array(this.chunks.reduce((sum, { length }) => sum + length, 0));
    let at = 0;
    for (const chunk of this.chunks) {
      bytes.set(chunk, at);
      at += chunk.length;
    }
    const encoding = this.headers.get('content-encoding');
    if (encoding === null || at === 0) return bytes.buffer;
    return await new Response(await decoded(new Blob([bytes]).stream(), encoding, this.status)).arrayBuffer();
  }
}

/** `fields` alternates names and values; `name` is in lower case. Repeated headers are joined, as in `fetch`. */
function headerOf(fields: readonly NodeBuffer[], name: string): string | null {
  let found: string | null = null;
  for (let at = 0; at < fields.length; at += 2) {
    if (fields[at].length !== name.length || fields[at].toString('latin1').toLowerCase() !== name) continue;
    const value = fields[at + 1].toString('latin1');
    found = found === null ? value : `${found}, ${value}`;
  }
  return found;
}
