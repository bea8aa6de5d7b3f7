/**
 * The request for a message. Its connections are its own, so the broker's client certificate is never presented here. It
 * uses `node:http`, because undici takes a 100 Continue that it has not asked for as an error.
 */
import http, { type IncomingHttpHeaders, type IncomingMessage } from 'node:http';
import https from 'node:https';
import type { Socket } from 'node:net';
import type { Message } from '@lanemq/client';
import { normalizeHead, type ResponseHead } from './response-head.ts';
import type { Signer } from './signer.ts';

/** The way through a proxy. */
export interface Route {
  connect(timeoutMs: number): Promise<Socket>;
  readonly pathPrefix: string;
  readonly headers: Readonly<Record<string, string>>;
}

export interface EndpointOptions {
  readonly url: string;
  /** Null: requests are not signed. */
  readonly signer: Signer | null;
  /** For a whole request, from connecting to the end of the response. */
  readonly timeoutMs: number;
  /** Null: connect directly. */
  readonly routeTo: (url: URL) => Route | null;
}

export interface EndpointResponse extends ResponseHead {
  /** The first 64 KiB, or what arrived before the body broke off. */
  readonly body: Buffer;
  /** Why the body is only a part; null if it is whole. */
  readonly truncation: string | null;
}

const responseBytesMax = 64 * 1024;
/** Below the 5 s after which many servers close an idle connection. */
const idleMs = 4000;
const connectMsMax = 10_000;
const traceparentPattern = /^[\da-f]{2}-[\da-f]{32}-[\da-f]{16}-[\da-f]{2}$/;

export class Endpoint {
  readonly timeoutMs: number;
  readonly #signer: Signer | null;
  readonly #url: URL;
  readonly #route: Route | null;
  readonly #agent: http.Agent;
  readonly #authorization: string | undefined;

  /** @throws TypeError for a malformed URL, without quoting it. */
  constructor({ url, signer, timeoutMs, routeTo }: EndpointOptions) {
    if (!/^https?:\/\//i.test(url) || !URL.canParse(url)) {
      throw new TypeError('the endpoint must be an http:// or https:// URL');
    }
    this.timeoutMs = timeoutMs;
    this.#signer = signer;
    this.#url = new URL(url);
    const { protocol, username, password } = this.#url;
    const credentials = btoa(
      `${username}:${password}`.replace(/%([\da-f]{2})/gi, (_, hex) => String.fromCharCode(Number(`0x${hex}`))),
    );
    this.#authorization = username + password === '' ? undefined : `Basic ${credentials}`;
    const route = routeTo(this.#url);
    this.#route = route;
    this.#agent = new (protocol === 'https:' ? https : http).Agent({ keepAlive: true, timeout: idleMs });
    if (route === null) return;
    const createConnection = (_: unknown, done: (error: Error | null, socket?: Socket) => void): void => {
      route.connect(Math.min(connectMsMax, timeoutMs)).then((socket) => done(null, socket), done);
    };
    Object.assign(this.#agent, { createConnection });
  }

  /** Rejects if no final status arrives. Follows no redirect. */
  async post(message: Message, signal: AbortSignal): Promise<EndpointResponse> {
    const { origin, pathname, search } = this.#url;
    const body = Buffer.from(message.payloadText as string);
    const headers = Object.entries({ ...this.#headers(message, body), ...this.#route?.headers });
    // The agent decides about TLS.
    const request = http.request(origin, {
      agent: this.#agent,
      insecureHTTPParser: false,
      method: 'POST',
      path: (this.#route?.pathPrefix ?? '') + pathname + search,
      headers: Object.fromEntries(headers.filter(([, value]) => value !== undefined)),
    });
    const receivedHead = normalizeHead(request);
    let fail = (_: Error): void => {};
    const responded = new Promise<IncomingMessage>((resolve, reject) => {
      fail = reject;
      request.on('error', (error) => fail(error));
      request.on('response', (response) => {
        // Node would end a body that has no length normally, even after a reset or a timeout.
        fail = (error) => {
          if (!response.complete) response.destroy(error);
        };
        resolve(response);
      });
      request.on('close', () => reject(new Error('the connection was closed')));
    });
    const abort = (reason: Error): void => {
      fail(reason);
      request.destroy(reason);
    };
    // When the client closes, the request goes on: to fail would release its partition.
    const onSignal = (): void => {
      if (signal.reason.code === 'lease_lost') abort(signal.reason);
    };
    const timer = setTimeout(() => abort(new Error(`timed out after ${this.timeoutMs} ms`)), this.timeoutMs);
    signal.addEventListener('abort', onSignal);
    try {
      request.end(body);
      const response = await responded;
      return { status: response.statusCode ?? 0, headers: response.headers, ...(await readStart(response)) };
    } catch (error) {
      const head = receivedHead();
      if (head === null) throw error;
      return { ...head, body: Buffer.alloc(0), truncation: 'the response is malformed' };
    } finally {
      clearTimeout(timer);
      signal.removeEventListener('abort', onSignal);
    }
  }

  close(): void {
    this.#agent.destroy();
  }

  #headers(message: Message, body: Buffer): Record<string, string | undefined> {
    const now = new Date();
    const traceparent = message.headers?.['traceparent'] ?? '';
    return {
      'content-type': 'application/json',
      // Without it, a server may choose any compression.
      'accept-encoding': 'identity',
      'user-agent': 'lanemq-deliver',
      authorization: this.#authorization,
      'LaneMQ-Queue': encodeURIComponent(message.queue),
      'LaneMQ-Partition': encodeURIComponent(message.partition),
      'LaneMQ-Attempt': String(message.deliveryAttempt),
      traceparent: traceparentPattern.test(traceparent) ? traceparent : undefined,
      'webhook-id': message.id,
      'webhook-timestamp': String(Math.floor(now.getTime() / 1000)),
      'webhook-signature': this.#signer?.(message.id, now, body),
    };
  }
}

/** The parser accepts some headers that leave open where the body ends. */
function isAmbiguous({ 'transfer-encoding': coding, 'content-length': length }: IncomingHttpHeaders): boolean {
  return coding !== undefined && (length !== undefined || coding.toLowerCase() !== 'chunked');
}

async function readStart(response: IncomingMessage): Promise<Pick<EndpointResponse, 'body' | 'truncation'>> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  let truncation = isAmbiguous(response.headers) ? 'the length of the response is ambiguous' : null;
  try {
    for await (const chunk of response as AsyncIterable<Buffer>) {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes <= responseBytesMax) continue;
      truncation = `it has more than ${responseBytesMax} bytes`;
      break;
    }
  } catch {
    truncation = 'the response broke off';
  }
  return { body: Buffer.concat(chunks, Math.min(bytes, responseBytesMax)), truncation };
}
