/**
 * Sends requests straight to the undici dispatcher behind Node's `fetch`, skipping the web streams that make up most of
 * the cost of `fetch`. Proxies, CAs and mocks installed with `setGlobalDispatcher` apply, as does undici instrumentation.
 */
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
const redirects: ReadonlySet<number> = new Set([301, 302, 303, 307, 308]);
/** Request headers that `fetch` acts on or removes. */
const fetchHeaders: ReadonlySet<string> = new Set(['accept-encoding', 'content-length', 'host']);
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

/** Like `fetch`, for responses that are read whole. Uses `fetch` itself wherever the two would differ. */
export function fastFetch(url: string, init: FetchInit): Promise<HttpResponse> {
  const dispatcher = nodeDispatcher();
  if (dispatcher === undefined) return fetch(url, init);
  const { origin, pathname, search, username, password } = new URL(url);
  if (username !== '' || password !== '') return fetch(url, init);
  const headers: Record<string, string> = { accept: '*/*', 'user-agent': 'node' };
  for (const [name, value] of Object.entries(init.headers)) {
    if (fetchHeaders.has(name.toLowerCase())) return fetch(url, init);
    headers[name.toLowerCase()] = String(value).trim();
  }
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
          resolve(redirects.has(status) ? fetch(url, init) : response);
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
    return decoder.decode(this.chunks.length === 1 ? this.chunks[0] : await this.arrayBuffer());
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
    return bytes.buffer;
  }
}

/** `fields` alternates names and values; `name` is in lower case. */
function headerOf(fields: readonly NodeBuffer[], name: string): string | null {
  for (let at = 0; at < fields.length; at += 2) {
    if (fields[at].length !== name.length || fields[at].toString('latin1').toLowerCase() !== name) continue;
    return fields[at + 1].toString('latin1');
  }
  return null;
}
