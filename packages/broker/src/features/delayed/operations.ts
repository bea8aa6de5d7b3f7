/** Operations on messages that wait for their due time: list, move, cancel. */

import {
  decideDueChange,
  findPartition,
  findQueue,
  type IdParts,
  isVisible,
  type NeedsLoad,
  parseId,
  type Queue,
  type Refusal,
} from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import { sum } from '../../routing/merge/combine.ts';
import { slotOfName } from '../../runtime/changes/names.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { SlicedOperation, type Unfinished, unfinished } from '../../runtime/loop/sliced-operation.ts';
import { utf8, utf8Text } from '../../runtime/loop/text.ts';
import { thenRead } from '../../runtime/reads/failed-read.ts';
import { messageIdOf } from '../../runtime/reads/record-view.ts';
import { slotOfRef } from '../../runtime/reads/slot-of-ref.ts';
import { type Operation, read } from '../operation.ts';
import type { ChangedDue, DueChangeRequest, DueFilter, DueMessage, DuePage, DuePlace } from './views.ts';

/** Waiting messages examined by one slice: about two milliseconds. */
const rowsPerSlice = 20_000;
const sortedRowsMax = 1000;

/** Messages that become due while a client reads the pages may be missing; all others are listed exactly once. */
export const listDue: Operation<DueFilter, DuePage> = {
  peer: read('due'),
  run(session, filter, reply) {
    const complete = async (page: FoundPage) => ({ ...page, rows: await readRows(session, page.rows) });
    session.submit(new ListOperation(session, filter, thenRead(session, 'delayed messages', reply, complete)));
  },
  // The place of a message is the same in the order of all shards: pids name them.
  async merge(shards, filter) {
    // Each shard also says how many messages wait in all its queues.
    const pages = await shards.askAll(shards.of(null), listDue, filter);
    const found = pages.flatMap(({ rows }) => rows).sort(byDueTime);
    const rows = found.slice(0, filter.limit);
    const isLast = rows.length === found.length && pages.every(({ next }) => next === null);
    return { rows, next: isLast ? null : (rows.at(-1) ?? null), waiting: sum(pages, ({ waiting }) => waiting) };
  },
};

/** Reschedules or cancels a message. */
export const changeDue: Operation<DueChangeRequest, ChangedDue> = {
  run(session, request, reply) {
    const bytes = utf8(request.name);
    session.decide(() => decideChange(session, request, bytes), reply);
  },
};

function byDueTime(a: DuePlace, b: DuePlace): number {
  return a.dueUs - b.dueUs || a.pid - b.pid || a.offset - b.offset;
}

function decideChange(
  session: Session,
  request: DueChangeRequest,
  bytes: Uint8Array,
): ChangedDue | Refusal | NeedsLoad {
  const { hasher, context } = session;
  const pid = pidOf(session, request, bytes);
  if (typeof pid !== 'number') return pid;
  hasher.hash(bytes, 0, bytes.length);
  const name = { bytes, hashHigh: hasher.high, hashLow: hasher.low };
  const outcome = decideDueChange(context, pid, name, request.due);
  return 'ok' in outcome ? outcome : { ...outcome, pid };
}

function pidOf(session: Session, request: DueChangeRequest, id: Uint8Array): number | Refusal {
  const { state } = session;
  const { partition } = request;
  if (partition === null) {
    const isId = parseId(state.identity, id, 0, id.length, idParts);
    const slot = isId ? findPartition(session.context, idParts.number) : -1;
    if (slot < 0) return notFound('no message has this id; with a transactionId name its partition, too');
    if (request.queue && state.queueOfSlot(slot).name !== request.queue)
      return notFound(`queue ${request.queue} has no message with this id`);
    return idParts.number;
  }
  if ('pid' in partition) {
    return slotOfRef(session.context, partition) < 0 ? notFound('there is no partition with this id') : partition.pid;
  }
  const queue = findQueue(session.context, partition.queue);
  if (queue === undefined) return notFound(`there is no queue ${partition.queue}`);
  const slot = slotOfName(session, queue, partition.partition);
  if (slot < 0) return notFound(`queue ${partition.queue} has no partition ${partition.partition}`);
  return state.partitions.pid[slot];
}

const idParts: IdParts = { stampUs: 0, number: 0, index: 0 };

function notFound(message: string): Refusal {
  return { ok: false, code: 'not_found', message };
}

interface FoundPage {
  readonly rows: readonly DuePlace[];
  readonly next: DuePlace | null;
  readonly waiting: number;
}

const nowhere: FoundPage = { rows: [], next: null, waiting: 0 };

/** Walks the waiting messages in the order of their due times, and gathers those that match the filter. */
class ListOperation extends SlicedOperation<FoundPage> {
  readonly #session: Session;
  readonly #filter: DueFilter;
  readonly #rows: DuePlace[] = [];
  /** The last message examined. */
  #at: DuePlace | null;

  constructor(session: Session, filter: DueFilter, reply: Reply<FoundPage>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#filter = filter;
    this.#at = filter.after;
  }

