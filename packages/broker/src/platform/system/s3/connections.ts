/**
 * The connections to one origin: direct, or through the proxy that the environment names. They use `node:http`, because
 * undici takes a 100 Continue that it has not asked for as an error.
 */
import http from 'node:http';
import https from 'node:https';
import type { Socket } from 'node:net';
import type { Environment } from '../../config/mod.ts';
import { ObjectStoreError } from '../../ports/mod.ts';
import { type ProxyRoute, proxyRoute } from '../proxy/proxy-route.ts';

/** S3 closes a connection after about 20 idle seconds. */
const idleMs = 15_000;

export class Connections {
  readonly #origin: string;
  readonly #route: ProxyRoute | null;
  readonly #agent: http.Agent;

  /** Without `keepAlive`, each request gets a new connection. Callers have their own timers for requests. */
  constructor(origin: string, environment: Environment, keepAlive: boolean, connectMs: number) {
    this.#origin = origin;
    try {
      this.#route = proxyRoute(new URL(origin), environment);
    } catch (error) {
      throw new ObjectStoreError('refused', (error as Error).message);
    }
    this.#agent = new (origin.startsWith('https:') ? https : http).Agent({ keepAlive, timeout: idleMs });
    const route = this.#route;
    if (route === null) return;
    const createConnection = (_: unknown, done: (error: Error | null, socket?: Socket) => void): void => {
      route.connect(connectMs).then((socket) => done(null, socket), done);
    };
    Object.assign(this.#agent, { createConnection });
  }

  request(method: string, path: string, headers: Readonly<Record<string, string>>): http.ClientRequest {
    // The agent decides about TLS.
    return http.request(this.#origin, {
      agent: this.#agent,
      method,
      path: (this.#route?.pathPrefix ?? '') + path,
      headers: { ...headers, ...this.#route?.headers },
    });
  }

  close(): void {
    this.#agent.destroy();
  }
}
