/**
 * Makes calls with the AWS SDK, and repeats those that fail. The SDK's own retries are off, because they cover neither
 * a streamed upload nor a download that breaks off or stalls.
 */
import { setMaxListeners } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { S3Client as Sdk } from '@aws-sdk/client-s3';
import type { Environment, TierUrl } from '../../config/mod.ts';
import { ObjectStoreError } from '../../ports/mod.ts';
import { Connections } from './connections.ts';
import { type CredentialSource, type Credentials, credentialSource, type StoreLog } from './credentials.ts';
import { type Failure, failureOf, type Method, printable, regionPattern } from './failures.ts';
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

export interface Attempt {
  /** As the `Bucket` of a command, it takes the URL to which the key is appended. */
  readonly sdk: Sdk;
  /** Once it has aborted, the attempt must not touch the caller's file or buffer. */
  readonly abortSignal: AbortSignal;
  /** To be called for each chunk that is sent or received. */
  noteProgress(): void;
}

export interface Call {
  readonly method: Method;
  /** For messages. */
  readonly url: string;
  readonly permission: string;
  /** On the clock of `performance.now`. */
  readonly deadline: number;
  /** Silence that ends an attempt; they count from 1. */
  stallMs(attempt: number): number;
  /** Sends the command, and judges its output. */
  run(attempt: Attempt): Promise<Failure | null>;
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
const ignore = (): void => {};

export class S3Client {
  readonly limits: S3Limits;
  readonly credentials: CredentialSource;
  readonly #url: TierUrl;
  readonly #log: StoreLog;
  readonly #connections: Connections;
  readonly #closing = new AbortController();
  #region: string;
  #current: { readonly sdk: Sdk; readonly region: string; readonly credentials: Credentials } | null = null;
  #hasWarnedOfClock = false;

  constructor(url: TierUrl, { credentialsFile, environment, limits, log }: S3Options) {
    this.#url = url;
    this.#log = log;
    this.limits = { ...defaultLimits, ...limits };
    const { rereadMs, stallMs } = this.limits;
    this.#connections = new Connections(url.origin, environment, true, stallMs);
    this.#region = regionOf(url, environment);
    this.credentials = credentialSource(credentialsFile, environment, rereadMs, log, this.#region, stallMs);
    setMaxListeners(0, this.#closing.signal);
  }

  /** Aborted by `close`. */
  get signal(): AbortSignal {
    return this.#closing.signal;
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#connections.close();
  }

  async call(call: Call): Promise<void> {
    const { method, url, deadline } = call;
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
        throw new ObjectStoreError(
          failure.fault,
          `${method} ${url} ${outcome}: ${printable(failure.text, credentials)}`,
        );
      }
      await delay(pauseMs, undefined, { signal: this.signal });
      if (method === 'GET') this.#connections.dropIdle();
      attempt++;
    }
  }

  async #attempt(call: Call, attempt: number, credentials: Credentials): Promise<Failure | null> {
    const { method, permission } = call;
    const [stallMs, limitMs] = [call.stallMs(attempt), call.deadline - performance.now()];
    if (limitMs <= 0) return { fault: 'unavailable', text: 'timed out' };
    this.signal.throwIfAborted();
    const [sdk, region] = [this.#sdkFor(credentials), this.#region];
    const { promise: stopped, reject: stop } = Promise.withResolvers<never>();
    const stall = setTimeout(() => stop(new Error(`timed out after ${Math.round(stallMs)} ms of silence`)), stallMs);
    const limit = Number.isFinite(limitMs) ? setTimeout(() => stop(new Error('timed out')), limitMs) : undefined;
    this.signal.addEventListener('abort', stop);
    const request = new AbortController();
    let failure: Failure | null | undefined;
    try {
      const noteProgress = (): void => void stall.refresh();
      failure = await Promise.race([stopped, call.run({ sdk, abortSignal: request.signal, noteProgress })]);
    } catch (error) {
      if (this.signal.aborted || error instanceof SourceError) throw error;
      failure = failureOf(error, { method, permission, url: this.#url, region });
    } finally {
      clearTimeout(stall);
      clearTimeout(limit);
      this.signal.removeEventListener('abort', stop);
      // A refusal can come before the end of an upload.
      if (failure !== null) request.abort();
    }
    return failure;
  }

  /** An SDK client keeps its region and credentials, so it is replaced when they change. */
  #sdkFor(credentials: Credentials): Sdk {
    const [region, current] = [this.#region, this.#current];
    if (current?.credentials === credentials && current.region === region) return current.sdk;
    if (!regionPattern.test(region)) {
      throw new ObjectStoreError('refused', 'AWS_REGION or AWS_DEFAULT_REGION must be a region, such as eu-west-1');
    }
    const sdk = new Sdk({
      region,
      credentials: { ...credentials },
      systemClockOffset: current?.sdk.config.systemClockOffset ?? 0,
      requestHandler: { handle: this.#connections.handle },
      maxAttempts: 1,
      // The URL alone says where requests go, whatever the SDK's own variables and files say.
      bucketEndpoint: true,
      endpoint: this.#url.origin,
      useFipsEndpoint: false,
      useDualstackEndpoint: false,
      // In the mode `auto`, the SDK would ask the instance metadata service.
      defaultsMode: 'legacy',
      // Many stores refuse the newer checksums, and every one checks Content-MD5.
      requestChecksumCalculation: 'WHEN_REQUIRED',
      responseChecksumValidation: 'WHEN_REQUIRED',
      expectContinueHeader: false,
      // Without a logger, the SDK writes some failures to the console.
      logger: { debug: ignore, info: ignore, warn: ignore, error: ignore },
    });
    this.#current = { sdk, region, credentials };
    return sdk;
  }

  /** Applies a correction that this call has not tried yet. Returns false if there is none. */
  async #correct(failure: Failure, used: Credentials, tried: Set<Correction>): Promise<boolean> {
    if (failure.region !== undefined && !tried.has('region')) {
      tried.add('region');
      this.#adoptRegion(failure.region);
    } else if (failure.isAboutClock && !tried.has('clock')) {
      tried.add('clock');
      this.#warnOfClock();
    } else if (failure.isAboutCredentials && !tried.has('credentials')) {
      tried.add('credentials');
      return (await this.credentials.reread()) !== used;
    } else return false;
    return true;
  }

  #adoptRegion(region: string): void {
    if (region === this.#region) return;
    this.#log('warn', `${this.#url.location} is in region ${region}, not ${this.#region}; set AWS_REGION=${region}`);
    this.#region = region;
  }

  /** The SDK has already adopted the server's time. */
  #warnOfClock(): void {
    if (this.#hasWarnedOfClock) return;
    this.#hasWarnedOfClock = true;
    const offsetMs = this.#current?.sdk.config.systemClockOffset ?? 0;
    const skew = `${Math.round(Math.abs(offsetMs) / 1000)} s ${offsetMs > 0 ? 'behind' : 'ahead of'} ${this.#url.origin}`;
    this.#log('warn', `the clock of this machine is ${skew}; requests are signed with the server's time`);
  }
}

export const regionOf = (url: TierUrl, environment: Environment): string =>
  environment['AWS_REGION']?.trim() || environment['AWS_DEFAULT_REGION']?.trim() || url.region || 'us-east-1';
