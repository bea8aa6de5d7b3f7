/** The connections to one origin: direct, or through the proxy that the environment names. */
import { Agent, type Dispatcher } from 'undici';
import type { Environment } from '../../config/mod.ts';
import { ObjectStoreError } from '../../ports/mod.ts';
import { type ProxyRoute, proxyRoute } from '../proxy/proxy-route.ts';

/** The `ProxyAgent` of undici reconnects without end if a proxy closes, and waits for minutes if it is silent. */
class RoutedAgent extends Agent {
  readonly #route: ProxyRoute;

  constructor(route: ProxyRoute, connectMs: number, options: Agent.Options) {
    super({
      ...options,
      connect: (_, done) => {
        route.connect(connectMs).then(
          (socket) => done(null, socket),
          (error: Error) => done(error, null),
        );
      },
    });
    this.#route = route;
  }

  override dispatch(request: Agent.DispatchOptions, handler: Dispatcher.DispatchHandlers): boolean {
    const { pathPrefix, headers } = this.#route;
    const all = { ...(request.headers as Record<string, string>), ...headers };
    return super.dispatch({ ...request, path: pathPrefix + request.path, headers: all }, handler);
  }
}

/** Without `keepsAlive`, each request gets a new connection. Callers have their own timers for requests. */
export function dispatcherFor(
  origin: string,
  environment: Environment,
  keepsAlive: boolean,
  connectMs: number,
): Dispatcher {
  // S3 closes a connection after about 20 idle seconds.
  const options = { headersTimeout: 0, bodyTimeout: 0, keepAliveTimeout: 15_000, pipelining: keepsAlive ? 1 : 0 };
  try {
    const route = proxyRoute(new URL(origin), environment);
    return route === null ? new Agent(options) : new RoutedAgent(route, connectMs, options);
  } catch (error) {
    throw new ObjectStoreError('refused', (error as Error).message);
  }
}
