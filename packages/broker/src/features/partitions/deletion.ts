/**
 * Deletes a partition. Dead letters, timers and keys go first, a bounded number per turn. The slice that finds none
 * left removes the partition itself, so nothing that was added meanwhile stays behind.
 */
import type { PartitionDeletion } from '@lanemq/protocol';
import {
  awaitByName,
  dependentsOf,
  findQueue,
  hasReadersRefusal,
  historyRefusal,
  linkTracesRefusal,
  type NeedsLoad,
  needsLoad,
  passTime,
  type Refusal,
} from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import { slotOfName } from '../../runtime/changes/names.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { SlicedOperation, type Unfinished, unfinished } from '../../runtime/loop/sliced-operation.ts';
import { OwnedRows } from './owned-rows.ts';
import { overrideOf } from './rate.ts';
import type { DeletionRequest } from './views.ts';

export class Deletion extends SlicedOperation<PartitionDeletion> {
  readonly #session: Session;
  readonly #request: DeletionRequest;
  readonly #rows = new OwnedRows();

  constructor(session: Session, request: DeletionRequest, reply: Reply<PartitionDeletion>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#request = request;
  }

  protected slice(): PartitionDeletion | Refusal | NeedsLoad | Unfinished {
    const session = this.#session;
    const { context, state, turns } = session;
    turns.startWindow.follow();
    const { queue: name, partition, dryRun, force } = this.#request;
    const queue = findQueue(context, name);
    const inHistory = historyRefusal(queue, 'the deletion of a partition: truncate it');
    if (inHistory !== null) return inHistory;
    const slot = queue === undefined ? -1 : slotOfName(session, queue, partition);
    const hidden = queue?.filtered.map((each) => slotOfName(session, each, partition)) ?? [];
    const pids = [...hidden, slot].filter((each) => each >= 0).map((each) => state.partitions.pid[each]);
    const readers = queue === undefined || slot < 0 ? [] : dependentsOf(context, queue);
    const override = queue && overrideOf(session, queue, partition);
    const hasOverride = override !== undefined && override.perSecond !== null;
    const messages = slot < 0 ? 0 : state.partitions.nextOffset[slot] - state.partitions.logStart[slot];
    const scope = { queueName: name, queue, pids, name: partition, prefix: null };
    if (dryRun) this.#rows.count(context, scope);
    else {
      // Once rows are gone, a refusal would be untrue.
      const refusal = this.changed
        ? null
        : (hasReadersRefusal(name, force ? [] : readers) ?? linkTracesRefusal(context, slot < 0 ? undefined : queue));
      if (refusal !== null) return refusal;
      if (!this.#rows.delete(context, scope)) {
        this.changed = true;
        return unfinished;
      }
      const released =
        queue === undefined || slot < 0
          ? 'done'
          : this.#rows.releaseLinks(context, queue, [state.partitions.pid[slot]]);
      if (released !== 'done') {
        this.changed = true;
        return released === 'more' ? unfinished : needsLoad;
      }
      if (hasOverride) context.journal.partitionRate({ ...override, perSecond: null });
      if (pids.length > 0) passTime(context);
      if (slot >= 0) awaitByName(context, slot);
      for (const pid of pids) context.journal.partitionDeleted({ pid });
      if (queue !== undefined && slot >= 0) session.parkedFetches.partitionRemoved(queue, partition);
    }
    const { counts } = this.#rows;
    const existed = pids.length > 0 || hasOverride || this.#rows.hasNamedRows;
    const names = readers.map((each) => ({ queue: each }));
    return { queue: name, partition, dryRun, existed, messages, ...counts, readers: names };
  }
}
