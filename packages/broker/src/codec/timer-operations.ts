/** Parser of operations on timers. Payloads arrive in base64, and are the JSON texts that the messages will have. */
import { limits, type TimerMissedRuns, type TimerOperationBody, type TimerRefusalReason } from '@lanemq/protocol';
import type { TimerCancel, TimerRepeat, TimerSchedule } from '../core/mod.ts';
import { decodeBase64 } from './base64.ts';
import { longStepFault, standardCron } from './cron-syntax.ts';
import { DeclaredFields } from './declared-fields.ts';
import { checkJson, JsonError, type JsonScanner } from './json-scanner.ts';
import { type Fields, OperationFault, OperationScan } from './operation-scan.ts';
import type { TimeReader } from './push-items.ts';
import { utf8BytesMax } from './utf8.ts';
import { zstdSize } from './zstd-size.ts';

/** Functions of the host that operations on timers need. */
export interface TimerTools {
  readonly readTime: TimeReader;
  isUtf8(bytes: Uint8Array): boolean;
  /** Unpacks zstd data; undefined when it is damaged, or has more than `bytesMax` bytes. */
  unpack(packed: Uint8Array, bytesMax: number): Uint8Array | undefined;
}

/** A timer as it was sent. `due`: as in PushItems; null = `repeat` says when it runs first. */
export interface SentTimerSchedule extends Omit<TimerSchedule, 'due' | 'isOwnPush' | 'isDueImplied'> {
  readonly due: number | null;
  /** Why the cron expression, as it was sent, is refused unless the timer is stored already. */
  readonly cronFault?: string;
}

export type SentTimerOperation = SentTimerSchedule | TimerCancel;

export type ScannedTimers =
  | {
      readonly ok: true;
      readonly operations: readonly SentTimerOperation[];
    }
  | { readonly ok: false; readonly reason: TimerRefusalReason; readonly message: string };

/** Members of an operation. */
const timerFields = [
  'op',
  'queue',
  'timerKey',
  'partition',
  'delayMs',
  'dueAt',
  'everyMs',
  'cron',
  'timeZone',
  'missed',
  'txn',
  'payload',
  'payloadZstd',
  'headers',
] as const satisfies readonly (keyof TimerOperationBody)[];
/** `encrypted` is accepted only as false. */
const knownFields: ReadonlySet<string> = new Set([...timerFields, 'encrypted']);
const scheduleFields = new DeclaredFields('a timer', timerFields, ['encrypted']);
const cancelFields = new DeclaredFields('the operation cancel', ['op', 'queue', 'timerKey', 'partition', 'txn']);
/** Members that the broker answers with, and takes from nobody. */
const ownFields: ReadonlySet<string> = new Set(['producerSub', 'messageId', 'tenant']);

const missedRuns: readonly unknown[] = ['skip', 'once', 'all'] satisfies TimerMissedRuns[];
const defaultPartition = 'Default';
const defaultZone = 'UTC';
const usPerMs = 1000;
/** Bytes of a field other than the payload; the limits of names and keys are checked one by one. */
const factBytesMax = 64 * 1024;
const encoder = new TextEncoder();

const Fault = OperationFault<TimerRefusalReason>;

class TimerScan extends OperationScan {
  protected fault(kind: 'body' | 'count', message: string): Error {
    return new Fault(kind === 'body' ? 'timers_bad_body' : 'timers_too_many_ops', message);
  }

