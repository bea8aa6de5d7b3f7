/**
 * The `Idempotency-Key` header, by which the broker applies a write at most once. Its value is `KEY`, or for a client
 * session `KEY;seq=N;at=MS`. Either may be followed by `;strict`.
 */

export const idempotencyKeyHeader = 'idempotency-key';

/** `true` on a recorded response. `false` on an error that is the recorded outcome: no other attempt had another one. */
export const replayedHeader = 'idempotent-replayed';

/** The further fields of the error `request_expired`, if the request may be sent again with another `at`. */
export interface RequestExpiredFacts {
  /** A value of `at` that the broker accepts now. */
  readonly nowMs: number;
  /** The broker would have recognised the request if it had applied it within this many milliseconds. */
  readonly retainedMs: number;
}

/** Numbers the requests of a client. It has one request at a time, so a lower number marks a late copy. */
export interface ClientSession {
  readonly key: string;
  sequence: number;
}

/** The header's value for the current request of a session. `issuedMs` is when the request was first sent. */
export function sessionKey({ key, sequence }: ClientSession, issuedMs: number): string {
  return `${key};seq=${sequence};at=${issuedMs}`;
}

/** As many sessions as a client has concurrent requests. */
export class SessionPool {
  readonly #newKey: () => string;
  readonly #idle: ClientSession[] = [];
  readonly #abandoned: ClientSession[] = [];

  /** @param newKey returns 16 to 48 random characters of base64url */
  constructor(newKey: () => string) {
    this.#newKey = newKey;
  }

  take(): ClientSession {
    const session = this.#abandoned.pop() ?? this.#idle.pop() ?? { key: this.#newKey(), sequence: 0 };
    session.sequence++;
    return session;
  }

  /** An abandoned request may still be on its way. Its session is used next, which makes the broker refuse it. */
  release(session: ClientSession, isAbandoned: boolean): void {
    (isAbandoned ? this.#abandoned : this.#idle).push(session);
  }
}
