/** Reads about single lanes: why they do not move, which are in trouble, who works on them, and where a name occurs. */

import { accountOf, limits } from '@lanemq/protocol';
import {
  type BrokerState,
  enqueuedName,
  findQueue,
  firstInLine,
  idLookup,
  isListed,
  leasedFrom,
  type NeedsLoad,
  namesakeIn,
  needsLoad,
  ownRate,
  partitionRate,
  type Queue,
  type Subscription,
  visibleQueues,
  type Worker,
} from '../../core/mod.ts';
import { slotOfName } from '../../runtime/changes/names.ts';
import { filterView } from '../../runtime/links/route-views.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { utf8 } from '../../runtime/loop/text.ts';
import { comparedPerRow, type Walk, walkStepRows } from '../../runtime/loop/walk.ts';
import { readersOf, triedSince } from '../../runtime/reads/group-standing.ts';
import { type BlockFacts, byTrouble, viewStanding } from './lane-standing.ts';
import { findHeld, isInTrouble, searchedHoldOn, unattended } from './stuck-lanes.ts';
import type {
  FoundView,
  LanePlace,
  RankingRequest,
  RankingView,
  StandingView,
  WhyRequest,
  WhyView,
  WorkersFilter,
  WorkersView,
  WorkerView,
} from './views.ts';

/** Leases shown of one worker. */
export const leasesShown = 10;

export class LaneReads {
  readonly #session: Session;
  /** Facts that are looked up on disk when a decision needs them, or that are left out. */
  readonly #exact: BlockFacts;
  readonly #near: BlockFacts;

