/**
 * A group of an ephemeral queue: what it has got, and what it has not settled yet.
 *
 * A message goes to one consumer of the group at a time. Its lease concerns it alone: the next messages of its partition go to
 * others meanwhile. Messages that come again are delivered before all others.
 */
import type { EphemeralGroupSnapshot } from '../../engine/mod.ts';
import { LinkedList, ListNode } from '../../platform/base/linked-list.ts';
import type { EphemeralMessage, EphemeralPartition, MessageList } from './message-list.ts';

/** A message that the group has got and not settled: it is leased, or is to be delivered again. */
export class Delivery extends ListNode<Delivery> {
  readonly message: EphemeralMessage;
  /** Earlier deliveries. */
  attempts = 0;
  expiresMs = 0;

  constructor(message: EphemeralMessage) {
    super();
    this.message = message;
  }
}

/** Entries for partitions that are gone and may stay, beside as many as there are partitions. */
const goneMax = 16;

export class EphemeralGroup {
  readonly name: string;
  /** Messages that were dropped before the group had got them. */
  skipped = 0;
  lastUsedMs: number;
  /** Messages before this sequence were delivered, or are none of the group's. */
  #next = 1;
  /** The same for single partitions, from which pops took messages out of their turn. */
  readonly #nextOf = new Map<EphemeralPartition, number>();
  readonly #deliveries = new Map<number, Delivery>();
  /** Leased ones, the oldest lease first. */
  readonly #leased = new LinkedList<Delivery>();
  /** Those to be delivered again, by sequence. */
  #returned: Delivery[] = [];

  constructor(name: string, nowMs: number) {
    this.name = name;
    this.lastUsedMs = nowMs;
  }

  get leases(): number {
    return this.#leased.size;
  }

  hasGot({ sequence, partition }: EphemeralMessage): boolean {
    return sequence < this.#next || sequence < (this.#nextOf.get(partition) ?? 0);
  }

  /** True once a pop of this partition, or of any, has delivered something. */
  hasPopped(partition: EphemeralPartition): boolean {
    return this.#next > 1 || this.#nextOf.has(partition);
  }

  /** Messages for a pop of a partition, or of any, at most `max`. Nothing changes. */
  available(partition: EphemeralPartition | null, all: MessageList, max: number): EphemeralMessage[] {
    const found: EphemeralMessage[] = [];
    for (const { message } of this.#returned) {
      if (found.length === max) return found;
      if (partition === null || message.partition === partition) found.push(message);
    }
    const from = partition === null ? this.#next : Math.max(this.#next, this.#nextOf.get(partition) ?? 0);
    if (found.length < max) {
      (partition?.messages ?? all).visit(from, (message) => {
        if (!message.isSettled && !this.hasGot(message)) found.push(message);
        return found.length < max;
      });
    }
    return found;
  }

  /** Takes messages that `available` has found for this pop, in their order. Returns the earlier deliveries of each. */
  take(partition: EphemeralPartition | null, messages: readonly EphemeralMessage[], partitions: number): number[] {
    const attempts: number[] = [];
    let last = 0;
    for (const { sequence } of messages) {
      const delivery = this.#deliveries.get(sequence);
      attempts.push(delivery?.attempts ?? 0);
      if (delivery === undefined) last = sequence;
    }
    if (messages.some(({ sequence }) => this.#deliveries.has(sequence))) {
      const taken = new Set(messages.map(({ sequence }) => sequence));
      this.#returned = this.#returned.filter(({ message }) => !taken.has(message.sequence));
    }
    if (last === 0) return attempts;
    if (partition === null) this.#next = last + 1;
    else {
      this.#nextOf.set(partition, last + 1);
      if (this.#nextOf.size > 2 * partitions + goneMax) this.#forgetPartitions();
    }
    return attempts;
  }

  #forgetPartitions(): void {
    for (const [partition, next] of this.#nextOf) {
      if (partition.messages.size === 0 || next <= this.#next) this.#nextOf.delete(partition);
    }
  }

  /** Leases a message that was taken. */
  lease(message: EphemeralMessage, expiresMs: number): void {
    let delivery = this.#deliveries.get(message.sequence);
    if (delivery === undefined) {
      delivery = new Delivery(message);
      this.#deliveries.set(message.sequence, delivery);
      message.deliveries++;
    }
    delivery.expiresMs = expiresMs;
    this.#leased.add(delivery);
  }

  /** The lease of a message; undefined when it is not leased. */
  leaseOf(sequence: number): Delivery | undefined {
    const delivery = this.#deliveries.get(sequence);
    return delivery?.list === this.#leased ? delivery : undefined;
  }

  /** The oldest lease, if its time is over. */
  expired(nowMs: number): Delivery | null {
    const { oldest } = this.#leased;
    return oldest !== null && oldest.expiresMs <= nowMs ? oldest : null;
  }

  /** Ends a lease: the message comes again. */
  giveBack(delivery: Delivery): void {
    this.#leased.remove(delivery);
    delivery.attempts++;
    const returned = this.#returned;
    let at = returned.length;
    while (at > 0 && returned[at - 1].message.sequence > delivery.message.sequence) at--;
    returned.splice(at, 0, delivery);
  }

  /** Forgets the delivery of a message, if there is one: it is settled, or has gone. */
  forget(message: EphemeralMessage): void {
    const delivery = this.#deliveries.get(message.sequence);
    if (delivery === undefined) return;
    this.#deliveries.delete(message.sequence);
    message.deliveries--;
    if (!this.#leased.remove(delivery)) this.#returned = this.#returned.filter((each) => each !== delivery);
  }

  snapshot(nowMs: number, included: Pick<ReadonlySet<EphemeralPartition>, 'has'>): EphemeralGroupSnapshot {
    const live = [...this.#nextOf].filter(([partition]) => included.has(partition));
    return {
      name: this.name,
      skipped: this.skipped,
      next: this.#next,
      nextOf: live.map(([{ name }, next]) => [name, next]),
      deliveries: [...this.#leased, ...this.#returned].map(({ message, attempts, expiresMs, list }) => [
        message.sequence,
        attempts,
        list === null ? null : expiresMs - nowMs,
      ]),
    };
  }

  /** Fills a new group. */
  restore(
    { skipped, next, nextOf, deliveries }: EphemeralGroupSnapshot,
    partitions: ReadonlyMap<string, EphemeralPartition>,
    messages: ReadonlyMap<number, EphemeralMessage>,
    nowMs: number,
  ): void {
    this.skipped = skipped;
    this.#next = next;
    for (const [name, sequence] of nextOf) this.#nextOf.set(partitions.get(name) as EphemeralPartition, sequence);
    for (const [sequence, attempts, leaseMs] of deliveries) {
      const delivery = new Delivery(messages.get(sequence) as EphemeralMessage);
      delivery.attempts = attempts;
      delivery.expiresMs = nowMs + (leaseMs ?? 0);
      delivery.message.deliveries++;
      this.#deliveries.set(sequence, delivery);
      if (leaseMs === null) this.#returned.push(delivery);
      else this.#leased.add(delivery);
    }
  }

  /** True when the group still has to settle the message. */
  awaits(message: EphemeralMessage): boolean {
    return this.#deliveries.has(message.sequence) || (!message.isSettled && !this.hasGot(message));
  }
}
