/** Reads the retained messages of some queues in commit order, by merging their partitions on the stamp. */
import { type BlockView, Heap, type Queue, type Run } from '../../core/mod.ts';
import { sortedAddressMin } from '../../platform/ports/mod.ts';
import type { Session } from '../loop/session.ts';
import { ScanSlice } from './scan-slice.ts';
import { copyMessage, type StoredMessage } from './stored-messages.ts';

/** The messages of one stamp. `runs` index into `messages`. */
export interface Batch {
  readonly stampUs: number;
  readonly runs: Run[];
  readonly messages: StoredMessage[];
}

/** A promise must be awaited before the next step. A number is work done, in bytes. `end`: nothing is left at this moment. */
export type ScanStep = Promise<unknown> | Batch | number | 'end';

/** Work of a message or a partition, in bytes. */
const rowWork = 1024;

/** Pauses the scan for a read. */
function* awaited<Value>(read: Promise<Value>): Generator<ScanStep, Value> {
  const values: Value[] = [];
  yield read.then((value) => values.push(value));
  return values[0];
}

export class SourceScan {
  /** For the heap: the place of each row. */
  heapPlace = new Int32Array(64);
  readonly #heap = new Heap(this);
  readonly #session: Session;
  /** A row for each partition with unread messages. */
  readonly #rowOf = new Map<number, number>();
  readonly #pids: number[] = [];
  readonly #offsets: number[] = [];
  /** Of rows in the heap: the stamp of the next message. */
  readonly #stamps: number[] = [];
  readonly #freeRows: number[] = [];
  /** Rows that are not in the heap, because their next stamp has to be looked up. */
  readonly #unplaced: number[] = [];
  #slice: ScanSlice | null = null;
  /** True when a block had to be read from a sorted pack. */
  #wantsSlice = false;
  readonly #isWanted: () => boolean;

  /** @param isWanted false ends a long read early */
  constructor(session: Session, isWanted: () => boolean) {
    this.#session = session;
    this.#isWanted = isWanted;
  }

  /** Notes that a partition has unread messages from `offset` on. */
  add(pid: number, offset: number): void {
    const known = this.#rowOf.get(pid);
    const row = known ?? this.#freeRows.pop() ?? this.#pids.length;
    this.#offsets[row] = known === undefined ? offset : Math.min(offset, this.#offsets[row]);
    if (known !== undefined) return;
    if (row === this.heapPlace.length) {
      const grown = new Int32Array(row * 2);
      grown.set(this.heapPlace);
      this.heapPlace = grown;
    }
    this.#pids[row] = pid;
    this.#rowOf.set(pid, row);
    this.#unplaced.push(row);
  }