  protected member(name: string, from: number, end: number, into: Fields): void {
    if (ownFields.has(name) || name.startsWith('_')) {
      throw new Fault('timers_server_owned_field', `${name} is set by the broker, and cannot be sent`);
    }
    if (name === 'payload') into.set(name, this.#payload(from, end));
    else if (!knownFields.has(name)) this.noteOther(name, from, into);
    else if (end - from > factBytesMax) {
      throw new Fault('timers_bad_body', `${name} has more than ${factBytesMax} bytes`);
    } else into.set(name, this.valueOf(from, end));
  }

  /** The decoded payload; null for JSON null. */
  #payload(from: number, end: number): Uint8Array | null {
    const { bytes } = this.scanner;
    const isText = bytes[from] === quote;
    if (!isText && bytes[from] === lowerN) return null;
    const isPlain = isText && this.scanner.plain(from + 1) === end - 1;
    // Some writers of JSON escape each slash.
    const text = isText && !isPlain ? encoder.encode(this.valueOf(from, end) as string) : null;
    const decoded = !isText
      ? undefined
      : text === null
        ? decodeBase64(bytes, from + 1, end - 1)
        : decodeBase64(text, 0, text.length);
    if (decoded !== undefined) return decoded;
    throw new Fault(
      'timers_payload_not_base64',
      'payload must be the base64 of the JSON text that the message will have',
    );
  }
}

const quote = 34;
const lowerN = 110;

/** Checks the members of one operation. */
class FieldReader {
  readonly #fields: Fields;
  readonly #tools: TimerTools;
  readonly #payloadBytesMax: number;

  constructor(fields: Fields, tools: TimerTools, payloadBytesMax: number) {
    this.#fields = fields;
    this.#tools = tools;
    this.#payloadBytesMax = payloadBytesMax;
  }

  operation(): SentTimerOperation {
    const op = this.#fields.get('op');
    const queue = this.#text('queue');
    if (op !== 'schedule' && op !== 'reschedule' && op !== 'cancel') {
      throw new Fault('timers_bad_op', 'op must be schedule, reschedule or cancel');
    }
    const undeclared = (op === 'cancel' ? cancelFields : scheduleFields).faultIn(this.#fields);
    if (undeclared !== null) throw new Fault('timers_bad_body', undeclared);
    if (queue === null) throw new Fault('timers_queue_required', 'queue must be the name of the queue');
    const timerKey = this.#key();
    const txn = this.#txn();
    if (op === 'cancel') {
      const partition = this.#text('partition');
      return { op, queue, timerKey, txn, ...(partition !== null && { partition }) };
    }
    if ((this.#fields.get('encrypted') ?? false) !== false) {
      throw new Fault('timers_server_owned_field', 'encryption is set by the queue option encryptionEnabled');
    }
    const partition = this.#text('partition') ?? defaultPartition;
    const { due, repeat } = this.#times();
    const cronFault = repeat?.cron ? longStepFault(this.#text('cron') ?? '') : null;
    return {
      op,
      queue,
      timerKey,
      partition,
      txn,
      due,
      repeat,
      payload: this.#payload(),
      ...this.#headers(),
      ...(cronFault !== null && { cronFault }),
    };
  }

  #headers(): Pick<TimerSchedule, 'headers'> {
    const sent = this.#fields.get('headers') ?? {};
    const values = Object.values(sent);
    if (typeof sent !== 'object' || Array.isArray(sent) || values.some((value) => typeof value !== 'string')) {
      throw new Fault('timers_bad_body', 'headers must be an object with string values');
    }
    if (values.length === 0) return {};
    const headers = JSON.stringify(sent);
    if (lengthAbove(headers, limits.headersBytesMax) <= limits.headersBytesMax) return { headers };
    throw new Fault('timers_bad_body', `headers must not exceed ${limits.headersBytesMax} bytes`);
  }

  /** A text that is not empty; null when it is missing, null or empty. */
  #text(name: keyof TimerOperationBody): string | null {
    const value = this.#fields.get(name) ?? '';
    if (typeof value === 'string' && !/\p{Surrogate}/u.test(value)) return value === '' ? null : value;
    throw new Fault('timers_bad_body', `${name} must be a string without unpaired surrogates`);
  }

  #key(): string {
    const key = this.#text('timerKey');
    if (key === null) throw new Fault('timers_key_required', 'timerKey must be the name of the timer');
    const length = lengthAbove(key, limits.timerKeyBytesMax);
    if (length <= limits.timerKeyBytesMax) return key;
    throw new Fault(
      'timers_key_too_large',
      `timerKey has ${length} bytes, at most ${limits.timerKeyBytesMax} are allowed`,
    );
  }

