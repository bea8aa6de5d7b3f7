/** Sends the AWS SDK's requests to STS and single sign-on. Its own handler ignores proxies and has no timeout. */
import { Readable } from 'node:stream';
import type { Environment } from '../../config/mod.ts';
import { Connections } from './connections.ts';
import { exchange } from './exchange.ts';
import { queryText } from './listing.ts';

interface SdkRequest {
  readonly protocol: string;
  readonly hostname: string;
  readonly port?: number;
  readonly path: string;
  readonly query?: Record<string, string>;
  readonly method: 'GET' | 'POST';
  readonly headers: Record<string, string>;
  readonly body?: string | Uint8Array;
}

export interface RequestHandler {
  handle(request: SdkRequest): Promise<object>;
}

export function requestHandlerOf(environment: Environment, stallMs: number): RequestHandler {
  return {
    async handle({ protocol, hostname, port, path, query = {}, method, headers, body }) {
      const origin = `${protocol}//${hostname}${port === undefined ? '' : `:${port}`}`;
      const connections = new Connections(origin, environment, false, stallMs);
      const chunks: Buffer[] = [];
      const keep = (chunk: Buffer): boolean => {
        chunks.push(Buffer.from(chunk));
        return true;
      };
      try {
        const response = await exchange(connections, {
          method,
          path: path + queryText(query),
          headers,
          body: body ? Readable.from([Buffer.from(body)]) : null,
          sinkFor: () => keep,
          stallMs: 2 * stallMs,
          limitMs: 4 * stallMs,
          signal: new AbortController().signal,
        });
        return { response: { statusCode: response.status, headers: response.headers, body: Readable.from(chunks) } };
      } finally {
        connections.close();
      }
    },
  };
}
