/**
 * Seeks, deleted groups, moved starts, pauses, and the list of groups.
 *
 * The broker may decide a seek in several steps, and may die between them. While a seek is open, each of its cursors may have
 * moved already or not: both positions are candidates, and answers strike out those they contradict.
 */

import type { SeekOutcome } from '../../../src/engine/mod.ts';
import type { DeleteGroupOutcome, GroupRow, PauseOutcome, PauseRequest } from '../../../src/features/groups/views.ts';
import type { ExpectedBroker } from '../expected/expected-broker.ts';
import {
  type ExpectedAppend,
  type ExpectedCursor,
  type ExpectedPartition,
  type ExpectedQueue,
  type ExpectedSubscription,
  freshCursor,
  inOrder,
  startUnregistered,
} from '../expected/expected-state.ts';
import type { Begin, Moment } from './moment.ts';
import type { Positions } from './positions.ts';
import { ensure } from './violation.ts';

/** The group of pops that name none. It always starts at the first record. */
const queueMode = '__QUEUE_MODE__';

export type SoughtTarget =
  | { readonly kind: 'end' }
  | { readonly kind: 'beginning' }
  | { readonly kind: 'offset'; readonly offset: number }
  | { readonly kind: 'time'; readonly stampUs: number };

export interface SentSeek {
  readonly group: string;
  readonly queue: string;
  readonly partition: string | null;
  readonly target: SoughtTarget;
  readonly until: { readonly stampUs: number; readonly after: 'resume' | 'end' } | null;
}

export interface SentGroupDelete {
  readonly group: string;
  readonly queue: string | null;
  readonly keepRegistration: boolean;
}

/** A seek, from its request until its answer left or the folder was opened again. */
export interface OpenSeek {
  readonly request: SentSeek;
  readonly submittedUs: number;
  /** All steps were decided. */
  isDecided: boolean;
  /** The broker died before the answer left. The recovered log says which steps survived. */
  isOver: boolean;
  /** Subscription and cursors of the group at the time of the request. */
  readonly subscription: ExpectedSubscription | undefined;
  readonly before: ReadonlyMap<ExpectedPartition, readonly ExpectedCursor[] | undefined>;
}

export interface GroupAuditHost {
  readonly expected: ExpectedBroker;
  readonly positions: Positions;
  /** Takes over what the broker did without an answer since the last decision. */
  readonly takeOver: Begin;
  /** Takes over removals by retention alone. */
  takeOverRemovals(moment: Moment): void;
}

export class GroupAudit {
  readonly #host: GroupAuditHost;
  readonly #seeks = new Set<OpenSeek>();
  /** Groups that went back at least once, and may therefore give up the same record again. */
  readonly #rewound = new Set<string>();
  readonly #starts = new Map<ExpectedPartition, Map<string, Set<number>>>();
  readonly #moves: { readonly group: string; readonly sinceUs: number }[] = [];
  readonly counts = { seeks: 0, deletedGroups: 0, movedStarts: 0, pauses: 0, listedGroups: 0 };

  constructor(host: GroupAuditHost) {
    this.#host = host;
  }

  isRewound(queueNumber: number, group: string): boolean {
    return this.#rewound.has(`${queueNumber} ${group}`);
  }

  // Seeks

  seekSubmitted(request: SentSeek, submittedUs: number): OpenSeek {
    const before = new Map<ExpectedPartition, readonly ExpectedCursor[] | undefined>();
    const queue = this.#host.expected.queues.get(request.queue);
    for (const partition of queue?.partitions.values() ?? [])
      before.set(partition, partition.cursors.get(request.group));
    const subscription = queue?.subscriptions.get(request.group);
    const seek: OpenSeek = { request, submittedUs, isDecided: false, isOver: false, subscription, before };
    this.#seeks.add(seek);
    return seek;
  }

