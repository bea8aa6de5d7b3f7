/** The token that a client sends: always the same, or one from a function that is asked for another when it is refused. */
import { LaneError } from '../errors.ts';
import { headerValue } from './header-values.ts';

/** Gives a token that is valid now. */
export type TokenFunction = () => string | Promise<string>;

/** How long a token cache may go on returning a token that has expired. */
const staleMillisMax = 60_000;

export class BearerToken {
  readonly #ask: TokenFunction | null;
  readonly #fixed: string | null;
  /** Checked, and ready for a header. */
  #token: string | null = null;
  #asked: Promise<string> | null = null;
  /** The last token that the broker accepted, and since when it has been refused. */
  #accepted: string | null = null;
  #staleSinceMs: number | null = null;

  constructor(source: string | TokenFunction | null) {
    this.#ask = typeof source === 'function' ? source : null;
    this.#fixed = typeof source === 'function' ? null : source;
  }

  /**
   * The token for a request; null = none is sent. All requests that need a new one wait for one call of the function.
   *
   * @throws LaneError `no_token` when the function fails, `bad_argument` for a token that no header can carry.
   */
  current(): string | null | Promise<string> {
    if (this.#fixed !== null) this.#token ??= headerValue('the bearer token', this.#fixed);
    if (this.#token !== null || this.#ask === null) return this.#token;
    if (this.#asked !== null) return this.#asked;
    const asked: Promise<string> = this.#fresh(this.#ask).finally(() => this.abandon(asked));
    this.#asked = asked;
    return asked;
  }

  /** Later requests no longer wait for this call of the function. */
  abandon(asked: Promise<string>): void {
    if (this.#asked === asked) this.#asked = null;
  }

  /** The token that is there; null = none is needed, or none was asked for yet. */
  get held(): string | null {
    return this.#token;
  }

  get isRenewable(): boolean {
    return this.#ask !== null;
  }

  accepted(token: string | null): void {
    this.#accepted = token;
    this.#staleSinceMs = null;
  }

  /**
   * Drops a token that got a 401, and returns what that means. Caches return an expired token for a moment, so one that
   * has worked before, if only for a long poll that `wasParked`, gives the retriable `no_token` for a while.
   */
  refused(token: string | null, cause: LaneError, wasParked: boolean): LaneError {
    if (this.#ask === null) return cause;
    // Another request may have brought a new one meanwhile.
    if (this.#token === token) this.#token = null;
    if (wasParked && token !== this.#accepted) this.accepted(token);
    if (!token || token !== this.#accepted) return cause;
    this.#staleSinceMs ??= performance.now();
    if (performance.now() - this.#staleSinceMs > staleMillisMax) return cause;
    const message = `the bearerToken function returned a refused token: ${cause.message}`;
    return new LaneError({ code: 'no_token', message, cause });
  }

  async #fresh(ask: TokenFunction): Promise<string> {
    let given: string;
    try {
      given = await ask();
    } catch (cause) {
      const message = `the bearerToken function failed: ${cause instanceof Error ? cause.message : String(cause)}`;
      throw new LaneError({ code: 'no_token', message, cause });
    }
    // Untyped code may return null for no token.
    this.#token = given && headerValue('the token from the bearerToken function', given);
    return this.#token;
  }
}
