/** Sends signed requests to an S3-compatible server, and repeats those that fail. */
import { setMaxListeners } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import type { Environment, TierUrl } from '../../config/mod.ts';
import { ObjectStoreError } from '../../ports/mod.ts';
import { Connections } from './connections.ts';
import { type CredentialSource, type Credentials, credentialSource } from './credentials.ts';
import { type Exchange, exchange, type S3Response } from './exchange.ts';
import { type Failure, failureOfConnection, failureOfResponse, printable } from './failures.ts';
import { Signer } from './signer.ts';
import { SourceError } from './upload.ts';

export interface S3Limits {
  /** Per call, not counting one repetition each for a corrected region, clock and credentials. */
  readonly attempts: number;
  /** The longest pause before the second attempt. It doubles with each further one. */
  readonly backoffMs: number;
  /** Silence that ends an attempt. A PUT gets three times as long, plus a second per 16 MiB. */
  readonly stallMs: number;
  /** Least silence after which a first GET is given up for one on a new connection. It triples with each attempt. */
  readonly slowMs: number;
  /** For a whole GET or DELETE, plus a second per further MiB. */
  readonly deadlineMs: number;
  /** Further GETs wait their turn. */
  readonly parallelGets: number;
  /** The age at which a credentials file is read again. */
  readonly rereadMs: number;
}

export interface S3Options {
  readonly url: string;
  readonly credentialsFile: string | null;
  readonly environment: Environment;
  /** The KMS key that encrypts new objects; by default, the bucket's setting applies. */
  readonly kmsKey?: string;
  log(level: 'info' | 'warn' | 'error', text: string): void;
  readonly limits?: Partial<S3Limits>;
}

export interface Call extends Pick<Exchange, 'method' | 'path' | 'headers'> {
  readonly permission: string;
  /** On the clock of `performance.now`. */
  readonly deadline: number;
  readonly body?: () => AsyncIterable<Uint8Array>;
  readonly sinkFor?: Exchange['sinkFor'];
  /** Silence that ends an attempt; they count from 1. */
  stallMs(attempt: number): number;
  /** Judges a 2xx response, which took `tookMs`. */
  check(response: S3Response, tookMs: number): Failure | null;
}

type Correction = 'region' | 'clock' | 'credentials';

const defaultLimits: S3Limits = {
  attempts: 5,
  backoffMs: 200,
  stallMs: 5000,
  slowMs: 500,
  deadlineMs: 15_000,
  parallelGets: 16,
  rereadMs: 1000,
};
const retryAfterMsMax = 5000;

export class S3Client {
  readonly limits: S3Limits;
  readonly credentials: CredentialSource;
  readonly #url: TierUrl;
  readonly #pooled: Connections;
  /** For repeated reads: a new connection usually reaches another server. */
  readonly #fresh: Connections;
  readonly #signer: Signer;
  readonly #closing = new AbortController();

  constructor(url: TierUrl, { credentialsFile, environment, limits, log }: S3Options) {
    this.#url = url;
    this.limits = { ...defaultLimits, ...limits };
    this.#pooled = new Connections(url.origin, environment, true, this.limits.stallMs);
    this.#fresh = new Connections(url.origin, environment, false, this.limits.stallMs);
    this.#signer = new Signer(url, environment, log);
    this.credentials = credentialSource(
      credentialsFile,
      environment,
      this.limits.rereadMs,
      log,
      this.#signer.region,
      this.limits.stallMs,
    );
    setMaxListeners(0, this.#closing.signal);
  }

  /** Aborted by `close`. */
  get signal(): AbortSignal {
    return this.#closing.signal;
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#pooled.close();
    this.#fresh.close();
  }

  async call(call: Call): Promise<void> {
    const { method, path, deadline } = call;
    const { attempts, backoffMs } = this.limits;
    const corrections = new Set<Correction>();
    for (let attempt = 1; ;) {
      const credentials = await this.credentials.current();
      const failure = await this.#attempt(call, attempt, credentials);
      if (failure === null || (method === 'DELETE' && failure.fault === 'missing')) return;
      if (await this.#correct(failure, credentials, corrections)) continue;
      const backoff = backoffMs * 2 ** (attempt - 1) * (0.5 + Math.random() / 2);
      const pauseMs = Math.max(backoff, Math.min(failure.retryAfterMs ?? 0, retryAfterMsMax));
      if (failure.fault !== 'unavailable' || attempt >= attempts || performance.now() + pauseMs >= deadline) {
        const outcome = attempt > 1 ? `failed after ${attempt} attempts` : 'failed';
        const cause = printable(failure.text, credentials);
        throw new ObjectStoreError(failure.fault, `${method} ${this.#url.origin}${path} ${outcome}: ${cause}`);
      }
      await delay(pauseMs, undefined, { signal: this.signal });
      attempt++;
    }
  }

  async #attempt(call: Call, attempt: number, credentials: Credentials): Promise<Failure | null> {
    const { method, path, permission, sinkFor } = call;
    const { signal } = this;
    const startMs = performance.now();
    const limitMs = call.deadline - startMs;
    if (limitMs <= 0) return { fault: 'unavailable', text: 'timed out' };
    const { region, clockOffsetMs } = this.#signer;
    const headers = this.#signer.sign(method, path, call.headers, credentials);
    const request = { method, path, headers, body: call.body?.() ?? null, sinkFor };
    let response: S3Response;
    try {
      const connections = attempt > 1 && method === 'GET' ? this.#fresh : this.#pooled;
      response = await exchange(connections, { ...request, stallMs: call.stallMs(attempt), limitMs, signal });
    } catch (error) {
      if (signal.aborted || error instanceof SourceError) throw error;
      return failureOfConnection(error);
    }
    if (response.status < 300) return call.check(response, performance.now() - startMs);
    const nowMs = Date.now() + clockOffsetMs;
    return failureOfResponse(response, { method, permission, url: this.#url, region, nowMs });
  }

  /** Applies a correction that this call has not tried yet. Returns false if there is none. */
  async #correct(failure: Failure, used: Credentials, tried: Set<Correction>): Promise<boolean> {
    if (failure.region !== undefined && !tried.has('region')) {
      tried.add('region');
      this.#signer.adoptRegion(failure.region);
    } else if (failure.serverTimeMs !== undefined && !tried.has('clock')) {
      tried.add('clock');
      this.#signer.adoptTime(failure.serverTimeMs);
    } else if (failure.isAboutCredentials && !tried.has('credentials')) {
      tried.add('credentials');
      return (await this.credentials.reread()) !== used;
    } else return false;
    return true;
  }
}
