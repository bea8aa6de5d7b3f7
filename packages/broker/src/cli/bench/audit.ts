/** Checks order and loss for `lanemq bench`, with work per batch. Each `transactionId` names its process, push and position. */
import { randomBytes } from 'node:crypto';

export const idLength = 36;
/** The position in the push takes the last three hexadecimal digits of an ID, and the number of the push the seven before. */
export const positionAt = 33;
const pushAt = 26;
const processAt = 13;
/** Pushes that other processes receive stay open, so the older half is forgotten at this number. */
const openPushesMax = 65_536;

export const hex = (value: number, digits: number): string => value.toString(16).padStart(digits, '0');

/** Delivered messages of a partition, whose offsets and IDs count up from those of the first. */
export interface Run {
  readonly partitionId: string;
  readonly transactionId: string;
  readonly offset: number;
  count: number;
}

/** A push that is not yet both confirmed and received. */
interface OpenPush {
  readonly offset: number;
  missing: number;
  last?: Position;
}

/** Where the broker has said that a message is stored. */
interface Position {
  readonly partition: string;
  readonly offset: number;
  readonly transactionId: string;
}

interface Progress {
  /** The number of the partition's latest pop, and the offsets at which it began and ended. */
  pop: number;
  start: number;
  end: number;
  /** The offset after the highest that was received. */
  next: number;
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
  readonly #partitions = new Map<string, Progress>();
  #open = new Map<number, OpenPush>();
  #pops = 0;
  #nextPush = 0;

  /** What the IDs of a new push begin with. They are UUIDs of version 7, like those of the SDK. */
  newPrefix(): string {
    const time = hex(Date.now(), 12);
    return `${time.slice(0, 8)}-${time.slice(8)}${this.#process}${hex(this.#nextPush++ % 16 ** 7, 7)}`;
  }

  pushed(prefix: string, partition: string, offset: number, count: number): void {
    const last = { partition, offset: offset + count - 1, transactionId: prefix + hex(count - 1, 3) };
    this.#count(prefix, offset, count).last = last;
  }

  /** Takes the runs of one pop. */
  received(runs: readonly Run[]): void {
    const pop = ++this.#pops;
    for (const { partitionId, transactionId, offset, count } of runs) {
      const countBefore = (bound: number): number => Math.min(count, Math.max(0, bound - offset));
      const progress = this.#partitions.get(partitionId) ?? { pop: 0, start: 0, end: 0, next: 0 };
      this.#partitions.set(partitionId, progress);
      // After a lease has expired, its messages come again, perhaps in several pops. None begins before the previous one.
      this.misordered += countBefore(progress.pop === pop ? progress.end : progress.start);
      if (progress.pop !== pop) progress.start = offset;
      progress.pop = pop;
      progress.end = offset + count;
      const fresh = count - countBefore(progress.next);
      if (fresh === 0) continue;
      progress.next = progress.end;
      const position = Number.parseInt(transactionId.slice(positionAt), 16);
      if (transactionId.startsWith(this.#process, processAt)) this.#count(transactionId, offset - position, -fresh);
      else this.foreign += fresh;
    }
  }

  /** The last message of each push with missing messages, or an even sample if there are more than `max`. */
  unreceived(max: number): Position[] {
    const all = [...this.#open.values()].flatMap(({ last }) => last ?? []);
    return all.filter((_, index) => index % Math.ceil(all.length / max) === 0);
  }

  /** Messages can arrive before the response to their push, so whichever comes first notes the push's first offset. */
  #count(id: string, offset: number, missing: number): OpenPush {
    const number = Number.parseInt(id.slice(pushAt, positionAt), 16);
    const push = this.#open.get(number) ?? { offset, missing: 0 };
    if (push.offset !== offset) this.misordered += Math.abs(missing);
    this.missing += missing;
    push.missing += missing;
    if (push.missing === 0) this.#open.delete(number);
    else this.#open.set(number, push);
    if (this.#open.size === openPushesMax) this.#open = new Map([...this.#open].slice(openPushesMax / 2));
    return push;
  }
}
