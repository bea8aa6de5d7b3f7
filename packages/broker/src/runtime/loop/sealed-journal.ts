/**
 * Encryption at rest. Every record passes through here on its way to the log, and nothing else encrypts.
 *
 * The broker cannot know where a value comes from: a stream, a parent job or an error message may repeat what a client has read
 * from an encrypted queue. So a broker that has a key seals every value, except the payloads that `sealsPayload` leaves clear.
 * Names stay clear, because the broker sorts and searches by them.
 */
import { decodeBase64, encodeBase64, type SealedPayloads, textOf } from '../../codec/mod.ts';
import {
  type BrokerState,
  type Failure,
  holdsClientValue,
  isSealed,
  type Journal,
  type KvWrittenRecord,
  type LogEntry,
  mayRaiseFormat,
  type PushItems,
  pushSlice,
  type Queue,
  raiseFormat,
  type Sealing,
  sealedExtraBytes,
  sealedPrefix,
  sealsPayload,
  textBytes,
  timerGroup,
  withValues,
} from '../../core/mod.ts';
import type { PayloadCipher } from '../../platform/ports/mod.ts';
import type { ShardHost } from './shard-host.ts';
import { utf8, utf8Length, utf8Text } from './text.ts';

type Kind = Exclude<keyof Journal, 'edges' | 'block'>;
type Facts<Name extends Kind> = Parameters<Journal[Name]>;

/** Turns the arguments of a journal's method into those that are written. */
type Seal<Name extends Kind> = (sealer: Sealer, ...facts: Facts<Name>) => Facts<Name>;

/** The record has only names, numbers, settings and the broker's own texts. */
const noValue = null;

