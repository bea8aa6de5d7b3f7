/** Credentials for connections to the other brokers, and the reason why each broker cannot be reached. */
import type { SecureContextOptions } from 'node:tls';
import type { NodeFacts } from '../../../engine/mod.ts';

type Peer = Pick<NodeFacts, 'url' | 'startedAt'>;
type Log = (level: 'info' | 'warn', text: string) => void;

/** Minimum interval between two log lines about the same failure. */
const logEveryMs = 60_000;

/** Advice by the error code of Node or OpenSSL. */
const advice: readonly (readonly [RegExp, string])[] = [
  [/SELF_SIGNED|UNABLE_TO_(GET|VERIFY)|CERT_SIGNATURE/, 'its certificate is not trusted: check --tls-peer-ca'],
  [/ALTNAME/, 'its certificate must name the host of its --advertise URL'],
  [
    /ALERT_.*(CERTIFICATE|UNKNOWN_CA)/,
    'it requires a client certificate from its --tls-client-ca: check --tls-peer-cert',
  ],
  [/EPROTO|WRONG_VERSION/, 'check that it serves TLS at its --advertise URL'],
];

function causeOf(url: string, { code = '', message }: NodeJS.ErrnoException): string {
  // The message is empty when several addresses of a host have failed.
  const text = /SSL routines:[^:]*:([^:]+)/.exec(message)?.[1] ?? (message.trim() || code);
  // Node closes the connection without a TLS alert in both cases.
  if (code === 'ECONNRESET')
    return url.startsWith('https:')
      ? `${text}; if it is running, its log says whether it rejects this broker's client certificate`
      : `${text}; if it serves TLS, its --advertise URL must start with https://`;
  const hint = advice.find(([pattern]) => pattern.test(code))?.[1];
  return hint === undefined ? text : `${text}; ${hint}`;
}

export class Peers {
  /** Secret of the cluster. */
  readonly token: string;
  /** Current CAs and client certificate. */
  readonly tls: () => SecureContextOptions;
  readonly #log: Log;
  readonly #failures = new Map<string, { cause: string; readonly loggedMs: Map<string, number> }>();
  readonly #startedAt = new Map<string, number>();

  constructor(token: string, tls: () => SecureContextOptions, log: Log) {
    this.token = token;
    this.tls = tls;
    this.#log = log;
  }

  failed(url: string, error: Error): void {
    const cause = causeOf(url, error);
    const loggedMs = this.#failures.get(url)?.loggedMs ?? new Map<string, number>();
    this.#failures.set(url, { cause, loggedMs });
    const nowMs = performance.now();
    if (nowMs - (loggedMs.get(cause) ?? -logEveryMs) < logEveryMs) return;
    loggedMs.set(cause, nowMs);
    this.#log('warn', `cannot reach the broker at ${url}: ${cause}`);
  }

  responded(url: string, acceptsToken: boolean): void {
    if (!acceptsToken) this.failed(url, new Error('it has a different cluster secret: check --cluster-token-file'));
    else if (this.#failures.delete(url)) this.#log('info', `the broker at ${url} is reachable again`);
  }

  /** Forgets a failure that dates from before the broker's restart. */
  observe({ url, startedAt }: Peer): void {
    if (startedAt === undefined || startedAt <= (this.#startedAt.get(url) ?? 0)) return;
    this.#failures.delete(url);
    this.#startedAt.set(url, startedAt);
  }

  get failedUrls(): string[] {
    return [...this.#failures.keys()];
  }

  failureOf(url: string): string | undefined {
    return this.#failures.get(url)?.cause;
  }
}
