/** Which proxy the environment names for a URL, by the rules of curl. */
import { BlockList, isIP } from 'node:net';
import type { Environment } from '../../config/mod.ts';

export interface ProxyServer {
  /** The variable that names it. */
  readonly variable: string;
  readonly usesTls: boolean;
  readonly host: string;
  /** To be tried in this order. */
  readonly ports: readonly number[];
  /** Its credentials, if it has any. */
  readonly headers: Readonly<Record<string, string>>;
}

export const withoutBrackets = (host: string): string => host.replace(/^\[(.*)\]$/, '$1');
export const portOf = ({ port, protocol }: URL): number => Number(port || (protocol === 'https:' ? 443 : 80));

function isInRange(address: string, range: string): boolean {
  const [, network = '', bits] = /^([^/]+)(?:\/(\d+))?$/.exec(range) ?? [];
  const version = isIP(address);
  const [family, bitsMax] = version === 4 ? (['ipv4', 32] as const) : (['ipv6', 128] as const);
  if (isIP(withoutBrackets(network)) !== version || Number(bits) > bitsMax) return false;
  const list = new BlockList();
  list.addSubnet(withoutBrackets(network), Number(bits ?? bitsMax), family);
  return list.check(address, family);
}

/** Names are not resolved. Beyond curl, an entry may start with `*.` and end with a port. */
function isExempt(url: URL, list: string): boolean {
  const host = withoutBrackets(url.hostname).replace(/\.$/, '');
  const ownPort = new RegExp(`^([^:]+|\\[.+\\]):${portOf(url)}$`);
  return list
    .toLowerCase()
    .split(/[\s,]+/)
    .map((entry) => entry.replace(ownPort, '$1'))
    .some((entry) => {
      if (entry === '*') return true;
      return isIP(host) === 0 ? `.${host}`.endsWith(`.${entry.replace(/^\*?\.|\.$/g, '')}`) : isInRange(host, entry);
    });
}

/** Null: connect directly. @throws TypeError, which does not quote the value, since it may contain a password. */
export function proxyFor(url: URL, environment: Environment): ProxyServer | null {
  const textOf = (name: string): string => environment[name]?.trim() ?? '';
  // A CGI server sets HTTP_PROXY from a request header, so it counts only in lower case.
  const names = url.protocol === 'https:' ? ['https_proxy', 'HTTPS_PROXY'] : ['http_proxy'];
  const variable = [...names, 'all_proxy', 'ALL_PROXY'].find((name) => textOf(name) !== '');
  if (variable === undefined || isExempt(url, textOf('no_proxy') || textOf('NO_PROXY'))) return null;
  const text = textOf(variable).includes('://') ? textOf(variable) : `http://${textOf(variable)}`;
  if (!/^https?:/i.test(text) || !URL.canParse(text)) {
    throw new TypeError(`${variable} must be an http:// or https:// URL, or NO_PROXY must list ${url.hostname}`);
  }
  const proxy = new URL(text);
  const { protocol, hostname, username, password } = proxy;
  const usesTls = protocol === 'https:';
  const credentials = btoa(
    `${username}:${password}`.replace(/%([\da-f]{2})/gi, (_, hex) => String.fromCharCode(Number(`0x${hex}`))),
  );
  return {
    variable,
    usesTls,
    host: withoutBrackets(hostname),
    // The default is 1080 in curl, and 80 in most other programs.
    ports: usesTls || proxy.port !== '' || /:80(\/|$)/.test(text) ? [portOf(proxy)] : [1080, 80],
    headers: username + password === '' ? {} : { 'proxy-authorization': `Basic ${credentials}` },
  };
}