  /** Yields promises only for data that is not in memory, so the last steps can run within one decision. */
  *steps(sources: readonly Queue[], fromUs: (source: Queue) => number): Generator<ScanStep, never> {
    for (const queue of sources) yield* this.#addPartitions(queue, fromUs(queue));
    let batch: Batch | null = null;
    for (;;) {
      const unplaced = this.#unplaced.pop();
      if (unplaced !== undefined) yield* this.#place(unplaced);
      else if (batch !== null && batch.stampUs !== this.#heap.minKey) {
        yield batch;
        batch = null;
      } else if (this.#heap.count === 0) yield 'end';
      else if (batch === null && this.#slice !== null && this.#heap.minKey >= this.#slice.untilUs) this.#slice = null;
      else if (batch === null && this.#slice === null && this.#wantsSlice) yield* this.#readSlice();
      else {
        batch ??= { stampUs: this.#heap.minKey, runs: [], messages: [] };
        const rows: number[] = [];
        while (this.#heap.minKey === batch.stampUs) rows.push(this.#heap.take(batch.stampUs));
        for (const row of rows.sort((a, b) => this.#pids[a] - this.#pids[b])) yield* this.#read(row, batch);
      }
    }
  }

  *#readSlice(): Generator<ScanStep, void> {
    const positions = Array.from(this.#rowOf, ([pid, row]) => ({
      pid,
      offset: this.#offsets[row],
      stampUs: this.#stamps[row],
    }));
    this.#wantsSlice = false;
    this.#slice = yield* awaited(ScanSlice.read(this.#session, positions, this.#isWanted));
  }

  *#addPartitions(queue: Queue, fromUs: number): Generator<ScanStep, void> {
    const { state, access } = this.#session;
    const { partitions, nextPid } = state;
    for (let pid = 0; pid < nextPid && state.queueByNumber.has(queue.number);) {
      const index = state.slotIndexAfter(queue, pid);
      if (index === queue.slotCount) return;
      const slot = queue.slots[index];
      pid = partitions.pid[slot];
      if (!partitions.isEmpty(slot) && partitions.lastStampUs[slot] >= fromUs) {
        const isWhole = partitions.oldestStampUs(slot) >= fromUs;
        this.add(pid, isWhole ? 0 : ((yield* awaited(access.firstOffsetFrom(slot, pid, fromUs))) ?? 0));
      }
      yield rowWork;
    }
  }

  /** Skips what retention has removed. Returns the slot, or −1 if the row has nothing to read. */
  #slotOf(row: number): number {
    const { state } = this.#session;
    const slot = state.slotOf(this.#pids[row]);
    if (slot < 0) return -1;
    this.#offsets[row] = Math.max(this.#offsets[row], state.partitions.logStart[slot]);
    return this.#offsets[row] < state.partitions.nextOffset[slot] ? slot : -1;
  }

  /** The stamp of the row's next message; 0 = there is none. */
  *#nextStamp(row: number): Generator<ScanStep, number> {
    const { access, state } = this.#session;
    for (let slot = this.#slotOf(row); slot >= 0; slot = this.#slotOf(row)) {
      const [pid, offset] = [this.#pids[row], this.#offsets[row]];
      const stampUs =
        this.#slice?.find(pid, offset)?.stampUs ||
        access.stampOf(slot, pid, offset) ||
        (yield* awaited(access.loadStamp(slot, pid, offset)));
      if (!state.isKept(slot, pid, offset)) continue;
      if (stampUs === 0) throw new Error(`no block of pid ${pid} holds offset ${offset}`);
      return stampUs;
    }
    return 0;
  }

  *#place(row: number): Generator<ScanStep, void> {
    const stampUs = yield* this.#nextStamp(row);
    this.#stamps[row] = stampUs;
    if (stampUs > 0) this.#heap.set(row, stampUs);
    else {
      this.#rowOf.delete(this.#pids[row]);
      this.#freeRows.push(row);
    }
    yield rowWork;
  }

  *#read(row: number, { stampUs, runs, messages }: Batch): Generator<ScanStep, void> {
    const { access, state, store } = this.#session;
    const { partitions } = state;
    const pid = this.#pids[row];
    let items: number[] | undefined;
    while ((yield* this.#nextStamp(row)) === stampUs) {
      const slot = state.slotOf(pid);
      const from = this.#offsets[row];
      if (items === undefined) {
        items = [];
        const name = partitions.nameBytes(slot).slice();
        runs.push({ queue: state.queueOfSlot(slot), name, hash: partitions.nameHash(slot), items });
      }
      let block: BlockView | null | undefined = this.#slice?.find(pid, from) ?? access.openRecent(slot, pid, from);
      if (block === undefined) {
        block = yield* awaited(access.readBlockIfKept(state, slot, pid, from));
        const address = store.index.find(slot, pid, from)?.address ?? 0;
        this.#wantsSlice ||= address >= sortedAddressMin && block?.hasLinks === false;
      }
      if (block === null) continue;
      const end = block.firstOffset + block.count;
      for (let offset = from; offset < end; offset++) {
        const message = copyMessage(state.identity, block, offset);
        items.push(messages.push(message) - 1);
      }
      this.#offsets[row] = end;
      yield block.length + (end - from) * rowWork;
    }
    this.#unplaced.push(row);
  }
}
