/**
 * Schedules consumers that share their slots. A consumer pops only for slots that the pool has assigned to it, and keeps
 * them only while it has work for them. A free slot goes to the consumer that has the fewest: with plain turns, the slowest
 * jobs would end up in every slot.
 */
import { limits } from '@lanemq/protocol';
import { afterTurn } from '../host.ts';
import { SharedPolls } from './shared-polls.ts';

/** Identifies a pool, and holds its settings. */
export interface PoolOptions {
  /** A free slot goes to the first consumer that has messages, in the order in which they were started. */
  readonly strictOrder: boolean;
}

export interface PoolMember {
  /** The slots that are assigned to it. */
  slots: number;
  /** Slots in which a handler runs. */
  readonly running: number;
  /** Slots that its leased messages and its pops in flight can fill, including those that run. */
  readonly committed: number;
  /** Slots that it could use; infinite while its queue may have a backlog. */
  readonly wanted: number;
  /** Its handler is fast enough for prefetching. */
  readonly isFast: boolean;
  /** Makes it pop again, although its queue was found empty. */
  recheck(): void;
  fillSlots(): void;
  advance(): void;
}

const pools = new WeakMap<PoolOptions, SlotPool>();

export class SlotPool {
  readonly isShared: boolean;
  readonly isStrict: boolean;
  readonly #size: number;
  /** By rank. Unless the order is strict, the one that was least recently given a slot is first. */
  readonly members = new Set<PoolMember>();
  readonly polls = new SharedPolls();
  /** How long the latest pop that did not wait has taken. */
  roundTripMillis = 0;
  #isScheduled = false;

  private constructor(size: number, options: PoolOptions | undefined) {
    this.#size = size;
    this.isShared = options !== undefined;
    this.isStrict = options?.strictOrder === true;
  }

  /** Without options, a pool for one consumer, which keeps all the slots. */
  static of(size: number, options: PoolOptions | undefined): SlotPool {
    const pool = (options && pools.get(options)) ?? new SlotPool(size, options);
    if (options !== undefined) pools.set(options, pool);
    return pool;
  }

  /** A pop that takes longer loses its slots, so that an unavailable queue does not stop the others. */
  get reservationMillis(): number {
    return Math.min(1000 + 2 * this.roundTripMillis, 10_000);
  }

  /** The partitions that a long poll asks for. */
  get pollWidth(): number {
    let free = this.isStrict ? 1 : this.#size;
    for (const { running } of this.members) free -= running;
    return Math.max(1, Math.min(free, limits.popPartitionsMax));
  }

  /** False if prefetched messages would overtake others, or would wait while a slow handler has their slot. */
  get allowsPrefetch(): boolean {
    for (const { slots, wanted, isFast } of this.members) if (slots === 0 && wanted > 0 && !isFast) return false;
    return !this.isStrict;
  }

  /** Advances at the end of the turn, so that slots freed together share a pop. */
  schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    afterTurn(() => {
      this.#isScheduled = false;
      this.assignSlots();
      for (const member of [...this.members]) member.advance();
    });
  }

  /** True if a slot whose handler has ended goes back to the pool, even if the member has more work for it. */
  reclaimsSlotOf(member: PoolMember): boolean {
    if (!this.isShared || this.isStrict) return this.isStrict;
    const fewer = Math.max(1, member.slots - 1);
    for (const other of this.members) if (other.slots < fewer && other.wanted > other.slots) return true;
    return false;
  }

  /** Long polls that end together respond in any order. So in strict order, the queues before this one are asked again. */
  recheckBefore(member: PoolMember): void {
    for (const other of this.members) {
      if (other === member || !this.isStrict) return;
      other.recheck();
    }
  }

  /** Takes back the slots that their members do not need, and distributes them. */
  assignSlots(): void {
    if (!this.isShared) return;
    const shares = [...this.members].map((member) => ({
      member,
      wanted: member.wanted,
      slots: this.isStrict ? member.running : Math.min(member.slots, member.committed),
    }));
    let free = shares.reduce((left, { slots }) => left - slots, this.#size);
    while (free > 0) {
      const wanting = shares.filter(({ slots, wanted }) => slots < wanted);
      if (wanting.length === 0) break;
      const fewest = Math.min(...wanting.map(({ slots }) => slots));
      const next = this.isStrict ? [wanting[0]] : wanting.filter(({ slots }) => slots === fewest).slice(0, free);
      // They rise together, up to the next member's number of slots.
      const above = this.isStrict ? [] : wanting.map(({ slots }) => slots - fewest).filter((lead) => lead > 0);
      const step = Math.min(Math.floor(free / next.length), ...above, ...next.map((each) => each.wanted - each.slots));
      for (const share of next) {
        share.slots += step;
        free -= step;
        if (!this.isStrict && this.members.delete(share.member)) this.members.add(share.member);
      }
    }
    const grown = shares.filter(({ member, slots }) => slots > member.slots);
    for (const { member, slots } of shares) member.slots = slots;
    for (const { member } of grown) member.fillSlots();
  }
}
