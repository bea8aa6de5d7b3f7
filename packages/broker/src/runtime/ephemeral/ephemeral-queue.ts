/**
 * One ephemeral queue: its messages, stored once, and the groups that read them.
 *
 * A message stays until every group has settled it; without any group it waits for the first one. While the queue is followed,
 * messages that no group waits for stay too, so that a follower who was away for a moment misses nothing. They make room first
 * when the queue is full, and never cause a refusal.
 *
 * Each part of a split queue is such a queue too. What it needs beyond that is in part.ts.
 */

import type { EphemeralDrops, EphemeralOptionsInForce } from '@lanemq/protocol';
import { counted } from '@lanemq/protocol';
import { assert, type Refusal } from '../../core/mod.ts';
import {
  type EphemeralDelivery,
  type EphemeralSnapshot,
  partOfName,
  type SentPayloads,
  sequencesPerPart,
} from '../../engine/mod.ts';
import { LinkedList } from '../../platform/base/linked-list.ts';
import type { QueueEnd } from './cursor.ts';
import { type Delivery, EphemeralGroup } from './group.ts';
import { type EphemeralMessage, EphemeralPartition, MessageList } from './message-list.ts';
import type { MessageMemory } from './message-memory.ts';
import { exceeds, minus, type Size, sizeOf, sumOf } from './size.ts';

/**
 * Memory beside payloads and names, in bytes: an estimate of the growth of the process. For a message that includes what blocks of payloads
 * hold beside those that are in use.
 */
const memoryOf = { queue: 2048, message: 512, partition: 400, group: 800, delivery: 150 } as const;
/** Bytes of a character in a name. */
const characterBytes = 2;

const msPerSecond = 1000;
/** Numbers per message in a snapshot. */
export const snapshotStride = 6;

/** What a queue gets from its table. */
interface QueueSetting {
  readonly nowMs: number;
  readonly memory: MessageMemory;
  /** See `EphemeralSettings`. */
  readonly isQueenMode?: boolean | undefined;
}

export class EphemeralQueue {
  readonly tenant: number;
  readonly name: string;
  /** Names the present contents, in ids. */
  incarnation: string;
  options: EphemeralOptionsInForce;
  readonly messages: MessageList;
  readonly #memory: MessageMemory;
  readonly partitions = new Map<string, EphemeralPartition>();
  readonly groups = new Map<string, EphemeralGroup>();
  drops: { -readonly [Cause in keyof EphemeralDrops]: number } = { bounds: 0, ttl: 0, retry: 0 };
  /** Payload bytes of all messages. */
  bytes = 0;
  /** Sequence of the newest message; 0 = there was none. */
  last = 0;
  /** Greatest sequence among the messages that are gone. */
  goneThrough = 0;
  /** The same for each partition that has followers of its own, as far as it is known. */
  readonly goneThroughIn = new Map<string, number>();
  lastUsedMs: number;
  /** Time at which the last follower has gone. */
  lastFollowedMs = 0;
  /** Memory that is counted for the queue elsewhere. */
  countedBytes = 0;
  /** Messages that no group waits for, and that are kept for followers; the first to go first. */
  readonly #spare = new LinkedList<EphemeralMessage>();
  #spareBytes = 0;
  /** Spare messages that a group might still ask for. */
  #settled = 0;
  #isFollowed = false;
  #nameLength: number;
  #deliveries = 0;
  /** Which part of its queue this is; 0 if the queue is whole. */
  readonly part: number;
  /** When the newest message arrived. */
  newestMs = 0;
  #formerIncarnation = '';
  #returns = 0;
  readonly #isQueenMode: boolean;

  constructor(
    tenant: number,
    name: string,
    incarnation: string,
    options: EphemeralOptionsInForce,
    { nowMs, memory, isQueenMode }: QueueSetting,
  ) {
    this.#isQueenMode = isQueenMode === true;
    this.#memory = memory;
    this.messages = new MessageList(memory);
    this.tenant = tenant;
    this.name = name;
    this.part = partOfName(name);
    if (this.part > 0) this.last = this.part * sequencesPerPart;
    this.incarnation = incarnation;
    this.options = options;
    this.lastUsedMs = nowMs;
    this.#nameLength = name.length;
  }

  /** Messages that a group has to settle, or that wait for the first group. */
  get pending(): number {
    return this.messages.size - this.#settled;
  }

  /** Changes whenever a pop or follower may get more. */
  get version(): string {
    return `${this.incarnation}:${this.last}:${this.#returns}`;
  }

