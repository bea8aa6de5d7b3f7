/**
 * The one error class of the client. Programs look at `code`, never at the text.
 * Codes of the broker come from the protocol's table; the client adds codes for failures that no answer reports.
 */
import { type ErrorCode, errorTable, type PushResult } from '@lanemq/protocol';
import type { SchemaIssue } from './queues/schema.ts';

/** Codes for failures that no answer of the broker reports. */
export const clientErrorTable = {
  network: { retriable: true, meaning: 'The connection failed or was lost, or a proxy has lost its route.' },
  deadline: { retriable: true, meaning: 'The request timed out.' },
  no_token: { retriable: true, meaning: 'The bearerToken function failed or returned an expired token.' },
  aborted: { retriable: false, meaning: 'The call was aborted by its signal.' },
  cancelled: { retriable: false, meaning: "The handler's message was cancelled; see abortOnCancel()." },
  closed: { retriable: false, meaning: 'The client was closed.' },
  bad_answer: { retriable: false, meaning: 'The response has an unexpected format.' },
  http_error: { retriable: false, meaning: 'An HTTP error without a broker error code, possibly from a proxy.' },
  items_refused: { retriable: false, meaning: 'A push was processed, but some of its items were not stored.' },
  rolled_back: { retriable: false, meaning: 'The transaction was rolled back; see reason.' },
  lease_lost: {
    retriable: false,
    meaning: 'A lease expired before its messages were acked, or a lock was lost.',
  },
  LOCK_NOT_HELD: { retriable: false, meaning: 'A guard needs a lock that is held, and it is not.' },
  bad_payload: { retriable: false, meaning: 'A payload does not pass the schema of the queue.' },
  conflation_unsupported: {
    retriable: false,
    meaning: 'Conflation was requested, but the broker did not confirm it.',
  },
  ephemeral_unsupported: {
    retriable: false,
    meaning: 'The broker, or a proxy in front of it, does not support ephemeral queues.',
  },
  messages_missed: { retriable: false, meaning: 'An entity, or a read without onMissed, has a gap.' },
  removed: { retriable: false, meaning: 'The route was removed; the message names its replacement.' },
  bad_argument: { retriable: false, meaning: 'Invalid arguments; nothing was sent.' },
} as const satisfies Record<string, { retriable: boolean; meaning: string }>;

/** `error.code` when a declared conflation is not echoed by the broker. */
export const CONFLATION_UNSUPPORTED = 'conflation_unsupported';

/** `error.code` when the broker has no ephemeral queues. */
export const EPHEMERAL_UNSUPPORTED = 'ephemeral_unsupported';

/** `error.code` of a depth read of an unknown ephemeral queue. */
export const EPHEMERAL_QUEUE_NOT_FOUND = 'ephemeral_queue_not_found';

/** `error.code` of a guard whose lock is not held. */
export const LOCK_NOT_HELD = 'LOCK_NOT_HELD';

/** A code made by the client. */
export type ClientErrorCode = keyof typeof clientErrorTable;

/** Every code a {@link LaneError} can carry; a newer broker or a gateway may send others. */
export type LaneErrorCode = ErrorCode | ClientErrorCode | (string & {});

/** Fields of a {@link LaneError}. */
export interface LaneErrorFacts {
  /** Kind of the error. */
  readonly code: LaneErrorCode;
  /** Description for people. */
  readonly message: string;
  /** HTTP status; 0 (the default) when there was no answer. */
  readonly status?: number;
  /** Seconds the broker asked to wait; null (the default) when it did not. */
  readonly retryAfterSeconds?: number | null;
  /** Whether the broker may have done what the call asked for; found by `code`, `status` and `cause` when absent. */
  readonly outcomeUnknown?: boolean;
  /** Results per item, of a push that was stored in part. */
  readonly results?: readonly PushResult[];
  /** Findings of the schema, with `bad_payload` only. */
  readonly issues?: readonly SchemaIssue[];
  /** The JSON body of the error response. */
  readonly body?: Readonly<Record<string, unknown>>;
  /** Method and path of a request that got no response from a broker. */
  readonly request?: string;
  /** The error behind this one. */
  readonly cause?: unknown;
}

/**
 * The rejection of every client call that did not succeed.
 *
 * @example
 * try {
 *   await client.queue('orders').push({ order: 1 });
 * } catch (error) {
 *   if (error instanceof LaneError && error.code === 'storage_full') pageSomebody(error.message);
 *   else throw error;
 * }
 */
