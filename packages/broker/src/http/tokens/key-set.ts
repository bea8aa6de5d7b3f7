/** The cached JWKS of an identity provider, and when it is fetched. */
import { createRemoteJWKSet, errors, type JWTVerifyGetKey, type RemoteJWKSet } from 'jose';

export interface KeySetOptions {
  readonly keySetUrl: string;
  readonly keySetRefreshSeconds: number;
  readonly keySetTimeoutMs: number;
  /** After a fetch, successful or not, tokens with unknown keys trigger no other for this long. */
  readonly lookAgainMs: number;
}

/** The JWKS could not be fetched: the token may be valid. */
export class KeysUnavailable extends Error {}

/** A malformed key is the provider's fault, not the token's. */
function rethrow(error: unknown): never {
  const isAboutToken = error instanceof errors.JWKSNoMatchingKey || error instanceof errors.JWKSMultipleMatchingKeys;
  throw isAboutToken || error instanceof errors.JOSENotSupported ? error : new KeysUnavailable(String(error));
}

export class KeySet {
  readonly #options: KeySetOptions;
  readonly #remote: RemoteJWKSet;
  /** Null until the first successful fetch. */
  #ids: ReadonlySet<string | undefined> | null = null;
  #json = '';
  #fetching: Promise<void> | null = null;
  #cooldownUntilMs = 0;
  #lastFetchFailed = false;
  #changed: () => void = () => undefined;
  #warn: (text: string) => void = () => undefined;

  constructor(options: KeySetOptions) {
    this.#options = options;
    // jose must not fetch on its own: its cooldown ignores failed fetches, and it does not report changes.
    this.#remote = createRemoteJWKSet(new URL(options.keySetUrl), {
      cacheMaxAge: Number.POSITIVE_INFINITY,
      cooldownDuration: Number.POSITIVE_INFINITY,
      timeoutDuration: options.keySetTimeoutMs,
    });
  }

  has(keyId: string): boolean {
    return this.#ids?.has(keyId) === true;
  }

  /** Rejects with KeysUnavailable, or with a jose error if the provider has no such key. */
  readonly find: JWTVerifyGetKey = async (header, token) => {
    try {
      if (this.#ids !== null) return await this.#remote(header, token).catch(rethrow);
    } catch (error) {
      if (!(error instanceof errors.JWKSNoMatchingKey)) throw error;
    }
    await (performance.now() < this.#cooldownUntilMs ? this.#fetching : this.#refresh());
    if (this.#lastFetchFailed) throw new KeysUnavailable();
    return this.#remote(header, token).catch(rethrow);
  };

  /** Fetches now and periodically, until the returned function is called. */
  keepFresh(changed: () => void, warn: (text: string) => void): () => void {
    this.#changed = changed;
    this.#warn = warn;
    void this.#refresh();
    const timer = setInterval(() => void this.#refresh(), this.#options.keySetRefreshSeconds * 1000);
    timer.unref();
    return () => clearInterval(timer);
  }

  #refresh(): Promise<void> {
    this.#fetching ??= this.#fetch();
    return this.#fetching;
  }

  async #fetch(): Promise<void> {
    try {
      await this.#remote.reload();
      const keys = this.#remote.jwks()?.keys ?? [];
      const json = JSON.stringify(keys);
      if (this.#ids !== null && json !== this.#json) this.#changed();
      this.#json = json;
      this.#ids = new Set(keys.map(({ kid }) => kid));
      this.#lastFetchFailed = false;
    } catch (error) {
      this.#lastFetchFailed = true;
      const { message, cause } = error as Error;
      const why = cause instanceof Error ? `${message}: ${cause.message}` : message;
      this.#warn(`the JWKS cannot be fetched; cached keys stay in use: ${why}`);
    } finally {
      this.#cooldownUntilMs = performance.now() + this.#options.lookAgainMs;
      this.#fetching = null;
    }
  }
}