  protected slice(): FoundPage | Unfinished {
    const { state } = this.#session;
    const filter = this.#filter;
    // The total covers the whole tenant, so a scoped token gets the size of its page.
    const isScoped = this.caller.scope !== undefined;
    const waiting = isScoped ? 0 : state.due.waitingOf(this.caller.tenant);
    const queue = filter.queue === null ? null : findQueue(this.#session.context, filter.queue);
    if (queue === undefined) return { ...nowhere, waiting };
    const slot =
      queue === null || filter.partition === null ? null : slotOfName(this.#session, queue, filter.partition);
    if (slot === -1) return { ...nowhere, waiting };
    const outcome = this.#walk(queue, slot);
    if (outcome === 'more') return unfinished;
    const next = outcome === 'full' ? (this.#rows.at(-1) ?? null) : null;
    return { rows: this.#rows, next, waiting: isScoped ? this.#rows.length : waiting };
  }

  #walk(queue: Queue | null, wantedSlot: number | null): 'more' | 'full' | 'end' {
    const { state, nowUs } = this.#session.context;
    const { due, partitions } = state;
    const filter = this.#filter;
    let steps = 0;
    let outcome: 'more' | 'full' | 'end' = 'end';
    const start = this.#start(nowUs);
    const slots = wantedSlot === null ? (queue?.slots.subarray(0, queue.slotCount) ?? null) : Int32Array.of(wantedSlot);
    this.#forEachFrom(start, slots, (row) => {
      const dueUs = due.dueUsOf(row);
      if (dueUs >= filter.untilUs) return false;
      const slot = state.slotOf(due.pidOf(row));
      const isKept = slot >= 0 && due.offsetOf(row) >= partitions.logStart[slot];
      const isWanted =
        isKept &&
        state.queueOfSlot(slot).group === null &&
        isVisible(this.caller, state.queueOfSlot(slot)) &&
        (wantedSlot === null ? queue === null || partitions.queueNumber[slot] === queue.number : slot === wantedSlot);
      if (isWanted && this.#rows.length === filter.limit) {
        outcome = 'full';
        return false;
      }
      this.#at = { dueUs, pid: due.pidOf(row), offset: due.offsetOf(row) };
      if (isWanted) this.#rows.push(this.#at);
      if (++steps < rowsPerSlice) return true;
      outcome = 'more';
      return false;
    });
    return outcome;
  }

  /**
   * Visits waiting rows by time: at least those of `slots`, or all for null. If those partitions have few rows, they are sorted here, so that
   * the rows of the others cost nothing.
   */
  #forEachFrom(start: DuePlace, slots: Int32Array | null, visit: (row: number) => boolean): void {
    const { due } = this.#session.state;
    const places = slots === null || slots.length > Math.min(due.waiting, rowsPerSlice) ? null : this.#placesIn(slots);
    if (places === null) due.forEachByTime(start.dueUs, start.pid, start.offset, visit);
    else for (const place of places.sort(byDueTime)) if (byDueTime(place, start) >= 0 && !visit(place.row)) return;
  }

  /** The waiting rows of these partitions; null if they have too many rows to sort. */
  #placesIn(slots: Int32Array): (DuePlace & { readonly row: number })[] | null {
    const { due, partitions } = this.#session.state;
    const places = [];
    let rows = 0;
    for (const slot of slots) {
      const pid = partitions.pid[slot];
      for (let row = due.next(pid, 0); row >= 0; row = due.next(pid, due.offsetOf(row) + 1)) {
        if (++rows > sortedRowsMax) return null;
        if (!due.isCancelled(row)) places.push({ row, pid, offset: due.offsetOf(row), dueUs: due.dueUsOf(row) });
      }
    }
    return places;
  }

  /** Where the walk continues. Messages that are due by now do not wait, and are passed over. */
  #start(nowUs: number): DuePlace {
    const at = this.#at;
    const fromUs = Math.max(this.#filter.fromUs, nowUs + 1);
    return at === null || at.dueUs < fromUs ? { dueUs: fromUs, pid: 0, offset: 0 } : { ...at, offset: at.offset + 1 };
  }
}

/** Reads the transactionIds from the stored records. Messages removed meanwhile are left out. */
async function readRows(session: Session, places: readonly DuePlace[]): Promise<DueMessage[]> {
  const { access, state } = session;
  const rows: DueMessage[] = [];
  for (const place of places) {
    const { pid, offset } = place;
    if (!isKept(session, pid, offset)) continue;
    const slot = state.slotOf(pid);
    // Both names are taken before the read: the queue can be deleted during it.
    const queue = state.queueOfSlot(slot).name;
    const partition = state.partitions.nameText(slot);
    const block = await access.readBlock(slot, pid, offset).catch((error: unknown) => {
      if (isKept(session, pid, offset)) throw error;
      return null;
    });
    if (block === null) continue;
    const index = offset - block.firstOffset;
    block.select(index);
    const messageId = messageIdOf(state.identity, block, index);
    const { bytes, idStart, idEnd } = block;
    const transactionId = idStart < 0 ? messageId : utf8Text(bytes.subarray(idStart, idEnd));
    rows.push({ ...place, queue, partition, messageId, transactionId, createdAtUs: block.stampUs });
  }
  return rows;
}

function isKept(session: Session, pid: number, offset: number): boolean {
  const { state } = session;
  const slot = state.slotOf(pid);
  return slot >= 0 && offset >= state.partitions.logStart[slot];
}
