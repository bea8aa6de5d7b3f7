/**
 * Proves that a `transactionId`, or a message ID from a client, is new without a lookup. The SDKs generate UUIDs of version 7, which begin with a time. An ID whose
 * time is later than that of every ID in its partition cannot be a duplicate. This compares IDs with each other and never with a
 * clock, so a client with a wrong clock only causes lookups.
 */
import { messageIdBytes } from '../message-key.ts';
import { type PushItems, pushSlice } from './commands.ts';

/** Partitions share rows, so that memory does not grow with them. That too only causes lookups. */
const rows = 8192;

/** The time in a UUID of version 7. For other IDs any result will do, since equal IDs get the same. */
export function timeOfId(bytes: Uint8Array, start: number, end: number): number {
  if (end - start !== 36 || bytes[start + 14] !== 0x37 || bytes[start + 13] !== 0x2d) return 0;
  return fourDigits(bytes, start) * 2 ** 32 + fourDigits(bytes, start + 4) * 2 ** 16 + fourDigits(bytes, start + 9);
}

/** The time in the message ID of an item; 0 if it has none. */
export function timeOfMessageId(ids: Uint8Array, item: number): number {
  const at = item * messageIdBytes;
  return (
    ((ids[at] << 16) | (ids[at + 1] << 8) | ids[at + 2]) * 2 ** 24 +
    ((ids[at + 3] << 16) | (ids[at + 4] << 8) | ids[at + 5])
  );
}

const digitOf = Uint8Array.from({ length: 256 }, (_, code) => Number.parseInt(String.fromCharCode(code), 16) || 0);

function fourDigits(bytes: Uint8Array, at: number): number {
  return (
    (digitOf[bytes[at]] << 12) | (digitOf[bytes[at + 1]] << 8) | (digitOf[bytes[at + 2]] << 4) | digitOf[bytes[at + 3]]
  );
}

export class NewestIds {
  readonly #times = new Float64Array(rows);
  readonly #startUs: number;

  /** @param startUs every block with a later stamp will be noted */
  constructor(startUs: number) {
    this.#startUs = startUs;
  }

  /** Notes the items `numbers[from, from + count)`, which become a block of the partition. */
  note(
    pid: number,
    { bytes, slices, links, messageIds }: PushItems,
    numbers: Int32Array,
    from: number,
    count: number,
  ): void {
    // A link can store an ID that its item does not have.
    let newest = links === undefined ? this.#times[pid & (rows - 1)] : Number.POSITIVE_INFINITY;
    for (let i = from; i < from + count; i++) {
      const row = numbers[i] * pushSlice.stride;
      const time = timeOfId(bytes, slices[row + pushSlice.idStart], slices[row + pushSlice.idEnd]);
      newest = Math.max(newest, time, messageIds ? timeOfMessageId(messageIds, numbers[i]) : 0);
    }
    this.#times[pid & (rows - 1)] = newest;
  }

  /** No ID that the partition has stored since `sinceUs` has a later time than this. */
  timeIn(pid: number, sinceUs: number): number {
    return sinceUs > this.#startUs ? this.#times[pid & (rows - 1)] : Number.POSITIVE_INFINITY;
  }
}
