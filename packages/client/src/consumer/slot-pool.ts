/**
 * Schedules consumers that share their slots. A consumer pops only for slots that the pool has assigned to it, and keeps
 * them only while it has work for them. A free slot goes to the consumer that has the fewest: with plain turns, the slowest
 * jobs would end up in every slot.
 *
 * A step looks only at the consumers that have changed or have slots, and at the first ones that wait for a slot. So its cost
 * does not depend on the number of queues.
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
  /** The rank of each member. Unless the order is strict, the one that was least recently given a slot has the lowest. */
  readonly #ranks = new Map<PoolMember, number>();
  #nextRank = 0;
  /** Members with slots or running handlers. */
  readonly #holders = new Set<PoolMember>();
  /** The other members that want a slot, by rank. */
  readonly #waiting: PoolMember[] = [];
  /** Those of them whose handlers are not fast. */
  readonly #waitingSlow = new Set<PoolMember>();
  /** Members that advance at the end of the turn. */
  readonly #changed = new Set<PoolMember>();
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
    for (const { running } of this.#holders) free -= running;
    return Math.max(1, Math.min(free, limits.popPartitionsMax));
  }

  /** False if prefetched messages would overtake others, or would wait while a slow handler has their slot. */
  get allowsPrefetch(): boolean {
    return !this.isStrict && this.#waitingSlow.size === 0;
  }

  join(member: PoolMember): void {
    this.#ranks.set(member, this.#nextRank++);
  }

  leave(member: PoolMember): void {
    this.#unlist(member);
    this.#ranks.delete(member);
  }

  /** Call it after each change of a member. It advances at the end of the turn, so that slots freed together share a pop. */
  schedule(member: PoolMember): void {
    this.#list(member);
    this.#changed.add(member);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    afterTurn(() => {
      this.#isScheduled = false;
      this.assignSlots(this.#changed);
      const members = this.#byRank(new Set([...this.#changed, ...this.#holders]));
      this.#changed.clear();
      for (const each of members) each.advance();
    });
  }

  #rankOf(member: PoolMember): number {
    return this.#ranks.get(member) ?? -1;
  }

  #byRank(members: Iterable<PoolMember>): PoolMember[] {
    return [...members].filter((each) => this.#ranks.has(each)).sort((a, b) => this.#rankOf(a) - this.#rankOf(b));
  }

  /** Where the member is in `#waiting`, or belongs. */
  #placeOf(member: PoolMember): number {
    let [low, high] = [0, this.#waiting.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#rankOf(this.#waiting[middle]) < this.#rankOf(member)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #unlist(member: PoolMember): void {
    if (this.#holders.delete(member)) return;
    const place = this.#placeOf(member);
    if (this.#waiting[place] === member) this.#waiting.splice(place, 1);
    this.#waitingSlow.delete(member);
  }

  #list(member: PoolMember): void {
    if (!this.isShared || !this.#ranks.has(member)) return;
    this.#unlist(member);
    if (member.slots > 0 || member.running > 0) this.#holders.add(member);
    else if (member.wanted > 0) {
      this.#waiting.splice(this.#placeOf(member), 0, member);
      if (!member.isFast) this.#waitingSlow.add(member);
    }
  }

  /** Up to `count` members that still want their first slot. */
  #firstWaiting(count: number): PoolMember[] {
    for (;;) {
      const first = this.#waiting.slice(0, count);
      const satisfied = first.filter(({ wanted }) => wanted === 0);
      if (satisfied.length === 0) return first;
      for (const member of satisfied) this.#unlist(member);
    }
  }

  /** True if a slot whose handler has ended goes back to the pool, even if the member has more work for it. */
  reclaimsSlotOf(member: PoolMember): boolean {
    if (!this.isShared || this.isStrict) return this.isStrict;
    const fewer = Math.max(1, member.slots - 1);
    for (const other of this.#holders) if (other.slots < fewer && other.wanted > other.slots) return true;
    return this.#firstWaiting(1).length > 0;
  }

  /** Long polls that end together respond in any order. So in strict order, the queues before this one are asked again. */
  recheckBefore(member: PoolMember): void {
    for (const other of this.#ranks.keys()) {
      if (other === member || !this.isStrict) return;
      other.recheck();
      this.#list(other);
    }
  }

  /** Takes back the slots that their members do not need, and distributes them. */
  assignSlots(changed: Iterable<PoolMember>): void {
    if (!this.isShared) return;
    for (const member of changed) this.#list(member);
    const shares = this.#byRank([...this.#holders, ...this.#firstWaiting(this.#size)]).map((member) => ({
      member,
      wanted: member.wanted,
      slots: this.isStrict ? member.running : Math.min(member.slots, member.committed),
    }));
    for (const { member } of shares) this.#unlist(member);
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
        if (!this.isStrict) this.#ranks.set(share.member, this.#nextRank++);
      }
    }
    const grown = shares.filter(({ member, slots }) => slots > member.slots);
    for (const { member, slots } of shares) {
      if (slots !== member.slots) this.#changed.add(member);
      member.slots = slots;
      this.#list(member);
    }
    for (const { member } of grown) member.fillSlots();
  }
}
