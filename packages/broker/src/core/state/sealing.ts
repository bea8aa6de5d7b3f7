/**
 * What decisions and reads know of encryption. They never encrypt: they hand clear values to the journal, which seals them
 * (runtime/loop/sealed-journal.ts). The state keeps the stored form, so a replay needs no key, and reads open it.
 */
import type { Refusal } from '../decisions/outcomes.ts';
import type { KvWrittenRecord } from '../record-kinds.ts';
import type { Queue } from './queue.ts';

/** Begins a sealed text. No JSON text begins so. */
export const sealedPrefix = 'lanemq:encrypted:';

/** Bytes by which a sealed payload is longer: its nonce and tag. */
export const sealedExtraBytes = 28;

export interface Sealing {
  readonly hasKey: boolean;
  /** The text as its client sent it. Without the right key it stays sealed. */
  open(stored: string): string;
  /** Bytes by which the stored value of a key will be longer. */
  addedBytes(record: KvWrittenRecord): number;
}

export const withoutKey: Sealing = { hasKey: false, open: (stored) => stored, addedBytes: () => 0 };

interface Sealed {
  readonly sealing: Sealing;
}

export function isSealed(text: string | null | undefined): boolean {
  return text?.startsWith(sealedPrefix) === true;
}

/**
 * The rule for payloads. With a key, the only clear ones are those that a producer itself sends to a plain queue. Any other
 * may be a copy of an encrypted one.
 */
export function sealsPayload({ sealing }: Sealed, queue: Queue | undefined, isOwnPush: boolean | undefined): boolean {
  return sealing.hasKey && (isOwnPush !== true || queue?.options.encryptionEnabled === true);
}

/** Refuses to store a value for an encrypted queue in clear text. */
export function missingKeyRefusal({ sealing }: Sealed, queue: Queue | undefined): Refusal | null {
  if (sealing.hasKey || queue?.base.options.encryptionEnabled !== true) return null;
  const message = `queue ${queue.name} has encryptionEnabled, but the broker has no key: start it with LANEMQ_ENCRYPTION_KEY`;
  return { ok: false, code: 'encryption_key_missing', message };
}

export const unreadableValue: Refusal = {
  ok: false,
  code: 'encryption_key_missing',
  message: 'a value is encrypted, and the broker has no key or another one: start it with LANEMQ_ENCRYPTION_KEY',
};

/** A row with its value opened. */
export function opened<Row extends { readonly value: string }>({ sealing }: Sealed, row: Row): Row {
  return isSealed(row.value) ? { ...row, value: sealing.open(row.value) } : row;
}

/** The error of a failed delivery, for whatever shows or compares it. */
export function openError({ sealing }: Sealed, stored: string): string {
  const error = sealing.open(stored);
  return isSealed(stored) && error === stored
    ? 'the error is encrypted: start the broker with its LANEMQ_ENCRYPTION_KEY'
    : error;
}
