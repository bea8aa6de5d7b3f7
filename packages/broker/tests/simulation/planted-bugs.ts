/**
 * Bugs that are put into a broker on purpose: a simulation that does not catch them proves nothing. Production code knows
 * nothing of them; they wrap or replace its parts.
 */
import assert from 'node:assert/strict';
import { recordWriters } from '../../src/codec/mod.ts';
import { EdgeState } from '../../src/core/edges/edge-state.ts';
import {
  AckDecider,
  BrokerState,
  type Committed,
  type CursorRecord,
  defaultTenant,
  EdgeRows,
  edgeRow,
  type RolledBack,
  Schedule,
  type Subscription,
  TenantNames,
  TransactionDecider,
} from '../../src/core/mod.ts';
import { Heap } from '../../src/core/readiness/heap.ts';
import { DueTable } from '../../src/core/state/due-table.ts';
import { KvHistory } from '../../src/core/state/kv-history.ts';
import { KvTable, kvPlace } from '../../src/core/state/kv-table.ts';
import { TimerTable } from '../../src/core/state/timer-table.ts';
import type { Reply, SentTransaction } from '../../src/engine/mod.ts';
import { why } from '../../src/features/diagnostics/operations.ts';
import type { WhyView } from '../../src/features/diagnostics/views.ts';
import { LinkedList } from '../../src/platform/base/linked-list.ts';
import type { Disk } from '../../src/platform/ports/mod.ts';
import { MessageOperations } from '../../src/runtime/changes/message-operations.ts';
import { TimerFiring } from '../../src/runtime/changes/timer-firing.ts';
import { Waiters } from '../../src/runtime/pops/waiters.ts';
import { popsOnlyByName } from './clients/workload.ts';
import type { ProcessHooks } from './host/simulated-process.ts';
import { runWorld } from './world.ts';
import type { WorldOptions } from './world-options.ts';

/** A bug, and how it gets into a broker. */
export interface PlantedBug {
  /**
   * Seeds of small worlds that show the bug, the first one cheapest. A change of the core may lead a seed elsewhere: rare bugs
   * have several seeds, and the test names another one when none of them shows the bug any more.
   */
  readonly seeds: readonly number[];
  readonly hooks?: ProcessHooks;
  /** Each plants the bug and returns the function that takes it out. */
  readonly plants?: readonly (() => () => void)[];
  /** True for worlds that can show the bug; the search passes the others over. */
  readonly concerns?: (world: WorldOptions) => boolean;
}

/** Runs a world with the bug in its broker. Returns the objection of the auditor; null = nobody noticed. */
export async function objectionTo({ hooks = {}, plants = [] }: PlantedBug, world: WorldOptions): Promise<Error | null> {
  const removals = plants.map((plant) => plant());
  const { failure } = await runWorld(world, hooks).finally(() => {
    for (const remove of removals.reverse()) remove();
  });
  return failure;
}

/** Replaces a method of a class. */
function replaced<Target extends object, Name extends keyof Target>(
  target: Target,
  name: Name,
  patch: (original: Target[Name]) => Target[Name],
): () => () => void {
  return () => {
    const original = target[name];
    target[name] = patch(original);
    return () => {
      target[name] = original;
    };
  };
}

/** Changes cursor records before they are applied, live and in replay alike. */
function withCursors(change: (state: BrokerState, record: CursorRecord) => void): () => () => void {
  return replaced(
    BrokerState.prototype,
    'cursor',
    (original) =>
      function (this: BrokerState, record: CursorRecord): void {
        change(this, record);
        original.call(this, record);
      },
  );
}

const hasTransactions = ({ features }: WorldOptions): boolean => features.transactions;
const hasPauses = ({ features }: WorldOptions): boolean => features.pauses;
/** A pop claims at the very microsecond only when it waits for the end of a lease, and turns come at once. */
const awaitsExpiries = ({ features, turnDelayMsMax }: WorldOptions): boolean =>
  features.expiries && features.longPolls && turnDelayMsMax === 0;

function lyingDisk(disk: Disk): Disk {
  const lying = Object.create(disk) as Disk;
  lying.open = async (path, mode) => {
    // Durable writes are not asked for either.
    const file = await disk.open(path, mode);
    return {
      size: () => file.size(),
      read: (target, position) => file.read(target, position),
      write: (source, position) => file.write(source, position),
      sync: () => Promise.resolve(),
      truncate: (length) => file.truncate(length),
      assertNamed: (path) => file.assertNamed(path),
      close: () => file.close(),
    };
  };
  for (const name of ['list', 'remove', 'rename', 'makeFolder', 'syncFolder', 'space', 'lock'] as const) {
    Object.defineProperty(lying, name, { value: (disk[name] as () => unknown).bind(disk) });
  }
  return lying;
}

