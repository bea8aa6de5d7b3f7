/**
 * One ephemeral queue: its messages, stored once, and the groups that read them.
 *
 * A message stays until every group has settled it; without any group it waits for the first one. While the queue is followed,
 * messages that no group waits for stay too, so that a follower who was away for a moment misses nothing. They make room first
 * when the queue is full, and never cause a refusal.
 */

import type { EphemeralDrops, EphemeralOptionsInForce } from '@lanemq/protocol';
import { counted } from '@lanemq/protocol';
import type { Refusal } from '../../core/mod.ts';
import {
  allParts,
  type EphemeralDelivery,
  type EphemeralPlace,
  type EphemeralSnapshot,
  partOfName,
  partOfPartition,
  partOfSequence,
  type SentPayloads,
  sequencesPerPart,
} from '../../engine/mod.ts';
import { LinkedList } from '../../platform/base/linked-list.ts';
import { CopyOrigins } from './copy-origins.ts';
import { type Delivery, EphemeralGroup } from './group.ts';
import { type EphemeralMessage, EphemeralPartition, MessageList } from './message-list.ts';
import type { MessageMemory } from './message-memory.ts';
import { numberCopies } from './number-copies.ts';
import type { Allowance, CopiedMessage, Size } from './part-calls.ts';

/**
 * Memory beside payloads and names, in bytes: growth of the process on Node 20, rounded up. For a message that includes what blocks of payloads
 * hold beside those that are in use.
 */
const memoryOf = { queue: 2048, message: 512, partition: 400, group: 800, delivery: 150 } as const;
/** Bytes of a character in a name. */
const characterBytes = 2;

const msPerSecond = 1000;
/** Numbers per message in a snapshot. */
export const snapshotStride = 6;

