/**
 * Deletes an account, a batch of partitions at a time. The slice that finds none left also finds no timers and keys, and
 * removes the settings and the pause. A dry run takes the same steps, and only counts.
 *
 * A task queue has accounts even without a separator, which a spread queue cannot get after its creation.
 */
import { type AccountDeletion, accountOf } from '@lanemq/protocol';
import {
  accountRefusal,
  awaitByName,
  dependentsOf,
  findQueue,
  hasReadersRefusal,
  historyRefusal,
  linkTracesRefusal,
  type NeedsLoad,
  namesakeIn,
  needsLoad,
  type PartitionSelection,
  passTime,
  type Queue,
  type Refusal,
} from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { SlicedOperation, type Unfinished, unfinished } from '../../runtime/loop/sliced-operation.ts';
import { utf8 } from '../../runtime/loop/text.ts';
import { OwnedRows } from '../partitions/owned-rows.ts';
import { hasPartitions, isOfAccount } from './names.ts';
import type { DeletionRequest } from './views.ts';

const partitionsPerSlice = 500;
const comparedPerSlice = 200_000;

/** Partitions of the account in the queue, or in one of its hidden queues. */
interface Batch {
  readonly queue: Queue;
  readonly slots: readonly number[];
  /** The last partition that the search has seen. */
  readonly lastPid: number;
}

export class Deletion extends SlicedOperation<AccountDeletion> {
  readonly #session: Session;
  readonly #request: DeletionRequest;
  readonly #rows = new OwnedRows();
  readonly #counts = { partitions: 0, messages: 0 };
  /** The pid up to which each queue is done. */
  readonly #passed = new Map<Queue, number>();
  #existed = false;
  #readers: readonly string[] | null = null;

  constructor(session: Session, request: DeletionRequest, reply: Reply<AccountDeletion>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#request = request;
  }

