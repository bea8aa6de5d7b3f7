/** The `ObjectStore` of an S3-compatible bucket. Load this file with a dynamic import, and only when it is needed. */
import { setMaxListeners } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { Pool } from 'undici';
import { type Environment, parseTierUrl, type TierUrl } from '../../config/mod.ts';
import { type ObjectStore, ObjectStoreError, type ReadableFile } from '../../ports/mod.ts';
import { type CredentialSource, type Credentials, credentialSource, type StoreLog } from './credentials.ts';
import { Download } from './download.ts';
import { type Exchange, exchange, type S3Response } from './exchange.ts';
import {
  type Failure,
  failureOfConnection,
  failureOfResponse,
  foreignResponse,
  isWebPage,
  printable,
} from './failures.ts';
import { Signer } from './signer.ts';
import { checkUpload, chunksOf, md5Of, SourceError } from './upload.ts';

export interface S3Limits {
  /** Per call, not counting one repetition each for a corrected region, clock and credentials. */
  readonly attempts: number;
  /** The longest pause before the second attempt. It doubles with each further one. */
  readonly backoffMs: number;
  /** Silence that ends an attempt. A PUT gets three times as long, plus a second per 16 MiB. */
  readonly stallMs: number;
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
  log(level: 'info' | 'warn' | 'error', text: string): void;
  readonly limits?: Partial<S3Limits>;
}

interface Call extends Pick<Exchange, 'method' | 'headers' | 'stallMs'> {
  readonly key: string;
  /** On the clock of `performance.now`. */
  readonly deadline: number;
  readonly body?: () => AsyncIterable<Uint8Array>;
  readonly sinkFor?: Exchange['sinkFor'];
  /** Judges a 2xx response. */
  check(response: S3Response): Failure | null;
}

type Correction = 'region' | 'clock' | 'credentials';

const defaultLimits: S3Limits = {
  attempts: 5,
  backoffMs: 200,
  stallMs: 5000,
  deadlineMs: 15_000,
  parallelGets: 16,
  rereadMs: 1000,
};
const mebibyte = 1024 * 1024;
const retryAfterMsMax = 5000;
const keyPattern = /^(?:[\w-][\w.-]*\/)*[\w-][\w.-]*$/;

class S3Store implements ObjectStore {
  readonly location: string;
  readonly #url: TierUrl;
  readonly #limits: S3Limits;
  readonly #log: StoreLog;
  readonly #pool: Pool;
  readonly #signer: Signer;
  readonly #credentials: CredentialSource;
  readonly #closing = new AbortController();
  readonly #waitingGets: (() => void)[] = [];
  #runningGets = 0;
  #hasWarnedOfRange = false;