export const nothingCopied: EphemeralPlace = { incarnation: '', sequence: 0 };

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
  lastUsedMs: number;
  /** Time at which the last follower has gone. */
  lastFollowedMs = 0;
  /** Memory that is counted for the queue elsewhere. */
  countedBytes = 0;
  countedOwnBytes = 0;
  /** Messages that no group waits for, and that are kept for followers; the first to go first. */
  readonly #spare = new LinkedList<EphemeralMessage>();
  #spareBytes = 0;
  /** Spare messages that a group might still ask for. */
  #settled = 0;
  #isFollowed = false;
  #nameLength: number;
  #deliveries = 0;
  /** Which part of its queue this is. */
  readonly part: number;
  /** Null while the queue is whole, and in a part that has to sync. */
  allowance: Allowance | null = null;
  isSyncing = false;
  /** Pushed since the last report; null = no pop or follower waited at the home then. */
  unreported: Size | null = null;
  /** Pushed while memory was short. The home has yet to drop as much. */
  debt: Size | null = null;
  /** Of the pushes that wait for room. */
  tickets: Set<string> | null = null;
  /** Messages up to this sequence belong to earlier incarnations. */
  resetThrough = 0;
  /** Followers of partitions that belong to other parts may know places in this one. */
  wasServedWhole = false;
  /** Names the snapshot from which the part began, in case that arrives twice. */
  inherited = '';
  /** The last message that the home had numbered, of those that the part brought to this member. */
  inheritedThrough = 0;
  /** Followers of the whole queue may know the order up to this sequence; null = they know none. */
  orderedThrough: number | null = null;
  /** Memory was short, so copies have gone before their originals. */
  lacksCopies = false;
  /** At a home, how far each other part has been copied. A part that is missing is still served here. */
  readonly copied = new Map<number, EphemeralPlace>();
  /** Called after each change. */
  watcher: ((isOver?: boolean) => void) | null = null;
  /** Only at the home of a split queue. */
  origins: CopyOrigins | null = null;
  /** By part. A copy stays as long as its original, and counts towards neither bounds nor quotas. */
  #copiesOf: MessageList[] | null = null;
  #copies = 0;
  #copyBytes = 0;
  #copyPartitionMemory = 0;
  /** All messages before this sequence are copies. */
  #ownFrom = 0;
  #returns = 0;

  constructor(
    tenant: number,
    name: string,
    incarnation: string,
    options: EphemeralOptionsInForce,
    { nowMs, memory }: { readonly nowMs: number; readonly memory: MessageMemory },
  ) {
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

  /** Without what is kept only for followers. */
  get firmSize(): Size {
    return [this.messages.size - this.#copies - this.#spare.size, this.bytes - this.#copyBytes - this.#spareBytes];
  }

  /** Without copies from other parts. */
  get ownSize(): Size {
    return [this.messages.size - this.#copies, this.bytes - this.#copyBytes];
  }

  get ownPartitions(): EphemeralPartition[] {
    return [...this.partitions.values()].filter(({ isCopy }) => !isCopy);
  }

  static sizeOf({ slices, count }: SentPayloads): Size {
    return [count, bytesOf(slices, count)];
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

  /** Without copies from other parts. */
  get ownMemory(): number {
    return this.memory - this.#copyBytes - this.#copies * memoryOf.message - this.#copyPartitionMemory;
  }

  /** The part of it that is kept only for followers. */
  get spareMemory(): number {
    return this.#spareBytes + this.#spare.size * memoryOf.message;
  }

  /** Memory that storing these messages takes. */
  static memoryFor({ slices, count }: SentPayloads): number {
    return bytesOf(slices, count) + count * memoryOf.message + memoryOf.partition;
  }

  /** False when the messages do not fit, and none may be dropped for them. */
  hasRoomFor({ slices, count }: SentPayloads): boolean {
    const { maxBytes, maxLength, policy } = this.options;
    if (policy === 'dropOldest') return largestOf(slices, count) <= maxBytes;
    const [length, bytes] = this.firmSize;
    return length + count <= maxLength && bytes + bytesOf(slices, count) <= maxBytes;
  }

  /** Stores messages for which there is room, and drops what they need room for. */
  push(partitionName: string, { bytes, slices, count }: SentPayloads, nowMs: number): void {
    const partition = this.#partition(partitionName);
    for (let i = 0; i < count; i++) {
      const place = { sequence: ++this.last, partition };
      const message = this.#memory.store(bytes, slices[2 * i], slices[2 * i + 1], place);
      message.arrivedMs = nowMs;
      message.waiting = this.groups.size;
      message.isSettled = false;
      this.#add(message);
    }
    while (this.#isOverBounds) this.#dropOne();
  }

  /** Stores messages of other parts for followers. No group gets them. */
  addCopies(copies: readonly CopiedMessage[], nowMs: number, originMs: number): void {
    const { last } = this;
    const numbered = numberCopies(this, copies, originMs);
    for (const [sequence, { partition, bytes, ageMs, origin }] of numbered) {
      this.last = Math.max(this.last, sequence);
      const place = { sequence, partition: this.#partition(partition) };
      const message = this.#memory.store(bytes, 0, bytes.length, place);
      message.arrivedMs = nowMs - ageMs;
      this.origins?.places.set(message.sequence, origin);
      message.waiting = 0;
      message.isSettled = true;
      this.#settled++;
      this.#add(message);
    }
    if (numbered.length > 0 && numbered[0][0] <= last) this.messages.sort();
    this.orderedThrough = this.last;
  }

  countCopies(part: number): number {
    return this.#copiesOf?.[part].size ?? 0;
  }

  /** Drops the copies of other incarnations of a part, and those up to `through` whose originals are gone. */
  dropCopies(part: number, through: EphemeralPlace, isGone: (sequence: number) => boolean): void {
    const gone: EphemeralMessage[] = [];
    this.#copiesOf?.[part].visit(0, (copy) => {
      const { incarnation = this.incarnation, sequence = copy.sequence } =
        this.origins?.places.get(copy.sequence) ?? {};
      if (incarnation === through.incarnation && sequence > through.sequence) return false;
      if (incarnation !== through.incarnation || isGone(sequence)) gone.push(copy);
      return true;
    });
    for (const copy of gone) this.#remove(copy);
  }

  /** Drops the older half of the copies; returns false when none are left. */
  halveCopies(): boolean {
    this.lacksCopies ||= this.#copies > 0;
    for (const copies of this.#copiesOf ?? []) {
      const kept = Math.floor(copies.size / 2);
      while (copies.oldest !== null && copies.size > kept) this.#remove(copies.oldest);
    }
    return this.#copies > 0;
  }

  /** Followers are told that they have missed something. */
  noteGap(): void {
    this.goneThrough = ++this.last;
  }

  /** Another part has taken over its partitions. Their messages become copies. */
  release(part: number, copied: EphemeralPlace): void {
    this.copied.set(part, this.#isFollowed ? copied : nothingCopied);
    for (const partition of this.partitions.values())
      if (partOfPartition(partition.name) === part) this.#markCopy(partition);
    for (const message of this.#all()) {
      if (partOfPartition(message.partition.name) !== part) continue;
      this.#countCopy(message, 1);
      this.#copyListOf(message)?.add(message);
      if (message.list !== null) this.#leaveSpare(message);
      if (this.#isFollowed) this.orderedThrough = this.last;
      for (const group of this.groups.values()) this.#forgetDelivery(group, message);
      message.waiting = 0;
      if (!message.isSettled) this.#settledByAll(message);
    }
  }

  #markCopy(partition: EphemeralPartition): void {
    partition.isCopy = true;
    this.#copyPartitionMemory += partitionMemory(partition);
  }

  #copyListOf({ partition }: EphemeralMessage): MessageList | null {
    if (!partition.isCopy) return null;
    this.#copiesOf ??= allParts.map(() => new MessageList(this.#memory));
    return this.#copiesOf[partOfPartition(partition.name)];
  }

  /** The place in this queue of a follower that has last seen `id`. */
  placeOf(id: EphemeralPlace): EphemeralPlace {
    if (this.part > 0 || partOfSequence(id.sequence) === 0) return id;
    const sequence = this.origins?.sequenceOf(id);
    return sequence === undefined ? nothingCopied : { incarnation: this.incarnation, sequence };
  }

  #countCopy({ partition, bytes }: EphemeralMessage, sign: number): void {
    if (!partition.isCopy) return;
    this.#copies += sign;
    this.#copyBytes += sign * bytes;
  }

  /** The own messages that are needed least, as far as the policy lets them go. */
  droppable([length, bytes]: Size): EphemeralMessage[] {
    const found: EphemeralMessage[] = [];
    let freed = 0;
    const add = (message: EphemeralMessage): boolean => {
      if (found.length >= length && freed >= bytes) return false;
      freed += message.bytes;
      return found.push(message) > 0;
    };
    for (const message of this.#spare) if (!add(message)) break;
    if (this.options.policy === 'dropOldest')
      this.messages.visit(0, (message) => message.list !== null || message.partition.isCopy || add(message));
    return found;
  }

  /** Drops a message that `droppable` has found, unless it has gone or a new group waits for it. */
  dropAt(sequence: number): void {
    const message = this.messages.find(sequence);
    if (message?.list) this.#remove(message);
    else if (message && this.options.policy === 'dropOldest') this.#drop(message, 'bounds');
  }

  get #isOverBounds(): boolean {
    const { maxBytes, maxLength } = this.options;
    return this.messages.size - this.#copies > maxLength || this.bytes - this.#copyBytes > maxBytes;
  }

  #add(message: EphemeralMessage): void {
    message.deliveries = 0;
    message.isGone = false;
    this.messages.add(message);
    this.#copyListOf(message)?.add(message);
    message.partition.messages.add(message);
    message.partition.bytes += message.bytes;
    this.bytes += message.bytes;
    this.#countCopy(message, 1);
    if (message.waiting === 0) this.#place(message);
  }

  #partition(name: string): EphemeralPartition {
    let partition = this.partitions.get(name);
    if (partition === undefined) {
      partition = new EphemeralPartition(name, this.#memory);
      if (this.copied.size > 0 && this.copied.has(partOfPartition(name))) this.#markCopy(partition);
      this.partitions.set(name, partition);
      this.#nameLength += name.length;
    }
    return partition;
  }

  /** Drops the message that is needed least. */
  #dropOne(): void {
    const spare = this.#spare.oldest;
    if (spare !== null) this.#remove(spare);
    else {
      const oldest = this.#oldestOwn;
      if (oldest !== null) this.#drop(oldest, 'bounds');
    }
  }

  get #oldestOwn(): EphemeralMessage | null {
    if (this.#copies === 0) return this.messages.oldest;
    let oldest: EphemeralMessage | null = null;
    this.messages.visit(this.#ownFrom, (message) => {
      this.#ownFrom = message.sequence;
      if (!message.partition.isCopy) oldest = message;
      return oldest === null;
    });
    return oldest;
  }

  /** Drops a message that groups wait for, or will. */
  #drop(message: EphemeralMessage, cause: keyof EphemeralDrops): void {
    this.drops[cause]++;
    for (const group of this.groups.values()) if (group.awaits(message) && !group.hasGot(message)) group.skipped++;
    this.#remove(message);
  }

  /** Drops the oldest messages until `bytes` of memory are free; false when that is not possible. */
  dropFor(bytes: number): boolean {
    const { memory } = this;
    while (memory - this.memory < bytes && this.messages.size > this.#copies) this.#dropOne();
    return memory - this.memory >= bytes;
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
    else if (isSpare && message.list === null && !message.partition.isCopy) {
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
    this.#countCopy(message, -1);
    this.goneThrough = Math.max(this.goneThrough, sequence);
    message.isGone = true;
    this.#memory.free(message);
    this.messages.noteGone();
    partition.messages.noteGone();
    this.#copyListOf(message)?.noteGone();
    this.origins?.compact(this.messages);
    if (partition.messages.size > 0) return;
    this.partitions.delete(partition.name);
    if (partition.isCopy) this.#copyPartitionMemory -= partitionMemory(partition);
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
    if (!isFollowed) this.orderedThrough = null;
    if (isFollowed || this.copied.size === 0) return;
    // The copies are gone, so the next follower needs new ones.
    this.noteGap();
    this.origins = null;
    for (const part of this.copied.keys()) this.copied.set(part, nothingCopied);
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

  /** Ends a lease whose message was not settled: it comes again, or is dropped after its last retry. */
  giveBack(group: EphemeralGroup, delivery: Delivery): void {
    if (delivery.attempts < this.options.retryLimit) {
      group.giveBack(delivery);
      this.#returns++;
      return;
    }
    this.drops.retry++;
    this.settle(group, delivery.message);
  }

  /** Drops what is too old, and ends leases whose time is over. Returns true when a group may get something again. */
  passTime(nowMs: number): boolean {
    const { ttlSeconds } = this.options;
    if (ttlSeconds > 0) {
      const oldestMs = nowMs - ttlSeconds * msPerSecond;
      for (let oldest = this.#oldestOwn; oldest !== null && oldest.arrivedMs <= oldestMs; oldest = this.#oldestOwn) {
        if (oldest.isSettled) this.#remove(oldest);
        else this.#drop(oldest, 'ttl');
      }
      for (const copies of this.#copiesOf ?? []) {
        while (copies.oldest !== null && copies.oldest.arrivedMs <= oldestMs) this.#remove(copies.oldest);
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

  /** @param part only what this part inherits; the counts of drops stay here */
  snapshot(nowMs: number, part?: number): EphemeralSnapshot {
    const included = [...this.partitions.values()].filter(({ name }) => !part || partOfPartition(name) === part);
    const indexes = new Map(included.map((partition, index) => [partition, index]));
    const isIncluded = ({ partition }: EphemeralMessage): boolean => indexes.has(partition);
    const all = this.#all().filter(isIncluded);
    const messages = new Float64Array(all.length * snapshotStride);
    const payloads = new Uint8Array(included.reduce((sum, { bytes }) => sum + bytes, 0));
    let at = 0;
    for (const [i, message] of all.entries()) {
      const { sequence, partition, block, start, bytes, arrivedMs, waiting, isSettled } = message;
      const row = [sequence, indexes.get(partition) as number, bytes, nowMs - arrivedMs, waiting, Number(isSettled)];
      messages.set(row, i * snapshotStride);
      payloads.set(block.bytes.subarray(start, start + bytes), at);
      at += bytes;
    }
    const { incarnation, last, goneThrough, isFollowed } = this;
    const partitions = included.map(({ name }) => name);
    const groups = [...this.groups.values()].map((group) => group.snapshot(nowMs, indexes));
    return {
      incarnation,
      last,
      goneThrough,
      isFollowed,
      drops: part ? { bounds: 0, ttl: 0, retry: 0 } : { ...this.drops },
      partitions,
      messages,
      payloads,
      spare: Float64Array.from([...this.#spare].filter(isIncluded), ({ sequence }) => sequence),
      groups: part ? groups.map((group) => ({ ...group, skipped: 0 })) : groups,
      orderedThrough: this.orderedThrough,
      lacksCopies: !part && this.lacksCopies,
      copied: part ? [] : [...this.copied],
      origins: part || !this.origins ? null : { places: [...this.origins.places], earlier: this.origins.earlier },
    };
  }

  /** Fills a new queue. */
  restore(snapshot: EphemeralSnapshot, nowMs: number, transitMs = 0): void {
    const { messages: rows, payloads, orderedThrough = snapshot.isFollowed ? snapshot.last : null } = snapshot;
    this.orderedThrough = orderedThrough;
    this.lacksCopies = snapshot.lacksCopies === true;
    this.last = Math.max(this.last, snapshot.last);
    this.wasServedWhole = snapshot.isFollowed;
    for (const [part, place] of snapshot.copied ?? []) this.copied.set(part, place);
    this.goneThrough = snapshot.goneThrough;
    if (snapshot.origins) this.origins = new CopyOrigins(snapshot.origins);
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
      if (partOfSequence(sequence) !== this.part) this.inheritedThrough = sequence;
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
  }

  /** Drops all messages and groups. Returns the number of messages that were pending. */
  reset(incarnation: string): number {
    const { pending } = this;
    for (const group of this.groups.values()) this.#nameLength -= group.name.length;
    this.groups.clear();
    for (const message of this.#all()) this.#remove(message);
    this.#deliveries = 0;
    this.allowance = null;
    this.debt = null;
    this.resetThrough = this.last;
    this.origins = null;
    for (const part of this.copied.keys()) this.copied.set(part, nothingCopied);
    this.incarnation = incarnation;
    return pending;
  }
}

/** The message as it is delivered, after this many earlier deliveries. */
export function deliveryOf(message: EphemeralMessage, attempts: number): EphemeralDelivery {
  const { sequence, partition, block, start, bytes } = message;
  return { sequence, partition: partition.name, attempts, bytes: block.bytes, start, end: start + bytes };
}

function partitionMemory({ name }: EphemeralPartition): number {
  return memoryOf.partition + name.length * characterBytes;
}

function bytesOf(slices: readonly number[], count: number): number {
  let bytes = 0;
  for (let i = 0; i < 2 * count; i += 2) bytes += slices[i + 1] - slices[i];
  return bytes;
}

function largestOf(slices: readonly number[], count: number): number {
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
