/** The part of the state that connects queues: routes, holds and pins. */

import { assert } from '../assert.ts';
import type { BrokerState } from '../state/broker-state.ts';
import type { Queue } from '../state/queue.ts';
import { conditionsText } from './conditions.ts';
import type { BackfillRecord, Conditions, HoldRecord, PinRecord, RouteRecord } from './link-records.ts';
import { type Predicate, predicateOf } from './predicates.ts';

export interface Route {
  readonly record: RouteRecord;
  readonly sources: readonly {
    readonly queue: Queue;
    readonly where: Conditions;
    readonly text: string | null;
    readonly predicates: readonly Predicate[];
  }[];
}

/** A row of the snapshot section `links`. */
export type LinkRow = { route: RouteRecord } | { backfill: BackfillRecord } | { hold: HoldRecord } | { pin: PinRecord };

const pinsSweptMin = 1024;

export function compareHolds(a: HoldRecord, b: HoldRecord): number {
  return a.holder - b.holder || a.reachUs - b.reachUs || Number(a.isAligned) - Number(b.isAligned);
}

export class LinkState {
  /** The log may contain links. */
  isUsed = false;
  /** Queues that are being backfilled. */
  readonly backfilling = new Set<Queue>();
  /** Numbers of the queues that had links into a queue that was deleted. Erasure still has to search them. */
  readonly formerHolders = new Set<number>();
  readonly #state: BrokerState;
  /** By pid and offset of the origin. Pins that are no longer in force are ignored, and swept when the table has doubled. */
  readonly #pins = new Map<number, Map<number, PinRecord[]>>();
  /** The same pins, by pid and offset of the link. */
  readonly #byLink = new Map<number, Map<number, PinRecord>>();
  #pinsUntilSweep = pinsSweptMin;

  constructor(state: BrokerState) {
    this.#state = state;
  }

  queue(number: number): Queue {
    const queue = this.#state.queueByNumber.get(number);
    assert(queue !== undefined, 'links connect known queues');
    return queue;
  }

  route(record: RouteRecord): void {
    this.isUsed = true;
    const reader = this.queue(record.queue);
    this.#detach(reader);
    if (record.from === null) {
      this.backfill({ queue: record.queue, progress: null });
      return;
    }
    const sources = record.from.map((source) => {
      const where = source.where ?? record.where;
      const queue = this.queue(source.queue);
      queue.readers = [...queue.readers, reader].sort((a, b) => a.number - b.number);
      this.#state.observer?.expiryChanged(queue);
      return { queue, where, text: where && conditionsText(where), predicates: where?.map(predicateOf) ?? [] };
    });
    reader.route = { record, sources };
  }

