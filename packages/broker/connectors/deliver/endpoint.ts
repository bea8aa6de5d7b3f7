/** The request for a message. Its connections are its own, so the broker's client certificate is never presented here. */
import { unescape as percentDecode } from 'node:querystring';
import type { Message } from '@lanemq/client';
import { Pool } from 'undici';
import type { Signer } from './signer.ts';

export interface EndpointOptions {
  readonly url: string;
  /** Null: requests are not signed. */
  readonly signer: Signer | null;
  /** For a whole request, from connecting to the end of the response. */
  readonly timeoutMs: number;
}

export interface EndpointResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  /** The first 64 KiB and one byte if there is more, or what arrived before the body broke off. */
  readonly body: Buffer;
}

const responseBytesMax = 64 * 1024;
const traceparentPattern = /^[\da-f]{2}-[\da-f]{32}-[\da-f]{16}-[\da-f]{2}$/;

export class Endpoint {
  readonly #options: EndpointOptions;
  readonly #pool: Pool;
  readonly #path: string;
  readonly #authorization: string | undefined;

  /** @throws TypeError for a malformed URL, without quoting it. */
  constructor(options: EndpointOptions) {
    if (!/^https?:\/\//i.test(options.url) || !URL.canParse(options.url)) {
      throw new TypeError('the endpoint must be an http:// or https:// URL');
    }
    const { origin, pathname, search, username, password } = new URL(options.url);
    const credentials = Buffer.from(percentDecode(`${username}:${password}`)).toString('base64');
    this.#options = options;
    this.#pool = new Pool(origin, { headersTimeout: 0, bodyTimeout: 0, connect: { timeout: options.timeoutMs } });
    this.#path = pathname + search;
    this.#authorization = username + password === '' ? undefined : `Basic ${credentials}`;
  }

  /** Rejects if no status arrives. Follows no redirect. */
  async post(message: Message, signal: AbortSignal): Promise<EndpointResponse> {
    const { timeoutMs } = this.#options;
    const body = Buffer.from(message.payloadText as string);
    const request = new AbortController();
    const abort = (): void => request.abort(signal.reason);
    const timer = setTimeout(() => request.abort(new Error(`timed out after ${timeoutMs} ms`)), timeoutMs);
    signal.addEventListener('abort', abort);
    try {
      const response = await this.#pool.request({
        method: 'POST',
        path: this.#path,
        headers: this.#headers(message, body),
        body,
        signal: request.signal,
      });
      return { status: response.statusCode, headers: response.headers, body: await readStart(response.body) };
    } finally {
      clearTimeout(timer);
      signal.removeEventListener('abort', abort);
    }
  }

  close(): Promise<void> {
    return this.#pool.destroy();
  }

  #headers(message: Message, body: Buffer): Record<string, string | undefined> {
    const now = new Date();
    const traceparent = message.headers?.['traceparent'] ?? '';
    return {
      'content-type': 'application/json',
      'user-agent': 'lanemq-deliver',
      authorization: this.#authorization,
      'LaneMQ-Queue': encodeURIComponent(message.queue),
      'LaneMQ-Partition': encodeURIComponent(message.partition),
      'LaneMQ-Attempt': String(message.deliveryAttempt),
      traceparent: traceparentPattern.test(traceparent) ? traceparent : undefined,
      'webhook-id': message.id,
      'webhook-timestamp': String(Math.floor(now.getTime() / 1000)),
      'webhook-signature': this.#options.signer?.(message.id, now, body),
    };
  }
}

async function readStart(body: AsyncIterable<Buffer>): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of body) {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes > responseBytesMax) break;
    }
  } catch {
    // The status has decided the outcome.
  }
  return Buffer.concat(chunks, Math.min(bytes, responseBytesMax + 1));
}