  get bounds(): Size {
    return [this.options.maxLength, this.options.maxBytes];
  }

  get size(): Size {
    return [this.messages.size, this.bytes];
  }

  /** Without what is kept only for followers. */
  get firmSize(): Size {
    return [this.messages.size - this.#spare.size, this.bytes - this.#spareBytes];
  }

  get end(): QueueEnd {
    const { incarnation, last, goneThrough } = this;
    return { incarnation, former: this.#formerIncarnation, last, goneThrough };
  }

  /** Memory that the queue takes. */
  get memory(): number {
    return (
      memoryOf.queue +
      this.bytes +
      this.messages.size * memoryOf.message +
      this.partitions.size * memoryOf.partition +
      this.groups.size * memoryOf.group +
      this.#deliveries * memoryOf.delivery +
      this.#nameLength * characterBytes
    );
  }

  /** The part of it that is kept only for followers. */
  get spareMemory(): number {
    return this.#spareBytes + this.#spare.size * memoryOf.message;
  }

  /** Memory that storing these messages takes. */
  static memoryFor([length, bytes]: Size): number {
    return bytes + length * memoryOf.message + memoryOf.partition;
  }

  /** Memory that a queue takes with only these messages. */
  static memoryWith(size: Size): number {
    return memoryOf.queue + EphemeralQueue.memoryFor(size);
  }

  /** True if room is made in any partition. In Queen MQ, `dropOldest` lets a push drop only from its own. */
  get dropsAnywhere(): boolean {
    return this.options.policy === 'dropOldest' && !this.#isQueenMode;
  }

  /** False when the messages do not fit, and none may be dropped for them. */
  hasRoomFor(partitionName: string, payloads: SentPayloads): boolean {
    if (this.dropsAnywhere) return largestOf(payloads) <= this.options.maxBytes;
    const fitsBeside = (kept: Size): boolean => !exceeds(sumOf([kept, sizeOf(payloads)]), this.bounds);
    if (fitsBeside(this.firmSize)) return true;
    const { oldest } = this.messages;
    if (this.options.policy === 'reject' || oldest === null) return false;
    if (oldest.partition.name !== partitionName && this.#isLeftOver(oldest)) return false;
    return fitsBeside(this.#firmSizeOutside(partitionName));
  }

  /**
   * True if a group has settled the message, and it stays only for groups that have not popped its partition. Queen MQ may have
   * freed it, because its groups belong to single partitions. So a push is refused rather than drop a message to leave it room.
   */
  #isLeftOver(message: EphemeralMessage): boolean {
    if (message.waiting === 0 || message.waiting === this.groups.size) return false;
    return !this.groups.values().some((group) => group.awaits(message) && group.hasPopped(message.partition));
  }

  #firmSizeOutside(partitionName: string): Size {
    const own = this.partitions.get(partitionName);
    const sizes: Size[] = [minus(this.firmSize, [own?.messages.size ?? 0, own?.bytes ?? 0])];
    for (const spare of this.#spare) if (spare.partition === own) sizes.push([1, spare.bytes]);
    return sumOf(sizes);
  }

  /** Stores messages for which there is room, and drops what they need room for. */
  push(partitionName: string, { bytes, slices, count }: SentPayloads, nowMs: number): void {
    const partition = this.#partition(partitionName);
    const dropped = this.drops.bounds;
    for (let i = 0; i < count; i++) {
      const place = { sequence: ++this.last, partition };
      const message = this.#memory.store(bytes, slices[2 * i], slices[2 * i + 1], place);
      message.arrivedMs = nowMs;
      message.waiting = this.groups.size;
      message.isSettled = false;
      this.#add(message);
    }
    while (this.#isOverBounds) this.#dropOne(this.#isQueenMode ? partition.messages : this.messages);
    assert(this.options.policy === 'dropOldest' || this.drops.bounds === dropped, 'only dropOldest drops for a push');
  }

  get canDrop(): boolean {
    return (this.dropsAnywhere ? this.messages : this.#spare).size > 0;
  }

  /** The messages that are needed least, as far as the policy lets them go. */
  droppable([length, bytes]: Size): EphemeralMessage[] {
    const found: EphemeralMessage[] = [];
    let freed = 0;
    const add = (message: EphemeralMessage): boolean => {
      if (found.length >= length && freed >= bytes) return false;
      freed += message.bytes;
      return found.push(message) > 0;
    };
    for (const message of this.#spare) if (!add(message)) break;
    if (this.dropsAnywhere) this.messages.visit(0, (message) => message.list !== null || add(message));
    return found;
  }

  /** Drops a message that `droppable` has found, unless it has gone or a new group waits for it. */
  dropAt(sequence: number): void {
    const message = this.messages.find(sequence);
    if (message?.list) this.#remove(message);
    else if (message && this.dropsAnywhere) this.#drop(message, 'bounds');
  }

  get #isOverBounds(): boolean {
    const { maxBytes, maxLength } = this.options;
    return this.messages.size > maxLength || this.bytes > maxBytes;
  }

  #add(message: EphemeralMessage): void {
    message.deliveries = 0;
    message.isGone = false;
    this.messages.add(message);
    this.newestMs = message.arrivedMs;
    message.partition.messages.add(message);
    message.partition.bytes += message.bytes;
    this.bytes += message.bytes;
    if (message.waiting === 0) this.#place(message);
  }

  #partition(name: string): EphemeralPartition {
    let partition = this.partitions.get(name);
    if (partition === undefined) {
      partition = new EphemeralPartition(name, this.#memory);
      this.partitions.set(name, partition);
      this.#nameLength += name.length;
    }
    return partition;
  }

  /** Drops the message that is needed least. */
  #dropOne(among = this.messages): void {
    const spare = this.#spare.oldest;
    const oldest = among.oldest ?? this.messages.oldest;
    if (spare !== null) this.#remove(spare);
    else if (oldest !== null) this.#drop(oldest, 'bounds');
  }

  /** Drops a message that groups wait for, or will. */
  #drop(message: EphemeralMessage, cause: keyof EphemeralDrops): void {
    this.drops[cause]++;
    for (const group of this.groups.values()) if (group.awaits(message) && !group.hasGot(message)) group.skipped++;
    this.#remove(message);
  }

  /** Drops the oldest messages until `bytes` of memory are free. If that is not possible, drops none and returns false. */
  dropFor(bytes: number): boolean {
    const { memory, messages, partitions } = this;
    if (this.bytes + messages.size * memoryOf.message + partitions.size * memoryOf.partition < bytes) return false;
    while (memory - this.memory < bytes) this.#dropOne();
    return true;
  }

  /** Drops up to half of the messages that are kept for followers alone; returns false when there are none. */
  dropSpare(): boolean {
    for (let left = Math.ceil(this.#spare.size / 2); left > 0; left--) this.#dropOne();
    return this.#spare.size > 0;
  }

  /** Keeps a message to which nobody pays attention as long as it may be of use. */
  #place(message: EphemeralMessage): void {
    const isSpare = message.waiting === 0 && this.#isFollowed;
    if (message.isSettled && !isSpare) this.#remove(message);
    else if (isSpare && message.list === null) {
      this.#spare.add(message);
      this.#spareBytes += message.bytes;
    } else if (!isSpare && message.list !== null) this.#leaveSpare(message);
  }

  #leaveSpare(message: EphemeralMessage): void {
    this.#spare.remove(message);
    this.#spareBytes -= message.bytes;
  }

  #remove(message: EphemeralMessage): void {
    const { partition, sequence, bytes } = message;
    if (message.list !== null) this.#leaveSpare(message);
    if (message.isSettled) this.#settled--;
    if (message.deliveries > 0) for (const group of this.groups.values()) this.#forgetDelivery(group, message);
    partition.bytes -= bytes;
    this.bytes -= bytes;
    this.goneThrough = Math.max(this.goneThrough, sequence);
    const goneThere = this.goneThroughIn.size > 0 ? this.goneThroughIn.get(partition.name) : undefined;
    if (goneThere !== undefined) this.goneThroughIn.set(partition.name, Math.max(goneThere, sequence));
    message.isGone = true;
    this.#memory.free(message);
    this.messages.noteGone();
    partition.messages.noteGone();
    if (partition.messages.size > 0) return;
    this.partitions.delete(partition.name);
    this.#nameLength -= partition.name.length;
  }

  #forgetDelivery(group: EphemeralGroup, message: EphemeralMessage): void {
    const before = message.deliveries;
    group.forget(message);
    this.#deliveries += message.deliveries - before;
  }