  #detach(reader: Queue): void {
    for (const { queue } of reader.route?.sources ?? [])
      queue.readers = queue.readers.filter((each) => each !== reader);
    reader.route = null;
  }

  backfill({ queue: number, progress }: BackfillRecord): void {
    const queue = this.queue(number);
    if (queue.backfill === null && progress !== null) {
      queue.rewind();
      for (const source of queue.route?.sources ?? []) source.queue.rewind();
    }
    queue.backfill = progress;
    if (progress === null) this.backfilling.delete(queue);
    else this.backfilling.add(queue);
  }

  hold(record: HoldRecord): void {
    this.isUsed = true;
    const origin = this.queue(record.origin);
    const holder = this.queue(record.holder);
    origin.linkHolds = [...origin.linkHolds.filter((each) => compareHolds(each, record) !== 0), record];
    if (!holder.origins.includes(origin)) holder.origins = [...holder.origins, origin];
  }

  /** Called before a queue is deleted. */
  forget(queue: Queue): void {
    this.#detach(queue);
    this.backfill({ queue: queue.number, progress: null });
    for (const reader of queue.readers) {
      const { record } = reader.route as Route;
      this.route({ ...record, from: record.from?.filter((source) => source.queue !== queue.number) ?? [] });
    }
    for (const origin of queue.origins) {
      origin.linkHolds = origin.linkHolds.filter(({ holder }) => holder !== queue.number);
      this.#state.observer?.expiryChanged(origin);
    }
    for (const hold of queue.linkHolds) {
      const holder = this.queue(hold.holder);
      holder.origins = holder.origins.filter((origin) => origin !== queue);
      this.formerHolders.add(holder.number);
    }
    this.formerHolders.delete(queue.number);
  }

  pin(record: PinRecord): void {
    if (--this.#pinsUntilSweep === 0) this.#sweep();
    const { originPid, originOffset, pid, offset } = record;
    const byOffset = this.#pins.get(originPid) ?? new Map<number, PinRecord[]>();
    const others = byOffset.get(originOffset)?.filter((pin) => pin.pid !== pid || pin.offset !== offset) ?? [];
    this.#pins.set(originPid, byOffset.set(originOffset, record.isRemoved ? others : [...others, record]));
    const ofPid = this.#byLink.get(pid) ?? new Map<number, PinRecord>();
    if (record.isRemoved) ofPid.delete(offset);
    else this.#byLink.set(pid, ofPid.set(offset, record));
  }

  #sweep(): void {
    this.#pinsUntilSweep = pinsSweptMin;
    for (const [pid, byOffset] of this.#pins) {
      for (const [offset, pins] of byOffset) if (!pins.some((pin) => this.#isInForce(pin))) byOffset.delete(offset);
      if (byOffset.size === 0) this.#pins.delete(pid);
      this.#pinsUntilSweep += byOffset.size;
    }
    for (const [pid, pins] of this.#byLink) {
      for (const [offset, pin] of pins) if (!this.#isInForce(pin)) pins.delete(offset);
      if (pins.size === 0) this.#byLink.delete(pid);
    }
  }

  #isInForce(pin: PinRecord): boolean {
    return this.#state.slotOf(pin.originPid) >= 0 && (this.isLetter(pin) || this.#isDelayed(pin));
  }

  /** True for a dead letter, also on its way back to a group. */
  isLetter({ pid, offset }: Pick<PinRecord, 'pid' | 'offset'>): boolean {
    const state = this.#state;
    const slot = state.slotOf(pid);
    if (slot < 0) return false;
    if (state.deadLetters.refersTo(pid, offset, offset + 1)) return true;
    // Revisits of deleted groups are collected later.
    return (
      state.revisits.refersTo(pid, offset, offset + 1) &&
      state.queueOfSlot(slot).subscriptions.some(({ number }) => state.revisits.hasLetter(number, pid, offset))
    );
  }

  #isDelayed({ pid, offset }: PinRecord): boolean {
    const { due, lastStampUs } = this.#state;
    const row = this.#state.slotOf(pid) < 0 ? -1 : due.find(pid, offset);
    return row >= 0 && !due.isCancelled(row) && due.isWaiting(row, lastStampUs);
  }

  /** True when a dead letter elsewhere needs a payload of the partition in [from, to). */
  refersTo(pid: number, from: number, to: number): boolean {
    const byOffset = this.#pins.get(pid);
    if (byOffset === undefined) return false;
    const offsets = to - from < byOffset.size ? Array.from({ length: to - from }, (_, i) => from + i) : byOffset.keys();
    for (const offset of offsets) {
      if (offset >= from && offset < to && byOffset.get(offset)?.some((pin) => this.isLetter(pin))) return true;
    }
    return false;
  }

  /** True when the link at this place has an origin that retention has passed, so that only a dead letter keeps its payload. */
  needsPin(pid: number, offset: number): boolean {
    const pin = this.#byLink.get(pid)?.get(offset);
    const slot = pin === undefined ? -1 : this.#state.slotOf(pin.originPid);
    return slot >= 0 && (pin as PinRecord).originOffset < this.#state.partitions.logStart[slot];
  }

  pinsOf(pid: number, offset: number): readonly PinRecord[] {
    return this.#pins.get(pid)?.get(offset) ?? [];
  }

  /** The pins into one partition, or into all. The state may change between two of them. */
  *pinsInto(pid: number | null): Generator<PinRecord> {
    for (const byOffset of pid === null ? this.#pins.values() : [this.#pins.get(pid)]) {
      for (const pins of byOffset?.values() ?? []) yield* pins;
    }
  }

  /** The links that wait with a delayed message. */
  delayedWith(pid: number, offset: number): PinRecord[] {
    return this.pinsOf(pid, offset).filter((pin) => this.#isDelayed(pin));
  }

  /** In canonical order, given `queues` by number. */
  *rows(queues: readonly Queue[]): Generator<LinkRow> {
    for (const { number, route, backfill, linkHolds } of queues) {
      if (route !== null) yield { route: route.record };
      if (backfill !== null) yield { backfill: { queue: number, progress: backfill } };
      for (const hold of [...linkHolds].sort(compareHolds)) yield { hold };
    }
    const pins = [...this.#pins.values()].flatMap((byOffset) => [...byOffset.values()].flat());
    for (const pin of pins.sort((a, b) => a.pid - b.pid || a.offset - b.offset))
      if (this.#isInForce(pin)) yield { pin };
  }

  restore(row: LinkRow): void {
    if ('route' in row) this.route(row.route);
    else if ('backfill' in row) this.backfill(row.backfill);
    else if ('hold' in row) this.hold(row.hold);
    else this.pin(row.pin);
  }
}
