/** Options of a client. */

import { parseJson } from '@lanemq/protocol';
import { readArgument } from './arguments/read-argument.ts';
import { LaneClientOptionsShape } from './arguments/signatures.ts';
import { CLIENT_DEFAULTS } from './defaults.ts';
import { LaneError } from './errors.ts';
import type { Logger } from './log.ts';
import type { TracingApi } from './tracing.ts';
import type { TokenFunction } from './transport/bearer-token.ts';
import type { LoadBalancingStrategy } from './transport/endpoints.ts';

/** How calls are repeated after status 429. */
export interface Retry429Options {
  /** Tries in all. Default 10, or `Infinity`; a waiting pop has no limit unless one is set. */
  readonly maxAttempts?: number;
  /** First pause in milliseconds when the broker names none; doubles each time. Default 500. */
  readonly baseMs?: number;
  /** Longest pause in milliseconds, or `Infinity`. Default 30,000. */
  readonly capMs?: number;
}

/** Options of a {@link LaneClient}. */
export interface LaneClientOptions {
  /**
   * Base address of the broker, such as `http://127.0.0.1:6632`, or several with commas between them, as a variable holds
   * them. This or `urls` is required.
   */
  readonly url?: string;
  /** Several addresses of one broker; see `loadBalancingStrategy`. */
  readonly urls?: readonly string[];
  /** Time limit of a request in milliseconds; a waiting pop gets its waiting time plus 5,000. Default 30,000. */
  readonly timeoutMillis?: number;
  /**
   * Tries of a call after broken connections, missed deadlines and 5xx; each try goes over all addresses. Default: as
   * many as begin within half a minute of the first pause, and at least 3, so that a call outlasts a restart of the
   * broker. (`Queen`: 3.)
   */
  readonly retryAttempts?: number;
  /**
   * Pause in milliseconds before the second try; doubles up to 30,000. Without `retryAttempts` the limit is 5,000, or
   * 2,000 while a cluster has no leader. Within that limit, jitter adds up to 20%. Default 1,000.
   */
  readonly retryDelayMillis?: number;
  /** How calls are repeated after status 429. */
  readonly retry429?: Retry429Options;
  /**
   * How the address of a request is chosen. `affinity`: pushes, pops and acks go to the broker that leads their shard,
   * and other requests about one queue, partition and group to one address; `round-robin`: in turn; `session`: one
   * address, drawn at random, as long as it works. Default `affinity`.
   */
  readonly loadBalancingStrategy?: LoadBalancingStrategy;
  /** Places of each address on the ring of the strategy `affinity`. Default 128. */
  readonly affinityHashRing?: number;
  /** Go to the next address when one does not answer or answers 5xx. Default true. */
  readonly enableFailover?: boolean;
  /** Milliseconds until an address that failed is asked for its health. Default 5,000. */
  readonly healthRetryAfterMillis?: number;
  /**
   * Token sent as `Authorization: Bearer …`, or a function that gives one. The function is called for the first request, and
   * again whenever the broker refuses the token (401); the request is then sent again. Default none.
   */
  readonly bearerToken?: string | TokenFunction | null;
  /** Headers sent with every request. */
  readonly headers?: Readonly<Record<string, string>> | ReadonlyMap<string, string> | Headers;
  /**
   * `Host` header; connections still go to the given addresses. Not available in browsers. Default
   * none.
   */
  readonly hostHeader?: string | null;
  /**
   * Stop consumers on SIGINT and SIGTERM, and close the client when the process ends; producers work until then. Code that awaited a consumer then has 5 s to end
   * the program. A program with a handler of its own for the signal ends when it wants to. Default true.
   */
  readonly handleSignals?: boolean;
  /**
   * Time in milliseconds that running handlers and earlier writes have to end when the client closes. A handler's `signal` fires when a fifth of it is left.
   * Default 25,000, within the 30 s after which Kubernetes kills a process.
   */
  readonly closeTimeoutMillis?: number;
  /**
   * Receives events that no call reports: a handler that threw, a lost lease, a dead letter, an unreachable address.
   * Null: no log. Default: the console, at most 5 lines of a kind in 10 s. (`Queen`: null is the default, and means the
   * console when the variable `QUEEN_CLIENT_LOG` is `true`, else no log.)
   */
  readonly logger?: Logger | null;
  /** Pass objects to the logger instead of text. Default false. */
  readonly structuredLogs?: boolean;
  /**
   * Reads the JSON of responses. Default: as `JSON.parse`, but an integer beyond `Number.MAX_SAFE_INTEGER` becomes a `bigint`.
   * (`Queen`: `JSON.parse`.)
   */
  readonly parse?: (json: string) => unknown;
  /**
   * The module `@opentelemetry/api`, or an object with the same functions: pushes and handlers become spans, and a
   * handler's span is linked with the push through the message's headers. Default: no spans, no cost.
   */
  readonly tracing?: TracingApi | null;
}

/** A base address, several (a list, or a text with commas), or all options. */
export type LaneClientConfig = string | readonly string[] | LaneClientOptions;