  /** While a queue is followed, messages stay after they were settled, as long as there is room. */
  set isFollowed(isFollowed: boolean) {
    if (this.#isFollowed === isFollowed) return;
    this.#isFollowed = isFollowed;
    for (const message of this.#all()) if (message.waiting === 0) this.#place(message);
  }

  get isFollowed(): boolean {
    return this.#isFollowed;
  }

  #all(): EphemeralMessage[] {
    const all: EphemeralMessage[] = [];
    this.messages.visit(0, (message) => all.push(message) > 0);
    return all;
  }

  /** Adds a group. It begins with the oldest message that the other groups have not all settled. */
  addGroup(name: string, nowMs: number): EphemeralGroup {
    const group = new EphemeralGroup(name, nowMs);
    this.groups.set(name, group);
    this.#nameLength += name.length;
    this.messages.visit(0, (message) => {
      if (!message.isSettled) {
        message.waiting++;
        if (message.list !== null) this.#leaveSpare(message);
      }
      return true;
    });
    return group;
  }

  /** Forgets a group. What it has not settled waits for the others; if there are none, for the next group. */
  removeGroup(group: EphemeralGroup): void {
    this.groups.delete(group.name);
    this.#nameLength -= group.name.length;
    for (const message of this.#all()) {
      if (!group.awaits(message)) continue;
      this.#forgetDelivery(group, message);
      message.waiting--;
      if (message.waiting > 0) continue;
      if (this.groups.size > 0) this.#settledByAll(message);
      else this.#place(message);
    }
  }

  #settledByAll(message: EphemeralMessage): void {
    message.isSettled = true;
    this.#settled++;
    this.#place(message);
  }