  seekDecided(moment: Moment, seek: OpenSeek, { missing, partitions: count }: SeekOutcome): void {
    const { changes, queues } = this.#host.expected;
    const { request, before } = seek;
    this.#host.takeOver(moment);
    const queue = queues.get(request.queue);
    if (missing === 'queue') {
      // The queue may have been deleted and made again while the seek was open. A queue whose partitions were all cleaned up
      // counts as missing.
      const wasThere = [...before.keys()].some(
        (each) => each.queue === queue && queue.partitions.get(each.name) === each,
      );
      ensure(!wasThere || queue === undefined, `the queue ${request.queue} has partitions`);
      seek.isDecided = true;
      return;
    }
    ensure(queue !== undefined, `a seek of the unknown queue ${request.queue} finds nothing`);
    if (missing === 'partition') {
      const partition = queue.partitions.get(request.partition ?? '');
      ensure(partition === undefined || !before.has(partition), `${queue.name}/${request.partition} is there`);
      seek.isDecided = true;
      return;
    }
    const concerned = [...queue.partitions.values()].filter(({ name }) => (request.partition ?? name) === name);
    const certain = concerned.filter((partition) => before.has(partition));
    ensure(
      count >= certain.length && count <= concerned.length,
      `a seek of ${queue.name} moves ${certain.length} to ${concerned.length} partitions, not ${count}`,
    );
    this.#rewound.add(`${queue.number} ${request.group}`);
    for (const partition of concerned) {
      const known = this.#host.positions.unsought(partition, request.group);
      const moved = this.#moved(partition, known, seek, moment.nowUs);
      const isUntouched = before.has(partition) && before.get(partition) === partition.cursors.get(request.group);
      const next = isUntouched ? moved : [...known, ...moved];
      if (isUntouched || partition.cursors.has(request.group)) changes.set(partition.cursors, request.group, next);
      else this.#mayStart(partition, request.group, moved);
    }
    seek.isDecided = true;
    this.counts.seeks++;
  }