/** Client options with all defaults filled in. */
export interface ClientSettings {
  /** Without credentials, so they are safe to log. */
  readonly urls: readonly string[];
  /** By URL: the `Authorization` header for the credentials that it had. */
  readonly basicAuth: ReadonlyMap<string, string | undefined>;
  readonly given: LaneClientOptions;
  readonly timeoutMillis: number;
  /** null: not set. */
  readonly retryAttempts: number | null;
  readonly retryDelayMillis: number;
  readonly retry429: Retry429Options;
  readonly strategy: LoadBalancingStrategy;
  readonly hashRing: number;
  readonly enableFailover: boolean;
  readonly healthRetryAfterMillis: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly bearerToken: string | TokenFunction | null;
  /** True when `headers` contain `Host`. */
  readonly setsHost: boolean;
  readonly handleSignals: boolean;
  readonly closeTimeoutMillis: number;
  /** undefined: the default logger; null: see {@link LaneClientOptions.logger}. */
  readonly logger: Logger | null | undefined;
  readonly structuredLogs: boolean;
  readonly parse: (json: string) => unknown;
  readonly tracing: TracingApi | null;
}

export function optionsOf(config: LaneClientConfig): LaneClientOptions {
  const shape = { or: 'string', list: 'string', ...(LaneClientOptionsShape as object) };
  const read = readArgument('the client', 'options', config, shape) ?? {};
  return typeof read === 'string' ? { url: read } : isList(read) ? { urls: read } : read;
}

/** @throws LaneError `bad_argument` when an option is out of its bounds. */
export function readClientConfig(config: LaneClientConfig, parse = parseJson): ClientSettings {
  const options = optionsOf(config);
  const urls = (options.urls ?? [options.url ?? '']).flatMap((text) =>
    addressesIn(text).map((url) => checkedAddress(url, text)),
  );
  if (urls.length === 0) throw refused('url is missing: give the base address of the broker');
  const defaults = CLIENT_DEFAULTS;
  return {
    urls: urls.map(baseAddress),
    basicAuth: new Map(urls.map((url) => [baseAddress(url), basicAuthOf(new URL(url))])),
    given: options,
    timeoutMillis: atLeast('timeoutMillis', options.timeoutMillis ?? defaults.timeoutMillis, 1),
    retryAttempts: options.retryAttempts === undefined ? null : atLeast('retryAttempts', options.retryAttempts, 1),
    retryDelayMillis: atLeast('retryDelayMillis', options.retryDelayMillis ?? defaults.retryDelayMillis, 0),
    retry429: options.retry429 ?? {},
    strategy: options.loadBalancingStrategy ?? 'affinity',
    hashRing: atLeast('affinityHashRing', options.affinityHashRing ?? defaults.affinityHashRing, 1),
    enableFailover: options.enableFailover ?? defaults.enableFailover,
    healthRetryAfterMillis: atLeast(
      'healthRetryAfterMillis',
      options.healthRetryAfterMillis ?? defaults.healthRetryAfterMillis,
      0,
    ),
    headers: headersOf(options),
    bearerToken: options.bearerToken ?? null,
    setsHost: options.hostHeader != null,
    handleSignals: options.handleSignals ?? defaults.handleSignals,
    closeTimeoutMillis: atLeast('closeTimeoutMillis', options.closeTimeoutMillis ?? defaults.closeTimeoutMillis, 0),
    logger: options.logger,
    structuredLogs: options.structuredLogs ?? false,
    parse: options.parse ?? parse,
    tracing: options.tracing ?? null,
  };
}

/** A number of at least `min`. @throws LaneError `bad_argument`. */
export function atLeast(name: string, value: number, min: number): number {
  if (Number.isFinite(value) && value >= min) return value;
  throw refused(`${name} must be a number of at least ${min}, got ${value}`);
}

function headersOf({ headers, hostHeader }: LaneClientOptions): Record<string, string> {
  return {
    ...(headers as Record<string, string>),
    ...(hostHeader == null ? {} : { host: hostHeader }),
  };
}

/** The addresses in a text with commas between them. */
function addressesIn(text: string): string[] {
  return text
    .split(',')
    .map((url) => url.trim())
    .filter((url) => url !== '');
}

/** Errors mask `list` as a whole, because a password may contain a comma. */
function checkedAddress(url: string, list: string): string {
  const shown = list.includes('@') ? list.replace(/^(\w+:\/\/)?.*@/s, '$1***@') : url;
  if (!/^https?:\/\//.test(url)) throw refused(`url must begin with http:// or https://, got "${shown}"`);
  if (!URL.canParse(url) || /[?#].*@/.test(url))
    throw refused(`url must be an address such as http://127.0.0.1:6632, got "${shown}"`);
  return url;
}

function baseAddress(url: string): string {
  return url.replace(/^(https?:\/\/)[^/]*@/, '$1').replace(/\/+$/, '');
}

function basicAuthOf({ username, password }: URL): string | undefined {
  if (username === '' && password === '') return undefined;
  const byteOf = (_: string, hex: string) => String.fromCharCode(Number.parseInt(hex, 16));
  return `Basic ${btoa(`${username}:${password}`.replace(/%([0-9a-f]{2})/gi, byteOf))}`;
}

function isList(config: LaneClientConfig): config is readonly string[] {
  return Array.isArray(config);
}

function refused(message: string): LaneError {
  return new LaneError({ code: 'bad_argument', message });
}
