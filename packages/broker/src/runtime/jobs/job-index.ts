/**
 * Keeps the table of one queue's jobs up to date. A record only notes which offsets it changes. Their phases are worked
 * out later, in slices between the turns of the loop, and before every read.
 */

import { accountEnd } from '@lanemq/protocol';
import { claimedRange, liveOffsets, phaseOf, phaseRules, type Queue } from '../../core/mod.ts';
import { Fifo } from '../../platform/base/fifo.ts';
import type { Session } from '../loop/session.ts';
import { utf8 } from '../loop/text.ts';
import { unlessUnreadable } from '../store/store-access.ts';
import { fingerprint } from './fingerprint.ts';
import { JobTable, type OrderedJob, type Selection } from './job-table.ts';

/** Jobs of one slice: about a millisecond. */
const sliceJobs = 1000;

interface Change {
  readonly pid: number;
  readonly from: number;
  readonly to: number;
}

/** Yields its cost in jobs, or a read that it must wait for. */
type Work<Result = void> = Generator<number | Promise<unknown>, Result>;

/** The SDKs put a colon after the account even if the queue has no `accountSeparator`. */
export const separatorOf = (queue: Queue): string => queue.accountSeparator || ':';

export class JobIndex {
  readonly table = new JobTable();
  readonly queue: Queue;
  /** When a request last used it. */
  usedUs = 0;
  readonly #session: Session;
  readonly #rules: string;
  readonly #changes = new Fifo<Change>();
  #isBuilt = false;
  #isClosed = false;
  #updating: Promise<void> | null = null;
  /** Lengthens the next slice, so that updates keep up with any rate of changes. */
  #extraJobs = 0;
  #nowUs = 0;

  constructor(session: Session, queue: Queue) {
    this.#session = session;
    this.queue = queue;
    this.#rules = this.#currentRules();
  }