  constructor(url: TierUrl, options: S3Options) {
    this.location = url.location;
    this.#url = url;
    this.#limits = { ...defaultLimits, ...options.limits };
    this.#log = (level, text) => options.log(level, text);
    // `exchange` has its own timers. S3 closes a connection after about 20 idle seconds.
    this.#pool = new Pool(url.origin, { headersTimeout: 0, bodyTimeout: 0, keepAliveTimeout: 15_000 });
    this.#signer = new Signer(url, options.environment, this.#log);
    const { credentialsFile, environment } = options;
    this.#credentials = credentialSource(credentialsFile, environment, this.#limits.rereadMs, this.#log);
    setMaxListeners(0, this.#closing.signal);
  }

  put(key: string, file: ReadableFile): Promise<void> {
    return this.#whileOpen(async () => {
      // Fails before a long file is hashed.
      await this.#credentials.current();
      const size = await file.size();
      const md5 = await md5Of(file, size, this.#closing.signal);
      await this.#call({
        method: 'PUT',
        key,
        headers: {
          'content-length': String(size),
          'content-md5': md5.toString('base64'),
          'content-type': 'application/octet-stream',
        },
        ...(size > 0 && { body: () => chunksOf(file, size) }),
        stallMs: 3 * this.#limits.stallMs + (1000 * size) / (16 * mebibyte),
        deadline: Number.POSITIVE_INFINITY,
        check: (response) => checkUpload(response, md5),
      });
    });
  }

  get(key: string, target: Uint8Array, position: number): Promise<void> {
    return this.#whileOpen(async () => {
      if (target.length === 0) return;
      const { stallMs, deadlineMs, parallelGets } = this.#limits;
      const deadline = performance.now() + deadlineMs + 1000 * Math.floor((target.length - 1) / mebibyte);
      const download = new Download(target, position, () => this.#warnOfRange());
      if (this.#runningGets < parallelGets) this.#runningGets++;
      else await new Promise<void>((resolve) => this.#waitingGets.push(resolve));
      try {
        await this.#call({
          method: 'GET',
          key,
          headers: { range: download.range },
          sinkFor: (status, headers) => download.sinkFor(status, headers),
          stallMs,
          deadline,
          check: (response) => download.check(response),
        });
      } finally {
        const next = this.#waitingGets.shift();
        if (next === undefined) this.#runningGets--;
        else next();
      }
    });
  }

  delete(key: string): Promise<void> {
    return this.#whileOpen(async () => {
      await this.#call({
        method: 'DELETE',
        key,
        headers: {},
        stallMs: this.#limits.stallMs,
        deadline: performance.now() + this.#limits.deadlineMs,
        check: (response) =>
          response.status !== 204 && isWebPage(response.headers) ? foreignResponse(response) : null,
      });
    });
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#pool.destroy();
  }

  async #whileOpen(work: () => Promise<void>): Promise<void> {
    const { signal } = this.#closing;
    try {
      signal.throwIfAborted();
      await work();
    } catch (error) {
      if (signal.aborted) throw new ObjectStoreError('unavailable', `the client of ${this.location} is closed`);
      throw error instanceof SourceError ? error.cause : error;
    }
  }

  async #call(call: Call): Promise<void> {
    const { method, key, deadline } = call;
    if (!keyPattern.test(key)) throw new ObjectStoreError('refused', `invalid object key ${JSON.stringify(key)}`);
    const { attempts, backoffMs } = this.#limits;
    const corrections = new Set<Correction>();
    for (let attempt = 1; ; ) {
      const credentials = await this.#credentials.current();
      const failure = await this.#attempt(call, credentials);
      if (failure === null || (method === 'DELETE' && failure.fault === 'missing')) return;
      if (await this.#correct(failure, credentials, corrections)) continue;
      const backoff = backoffMs * 2 ** (attempt - 1) * (0.5 + Math.random() / 2);
      const pauseMs = Math.max(backoff, Math.min(failure.retryAfterMs ?? 0, retryAfterMsMax));
      if (failure.fault !== 'unavailable' || attempt >= attempts || performance.now() + pauseMs >= deadline) {
        const outcome = attempt > 1 ? `failed after ${attempt} attempts` : 'failed';
        const cause = printable(failure.text, credentials);
        throw new ObjectStoreError(failure.fault, `${method} ${this.location}/${key} ${outcome}: ${cause}`);
      }
      await delay(pauseMs, undefined, { signal: this.#closing.signal });
      attempt++;
    }
  }

  async #attempt(call: Call, credentials: Credentials): Promise<Failure | null> {
    const { method, sinkFor, stallMs } = call;
    const { signal } = this.#closing;
    const limitMs = call.deadline - performance.now();
    if (limitMs <= 0) return { fault: 'unavailable', text: 'timed out' };
    const path = `${this.#url.path}/${call.key}`;
    const { region, clockOffsetMs } = this.#signer;
    const headers = this.#signer.sign(method, path, call.headers, credentials);
    const body = call.body?.() ?? null;
    let response: S3Response;
    try {
      response = await exchange(this.#pool, { method, path, headers, body, sinkFor, stallMs, limitMs, signal });
    } catch (error) {
      if (signal.aborted || error instanceof SourceError) throw error;
      return failureOfConnection(error);
    }
    if (response.status < 300) return call.check(response);
    return failureOfResponse(response, { method, url: this.#url, region, nowMs: Date.now() + clockOffsetMs });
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
      return (await this.#credentials.reread()) !== used;
    } else return false;
    return true;
  }

  #warnOfRange(): void {
    if (this.#hasWarnedOfRange) return;
    this.#hasWarnedOfRange = true;
    this.#log('warn', `${this.#url.origin} ignores the Range header, so each read also downloads the bytes before it`);
  }
}

/** Contacts nobody before the first call. Throws as `refused` only for a URL that `parseTierUrl` rejects. */
export function openS3Store(options: S3Options): ObjectStore {
  const parsed = parseTierUrl(options.url);
  if (!parsed.ok) throw new ObjectStoreError('refused', `the URL of the bucket ${parsed.message}`);
  return new S3Store(parsed.url, options);
}