  #txn(): string | null {
    const txn = this.#text('txn');
    const length = txn === null ? 0 : lengthAbove(txn, limits.timerTxnBytesMax);
    if (length <= limits.timerTxnBytesMax) return txn;
    throw new Fault('timers_txn_too_large', `txn has ${length} bytes, at most ${limits.timerTxnBytesMax} are allowed`);
  }

  #payload(): Uint8Array {
    const sent = (this.#fields.get('payload') ?? null) as Uint8Array | null;
    if (sent === null) {
      throw new Fault(
        'timers_payload_required',
        'payload must be the base64 of the JSON text that the message will have',
      );
    }
    if (sent.length > this.#payloadBytesMax) throw payloadTooLarge(sent.length, this.#payloadBytesMax);
    const payload = this.#isPacked() ? this.#unpacked(sent) : sent;
    const fault = this.#tools.isUtf8(payload) ? checkJson(payload, limits.jsonDepthMax)?.message : 'it is not UTF-8';
    if (fault === undefined) return payload;
    throw new Fault('timers_payload_not_json', `the payload is not JSON: ${fault}`);
  }

  #isPacked(): boolean {
    const isPacked = this.#fields.get('payloadZstd') ?? false;
    if (typeof isPacked === 'boolean') return isPacked;
    throw new Fault('timers_bad_body', 'payloadZstd must be true or false');
  }

  #unpacked(packed: Uint8Array): Uint8Array {
    const size = zstdSize(packed);
    const bytesMax = limits.timerPayloadBytesMax;
    if (size !== undefined && size.least > bytesMax) throw payloadTooLarge(size.least, bytesMax);
    const payload = size === undefined ? undefined : this.#tools.unpack(packed, Math.min(size.most, bytesMax));
    if (payload !== undefined) return payload;
    throw new Fault(
      'timers_payload_not_zstd',
      `the payload is not zstd data of at most ${bytesMax} bytes, or those of the call have more than ${limits.bodyBytesMax} together`,
    );
  }

  #times(): { readonly due: number | null; readonly repeat: TimerRepeat | null } {
    const sent = this.#text('cron');
    const cron = sent === null || sent.length > limits.timerCronLengthMax ? sent : standardCron(sent);
    const everyMs = this.#integer('everyMs');
    const due = this.#due();
    const missed = this.#fields.get('missed') ?? null;
    if (cron === null && everyMs === null) {
      if (missed !== null) throw new Fault('timers_bad_repeat', 'missed is for timers with everyMs or cron');
      if (due !== null) return { due, repeat: null };
      throw new Fault('timers_delay_required', 'a timer needs delayMs, dueAt, everyMs or cron');
    }
    if (cron !== null && (everyMs !== null || due !== null)) {
      throw new Fault('timers_bad_repeat', 'a timer with cron takes no everyMs, delayMs or dueAt');
    }
    if (everyMs !== null && (everyMs < limits.timerEveryMsMin || everyMs > limits.timerHorizonMsMax)) {
      const range = `from ${limits.timerEveryMsMin} to ${limits.timerHorizonMsMax}`;
      throw new Fault('timers_bad_repeat', `everyMs must be a whole number ${range}`);
    }
    if (missed !== null && !missedRuns.includes(missed)) {
      throw new Fault('timers_bad_repeat', 'missed must be skip, once or all');
    }
    const timeZone = this.#text('timeZone');
    if (Math.max(cron?.length ?? 0, timeZone?.length ?? 0) > limits.timerCronLengthMax) {
      const most = `at most ${limits.timerCronLengthMax} characters`;
      throw new Fault('timers_bad_repeat', `cron and timeZone have ${most} each`);
    }
    const repeat: TimerRepeat = {
      everyMs: everyMs ?? 0,
      cron: cron ?? '',
      timeZone: cron === null ? '' : (timeZone ?? defaultZone),
      missed: (missed ?? 'once') as TimerMissedRuns,
    };
    return { due, repeat };
  }

  /** As in PushItems; null = neither delayMs nor dueAt was sent. */
  #due(): number | null {
    const delayMs = this.#integer('delayMs');
    const dueAt = this.#fields.get('dueAt') ?? null;
    if (delayMs !== null && dueAt !== null) {
      throw new Fault('timers_bad_time', 'an operation has both dueAt and delayMs: send one of them');
    }
    if (delayMs !== null) return afterMs(Math.max(delayMs, 0));
    if (dueAt === null) return null;
    const us = typeof dueAt === 'number' && Number.isInteger(dueAt) ? dueAt * usPerMs : undefined;
    const time = typeof dueAt === 'string' ? this.#tools.readTime(dueAt) : us;
    if (time !== undefined) return Math.max(time, 0);
    throw new Fault('timers_bad_time', 'dueAt must be an ISO-8601 time or milliseconds since 1970');
  }

  #integer(name: keyof TimerOperationBody): number | null {
    const value = this.#fields.get(name) ?? null;
    // A delay is often computed, so it may have a fraction.
    const whole = name === 'delayMs' && typeof value === 'number' ? Math.ceil(value) : value;
    if (whole === null || (typeof whole === 'number' && Number.isSafeInteger(whole))) return whole;
    throw new Fault('timers_bad_time', `${name} must be a whole number of milliseconds`);
  }
}