  constructor(session: Session) {
    this.#session = session;
    const { access, context, state } = session;
    const pidOf = (slot: number): number => state.partitions.pid[slot];
    this.#exact = {
      stampAt: (slot, offset) => access.stampAt(slot, pidOf(slot), offset),
      firstFrom: (slot, stampUs) => {
        const first = context.ids.firstFrom(slot, pidOf(slot), stampUs);
        return first === idLookup.missing ? undefined : Math.max(first, 0);
      },
    };
    this.#near = { stampAt: (slot, offset) => access.stampOf(slot, pidOf(slot), offset), firstFrom: () => 0 };
  }

  /** @param isRetry the first attempt could not read the bucket, so this one reads nothing */
  why({ queue: name, partition, group }: WhyRequest, isRetry = false): WhyView | null | NeedsLoad {
    const isBucketUnreadable = isRetry || this.#session.store.tier?.bucket.faultOf('get') !== undefined;
    const facts = { ...(isRetry ? this.#near : this.#exact), isBucketUnreadable };
    const { context, state } = this.#session;
    const queue = findQueue(context, name);
    const slot = queue === undefined ? -1 : slotOfName(this.#session, queue, partition);
    if (queue === undefined || slot < 0) return null;
    const groups: StandingView[] = [];
    const unmatched: NonNullable<WhyView['unmatched']>[number][] = [];
    let isKnown = true;
    for (const subscription of readersOf(queue)) {
      if (groups.length === limits.peekGroupsMax) break;
      if (group !== null && subscription.group !== group) continue;
      const own = namesakeIn(state, subscription.queue, slot);
      if (own < 0) {
        unmatched.push({ group: subscription.group, ...filterView(subscription.queue) });
        continue;
      }
      const standing = viewStanding(this.#session, facts, subscription, own);
      if (standing === undefined) isKnown = false;
      else groups.push(standing);
    }
    if (!isKnown) return needsLoad;
    const { logStart, nextOffset } = state.partitions;
    const overridden = ownRate(state, queue, slot) !== undefined;
    const maxPerSecond = partitionRate(state, queue, slot);
    const account = queue.accountSeparator && accountOf(partition, queue.accountSeparator);
    const enqueuedAs = enqueuedName(queue, account);
    return {
      ...placeOf(state, slot),
      ...((overridden || maxPerSecond > 0) && { rate: { maxPerSecond, overridden } }),
      ...(account && { account }),
      ...(enqueuedAs && { enqueuedAs }),
      logStart: logStart[slot],
      nextOffset: nextOffset[slot],
      groups: groups.sort(byTrouble),
      ...(unmatched.length > 0 && { unmatched }),
    };
  }

  *rank(request: RankingRequest): Walk<RankingView | null> {
    const queue = findQueue(this.#session.context, request.queue);
    if (queue === undefined) return null;
    const groups = [...readersOf(queue)].filter(({ group }) => request.group === null || group === request.group);
    const found =
      request.sort === 'name'
        ? yield* this.#named(queue, request)
        : request.sort === 'waiting'
          ? this.#waiting(groups, request.limit)
          : yield* this.#claimed(groups, request);
    const lanes: { -readonly [Name in keyof RankingView['lanes'][number]]: RankingView['lanes'][number][Name] }[] = [];
    for (const { slot, subscription, sinceUs } of found.lanes) {
      const readers = subscription === null ? groups : [subscription];
      const standings = readers
        .slice(0, limits.peekGroupsMax)
        .map((reader) => {
          const own = namesakeIn(this.#session.state, reader.queue, slot);
          return own < 0 ? undefined : viewStanding(this.#session, this.#near, reader, own);
        })
        .filter((standing) => standing !== undefined);
      lanes.push({ ...placeOf(this.#session.state, slot), standing: standings.sort(byTrouble)[0] ?? null, sinceUs });
    }
    return { lanes, total: found.total, isTotalExact: found.isTotalExact };
  }

  /** Lanes by name. Ends when the page is full. */
  *#named(queue: Queue, { prefix, limit }: RankingRequest): Generator<number, RankedSlots, undefined> {
    const { partitions } = this.#session.state;
    const begin = utf8(prefix);
    const lanes: RankedSlot[] = [];
    let pid = 0;
    for (let isLeft = true; isLeft;) {
      const from = this.#session.state.slotIndexAfter(queue, pid);
      const end = Math.min(queue.slotCount, from + walkStepRows);
      for (let index = from; index < end; index++) {
        const slot = queue.slots[index];
        pid = partitions.pid[slot];
        if (!beginsWith(partitions.names, partitions.nameStart(slot), partitions.nameEnd(slot), begin)) continue;
        if (lanes.length === limit) return { lanes, total: limit + 1, isTotalExact: false };
        lanes.push({ slot, subscription: null, sinceUs: partitions.createdAtUs[slot] });
      }
      isLeft = end < queue.slotCount;
      if (isLeft) yield (end - from) / comparedPerRow;
    }
    return { lanes, total: lanes.length, isTotalExact: true };
  }

  /** Ready lanes, in the order in which pops get them. */
  #waiting(groups: readonly Subscription[], limit: number): RankedSlots {
    const { schedule } = this.#session;
    const lanes: RankedSlot[] = [];
    let total = 0;
    for (const subscription of groups) {
      const first = firstInLine(schedule, subscription, limit - lanes.length, walkStepRows);
      total += first.total;
      for (const slot of first.slots) lanes.push({ slot, subscription, sinceUs: 0 });
    }
    return { lanes, total: Math.max(total, lanes.length), isTotalExact: false };
  }

  /** Lanes under a lease, or stuck ones. The ones in this state for longest come first, and those without a worker last. */
  *#claimed(
    groups: readonly Subscription[],
    { sort, limit }: RankingRequest,
  ): Generator<number, RankedSlots, undefined> {
    const session = this.#session;
    const { schedule, state } = session;
    const { cursors, partitions } = state;
    const found: { readonly pid: number; readonly number: number; readonly sinceUs: number }[] = [];
    let total = 0;
    let isTotalExact = true;
    const find = (slot: number, { number }: Subscription, sinceUs: number): void => {
      total++;
      found.push({ pid: partitions.pid[slot], number, sinceUs });
      if (found.length >= 2 * limit + walkStepRows) keepOldest(found, limit);
    };
    for (const subscription of sort === 'leased' ? [] : groups) {
      const hasAllHeld = yield* findHeld(session, subscription, limit, (slot, sinceUs) =>
        find(slot, subscription, sinceUs),
      );
      if (!state.subscriptions.has(subscription.number)) continue;
      const { slots, isComplete } = unattended(session, subscription, limit);
      for (const slot of slots) find(slot, subscription, schedule.nowUs);
      isTotalExact &&= hasAllHeld && isComplete;
      if (slots.length > 0) yield walkStepRows;
    }
    const byNumber = new Map(groups.map((subscription) => [subscription.number, subscription]));
    for (let claim = 0; claim < cursors.claimLimit; claim++) {
      if (claim % walkStepRows === walkStepRows - 1) yield walkStepRows;
      const row = cursors.rowOfClaim(claim);
      const subscription = row < 0 ? undefined : byNumber.get(cursors.subscription[row]);
      if (subscription === undefined || !state.subscriptions.has(subscription.number)) continue;
      const slot = cursors.slot[row];
      const leaseStamp = cursors.leaseStamp[claim];
      if (sort === 'leased') {
        if (cursors.hasLiveLease(row, schedule.nowUs)) find(slot, subscription, leaseStamp);
      } else if (isInTrouble(session, row) && searchedHoldOn(session, subscription, slot) === undefined) {
        find(slot, subscription, triedSince(session, row) || leaseStamp);
      }
    }
    keepOldest(found, limit);
    // The group or the partition may be gone since the walk saw it.
    const lanes = found.flatMap(({ pid, number, sinceUs }) => {
      const subscription = state.subscriptions.get(number);
      const slot = partitions.findPid(pid);
      return subscription === undefined || slot < 0 ? [] : [{ slot, subscription, sinceUs }];
    });
    return { lanes, total, isTotalExact };
  }

  *workers(filter: WorkersFilter): Walk<WorkersView> {
    const { context, parkedPops, schedule, state } = this.#session;
    const { cursors } = state;
    const { tenant } = context;
    const found = new Map<string, FoundWorker>();
    const isWanted = (queue: string, group: string): boolean =>
      (filter.queue === null ? isListed(context, queue) : queue === filter.queue) &&
      (filter.group === null || group === filter.group);
    let looked = 0;
    for (const pop of parkedPops.all()) {
      if (++looked % walkStepRows === 0) yield walkStepRows;
      const { caller, group, waitsSinceUs, worker } = pop;
      for (const name of caller.tenant === tenant ? parkedPops.queuesOf(pop) : []) {
        if (++looked % walkStepRows === 0) yield walkStepRows;
        if (isWanted(name, group)) workerIn(found, name, group, worker, waitsSinceUs).waiting++;
      }
    }
    let leasesNotKnown = 0;
    // A worker may have very many lanes: it is looked up by the number of its group first.
    const byGroup = new Map<number, Map<string, FoundWorker>>();
    for (let claim = 0; claim < cursors.claimLimit; claim++) {
      if (claim % walkStepRows === walkStepRows - 1) yield walkStepRows;
      const row = cursors.rowOfClaim(claim);
      if (row < 0 || !cursors.hasLiveLease(row, schedule.nowUs)) continue;
      const subscription = state.subscriptionOf(row);
      if (subscription === undefined || subscription.queue.tenant !== tenant) continue;
      const { group, queue } = subscription;
      if (!isWanted(queue.name, group)) continue;
      const worker = schedule.notes.workerOf(row);
      if (worker === null) leasesNotKnown++;
      else {
        const leaseStamp = cursors.leaseStamp[claim];
        const { number } = subscription;
        let ofGroup = byGroup.get(number);
        if (ofGroup === undefined) {
          ofGroup = new Map();
          byGroup.set(number, ofGroup);
        }
        const name = worker.consumer ?? `at ${worker.address}`;
        const view = ofGroup.get(name) ?? workerIn(found, queue.name, group, worker, leaseStamp);
        ofGroup.set(name, view);
        view.sinceUs = Math.min(view.sinceUs, leaseStamp);
        view.leasedLanes++;
        view.rows.push({ row, sinceUs: leaseStamp });
        if (view.rows.length > 2 * leasesShown) keepOldest(view.rows, leasesShown);
      }
    }
    const workers = [...found.values()].sort((a, b) => b.leasedLanes - a.leasedLanes || a.sinceUs - b.sinceUs);
    return {
      workers: workers.slice(0, filter.limit).map((worker) => this.#viewWorker(worker)),
      total: workers.length,
      leasesNotKnown,
    };
  }

  #viewWorker({ rows, ...worker }: FoundWorker): WorkerView {
    const { schedule, state } = this.#session;
    const { cursors, partitions } = state;
    keepOldest(rows, leasesShown);
    const lanes = rows
      .filter(({ row }) => cursors.hasLiveLease(row, schedule.nowUs))
      .map(({ row, sinceUs }) => ({
        partition: partitions.nameText(cursors.slot[row]),
        sinceUs,
        untilUs: cursors.expiresAtUs[cursors.claim[row]],
        from: leasedFrom(state, row),
        to: cursors.leaseEnd[cursors.claim[row]],
      }));
    return { ...worker, lanes };
  }

  *find(text: string): Walk<FoundView> {
    const { context, hasher, state } = this.#session;
    const name = utf8(text);
    hasher.hash(name, 0, name.length);
    const hash = hasher.low;
    const wanted = text.toLowerCase();
    const queues: string[] = [];
    const groups: { group: string; queue: string }[] = [];
    const lanes: LanePlace[] = [];
    let isComplete = true;
    const add = <Row>(rows: Row[], row: Row): void => {
      if (rows.length < limits.foundRowsMax) rows.push(row);
      else isComplete = false;
    };
    let looked = 0;
    for (const queue of visibleQueues(context)) {
      if (++looked % walkStepRows === 0) yield walkStepRows;
      if (queue.name.toLowerCase().includes(wanted)) add(queues, queue.name);
      for (const { group } of readersOf(queue)) {
        if (group.toLowerCase().includes(wanted)) add(groups, { group, queue: queue.name });
      }
      const slot = state.partitions.find(queue.number, hash, name, 0, name.length);
      if (slot >= 0) add(lanes, placeOf(state, slot));
    }
    return { queues, groups, lanes, isComplete };
  }
}

interface RankedSlot {
  readonly slot: number;
  /** Null = the group with the most trouble. */
  readonly subscription: Subscription | null;
  /** See `RankingView.lanes`. */
  readonly sinceUs: number;
}

interface RankedSlots {
  readonly lanes: readonly RankedSlot[];
  readonly total: number;
  readonly isTotalExact: boolean;
}

/** A worker is known by its name, and without one by its address. */
interface FoundWorker extends Worker {
  readonly queue: string;
  readonly group: string;
  sinceUs: number;
  waiting: number;
  leasedLanes: number;
  readonly rows: { readonly row: number; readonly sinceUs: number }[];
}

function workerIn(
  found: Map<string, FoundWorker>,
  queue: string,
  group: string,
  worker: Worker | null,
  sinceUs: number,
): FoundWorker {
  const { consumer = null, address = null } = worker ?? {};
  const key = JSON.stringify([queue, group, consumer, consumer === null ? address : null]);
  let row = found.get(key);
  if (row === undefined) {
    row = { queue, group, consumer, address, sinceUs, waiting: 0, leasedLanes: 0, rows: [] };
    found.set(key, row);
  }
  row.sinceUs = Math.min(row.sinceUs, sinceUs);
  return row;
}

function placeOf(state: BrokerState, slot: number): LanePlace {
  const { partitions } = state;
  return { queue: state.queueOfSlot(slot).name, partition: partitions.nameText(slot), pid: partitions.pid[slot] };
}

function keepOldest(rows: { readonly sinceUs: number }[], count: number): void {
  rows.sort((a, b) => a.sinceUs - b.sinceUs);
  if (rows.length > count) rows.length = count;
}

function beginsWith(bytes: Uint8Array, start: number, end: number, prefix: Uint8Array): boolean {
  if (end - start < prefix.length) return false;
  for (let i = 0; i < prefix.length; i++) if (bytes[start + i] !== prefix[i]) return false;
  return true;
}