  /** The group has settled the message, or has given it up. */
  settle(group: EphemeralGroup, message: EphemeralMessage): void {
    this.#forgetDelivery(group, message);
    message.waiting--;
    if (message.waiting === 0) this.#settledByAll(message);
  }

  /** Delivers messages that `group.available` has found for this pop. */
  deliver(
    group: EphemeralGroup,
    partition: EphemeralPartition | null,
    messages: readonly EphemeralMessage[],
    how: { readonly isSettled: boolean; readonly nowMs: number },
  ): EphemeralDelivery[] {
    const attempts = group.take(partition, messages, this.partitions.size);
    const expiresMs = how.nowMs + this.options.leaseSeconds * msPerSecond;
    return messages.map((message, i) => {
      const delivery = deliveryOf(message, attempts[i]);
      if (how.isSettled) this.settle(group, message);
      else {
        const before = message.deliveries;
        group.lease(message, expiresMs);
        this.#deliveries += message.deliveries - before;
      }
      return delivery;
    });
  }

  /** Ends a lease whose message was not settled: it comes again (true), or is dropped after its last retry. */
  giveBack(group: EphemeralGroup, delivery: Delivery): boolean {
    if (delivery.attempts + (this.#isQueenMode ? 1 : 0) < this.options.retryLimit) {
      group.giveBack(delivery);
      this.#returns++;
      return true;
    }
    this.drops.retry++;
    this.settle(group, delivery.message);
    return false;
  }

  /** Drops what is too old, and ends leases whose time is over. Returns true when a group may get something again. */
  passTime(nowMs: number): boolean {
    const { ttlSeconds } = this.options;
    if (ttlSeconds > 0) {
      const oldestMs = nowMs - ttlSeconds * msPerSecond;
      for (
        let oldest = this.messages.oldest;
        oldest !== null && oldest.arrivedMs <= oldestMs;
        oldest = this.messages.oldest
      ) {
        if (oldest.isSettled) this.#remove(oldest);
        else this.#drop(oldest, 'ttl');
      }
    }
    let isReturned = false;
    for (const group of this.groups.values()) {
      for (let delivery = group.expired(nowMs); delivery !== null; delivery = group.expired(nowMs)) {
        this.giveBack(group, delivery);
        isReturned = true;
      }
    }
    return isReturned;
  }

  /** True while something of the queue ends by itself. */
  get isTimed(): boolean {
    return (this.options.ttlSeconds > 0 && this.messages.size > 0) || this.#deliveries > 0;
  }

  snapshot(nowMs: number): EphemeralSnapshot {
    const indexes = new Map([...this.partitions.values()].map((partition, index) => [partition, index]));
    const all = this.#all();
    const messages = new Float64Array(all.length * snapshotStride);
    const payloads = new Uint8Array(this.bytes);
    let at = 0;
    for (const [i, message] of all.entries()) {
      const { sequence, partition, block, start, bytes, arrivedMs, waiting, isSettled } = message;
      const row = [sequence, indexes.get(partition) as number, bytes, nowMs - arrivedMs, waiting, Number(isSettled)];
      messages.set(row, i * snapshotStride);
      payloads.set(block.bytes.subarray(start, start + bytes), at);
      at += bytes;
    }
    const { incarnation, last, goneThrough, isFollowed } = this;
    return {
      incarnation,
      last,
      goneThrough,
      isFollowed,
      drops: { ...this.drops },
      partitions: [...this.partitions.keys()],
      messages,
      payloads,
      spare: Float64Array.from([...this.#spare], ({ sequence }) => sequence),
      groups: [...this.groups.values()].map((group) => group.snapshot(nowMs, indexes)),
    };
  }

  /** Fills a new queue. */
  restore(snapshot: EphemeralSnapshot, nowMs: number, transitMs = 0): void {
    const { messages: rows, payloads } = snapshot;
    this.last = Math.max(this.last, snapshot.last);
    this.drops = { ...snapshot.drops };
    this.#isFollowed = snapshot.isFollowed;
    this.lastFollowedMs = nowMs;
    const partitions = snapshot.partitions.map((name) => this.#partition(name));
    const messages = new Map<number, EphemeralMessage>();
    for (let row = 0, at = 0; row < rows.length; row += snapshotStride) {
      const [sequence, index, bytes, ageMs, waiting, settled] = rows.subarray(row, row + snapshotStride);
      const message = this.#memory.store(payloads, at, at + bytes, { sequence, partition: partitions[index] });
      at += bytes;
      message.arrivedMs = nowMs - ageMs - transitMs;
      message.waiting = waiting;
      message.isSettled = settled === 1;
      this.#settled += settled;
      this.#add(message);
      messages.set(sequence, message);
    }
    for (const sequence of snapshot.spare) {
      const message = messages.get(sequence) as EphemeralMessage;
      this.#spare.remove(message);
      this.#spare.add(message);
    }
    for (const given of snapshot.groups) {
      const group = new EphemeralGroup(given.name, nowMs);
      group.restore(given, this.partitions, messages, nowMs);
      this.groups.set(group.name, group);
      this.#nameLength += group.name.length;
      this.#deliveries += given.deliveries.length;
    }
    this.goneThrough = snapshot.goneThrough;
  }

  /** Drops all messages and groups. Returns the number of messages that were pending. */
  reset(incarnation: string): number {
    const { pending } = this;
    for (const group of this.groups.values()) this.#nameLength -= group.name.length;
    this.groups.clear();
    for (const message of this.#all()) this.#remove(message);
    this.#deliveries = 0;
    this.#formerIncarnation = this.incarnation;
    this.incarnation = incarnation;
    return pending;
  }
}

/** The message as it is delivered, after this many earlier deliveries. */
export function deliveryOf(message: EphemeralMessage, attempts: number): EphemeralDelivery {
  const { sequence, partition, block, start, bytes } = message;
  return { sequence, partition: partition.name, attempts, bytes: block.bytes, start, end: start + bytes };
}

function largestOf({ slices, count }: SentPayloads): number {
  let largest = 0;
  for (let i = 0; i < 2 * count; i += 2) largest = Math.max(largest, slices[i + 1] - slices[i]);
  return largest;
}

export function queueFull({ name, options }: EphemeralQueue, [length, bytes]: Size): Refusal {
  const { maxBytes, maxLength } = options;
  const message =
    `the ephemeral queue ${JSON.stringify(name)} holds ${counted(length, 'message')} of ${bytes} bytes; its ` +
    `limits are ${maxLength} and ${maxBytes}: nothing was stored`;
  return { ok: false, code: 'queue_full', message, retryAfterSeconds: 1 };
}

/** A refusal of a push that would not fit into the empty queue, so that a retry cannot help. */
export function pushTooLarge(options: EphemeralOptionsInForce, payloads: SentPayloads): Refusal | null {
  const { maxBytes, maxLength, policy } = options;
  const [length, bytes] = policy === 'reject' ? sizeOf(payloads) : [1, largestOf(payloads)];
  if (length <= maxLength && bytes <= maxBytes) return null;
  const cause =
    bytes > maxBytes
      ? `${policy === 'reject' ? 'the push' : 'a message'} has ${bytes} bytes, and the ephemeral queue's maxBytes is ${maxBytes}`
      : `the push has ${length} messages, and the ephemeral queue's maxLength is ${maxLength}`;
  return { ok: false, code: 'payload_too_large', message: `${cause}: nothing was stored` };
}