/** Bytes of a text in UTF-8 when there may be more than `bytesMax`; otherwise 0, without counting. */
function lengthAbove(text: string, bytesMax: number): number {
  return utf8BytesMax(text) <= bytesMax ? 0 : encoder.encode(text).length;
}

function payloadTooLarge(bytes: number, bytesMax: number): Error {
  return new Fault('timers_payload_too_large', `the payload has ${bytes} bytes, at most ${bytesMax} are allowed`);
}

/** A delay in the form of PushItems. */
function afterMs(delayMs: number): number {
  return -1 - delayMs * usPerMs;
}

const scan = new TimerScan([...knownFields]);

function scanned(read: () => Fields[], tools: TimerTools, payloadBytesMax: number) {
  try {
    const names = new Set<string>();
    const operations = read().map((fields, index) => {
      const operation = numbered(index, () => new FieldReader(fields, tools, payloadBytesMax).operation());
      const { queue, timerKey } = operation;
      // The length tells where the queue's name ends.
      const name = `${queue.length} ${queue}${timerKey}`;
      if (names.has(name)) {
        throw new Fault('timers_duplicate_in_call', `the timer ${JSON.stringify([queue, timerKey])} occurs twice`);
      }
      names.add(name);
      return operation;
    });
    return { ok: true, operations } as const;
  } catch (error) {
    if (error instanceof JsonError) return { ok: false, reason: 'timers_bad_body', message: error.message } as const;
    if (!(error instanceof OperationFault)) throw error;
    return { ok: false, reason: error.reason as TimerRefusalReason, message: error.message } as const;
  } finally {
    scan.end();
  }
}

function numbered<Result>(index: number, read: () => Result): Result {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof OperationFault)) throw error;
    throw new OperationFault(error.reason, `operation ${index}: ${error.message}`);
  }
}

/** Reads the body of `POST /api/v1/timers`. */
export function scanTimerBody(body: Uint8Array, tools: TimerTools): ScannedTimers {
  const read = (): Fields[] => {
    scan.begin(body, limits.timerOperationsMax);
    return scan.body();
  };
  return scanned(read, tools, limits.timerPayloadBytesMax);
}

/** Reads the operations of a transaction: the JSON array [at, end) that its body has as `timers`. */
export function scanTransactionTimers(body: JsonScanner, at: number, end: number, tools: TimerTools): ScannedTimers {
  const read = (): Fields[] => {
    scan.beginPart(body, end, limits.timerOperationsMax);
    return scan.list(at);
  };
  return scanned(read, tools, limits.bodyBytesMax);
}
