/** The connections to one origin: direct, or through the proxy in `HTTPS_PROXY`. */
import { Agent, type Dispatcher, ProxyAgent } from 'undici';
import type { Environment } from '../../config/mod.ts';
import { ObjectStoreError } from '../../ports/mod.ts';

/** As in curl, an entry of `NO_PROXY` also matches its subdomains. */
function proxyOf({ protocol, hostname, port }: URL, environment: Environment): string | null {
  const variable = (name: string): string => (environment[name.toLowerCase()] || environment[name] || '').trim();
  const proxy = variable('HTTPS_PROXY');
  const isExempt = variable('NO_PROXY')
    .toLowerCase()
    .split(/[\s,]+/)
    .map((entry) => entry.replace(/^\*?\./, ''))
    .some(
      (entry) =>
        entry === '*' || [hostname, `${hostname}:${port || 443}`].some((host) => `.${host}`.endsWith(`.${entry}`)),
    );
  if (protocol !== 'https:' || proxy === '' || isExempt) return null;
  const url = proxy.includes('://') ? proxy : `http://${proxy}`;
  // The value may contain a password.
  if (/^https?:/i.test(url) && URL.canParse(url)) return url;
  throw new ObjectStoreError('refused', 'HTTPS_PROXY must be a URL that starts with http:// or https://');
}

/** Without `keepsAlive`, each request gets a new connection. Callers have their own timers. */
export function dispatcherFor(origin: string, environment: Environment, keepsAlive: boolean): Dispatcher {
  // S3 closes a connection after about 20 idle seconds.
  const options = { headersTimeout: 0, bodyTimeout: 0, keepAliveTimeout: 15_000, pipelining: keepsAlive ? 1 : 0 };
  const uri = proxyOf(new URL(origin), environment);
  return uri === null ? new Agent(options) : new ProxyAgent({ ...options, uri });
}
