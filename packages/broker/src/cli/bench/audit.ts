/** Checks order and loss for `lanemq bench`, with work per batch. Each `transactionId` names its process, push and position. */
import { randomBytes } from 'node:crypto';

export const idLength = 36;
/** The position in the push takes the last three hexadecimal digits of an ID, and the number of the push the seven before. */
export const positionAt = 33;
const pushAt = 26;
const processAt = 13;
/** Pushes whose offsets are remembered. */
const recentPushes = 65_536;

export const hex = (value: number, digits: number): string => value.toString(16).padStart(digits, '0');

/** Delivered messages of a partition, whose offsets and IDs count up from those of the first. */
export interface Run {
  readonly partitionId: string;
  readonly transactionId: string;
  readonly offset: number;
  readonly deliveryAttempt: number;
  count: number;
}

export class Audit {
  /** Messages that arrived after a later one, or at another offset than their push was given. */
  misordered = 0;
  /** Messages that this process has pushed and not received. */
  missing = 0;
  /** Messages that it has received and not pushed. */
  foreign = 0;
  readonly #process = randomBytes(4)
    .toString('hex')
    .replace(/(...)(...)(..)/, '-7$1-8$2-$3');
  readonly #nextOffsets = new Map<string, number>();
  readonly #pushes = new Int32Array(recentPushes).fill(-1);
  readonly #offsets = new Float64Array(recentPushes);
  #nextPush = 0;

  /** What the IDs of a new push begin with. They are UUIDs of version 7, like those of the SDK. */
  newPrefix(): string {
    const time = hex(Date.now(), 12);
    return `${time.slice(0, 8)}-${time.slice(8)}${this.#process}${hex(this.#nextPush++ % 16 ** 7, 7)}`;
  }

  pushed(prefix: string, offset: number, count: number): void {
    this.missing += count;
    if (!this.#agrees(prefix, offset)) this.misordered += count;
  }

  received({ partitionId, transactionId, offset, deliveryAttempt, count }: Run): void {
    const repeated = Math.min(count, Math.max(0, (this.#nextOffsets.get(partitionId) ?? 0) - offset));
    if (deliveryAttempt === 1) this.misordered += repeated;
    if (repeated === count) return;
    this.#nextOffsets.set(partitionId, offset + count);
    if (!transactionId.startsWith(this.#process, processAt)) {
      this.foreign += count - repeated;
      return;
    }
    this.missing -= count - repeated;
    const position = Number.parseInt(transactionId.slice(positionAt), 16);
    if (!this.#agrees(transactionId, offset - position)) this.misordered += count;
  }

  /** Messages can arrive before the response to their push, so whichever comes first notes the push's first offset. */
  #agrees(id: string, offset: number): boolean {
    const push = Number.parseInt(id.slice(pushAt, positionAt), 16);
    const row = push % recentPushes;
    if (this.#pushes[row] === push) return this.#offsets[row] === offset;
    this.#pushes[row] = push;
    this.#offsets[row] = offset;
    return true;
  }
}
