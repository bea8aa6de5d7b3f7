/** One HTTP request and its response, through undici's dispatcher: no streams, and no redirects. */
import { type Dispatcher, util } from 'undici';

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
  readonly origin: string;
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

function readHeaders(raw: Buffer[]): ResponseHeaders {
  return Object.fromEntries(Object.entries(util.parseHeaders(raw)).map(([name, value]) => [name, String(value)]));
}

/** Once it has settled, neither the sink nor the request body is used again. */
export function exchange(dispatcher: Dispatcher, request: Exchange): Promise<S3Response> {
  const { method, origin, path, signal, stallMs, limitMs } = request;
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    let status = 0;
    let headers: ResponseHeaders = {};
    let text = '';
    let sink: BodySink | null = null;
    let abort: (() => void) | null = null;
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
      abort?.();
    };
    const onAbort = (): void => stop(signal.reason);
    const stall = setTimeout(() => stop(new Error(`timed out after ${Math.round(stallMs)} ms of silence`)), stallMs);
    const limit = Number.isFinite(limitMs) ? setTimeout(() => stop(new Error('timed out')), limitMs) : undefined;
    signal.addEventListener('abort', onAbort);

    async function* watched(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
      for await (const chunk of chunks) {
        if (isSettled) return;
        stall.refresh();
        yield chunk;
      }
    }

    // undici takes any async iterable, although its types do not say so.
    const body = request.body && (watched(request.body) as unknown as Buffer);
    dispatcher.dispatch(
      { method, origin, path, headers: request.headers, body },
      {
        onConnect(abortRequest) {
          abort = abortRequest;
          if (isSettled) abortRequest();
        },
        onHeaders(code, raw) {
          if (isSettled || code < 200) return true;
          stall.refresh();
          status = code;
          headers = readHeaders(raw);
          sink = request.sinkFor?.(status, headers) ?? null;
          return true;
        },
        onData(chunk) {
          if (isSettled) return true;
          stall.refresh();
          if (sink === null) text += chunk.toString('utf8', 0, textBytesMax);
          if (sink === null ? text.length >= textBytesMax : !sink(chunk)) stop(null);
          return true;
        },
        onComplete: () => settle(null),
        onError: settle,
      },
    );
  });
}