/** Commits the acks of a transaction, and then what it pushes. */
function transactInTwoSteps(transact: MessageOperations['transact']): MessageOperations['transact'] {
  return function (this: MessageOperations, request: SentTransaction, reply: Reply<Committed | RolledBack>): void {
    let acks: Committed['acks'] | null = null;
    transact.call(
      this,
      { ...request, push: null },
      {
        caller: reply.caller,
        encode: (outcome) => {
          if (outcome.isCommitted) acks = structuredClone(outcome.acks);
          else reply.encode(outcome);
        },
        send: (failure) => {
          const done = acks;
          if (failure !== null || done === null) {
            reply.send(failure);
            return;
          }
          const encode = (outcome: Committed | RolledBack): void =>
            reply.encode(outcome.isCommitted ? { ...outcome, acks: done } : outcome);
          const send: typeof reply.send = (refusal) => reply.send(refusal);
          transact.call(this, { ...request, acks: [] }, { caller: reply.caller, encode, send });
        },
      },
    );
  };
}

export const plantedBugs: Readonly<Record<string, PlantedBug>> = {
  'that delivers messages before their time': {
    seeds: [111],
    plants: [replaced(DueTable.prototype, 'isWaiting', () => () => false)],
  },

  'that cancels the message behind the one that was meant': {
    seeds: [96, 15, 115],
    plants: [
      replaced(
        DueTable.prototype,
        'cancel',
        (cancel) =>
          function (this: DueTable, row: number) {
            const next = this.next(this.pidOf(row), this.offsetOf(row) + 1);
            cancel.call(this, next >= 0 && !this.isCancelled(next) ? next : row);
          },
      ),
    ],
  },

  'whose disk says "synced" without syncing': { seeds: [453], hooks: { disk: lyingDisk } },

  'that answers before its log is durable': {
    seeds: [11, 7, 16],
    hooks: {
      store: ({ log }) => {
        Object.defineProperty(log, 'durableSequence', { get: () => log.nextSequence - 1 });
      },
    },
  },

  'whose sidecars miss the newest blocks of their segment': {
    seeds: [340],
    hooks: {
      segmentVisitor: (visit) => async (base, visitor) => {
        let held: (() => void) | null = null;
        await visit(base, (header, bytes, _view, from, to) => {
          held?.();
          const copy = bytes.slice(from, to);
          held = () => visitor({ ...header }, copy, new DataView(copy.buffer), 0, copy.length);
        });
      },
    },
  },

  'that forgets with a restart which ids it has seen': {
    seeds: [2301, 1115, 2078],
    hooks: {
      store: ({ index, state }) => {
        const startedUs = state.lastStampUs;
        const find = index.findId.bind(index);
        index.findId = (pid, high, low) => find(pid, high, low, startedUs + 1);
        index.mayHoldId = () => false;
      },
    },
  },

  'whose journal leaves out every 40th cursor record': {
    seeds: [196],
    plants: [
      replaced(recordWriters, 'cursor', (write) => {
        let records = 0;
        return (output, record) => {
          if (++records % 40 !== 0) write(output, record);
        };
      }),
    ],
  },

  'whose live state drifts from what its log says': {
    seeds: [196],
    hooks: {
      store: ({ state }) => {
        let records = 0;
        const apply = state.cursor.bind(state);
        state.cursor = (record: CursorRecord) => {
          if (++records % 40 === 0) record.retryCount++;
          apply(record);
        };
      },
    },
  },

  'that commits one record too many, live and in replay alike': {
    seeds: [1],
    plants: [
      withCursors((state, record) => {
        const slot = state.slotOf(record.pid);
        const isInside = record.committed + 1 < state.partitions.nextOffset[slot];
        if (record.batchDone && isInside) record.committed++;
      }),
    ],
  },

  'that gives a partition away one microsecond before its lease has ended': {
    seeds: [564, 357],
    concerns: awaitsExpiries,
    plants: [
      replaced(
        Heap.prototype,
        'set',
        (original) =>
          function (this: Heap, row: number, atUs: number): void {
            original.call(this, row, atUs - 1);
          },
      ),
      replaced(
        Schedule.prototype,
        'evaluate',
        (original) =>
          function (this: Schedule, ...row): void {
            this.nowUs++;
            original.apply(this, row);
            this.nowUs--;
          },
      ),
    ],
  },

  'that loses sight of partitions whose blocks had to be read from disk': {
    seeds: [340],
    plants: [replaced(Schedule.prototype, 'giveBack', () => () => undefined)],
  },

  'whose groups never go back, live and in replay alike': {
    seeds: [453],
    plants: [
      withCursors((state, record) => {
        const first = state.partitions.firstCursor[state.slotOf(record.pid)];
        const row = state.cursors.find(first, record.subscription);
        if (row >= 0) record.committed = Math.max(record.committed, state.cursors.committed[row]);
      }),
    ],
  },

  'that pauses a partition whose messages are ready only once they were delivered': {
    seeds: [96, 7, 44, 854],
    plants: [replaced(Schedule.prototype, 'pauseChanged', () => () => undefined)],
    concerns: hasPauses,
  },

  'that wakes nobody when a pause ends': {
    seeds: [347, 261, 237],
    plants: [replaced(Waiters.prototype, 'manyReady', () => () => undefined)],
    concerns: hasPauses,
  },

  'that loses count of what a group has left to do': {
    seeds: [196],
    plants: [
      replaced(BrokerState.prototype, 'cursor', (original) => {
        let records = 0;
        return function (this: BrokerState, record: CursorRecord): void {
          original.call(this, record);
          const subscription = this.subscriptions.get(record.subscription);
          if (++records % 20 === 0 && subscription !== undefined) subscription.placedPending++;
        };
      }),
    ],
  },

  'that now and then wakes nobody when a partition is ready': {
    seeds: [10, 2, 5],
    concerns: ({ features }) => features.longPolls,
    plants: [
      replaced(Waiters.prototype, 'rowReady', (original) => {
        let ready = 0;
        return function (this: Waiters, subscription, row): void {
          if (++ready % 10 !== 0) original.call(this, subscription, row);
        };
      }),
    ],
  },

  'that forgets how many leases of a message were lost': {
    seeds: [11, 19, 356, 178, 150],
    plants: [
      withCursors((_state, record) => {
        record.lostCount = 0;
      }),
    ],
    concerns: ({ features }) => features.backoff && features.expiries,
  },

  'that delivers together what was lost together': {
    seeds: [27, 7, 44],
    plants: [
      withCursors((_state, record) => {
        record.aloneThrough = -1;
      }),
    ],
    concerns: ({ features }) => features.backoff,
  },

  'whose commits take messages that came after the page': {
    seeds: [340, 358, 356],
    plants: [
      replaced(
        EdgeRows.prototype,
        'countThrough',
        (count) =>
          function (this: EdgeRows, bound): number {
            return count.call(this, bound, Number.POSITIVE_INFINITY);
          },
      ),
      replaced(
        EdgeRows.prototype,
        'removeThrough',
        (remove) =>
          function (this: EdgeRows, bound): number {
            return remove.call(this, bound, Number.POSITIVE_INFINITY);
          },
      ),
    ],
  },

  'that stores a message under another seq, live and in replay alike': {
    seeds: [111],
    plants: [
      replaced(
        EdgeState.prototype,
        'row',
        (original) =>
          function (this: EdgeState, source, words, numbers): void {
            if (words[edgeRow.seqLowAt] === 7) words[edgeRow.seqLowAt] = 8;
            original.call(this, source, words, numbers);
          },
      ),
    ],
  },

  'that settles what a refused transaction acknowledges': {
    seeds: [159, 80, 131],
    plants: [
      replaced(
        TransactionDecider.prototype,
        'decide',
        (decide) =>
          function (this: TransactionDecider, context, command): ReturnType<TransactionDecider['decide']> {
            const outcome = decide.call(this, context, command);
            if (outcome.ok !== true || outcome.isCommitted) return outcome;
            for (const { group, groupBytes, items } of command.acks) {
              new AckDecider().decide(context, group, groupBytes, items);
            }
            return outcome;
          },
      ),
    ],
    concerns: hasTransactions,
  },

  'that stores what a transaction pushes once its acks are durable': {
    seeds: [1],
    plants: [replaced(MessageOperations.prototype, 'transact', transactInTwoSteps)],
    concerns: hasTransactions,
  },

  'that finds keys whose time is over': {
    seeds: [3, 11, 12],
    plants: [
      replaced(
        KvTable.prototype,
        'find',
        (find) =>
          function (this: KvTable, place: string) {
            return find.call(this, place, 0);
          },
      ),
    ],
    concerns: ({ features }) => features.keys,
  },

  'that does not tell a watch of every change': {
    seeds: [11, 3, 12],
    plants: [
      replaced(
        KvHistory.prototype,
        'forEachAfter',
        (forEachAfter) =>
          function (this: KvHistory, after: number, visit: (place: string, version: number) => void): void {
            forEachAfter.call(this, after, (place, version) => {
              if (version % 10 !== 0) visit(place, version);
            });
          },
      ),
    ],
    concerns: ({ features }) => features.keys,
  },

  'that loses a count now and then, live and in replay alike': {
    seeds: [11, 3, 12],
    plants: [
      replaced(
        BrokerState.prototype,
        'kvWritten',
        (original) =>
          function (this: BrokerState, record): void {
            // Values are encrypted here, so the key keeps its earlier one.
            const before = this.kv.find(kvPlace(record.tenant, record.namespace, record.key), record.stampUs);
            const isLost = record.version % 20 === 0 && record.value !== null && before !== null;
            original.call(this, isLost ? { ...record, value: before.value } : record);
          },
      ),
    ],
    concerns: ({ features }) => features.keys,
  },

  'that lets a tenant find a queue of another when he has none of this name': {
    seeds: [9, 8, 24],
    plants: [
      replaced(
        TenantNames.prototype,
        'get',
        (get) =>
          function (this: TenantNames<unknown>, tenant: number, name: string) {
            return get.call(this, tenant, name) ?? get.call(this, defaultTenant, name);
          },
      ),
    ],
    concerns: ({ features }) => features.neighbour,
  },

  'that takes timers a moment before they are due, and then loses them': {
    seeds: [2, 16, 15],
    plants: [
      replaced(
        TimerFiring.prototype,
        'look',
        (look) =>
          function (this: TimerFiring, nowUs: number): void {
            look.call(this, nowUs + 50_000);
          },
      ),
    ],
    concerns: ({ features }) => features.timers,
  },

  'whose timers do not follow a correction of the clock': {
    seeds: [29, 16, 32],
    plants: [replaced(TimerTable.prototype, 'moveDates', () => () => undefined)],
    concerns: ({ features, faults }) => features.timers && faults.wallClockSteps,
  },

  'that says of every lane that its next message is ready': {
    seeds: [787, 532, 66],
    plants: [
      replaced(why, 'run', (original) => (session, request, reply): void => {
        const encode = (view: WhyView | null): void =>
          reply.encode(
            view === null ? null : { ...view, groups: view.groups.map((group) => ({ ...group, reasons: [] })) },
          );
        original(session, request, { caller: reply.caller, encode, send: (failure) => reply.send(failure) });
      }),
    ],
    concerns: ({ features }) => features.whys && features.pinnedPops,
  },

  'that gives a lock to whoever has come last': {
    seeds: [31, 39, 27],
    plants: [
      replaced(
        LinkedList.prototype,
        'add',
        (add) =>
          function (this: LinkedList<object>, node): void {
            const older = node.constructor.name === 'Place' ? [...this] : [];
            for (const each of older) this.remove(each);
            for (const each of [node, ...older]) add.call(this, each);
          },
      ),
    ],
    concerns: ({ features }) => features.locks,
  },

  'that forgets a group with the idle partition that had its position': {
    seeds: [435, 281, 457],
    plants: [
      replaced(
        BrokerState.prototype,
        'subscription',
        (original) =>
          function (this: BrokerState, { positionDroppedUs: _, ...record }): void {
            original.call(this, record);
          },
      ),
    ],
    concerns: popsOnlyByName,
  },

  'that breaks over what is left of a deleted group': {
    seeds: [453],
    plants: [
      replaced(
        BrokerState.prototype,
        'subscriptionOf',
        (original) =>
          function (this: BrokerState, row: number): Subscription {
            const subscription = original.call(this, row);
            assert.ok(subscription !== undefined, 'the group of a row is known');
            return subscription;
          },
      ),
    ],
    concerns: ({ features }) => features.groupDeletes,
  },
};
