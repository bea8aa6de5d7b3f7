/** One HTTP request and its response. Redirects are not followed. */
import { pipeline } from 'node:stream';
import type { Connections } from './connections.ts';

export type ResponseHeaders = Readonly<Record<string, string | undefined>>;

export interface S3Response {
  readonly status: number;
  readonly headers: ResponseHeaders;
  /** The start of the body, unless a sink took it. */
  readonly text: string;
}

/** Takes a piece of the body. Returns false to drop the rest, and the connection with it. */
export type BodySink = (chunk: Buffer) => boolean;

export interface Exchange {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: AsyncIterable<Uint8Array> | null;
  /** Chooses where the body goes; null keeps it as text. */
  readonly sinkFor: ((status: number, headers: ResponseHeaders) => BodySink | null) | undefined;
  /** Longest time without a byte sent or received. */
  readonly stallMs: number;
  /** Longest time in all; may be infinite. */
  readonly limitMs: number;
  readonly signal: AbortSignal;
}

const textBytesMax = 16 * 1024;

/** Once it has settled, neither the sink nor the request body is used again. */
export function exchange(connections: Connections, request: Exchange): Promise<S3Response> {
  const { method, path, body, signal, stallMs, limitMs } = request;
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const sent = connections.request(method, path, request.headers);
    let status = 0;
    let headers: ResponseHeaders = {};
    let text = '';
    let isSettled = false;

    const settle = (error: unknown): void => {
      if (isSettled) return;
      isSettled = true;
      clearTimeout(stall);
      clearTimeout(limit);
      signal.removeEventListener('abort', onAbort);
      if (error === null) resolve({ status, headers, text });
      else reject(error);
    };
    const stop = (error: unknown): void => {
      settle(error);
      sent.destroy();
    };
    const onAbort = (): void => stop(signal.reason);
    const stall = setTimeout(() => stop(new Error(`timed out after ${Math.round(stallMs)} ms of silence`)), stallMs);
    const limit = Number.isFinite(limitMs) ? setTimeout(() => stop(new Error('timed out')), limitMs) : undefined;
    signal.addEventListener('abort', onAbort);

    async function* watched(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
      try {
        for await (const chunk of chunks) {
          if (isSettled) return;
          stall.refresh();
          yield chunk;
        }
      } catch (error) {
        stop(error);
      }
    }

    sent.on('error', settle).on('close', () => {
      if (status === 0) settle(new Error('the connection was closed'));
    });
    sent.on('response', (response) => {
      response.on('error', () => settle(new Error('the response broke off')));
      if (isSettled) return;
      stall.refresh();
      status = response.statusCode ?? 0;
      if (status < 200) return stop(new Error(`HTTP ${status} is not a final response`));
      headers = Object.fromEntries(Object.entries(response.headers).map(([name, value]) => [name, String(value)]));
      const sink = request.sinkFor?.(status, headers) ?? null;
      response.on('data', (chunk: Buffer) => {
        if (isSettled) return;
        stall.refresh();
        if (sink === null) text += chunk.toString('utf8', 0, textBytesMax);
        if (sink === null ? text.length >= textBytesMax : !sink(chunk)) stop(null);
      });
      // A refusal can come before the end of an upload.
      response.on('end', () => (sent.writableEnded ? settle(null) : stop(null)));
    });
    // The listeners above report every failure.
    if (body === null) sent.end();
    else pipeline(watched(body), sent, () => {});
  });
}
