/** Ranks partitions by backlog in slices, then looks up the age of the oldest pending message for the top rows only. */

import { type NeedsLoad, needsLoad, visibleQueues } from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { SlicedOperation, type Unfinished, unfinished } from '../../runtime/loop/sliced-operation.ts';
import { walkStepRows } from '../../runtime/loop/walk.ts';
import { stampAt } from '../../runtime/reads/group-walk.ts';
import { partitionId, walkSlots } from '../../runtime/reads/sight.ts';
import { audienceIn, slowestIn } from '../queues/queue-reads.ts';
import type { BacklogRequest, BacklogView } from './views.ts';
import { byBacklog } from './views.ts';

const rowsPerSlice = 4 * walkStepRows;
const lookupsPerSlice = 100;

interface Candidate {
  readonly queue: string;
  readonly partition: string;
  readonly pending: number;
  readonly processing: number;
  readonly unread?: number;
  readonly pid: number;
  /** Offset of the oldest pending message. */
  readonly head: number;
  /** The partition that `head` counts in: a filtered group has its own. */
  readonly headPid: number;
}

export class BacklogRead extends SlicedOperation<BacklogView> {
  readonly #session: Session;
  readonly #ranking: Generator<number, void, undefined>;
  readonly #top: Candidate[] = [];
  readonly #rows: BacklogView['partitions'][number][] = [];
  #walked = 0;

  constructor(session: Session, request: BacklogRequest, reply: Reply<BacklogView>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#ranking = this.#rank(request);
  }

  protected slice(): BacklogView | NeedsLoad | Unfinished {
    for (let rows = 0; rows < rowsPerSlice;) {
      const step = this.#ranking.next();
      if (step.done) return this.#addAges();
      rows += step.value;
    }
    return unfinished;
  }

  *#rank({ queue: name, limit, asQueen }: BacklogRequest): Generator<number, void, undefined> {
    const { state, schedule } = this.#session;
    const { tenant } = this.caller;
    const top = this.#top;
    /** The last row that made the cut so far. */
    let last: Candidate | undefined;
    const trim = (): void => {
      top.sort(byBacklog).splice(limit);
      last = top[limit - 1];
    };
    for (const queue of name === null ? visibleQueues(this.#session.context) : [state.queues.get(tenant, name)]) {
      if (queue === undefined) continue;
      const audience = asQueen ? audienceIn(queue) : null;
      yield* walkSlots(state, queue, 0, (slot) => {
        this.#walked++;
        const { unsettled, processing, row, next, slot: own } = slowestIn(state, schedule, slot);
        const pending = audience === 'queues' ? 0 : unsettled;
        if (pending < (last?.pending ?? 0)) return true;
        const revisit = row < 0 ? -1 : state.nextRevisit(row);
        const head = revisit < 0 ? next : state.revisits.fromOf(revisit);
        const [pid, partition] = [state.partitions.pid[slot], state.partitions.nameText(slot)];
        const candidate = {
          queue: queue.name,
          partition,
          pending,
          processing,
          ...(asQueen && { unread: audience === 'nobody' ? pending : 0 }),
          pid,
          head,
          headPid: state.partitions.pid[own],
        };
        if (last === undefined || byBacklog(candidate, last) < 0) top.push(candidate);
        if (top.length >= 2 * limit) trim();
        return true;
      });
      yield 1;
    }
    trim();
  }

  #addAges(): BacklogView | NeedsLoad | Unfinished {
    const { state, nowUs } = this.#session.context;
    let isLoaded = true;
    const rows = this.#top.slice(0, lookupsPerSlice).flatMap(({ pid, head, headPid, ...counts }) => {
      const slot = state.slotOf(pid);
      if (slot < 0) return [];
      const own = state.slotOf(headPid);
      const stampUs = counts.pending === 0 || own < 0 ? null : this.#stampOf(own, head);
      if (stampUs === undefined) isLoaded = false;
      const lagSeconds = stampUs ? Math.floor(state.timeline.ageOf(stampUs, nowUs) / 1_000_000) : null;
      return [{ ...counts, id: partitionId(state, slot), lagSeconds }];
    });
    if (!isLoaded) return needsLoad;
    this.#top.splice(0, lookupsPerSlice);
    this.#rows.push(...rows);
    return this.#top.length > 0 ? unfinished : { partitions: this.#rows, walked: this.#walked };
  }

  /** Retention may have removed the message: the next newer one then counts. */
  #stampOf(slot: number, head: number): number | undefined {
    const { logStart, nextOffset, lastStampUs } = this.#session.state.partitions;
    const offset = Math.max(head, logStart[slot]);
    return offset < nextOffset[slot] ? stampAt(this.#session, slot, offset) : lastStampUs[slot];
  }
}