/** A result or progress report that is not sealed yet: see runtime/changes/result-keys.ts. */
const clearResult = /^(\[\d+,\d+),0,/;

/** The compiler asks for a line here when a kind of record is added. Blocks have `Sealer.payloads`; edges have no encryption. */
export const seals: { readonly [Name in Kind]: Seal<Name> | typeof noValue } = {
  // The error of a timer is the broker's own, and may say that the key is missing.
  deadLetter: (sealer, row) => [row.group === timerGroup ? row : { ...row, error: sealer.error(row.pid, row.error) }],
  lastError: (sealer, row) => [{ ...row, error: row.error && sealer.error(row.pid, row.error) }],
  logRun(sealer, run) {
    if (!sealer.hasKey && run.entries[0].kind !== 'failure') return [run];
    const { logs } = sealer.state.jobs;
    const row = logs.find(run);
    const isMerge = row >= 0 && run.from < logs.length[row];
    return [isMerge ? run : { ...run, entries: run.entries.map((entry) => sealer.logEntry(run.pid, entry)) }];
  },
  attempt({ cipher }, message, attempt) {
    const { value } = attempt;
    const isClear = cipher === null || typeof value !== 'string' || value === '';
    return [message, isClear ? attempt : { ...attempt, value: encrypted(cipher, utf8(value)) }];
  },
  timerScheduled({ cipher, state }, timer) {
    if (cipher === null || timer.isEncrypted) return [timer];
    const { bytes, queueStart, keyStart } = timer.texts;
    const queue = state.queues.get(timer.tenant, textOf(bytes, queueStart, keyStart));
    if (!sealsPayload(state, queue, timer.isOwnPush)) return [timer];
    return [{ ...timer, payload: encrypted(cipher, timer.payload), isEncrypted: true }];
  },
  kvWritten: (sealer, record) => [sealer.key(record)],
  request(sealer, record) {
    const isShown = record.kind === 'response' || record.kind === 'refusal';
    if (!isShown || record.body === '' || !sealer.sealsTexts) return [record];
    // A sealed body cannot refer to the values of keys.
    return [{ ...record, body: sealer.text(withValues(record, sealer.state.kv).body) }];
  },
  trace: (sealer, trace) => [{ ...trace, data: sealer.text(trace.data) }],
  positionNoted(sealer, note) {
    const metadata = note.metadata && sealer.text(note.metadata);
    return [metadata === note.metadata ? note : { ...note, metadata, isSealed: true }];
  },

  // The reason of a pause is an operator's note. A handler gives none in an encrypted queue.
  queue: noValue,
  subscription: noValue,
  partitionPaused: noValue,
  account: noValue,
  // It has the bodies of administrative requests only.
  audit: noValue,
  partition: noValue,
  cursor: noValue,
  queueDeleted: noValue,
  partitionsDeleted: noValue,
  genesis: noValue,
  deadLetterRemoved: noValue,
  logStart: noValue,
  subscriptionDeleted: noValue,
  dueChanged: noValue,
  clock: noValue,
  revisit: noValue,
  kvExpired: noValue,
  tracesErased: noValue,
  timersEnded: noValue,
  timerWaits: noValue,
  switched: noValue,
  tenant: noValue,
  tenantDeleted: noValue,
  ephemeralDeclared: noValue,
  ephemeralRemoved: noValue,
  forked: noValue,
  kvExtended: noValue,
  positionRemoved: noValue,
  placement: noValue,
  route: noValue,
  hold: noValue,
  backfill: noValue,
  pin: noValue,
  bracketRoute: noValue,
  partitionDeleted: noValue,
  partitionRate: noValue,
  messageCancelled: noValue,
  partitionsErased: noValue,
  truncated: noValue,
  format: noValue,
  linkTracesErased: noValue,
  awaitedName: noValue,
  replicasPlaced: noValue,
  cut: noValue,
  tierUpload: noValue,
  tiered: noValue,
  tierDeleted: noValue,
  tierClaimed: noValue,
  tierErased: noValue,
  requestsExpired: noValue,
  requestsEvicted: noValue,
  logAwaited: noValue,
  logsDropped: noValue,
  outcome: noValue,
  endMark: noValue,
  redriveEnded: noValue,
  redrivesForgotten: noValue,
  jobOptions: noValue,
  messagesWithdrawn: noValue,
};

/** Without a key these still pass through `seals`, since an error that looks sealed must not be stored as it is. */
const errorKinds: readonly Kind[] = ['deadLetter', 'lastError', 'logRun'];

function encrypted(cipher: PayloadCipher, bytes: Uint8Array): Uint8Array {
  return cipher.encrypt(bytes, 0, bytes.length);
}

function encryptedBase64(cipher: PayloadCipher, text: string): string {
  return utf8Text(encodeBase64(encrypted(cipher, utf8(text))));
}

/** Null if the broker has no key, or another one. */
export function decrypted(cipher: PayloadCipher | null, bytes: Uint8Array): Uint8Array | null {
  try {
    return cipher?.decrypt(bytes, 0, bytes.length) ?? null;
  } catch {
    return null;
  }
}

/** The encrypted bytes in a sealed text. */
export function ciphertextOf(sealed: string): Uint8Array | null {
  const text = utf8(sealed);
  return decodeBase64(text, sealedPrefix.length, text.length) ?? null;
}

/** Precedes a clear error that begins like a sealed one. */
const escapedPrefix = `${sealedPrefix} `;

export class Sealer implements Sealing {
  readonly state: BrokerState;
  readonly cipher: PayloadCipher | null;
  readonly hasKey: boolean;
  readonly #host: Pick<ShardHost, 'awaitsMembers'>;
  #plain: Journal | null = null;

  constructor(state: BrokerState, host: Pick<ShardHost, 'cipher' | 'awaitsMembers'>) {
    this.state = state;
    this.cipher = host.cipher;
    this.hasKey = host.cipher !== null;
    this.#host = host;
  }

  /** False also while a cluster has a member of 0.10, which could not open keys, responses, traces and metadata. */
  get sealsTexts(): boolean {
    return this.hasKey && mayRaiseFormat(this.state);
  }

  /** True in the first seconds of a cluster with a key. Nothing may be decided then, or it would be stored in clear text. */
  get awaitsMembers(): boolean {
    return this.hasKey && !this.sealsTexts && this.#host.awaitsMembers?.() === true;
  }

  /** The journal that seals the values of its records, and writes them to `plain`. */
  around(plain: Journal): Journal {
    this.#plain = plain;
    const kinds = this.hasKey ? (Object.keys(seals) as Kind[]).filter((kind) => seals[kind] !== noValue) : errorKinds;
    const sealing = (kind: Kind) => {
      const write = plain[kind] as (...facts: unknown[]) => void;
      const seal = seals[kind] as (sealer: Sealer, ...facts: unknown[]) => unknown[];
      return (...facts: unknown[]) => write(...seal(this, ...facts));
    };
    return { ...plain, ...Object.fromEntries(kinds.map((kind) => [kind, sealing(kind)])) };
  }

  #raiseFormat(): boolean {
    return raiseFormat({ state: this.state, journal: this.#plain as Journal });
  }

  /** The payloads of a block that are written in place of those in `items`; null = none are. */
  payloads(pid: number, items: PushItems, numbers: Int32Array): SealedPayloads {
    const { cipher } = this;
    if (cipher === null || !sealsPayload(this.state, this.#queueOf(pid), items.isOwnPush)) return null;
    return Array.from(numbers, (item) => {
      if (items.encrypted?.[item] || items.links?.origins[item] !== undefined) return undefined;
      const row = item * pushSlice.stride;
      const [start, end] = [items.slices[row + pushSlice.payloadStart], items.slices[row + pushSlice.payloadEnd]];
      return cipher.encrypt(items.bytes, start, end);
    });
  }

  #queueOf(pid: number): Queue {
    return this.state.queueOfSlot(this.state.slotOf(pid));
  }

  text(clear: string): string {
    return this.cipher !== null && this.#raiseFormat() ? sealedPrefix + encryptedBase64(this.cipher, clear) : clear;
  }

  /** The error of a failed delivery often quotes its payload. */
  error(pid: number, clear: string): string {
    if (this.cipher !== null) return sealedPrefix + encryptedBase64(this.cipher, clear);
    const { base, origins } = this.#queueOf(pid);
    const needsKey = [base, ...origins].some(({ options }) => options.encryptionEnabled);
    if (needsKey) return 'the error was not stored: start the broker with LANEMQ_ENCRYPTION_KEY';
    if (!isSealed(clear)) return clear;
    // Otherwise a client could have any ciphertext decrypted, by sending it as an error. Release 0.10 knows only the space.
    return (this.#raiseFormat() ? escapedPrefix : ' ') + clear;
  }

  logEntry(pid: number, entry: LogEntry): LogEntry {
    if (entry.kind === 'failure') {
      // Its attempt can be read without the key.
      const failure: Failure = JSON.parse(utf8Text(entry.value));
      const error = failure.error && this.error(pid, failure.error);
      return { ...entry, value: utf8(JSON.stringify({ ...failure, error })) };
    }
    return this.cipher === null ? entry : { ...entry, isEncrypted: true, value: encrypted(this.cipher, entry.value) };
  }

  key(record: KvWrittenRecord): KvWrittenRecord {
    const { cipher } = this;
    const { value } = record;
    const holds = holdsClientValue(record);
    if (cipher === null || value === null || holds === 'no') return record;
    if (holds === 'whole') return { ...record, value: this.text(value) };
    // A result that moves to another key is sealed already.
    const head = clearResult.exec(value);
    if (head === null) return record;
    return { ...record, value: `${head[1]},1,"${encryptedBase64(cipher, value.slice(head[0].length, -1))}"]` };
  }

  addedBytes(record: KvWrittenRecord): number {
    const { value } = record;
    if (value === null || !this.sealsTexts || holdsClientValue(record) === 'no') return 0;
    return sealedPrefix.length + 4 * Math.ceil((utf8Length(value) + sealedExtraBytes) / 3) - textBytes(value);
  }

  open(stored: string): string {
    if (!isSealed(stored)) return stored;
    if (stored.startsWith(escapedPrefix)) return stored.slice(escapedPrefix.length);
    const bytes = ciphertextOf(stored);
    const clear = bytes && decrypted(this.cipher, bytes);
    return clear ? utf8Text(clear) : stored;
  }
}
