/**
 * The idempotency keys of one client. Every write has one, the same in all its attempts, so the broker applies it at
 * most once and gives a retry the first response. A proxy may drop the header,
 * so a call that must not run twice is retried only if a probe has shown that they are honoured.
 */
import { type ClientSession, type RequestExpiredFacts, SessionPool, sessionKey } from '@lanemq/protocol';

/** After this time, a broker that ignored keys may have been upgraded. */
const reprobeMillis = 60_000;

export function randomKey(): string {
  return crypto.getRandomValues(new Uint8Array(12)).toBase64({ alphabet: 'base64url' });
}

export class RequestKeys {
  readonly sessions = new SessionPool(randomKey);
  /** What the broker's clock is ahead of this host's, as far as a broker has said so. */
  offsetMs = 0;
  areHonoured = false;
  /** The status with which a proxy responded to the latest probe, in place of a broker. */
  foreignStatus: number | null = null;
  #probeAtMs = 0;
  #probing: Promise<void> | null = null;

  get needsProbe(): boolean {
    return !this.areHonoured && performance.now() >= this.#probeAtMs;
  }

  /** A proxy has lost its route, so a probe that it responded to has shown nothing. */
  reprobe(): void {
    if (this.foreignStatus !== null) this.#probeAtMs = 0;
  }

  /**
   * Resolves when the probe has ended or the signal fires. Concurrent calls share one probe, and go on in their order.
   *
   * @param ask resolves with null if no broker has responded
   */
  probe(ask: () => Promise<boolean | null>, signal: AbortSignal | undefined): Promise<void> {
    this.#probing ??= ask().then((areHonoured) => {
      this.#probing = null;
      this.areHonoured = areHonoured === true;
      if (areHonoured === false) this.#probeAtMs = performance.now() + reprobeMillis;
    });
    const probing = this.#probing;
    return new Promise((resolve) => {
      const end = (): void => {
        signal?.removeEventListener('abort', end);
        resolve();
      };
      signal?.addEventListener('abort', end);
      if (signal?.aborted) end();
      void probing.then(end);
    });
  }
}

/** The key of one call. */
export class RequestKey {
  /** The broker honours the key or refuses the request. It must not change once a response has been lost. */
  isStrict = false;
  readonly #keys: RequestKeys;
  readonly #session: ClientSession;
  readonly #startedAtMs = performance.now();
  readonly #startedOnMs = Date.now();
  #issuedMs: number;

  constructor(keys: RequestKeys) {
    this.#keys = keys;
    this.#session = keys.sessions.take();
    this.#issuedMs = this.#startedOnMs + keys.offsetMs;
  }

  get text(): string {
    const text = sessionKey(this.#session, Math.max(0, this.#issuedMs));
    return this.isStrict ? `${text};strict` : text;
  }

  /** The call goes on with a new request, because the previous one has had its response. */
  advance(): void {
    this.#session.sequence++;
  }

  /** Dates the request by the broker's clock. False if an earlier attempt may have been applied and forgotten since. */
  redate({ nowMs, retainedMs }: Partial<RequestExpiredFacts>, hasLostResponse: boolean): boolean {
    if (nowMs === undefined || retainedMs === undefined) return false;
    this.#keys.offsetMs = nowMs - Date.now();
    // The monotonic clock stands still while the host is suspended.
    const ageMs = Math.max(performance.now() - this.#startedAtMs, Date.now() - this.#startedOnMs);
    if (hasLostResponse && ageMs >= retainedMs) return false;
    this.#issuedMs = nowMs;
    return true;
  }

  end(isAbandoned: boolean): void {
    this.#keys.sessions.release(this.#session, isAbandoned);
  }
}
