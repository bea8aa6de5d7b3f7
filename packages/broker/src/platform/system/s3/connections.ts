/** The AWS SDK's HTTP handler, with connections that are direct, or go through the proxy that the environment names. */
import http from 'node:http';
import https from 'node:https';
import type { Socket } from 'node:net';
import { NodeHttpHandler } from '@smithy/node-http-handler';
import type { Environment } from '../../config/mod.ts';
import { ObjectStoreError } from '../../ports/mod.ts';
import { type ProxyRoute, proxyRoute } from '../proxy/proxy-route.ts';
import { foreignResponse, isWebPage } from './failures.ts';

type Handle = NodeHttpHandler['handle'];

/** S3 closes a connection after about 20 idle seconds. */
const idleMs = 15_000;

/** The connections to one origin. Callers have their own timers for requests. */
export class Connections {
  readonly #route: ProxyRoute | null;
  readonly #agent: http.Agent;
  readonly #handler: NodeHttpHandler;

  constructor(origin: string, environment: Environment, keepAlive: boolean, connectMs: number) {
    try {
      this.#route = proxyRoute(new URL(origin), environment);
    } catch (error) {
      throw new ObjectStoreError('refused', (error as Error).message);
    }
    const agent = new (origin.startsWith('https:') ? https : http).Agent({ keepAlive, timeout: idleMs });
    this.#agent = agent;
    this.#handler = new NodeHttpHandler({ httpAgent: agent, httpsAgent: agent });
    const route = this.#route;
    if (route === null) return;
    const createConnection = (_: unknown, done: (error: Error | null, socket?: Socket) => void): void => {
      route.connect(connectMs).then((socket) => done(null, socket), done);
    };
    Object.assign(agent, { createConnection });
  }

  readonly handle: Handle = async (request, options) => {
    const routed = Object.assign(request.clone(), {
      path: (this.#route?.pathPrefix ?? '') + request.path,
      headers: { ...request.headers, ...this.#route?.headers },
    });
    const { response } = await this.#handler.handle(routed, options);
    const { statusCode, headers } = response;
    // The SDK would take either for a success.
    if (statusCode < 200 || (statusCode < 300 && statusCode !== 204 && isWebPage(headers))) {
      response.body.destroy();
      throw new Error(foreignResponse(statusCode, headers).text);
    }
    return { response };
  };

  /** The next request gets a new connection, which usually reaches another server. */
  dropIdle(): void {
    for (const socket of Object.values(this.#agent.freeSockets).flat()) socket?.destroy();
  }

  close(): void {
    this.#agent.destroy();
  }
}

/** For the SDK's requests to STS and single sign-on, which would otherwise ignore proxies and have no timeout. */
export function credentialRequests(environment: Environment, stallMs: number): { readonly handle: Handle } {
  return {
    handle(request) {
      const origin = `${request.protocol}//${request.hostname}${request.port === undefined ? '' : `:${request.port}`}`;
      const connections = new Connections(origin, environment, false, stallMs);
      return connections.handle(request, { abortSignal: AbortSignal.timeout(4 * stallMs) });
    },
  };
}