  #currentRules(): string {
    return `${phaseRules(this.#session.state, this.queue)} ${separatorOf(this.queue)}`;
  }

  /** False if it must be built again. */
  get isValid(): boolean {
    const exists = this.#session.state.queueByNumber.has(this.queue.number);
    return exists && !this.#isClosed && this.#rules === this.#currentRules();
  }

  close(): void {
    this.#isClosed = true;
  }

  /** A record is about to change these offsets, or the partition's claim. */
  changing(slot: number, from: number, to: number): void {
    if (this.#isClosed) return;
    const { state, context } = this.#session;
    const pid = state.partitions.pid[slot];
    const claimed = claimedRange(state, slot, context.nowUs);
    if (claimed !== null && (claimed[0] < from || claimed[1] > to)) this.#note(pid, ...claimed);
    this.#note(pid, from, to);
    // A failure closes the index, and the next request reports its cause.
    if (this.#changes.size >= sliceJobs && this.#updating === null) this.update().catch(() => {});
  }

  #note(pid: number, from: number, to: number): void {
    this.#changes.push({ pid, from, to });
    this.#extraJobs += 2 * (2 + Math.min(to - from + 1, sliceJobs));
  }

  /** Resolves when the table agrees with the state, or is closed. */
  update(): Promise<void> {
    this.#updating ??= this.#run(this.#catchUp())
      .catch((error: unknown) => {
        this.close();
        throw error;
      })
      .finally(() => {
        this.#updating = null;
      });
    return this.#updating;
  }

  select(selection: Selection): Promise<OrderedJob[]> {
    return this.#run(this.table.select(selection));
  }

  /** The hash by which the table knows an account. */
  accountKey(account: string): number {
    const prefix = utf8(account + separatorOf(this.queue));
    return this.#hash(prefix, 0, prefix.length);
  }

  #accountOf(slot: number): number {
    const { partitions } = this.#session.state;
    const [start, end] = [partitions.nameStart(slot), partitions.nameEnd(slot)];
    const separator = separatorOf(this.queue);
    const prefixEnd = accountEnd(partitions.names, start, end, separator) + separator.length;
    return this.#hash(partitions.names, start, Math.min(end, prefixEnd));
  }

  #hash(bytes: Uint8Array, start: number, end: number): number {
    const { hasher } = this.#session;
    hasher.hash(bytes, start, end);
    return fingerprint(hasher.high, hasher.low);
  }

  async #run<Result>(work: Work<Result>): Promise<Result> {
    const { host, state, turns } = this.#session;
    for (;;) {
      await new Promise<void>((resolve) => host.scheduler.soon(resolve));
      let left = sliceJobs + Math.min(this.#extraJobs, this.#changes.size + 4 * sliceJobs);
      this.#extraJobs = 0;
      this.#nowUs = Math.max(host.clock.nowUs(), state.lastStampUs);
      for (let hasWaited = true; left > 0;) {
        if (turns.ended !== null) throw new Error(turns.ended.message);
        // Phases from other rules would stay if the rules changed back.
        if (hasWaited && !this.isValid) this.close();
        const step = work.next();
        if (step.done) return step.value;
        hasWaited = typeof step.value !== 'number';
        if (hasWaited) await step.value;
        left -= typeof step.value === 'number' ? step.value : 5;
      }
    }
  }

  *#catchUp(): Work {
    const { state } = this.#session;
    const { queue } = this;
    for (let at = 0; !this.#isBuilt && !this.#isClosed && at < queue.slotCount;) {
      const pid = state.partitions.pid[queue.slots[at]];
      yield* this.#refresh(pid, 0, Number.POSITIVE_INFINITY);
      const isUnmoved = at < queue.slotCount && state.partitions.pid[queue.slots[at]] === pid;
      at = isUnmoved ? at + 1 : state.slotIndexAfter(queue, pid);
    }
    this.#isBuilt = true;
    // Twice, because a request may join an update that has been running for a while.
    for (let round = 0; round < 2; round++) {
      for (const jobs of this.table.takeElapsed(this.#nowUs)) {
        for (const { pid, offset } of jobs) yield* this.#refresh(pid, offset, offset);
        yield 10;
      }
      for (let change = this.#changes.shift(); change !== null && !this.#isClosed; change = this.#changes.shift()) {
        const { pid, from, to } = change;
        yield* this.#refresh(pid, from, to);
        const slot = state.slotOf(pid);
        const claimed = slot < 0 ? null : claimedRange(state, slot, this.#nowUs);
        if (claimed !== null && (claimed[0] < from || claimed[1] > to)) yield* this.#refresh(pid, ...claimed);
      }
    }
  }

  /** Sets the phases of the offsets [from, to]. */
  *#refresh(pid: number, from: number, to: number): Work {
    const { state, context, access } = this.#session;
    const { partitions } = state;
    const { table } = this;
    const logStart = state.jobs.logStartOf(pid);
    for (const row of from < logStart ? table.within(pid, from, Math.min(to + 1, logStart)) : []) {
      table.setPhase(row, phaseOf(context, table.placeOf(row), this.#nowUs));
      yield 1;
    }
    const slot = state.slotOf(pid);
    const end = slot < 0 ? 0 : Math.min(to + 1, partitions.nextOffset[slot]);
    for (const offset of liveOffsets(state, pid, from, end)) {
      let row = table.rowOf(pid, offset);
      if (row < 0 && state.due.withdrawalAt(pid, offset) === 'merged') {
        yield 1;
        continue;
      }
      if (row < 0) {
        const account = this.#accountOf(slot);
        const isLast = offset === partitions.nextOffset[slot] - 1;
        let stampUs = isLast ? partitions.lastStampUs[slot] : access.stampOf(slot, pid, offset);
        if (stampUs === 0) {
          // A job whose index cannot be read still counts.
          stampUs = partitions.createdAtUs[slot];
          yield unlessUnreadable(access.loadStamp(slot, pid, offset)).then((loaded) => {
            stampUs = loaded || stampUs;
          });
        }
        row = table.insert({ pid, offset, stampUs }, account, state.jobs.options.firstCallOf(pid, offset));
      }
      table.setPhase(row, phaseOf(context, table.placeOf(row), this.#nowUs));
      yield 1;
    }
    if (from >= end) yield 1;
  }
}