  protected slice(): AccountDeletion | Refusal | NeedsLoad | Unfinished {
    const { context, turns } = this.#session;
    turns.startWindow.follow();
    const { queue: name, account, dryRun, force } = this.#request;
    const queue = findQueue(context, name);
    if (queue !== undefined) {
      const refusal =
        accountRefusal({ name, accountSeparator: this.#separatorOf(queue) }, account) ??
        historyRefusal(queue, 'the deletion of an account: truncate its partitions');
      if (refusal !== null) return refusal;
      if (this.#readers === null) {
        const isUsed = hasPartitions(this.#session, queue, account);
        this.#readers = isUsed ? dependentsOf(context, queue) : [];
        const hasReaders = hasReadersRefusal(name, dryRun || force ? [] : this.#readers);
        const refused = hasReaders ?? (dryRun || !isUsed ? null : linkTracesRefusal(context, queue));
        if (refused !== null) return refused;
      }
      const batch = this.#nextBatch(queue);
      const step = batch === null ? this.#finish(queue) : this.#take(queue, batch);
      this.changed ||= !dryRun;
      if (step !== 'done' || batch !== null) return step === 'needs-load' ? needsLoad : unfinished;
    }
    const { counts } = this.#rows;
    const existed = this.#existed || this.#rows.hasNamedRows;
    const readers = (this.#readers ?? []).map((each) => ({ queue: each }));
    return { queue: name, account, dryRun, existed, ...this.#counts, ...counts, readers };
  }

  /** If only this shard of several was asked, as by a member of 0.10, a part of the account would stay. */
  #separatorOf({ accountSeparator, spread, isTaskQueue }: Queue): string {
    return accountSeparator || (this.#request.isTaskQueue || (isTaskQueue && spread < 2) ? ':' : '');
  }

  /** Null once every queue is done. Of a hidden queue, only partitions that the base no longer has. */
  #nextBatch(base: Queue): Batch | null {
    const { state, schedule } = this.#session;
    // Without a separator, there is no table of accounts.
    const prefix = base.accountSeparator === '' ? utf8(`${this.#request.account}:`) : null;
    for (const queue of [base, ...base.filtered]) {
      const account = schedule.accounts.tableOf(queue)?.named(this.#request.account) ?? -1;
      const from = state.slotIndexAfter(queue, this.#passed.get(queue) ?? 0);
      if ((account < 0 && prefix === null) || from === queue.slotCount) continue;
      const end = Math.min(queue.slotCount, from + comparedPerSlice);
      const slots: number[] = [];
      let index = from;
      for (; index < end && slots.length < partitionsPerSlice; index++) {
        const slot = queue.slots[index];
        const isOwn = prefix ? isOfAccount(this.#session, slot, prefix) : schedule.accounts.accountOf(slot) === account;
        if (!isOwn) continue;
        if (queue === base || namesakeIn(state, base, slot) < 0) slots.push(slot);
      }
      return { queue, slots, lastPid: state.partitions.pid[queue.slots[index - 1]] };
    }
    return null;
  }

  #take(base: Queue, { queue, slots, lastPid }: Batch): 'done' | 'more' | 'needs-load' {
    const { context, state, parkedFetches } = this.#session;
    const { partitions } = state;
    const pidsIn = (each: Queue): number[] =>
      slots
        .map((slot) => namesakeIn(state, each, slot))
        .filter((slot) => slot >= 0)
        .map((slot) => partitions.pid[slot])
        .sort((a, b) => a - b);
    const doomed = [...(queue === base ? base.filtered : []), queue].map((each) => ({
      queueNumber: each.number,
      pids: pidsIn(each),
    }));
    const pids = doomed.flatMap((each) => each.pids);
    const selection = { ...this.#namedRows(base), pids };
    const own = queue === base ? slots : [];
    const messages = own.reduce((sum, slot) => sum + partitions.nextOffset[slot] - partitions.logStart[slot], 0);
    // A dry run counts the rows of the names once, at its end.
    if (this.#request.dryRun) this.#rows.count(context, { ...selection, name: null, prefix: null });
    else {
      // Timers go first, or they would create partitions again.
      if (!this.#rows.delete(context, selection)) return 'more';
      const released = this.#rows.releaseLinks(context, base, queue === base ? pidsIn(base) : []);
      if (released !== 'done') return released;
      const names = own.map((slot) => partitions.nameText(slot));
      if (slots.length > 0) passTime(context);
      for (const slot of own) awaitByName(context, slot);
      for (const record of doomed) if (record.pids.length > 0) context.journal.partitionsErased(record);
      for (const name of names) parkedFetches.partitionRemoved(base, name);
    }
    this.#existed ||= slots.length > 0;
    this.#counts.partitions += own.length;
    this.#counts.messages += messages;
    this.#passed.set(queue, lastPid);
    return 'done';
  }

  #finish(queue: Queue): 'done' | 'more' {
    const { context } = this.#session;
    const { account, dryRun } = this.#request;
    const rates = [...queue.rateOverrides.values()]
      .flat()
      .filter(({ partition }) => accountOf(partition, this.#separatorOf(queue)) === account);
    const hasRecord = queue.accountOverrides.records.has(account);
    this.#existed ||= hasRecord || rates.length > 0;
    if (dryRun) {
      this.#rows.count(context, this.#namedRows(queue));
      return 'done';
    }
    if (!this.#rows.delete(context, this.#namedRows(queue))) return 'more';
    for (const rate of rates.slice(0, partitionsPerSlice)) context.journal.partitionRate({ ...rate, perSecond: null });
    if (rates.length > partitionsPerSlice) return 'more';
    if (hasRecord) context.journal.account({ queueNumber: queue.number, account, settings: {}, pausedAtUs: 0 });
    return 'done';
  }

  /** Every name in the account, with or without a partition. */
  #namedRows(queue: Queue): PartitionSelection {
    const { account } = this.#request;
    const separator = this.#separatorOf(queue);
    const prefix = account + separator;
    // With the separator `::`, the name `a:::b` belongs to `a`. So the account `a:` has only one name.
    const hasPrefix = accountOf(prefix, separator) === account;
    return { queueName: queue.name, queue, pids: [], name: account, prefix: hasPrefix ? prefix : null };
  }
}