  /** The partition was born while the seek was open: the group has a sought cursor in it, or none yet. */
  #mayStart(partition: ExpectedPartition, group: string, moved: readonly ExpectedCursor[]): void {
    const byGroup = this.#starts.get(partition) ?? new Map<string, Set<number>>();
    const starts = byGroup.get(group) ?? new Set();
    for (const { committed } of moved) starts.add(committed);
    this.#starts.set(partition, byGroup.set(group, starts));
  }

  /** Positions that seeks may have given a group that has no known cursor in the partition. */
  startsIn(partition: ExpectedPartition, group: string): Iterable<number> {
    return this.#starts.get(partition)?.get(group) ?? [];
  }

  /** The answer of the seek left, or the seek was refused without any step done. */
  seekEnded(seek: OpenSeek): void {
    this.#seeks.delete(seek);
  }

  /** The broker answered that it does not know the outcome. */
  seekFailed(seek: OpenSeek): void {
    seek.isOver = true;
  }

  processEnded(): void {
    for (const seek of this.#seeks) seek.isOver = true;
  }

  /** The folder was opened again and compared: the outcome of all seeks is known. */
  recovered(): void {
    for (const seek of this.#seeks) if (seek.isOver) this.#seeks.delete(seek);
  }

  /** True while an open seek may make or move the group's cursor. */
  isSought(partition: ExpectedPartition, group: string): boolean {
    return [...this.#seeks].some((seek) => concerns(seek, partition, group));
  }

  /** The known cursors, and where open seeks may have put them. */
  withSeeks(
    partition: ExpectedPartition,
    group: string,
    known: readonly ExpectedCursor[],
    nowUs: number,
  ): readonly ExpectedCursor[] {
    if (this.#seeks.size === 0) return known;
    let found = known;
    for (const seek of this.#seeks) {
      if (concerns(seek, partition, group)) found = [...found, ...this.#moved(partition, found, seek, nowUs)];
    }
    return found;
  }

  #moved(
    partition: ExpectedPartition,
    known: readonly ExpectedCursor[],
    seek: OpenSeek,
    nowUs: number,
  ): ExpectedCursor[] {
    const { group, until } = seek.request;
    const stood = [
      ...known,
      ...startUnregistered(partition, group),
      ...startUnregistered(partition, group, seek.subscription),
    ];
    // A replay up to a time leaves the position alone: all positions that the group may have matter.
    const bases: (ExpectedCursor | null)[] =
      until === null ? stood : [...this.#host.positions.withExpiredPassed(partition, stood, nowUs)];
    if (mayBeUnknown(partition, seek)) bases.push(group === queueMode ? freshCursor(-1, 0) : null);
    const found = new Map<string, ExpectedCursor>();
    const helds = [...heldMeanwhile(partition, seek)];
    // Cursors that differ only in fields that a seek replaces become one.
    const kept = (cursor: ExpectedCursor | null): string =>
      JSON.stringify([cursor?.memo ?? null, cursor?.again ?? [], until === null ? 0 : cursor?.committed]);
    for (const base of new Map(bases.map((cursor) => [kept(cursor), cursor])).values()) {
      for (const held of helds) {
        const { committed, again } = sought(held, seek.request, base);
        const cursor = {
          ...freshCursor(committed, Math.min(nowUs, Number.MAX_SAFE_INTEGER)),
          memo: base?.memo ? { ...base.memo, settled: -1 } : null,
          again,
        };
        found.set(JSON.stringify(cursor), cursor);
      }
    }
    return [...found.values()];
  }

  /** True when a seek or a moved start explains a subscription that no pop made. */
  explains(queue: ExpectedQueue, group: string, facts: ExpectedSubscription): boolean {
    const { mode, sinceUs, conflation, registered, awaitsPop } = facts;
    if (
      registered &&
      mode === 'timestamp' &&
      this.#moves.some((move) => move.group === group && move.sinceUs === sinceUs)
    )
      return true;
    return [...this.#seeks].some(({ request, submittedUs, isDecided, isOver }) => {
      if (request.group !== group || request.queue !== queue.name || (isDecided && !isOver)) return false;
      if (registered !== (request.partition === null) || (conflation && (awaitsPop || !registered))) return false;
      if (group === queueMode) return mode === 'all' && sinceUs === 0;
      const { target, until } = request;
      const known = queue.subscriptions.get(group);
      if (until?.after === 'resume' && known?.mode === mode && known.sinceUs === sinceUs) return true;
      if (registered && until === null && target.kind !== 'end') {
        if (target.kind !== 'time') return mode === 'all';
        return mode === 'timestamp' && sinceUs <= target.stampUs && sinceUs >= Math.min(target.stampUs, submittedUs);
      }
      return mode === 'new' && sinceUs >= submittedUs && sinceUs <= facts.seenAtUs;
    });
  }

  // Deleting and moving

  deleteDecided(
    moment: Moment,
    { group, queue: name, keepRegistration }: SentGroupDelete,
    outcome: DeleteGroupOutcome,
  ): void {
    const { changes, queues } = this.#host.expected;
    changes.sequence = moment.sequence;
    // Removals come first: they may rest on records that this group completed.
    this.#host.takeOverRemovals(moment);
    for (const queue of queues.values()) {
      if (name !== null && queue.name !== name) continue;
      const subscription = queue.subscriptions.get(group);
      const isKnown = outcome.queues.includes(queue.name);
      ensure(subscription === undefined || isKnown, `${group} is deleted from ${queue.name}, where it is known`);
      if (!isKnown) continue;
      this.#rewound.add(`${queue.number} ${group}`);
      for (const partition of queue.partitions.values()) changes.delete(partition.cursors, group);
      if (subscription === undefined) continue;
      if (keepRegistration && subscription.registered) {
        changes.set(queue.subscriptions, group, { ...subscription, earlier: [], seenAtUs: moment.nowUs });
      } else changes.delete(queue.subscriptions, group);
    }
    this.#host.takeOver(moment);
    this.counts.deletedGroups++;
  }

  startMoved(moment: Moment, group: string, sinceUs: number, count: number): void {
    const { changes, queues } = this.#host.expected;
    changes.sequence = moment.sequence;
    this.#moves.push({ group, sinceUs });
    let least = 0;
    for (const queue of queues.values()) {
      const subscription = queue.subscriptions.get(group);
      if (subscription?.registered !== true || group === queueMode) continue;
      least++;
      const { mode, sinceUs: before, earlier = [] } = subscription;
      // The group may have positions from its earlier starts, through appends and expired records of that time.
      const started = [...earlier, { mode, sinceUs: before }];
      const seenAtUs = moment.nowUs;
      changes.set(queue.subscriptions, group, {
        ...subscription,
        mode: 'timestamp',
        sinceUs,
        earlier: started,
        seenAtUs,
      });
    }
    ensure(count >= least, `${least} registrations of ${group} are moved, not ${count}`);
    this.#host.takeOver(moment);
    this.counts.movedStarts++;
  }

  // Pauses

  pauseDecided(moment: Moment, request: PauseRequest, { missing, changed, pausedAtUs }: PauseOutcome): void {
    const { changes, queues } = this.#host.expected;
    changes.sequence = moment.sequence;
    const queue = queues.get(request.queue);
    if (missing !== null || queue === undefined) {
      ensure(missing !== 'queue' || queue === undefined, `the queue ${request.queue} can be paused`);
      this.#host.takeOver(moment);
      return;
    }
    ensure(pausedAtUs > 0 === request.paused, 'a pause answers whether it is paused');
    const { partition: name, group, paused } = request;
    const at = { isPaused: paused, resumedAtUs: paused ? 0 : moment.nowUs };
    if (name !== null) {
      const partition = queue.partitions.get(name);
      ensure(partition !== undefined, `${queue.name}/${name} is known when it is paused`);
      this.#setPause(partition, at, changed);
    } else if (group !== null) {
      const subscription = queue.subscriptions.get(group);
      // A pop may have made the subscription a moment ago: `takeOver` then adds it, paused or not.
      if (subscription !== undefined) {
        ensure(((subscription.isPaused === true) !== paused) === changed, `pausing ${group} says whether it changed`);
        changes.set(queue.subscriptions, group, { ...subscription, ...at });
      }
    } else this.#setPause(queue, at, changed);
    this.#host.takeOver(moment);
    this.counts.pauses++;
  }

  #setPause(
    what: { isPaused: boolean; resumedAtUs: number },
    at: { isPaused: boolean; resumedAtUs: number },
    changed: boolean,
  ): void {
    const before = { isPaused: what.isPaused, resumedAtUs: what.resumedAtUs };
    ensure((before.isPaused !== at.isPaused) === changed, 'a pause says whether it changed anything');
    Object.assign(what, at);
    this.#host.expected.changes.did(() => Object.assign(what, before));
  }

  // Lists

  rowsListed(moment: Moment, rows: readonly GroupRow[]): void {
    const { expected, positions } = this.#host;
    this.#host.takeOver(moment);
    for (const row of rows) {
      const queue = expected.queues.get(row.queue);
      const subscription = queue?.subscriptions.get(row.group);
      ensure(queue !== undefined && subscription !== undefined, `${row.group} of ${row.queue} is listed and exists`);
      const place = `${row.group} on ${row.queue}`;
      ensure(row.pending >= 0 && row.partitionsBehind >= 0, `the lag of ${place} is not negative`);
      ensure(row.partitionsBehind <= queue.partitions.size, `${place} lags in no more partitions than there are`);
      ensure(row.pausedAtUs > 0 === (subscription.isPaused === true), `${place} is listed as paused when it is`);
      this.counts.listedGroups++;
      if (!subscription.registered || !row.isCountExact) continue;
      let [least, most, fewest, greatest] = [0, 0, 0, 0];
      for (const partition of queue.partitions.values()) {
        const cursors = positions.candidates(partition, row.group, moment.nowUs);
        const left = cursors.map(({ committed }) => partition.last - Math.max(committed, partition.logStart - 1));
        const lag = cursors.map(({ committed }, at) => left[at] - partition.cancelledAfter(committed));
        const again = cursors.map((cursor) => cursor.again.reduce((sum, { from, to }) => sum + to - from + 1, 0));
        // The group may have passed over some records of a range.
        least += Math.min(...lag) + (again.includes(0) ? 0 : 1);
        most += Math.max(...lag) + Math.max(...again);
        fewest += Math.min(...left) > 0 ? 1 : 0;
        greatest += Math.max(...left, ...again) > 0 ? 1 : 0;
      }
      ensure(row.pending >= least && row.pending <= most, `${place} lags by ${least} to ${most}, not ${row.pending}`);
      ensure(
        row.partitionsBehind >= fewest && row.partitionsBehind <= greatest,
        `${place} lags in ${fewest} to ${greatest} partitions, not ${row.partitionsBehind}`,
      );
    }
  }
}

function concerns({ request, isDecided, isOver }: OpenSeek, partition: ExpectedPartition, group: string): boolean {
  if (isDecided && !isOver) return false;
  if (request.group !== group || request.queue !== partition.queue.name) return false;
  return request.partition === null || request.partition === partition.name;
}

/** True when the queue may not have known the group yet when the seek reached the partition. */
function mayBeUnknown({ cursors, queue }: ExpectedPartition, { request, submittedUs }: OpenSeek): boolean {
  if (cursors.has(request.group)) return false;
  const subscription = queue.subscriptions.get(request.group);
  return subscription === undefined || subscription.seenAtUs >= submittedUs;
}

/** Appends and first offset of a partition at some moment of a seek. */
interface Held {
  readonly appends: readonly ExpectedAppend[];
  readonly start: number;
}

/** All states that the partition may have had while the seek was open. */
function* heldMeanwhile(partition: ExpectedPartition, { submittedUs }: OpenSeek): Generator<Held> {
  const { appends, logStart } = partition;
  const first = appends.findIndex(({ stampUs }) => stampUs >= submittedUs);
  const starts = appends.map((append) => append.first).filter((start) => start <= logStart);
  for (let count = first < 0 ? appends.length : first; count <= appends.length; count++) {
    for (const start of new Set([0, ...starts, logStart])) yield { appends: appends.slice(0, count), start };
  }
}

/** The position that a target means: never before the kept records. */
function positionIn({ appends, start }: Held, target: SoughtTarget): number {
  const last = appends.at(-1)?.last ?? -1;
  switch (target.kind) {
    case 'end':
      return Math.max(last, start - 1);
    case 'beginning':
      return start - 1;
    case 'offset':
      return Math.max(start - 1, Math.min(last, target.offset - 1));
    case 'time': {
      const append = appends.find(({ stampUs }) => stampUs >= target.stampUs);
      return Math.max(start - 1, append === undefined ? last : append.first - 1);
    }
  }
}

/** Position of a group after a seek, and the records that it gets again. */
function sought(
  held: Held,
  { target, until }: SentSeek,
  before: ExpectedCursor | null,
): Pick<ExpectedCursor, 'committed' | 'again'> {
  const letters = inOrder(before?.again.filter(({ isLetter }) => isLetter) ?? [], false);
  if (until === null) {
    const committed = positionIn(held, target);
    return { committed, again: letters.filter((letter) => letter.from <= committed) };
  }
  const isMoved = until.after === 'end' || before === null;
  const committed = isMoved ? positionIn(held, { kind: 'end' }) : Math.max(before.committed, held.start - 1);
  const from = positionIn(held, target) + 1;
  const to = Math.min(committed, positionIn(held, { kind: 'time', stampUs: until.stampUs }));
  const range = from <= to ? [{ from, to, isLetter: false }] : [];
  const kept = letters.filter((letter) => letter.from <= committed && (letter.from < from || letter.from > to));
  return { committed, again: [...range, ...kept] };
}