export class LaneError extends Error {
  override readonly name = 'LaneError';
  /** Kind of the error; stable over versions. */
  readonly code: LaneErrorCode;
  /** HTTP status of the answer; 0 when there was none. */
  readonly status: number;
  /**
   * True: the same call may succeed later. The client has already repeated it as often as its options allow. Check
   * `outcomeUnknown` before you call again.
   */
  readonly retriable: boolean;
  /**
   * True: the broker may have done what the call asked for, in the last try or in one before. It has done so at most once.
   */
  readonly outcomeUnknown: boolean;
  /** Seconds the broker asked to wait before the next try; null when it did not. */
  readonly retryAfterSeconds: number | null;
  /** Of a push that was stored in part: the result per item, in input order. Otherwise empty. */
  readonly results: readonly PushResult[];
  /** Findings of the schema, with the code `bad_payload`; otherwise empty. */
  readonly issues: readonly SchemaIssue[];
  /** The JSON body of the error response, with fields such as the `account` of `queue_full`; otherwise empty. */
  readonly body: Readonly<Record<string, unknown>>;
  /** Method and path of a request that got no response from a broker, such as `POST /api/v1/push`; otherwise null. */
  readonly request: string | null;

  /** With the code `offset_conflict`: the partition's real next offset; otherwise null. */
  readonly nextOffset: number | null;

  constructor(facts: LaneErrorFacts) {
    super(facts.message, facts.cause === undefined ? undefined : { cause: facts.cause });
    this.code = facts.code;
    this.status = facts.status ?? 0;
    this.retriable = isRetriable(facts.code, this.status);
    this.outcomeUnknown =
      facts.outcomeUnknown ?? (this.retriable && isOutcomeUnknown(facts.code, this.status, facts.cause));
    this.retryAfterSeconds = facts.retryAfterSeconds ?? null;
    this.results = facts.results ?? [];
    this.issues = facts.issues ?? [];
    this.body = facts.body ?? {};
    this.request = facts.request ?? null;
    this.nextOffset = facts.code === 'offset_conflict' ? Number(this.body['nextOffset']) : null;
  }

  /**
   * True after an abort: the same as the code `aborted`.
   *
   * @example
   * await client
   *   .queue('orders')
   *   .popResult({ signal })
   *   .catch((error: unknown) => {
   *     if (!(error instanceof LaneError && error.aborted)) throw error;
   *   });
   */
  get aborted(): boolean {
    return this.code === 'aborted';
  }
}

/** The same error for a call of which an earlier try may have been done. */
export function afterLostAnswer(error: LaneError): LaneError {
  if (error.outcomeUnknown) return error;
  const { code, status, retryAfterSeconds, results, body } = error;
  // The broker's text is true only of the last attempt.
  const message = error.message.replace(
    /nothing was (?:done|changed|stored)/i,
    'an earlier attempt may have been applied',
  );
  return new LaneError({ code, message, status, retryAfterSeconds, results, body, outcomeUnknown: true, cause: error });
}

/** True for a {@link LaneError} with this code. */
export function isLaneError(error: unknown, code: LaneErrorCode): error is LaneError {
  return error instanceof LaneError && error.code === code;
}

/** By the contract, 429 and 5xx may be repeated whatever their code; other statuses never. */
function isRetriable(code: string, status: number): boolean {
  if (status !== 0) return status === 429 || status >= 500;
  if (Object.hasOwn(clientErrorTable, code)) return clientErrorTable[code as ClientErrorCode].retriable;
  return Object.hasOwn(errorTable, code) && errorTable[code as ErrorCode].retriable;
}

/** Codes of 5xx answers that promise that nothing was done; the last three come from clusters. */
const nothingDone: readonly string[] = [
  'retry',
  'stopping',
  'memory_pressure',
  'tier_unavailable',
  'storage_full',
  'no_leader',
  'owner_moved',
  'standby',
];
/** System codes of connections that were never made: nothing was sent. */
const neverConnected: readonly unknown[] = [
  'ECONNREFUSED',
  'ENOTFOUND',
  'EAI_AGAIN',
  'UND_ERR_CONNECT_TIMEOUT',
  'ConnectionRefused',
];

function isOutcomeUnknown(code: string, status: number, cause: unknown): boolean {
  if (code === 'no_token') return false;
  if (status !== 0) return status !== 429 && !nothingDone.includes(code);
  const inner = cause instanceof Error ? (cause.cause as { readonly code?: unknown } | undefined) : undefined;
  // Bun has the code on the error itself, and Deno has only a message.
  const isDenoRefusal = /client error \(Connect\)/.test(`${cause} ${inner}`);
  return !isDenoRefusal && !neverConnected.includes(inner?.code ?? Object(cause).code);
}
