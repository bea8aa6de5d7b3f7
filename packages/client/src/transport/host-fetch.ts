/**
 * A fetch with a `Host` header, on node's own HTTP client: fetch itself does not allow that header. Connections go to
 * the address of the URL. Supports only what this client needs: whole bodies and answers, aborts.
 */

import { builtinModule } from '../host.ts';
import { badArgument } from './answers.ts';
import { decoded } from './content-encoding.ts';
import type { RequestStop } from './request-stop.ts';

interface NodeResponse {
  readonly statusCode?: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  on(event: 'data', listener: (chunk: Uint8Array<ArrayBuffer>) => void): unknown;
  on(event: 'end', listener: () => void): unknown;
  on(event: 'error', listener: (error: Error) => void): unknown;
}

interface NodeRequest {
  on(event: 'error', listener: (error: Error) => void): unknown;
  destroy(error?: Error): unknown;
  end(body?: Uint8Array): unknown;
}

interface NodeHttp {
  request(
    url: string,
    options: { readonly method: string; readonly headers: Readonly<Record<string, string>> },
    onResponse: (response: NodeResponse) => void,
  ): NodeRequest;
}

/** Options that this client passes to fetch. */
export interface FetchInit {
  readonly method: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array<ArrayBuffer>;
  readonly stop: RequestStop;
  /** As in `Call`. */
  readonly shard?: number | undefined;
}

/** @throws LaneError `bad_argument` where there is no such HTTP client, as in browsers. */
export function hostFetch(): (url: string, init: FetchInit) => Promise<Response> {
  const getModule = builtinModule;
  if (getModule === undefined) throw badArgument('hostHeader needs Node');
  return (url, init) => send(getModule(url.startsWith('https:') ? 'node:https' : 'node:http') as NodeHttp, url, init);
}

function send(http: NodeHttp, url: string, { method, headers, body, stop }: FetchInit): Promise<Response> {
  return new Promise((resolve, reject) => {
    const bytes = typeof body === 'string' ? new TextEncoder().encode(body) : body;
    const length = bytes === undefined ? {} : { 'content-length': String(bytes.length) };
    const options = { method, headers: { 'accept-encoding': 'identity', ...headers, ...length } };
    const request = http.request(url, options, (response) => resolve(responseOf(response)));
    stop.onAbort = () => request.destroy(new Error('aborted'));
    // As with fetch, the cause holds the details of the failure.
    request.on('error', (error) => reject(new TypeError('fetch failed', { cause: error })));
    request.end(bytes);
  });
}

async function responseOf(response: NodeResponse): Promise<Response> {
  const status = response.statusCode ?? 0;
  const init = { status, headers: headersOf(response) };
  const body = bodyOf(response);
  if ([204, 205, 304].includes(status)) return new Response(null, init);
  const isEmpty = response.headers['content-length'] === '0';
  return new Response(
    await decoded(body, String((!isEmpty && response.headers['content-encoding']) || ''), status),
    init,
  );
}

function bodyOf(response: NodeResponse): ReadableStream<Uint8Array<ArrayBuffer>> {
  return new ReadableStream({
    start(controller) {
      response.on('data', (chunk) => controller.enqueue(chunk));
      response.on('end', () => controller.close());
      response.on('error', (error) => controller.error(error));
    },
  });
}

function headersOf(response: NodeResponse): [string, string][] {
  return Object.entries(response.headers).flatMap(([name, value]): [string, string][] =>
    value === undefined ? [] : [[name, String(value)]],
  );
}
