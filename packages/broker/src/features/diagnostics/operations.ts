/** Why lanes do not move, which are in trouble, who works on them, and help for a group that is stuck. */

import { limits } from '@lanemq/protocol';
import type { NeedsLoad, Refusal } from '../../core/mod.ts';
import { decideGiveUp, findQueue, type Subscription, shardOf } from '../../core/mod.ts';
import type { GroupOnQueue, Reply } from '../../engine/mod.ts';
import type { AskedShards } from '../../routing/merge/asked-shards.ts';
import { existing, groupBy, missingIn, sum } from '../../routing/merge/combine.ts';
import { slotOfName } from '../../runtime/changes/names.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { bucketUnreadable } from '../../runtime/reads/failed-read.ts';
import { leases } from '../groups/operations.ts';
import { type Operation, once, perSession, read } from '../operation.ts';
import { LaneReads, leasesShown } from './lane-reads.ts';
import { TryAllNow } from './try-all-now.ts';
import { tryLaneNow } from './try-now.ts';
import type {
  FoundView,
  LaneChange,
  LaneChangeOutcome,
  LanePlace,
  RankingRequest,
  RankingView,
  StandingView,
  TriedLanes,
  WhyRequest,
  WhyView,
  WorkersFilter,
  WorkersView,
  WorkerView,
} from './views.ts';

const reads = perSession((session) => new LaneReads(session));

/** Null = the queue or the partition does not exist. */
export const why: Operation<WhyRequest, WhyView | null> = {
  peer: read('why'),
  run: (session, request, reply) =>
    session.decide(() => reads(session).why(request), {
      caller: reply.caller,
      encode: (view) => reply.encode(view),
      send: (failure) =>
        failure === bucketUnreadable
          ? session.decide(() => reads(session).why(request, true), reply)
          : reply.send(failure),
    }),
  async merge(shards, request) {
    const view = await shards.ask(shards.ofPartition(request.queue, request.partition), why, request);
    return view && { ...view, groups: await amongAll(shards, view, view.groups) };
  },
};

/** Null = the queue does not exist. */
export const rank: Operation<RankingRequest, RankingView | null> = {
  peer: read('rank'),
  run: (session, request, reply) => session.walk(() => reads(session).rank(request), reply),
  async merge(shards, request) {
    const parts = existing(await shards.askAll(shards.of(request.queue), rank, request));
    if (parts.length === 0) return null;
    const ranked = parts.flatMap(({ lanes }) => lanes.map((lane, place) => ({ lane, place })));
    // Lanes in line have no times: they come as pops ask one shard after the other.
    ranked.sort((a, b) => a.lane.sinceUs - b.lane.sinceUs || a.place - b.place);
    const merged = await Promise.all(
      ranked.slice(0, request.limit).map(async ({ lane }) => {
        const [standing = null] = await amongAll(shards, lane, lane.standing === null ? [] : [lane.standing]);
        // A shard lists ready lanes without knowing the leases of the others.
        const isLimited = lane.standing?.reasons.every(isInLine) && standing?.reasons[0]?.kind === 'leased_partitions';
        return isLimited && request.sort !== 'name' ? [] : [{ ...lane, standing }];
      }),
    );
    const lanes = merged.flat();
    const total = lanes.length === 0 ? 0 : sum(parts, (part) => part.total) - (merged.length - lanes.length);
    const isTotalExact = parts.every((part) => part.isTotalExact);
    // By name the search ends behind the page.
    if (request.sort !== 'name' || total <= request.limit) return { lanes, total, isTotalExact };
    return { lanes, total: request.limit + 1, isTotalExact: false };
  },
};

export const workers: Operation<WorkersFilter, WorkersView> = {
  peer: read('workers'),
  run: (session, filter, reply) => session.walk(() => reads(session).workers(filter), reply),
  async merge(shards, filter) {
    const all = { ...filter, limit: limits.consumersPageMax };
    const parts = await shards.askAll(shards.of(filter.queue), workers, all);
    const found = parts.flatMap((part) => part.workers);
    const byName = groupBy(found, ({ queue, group, consumer, address }) =>
      JSON.stringify([queue, group, consumer, consumer === null ? address : null]),
    );
    const merged = Array.from(byName.values(), mergeWorker);
    merged.sort((a, b) => b.leasedLanes - a.leasedLanes || a.sinceUs - b.sinceUs);
    return {
      workers: merged.slice(0, filter.limit),
      total: sum(parts, ({ total }) => total) - (found.length - merged.length),
      leasesNotKnown: sum(parts, ({ leasesNotKnown }) => leasesNotKnown),
    };
  },
};

export const find: Operation<string, FoundView> = {
  peer: read('find'),
  run: (session, text, reply) => session.walk(() => reads(session).find(text), reply),
  async merge(shards, text) {
    const parts = await shards.askAll(shards.of(null), find, text);
    const queues = new Set(parts.flatMap((part) => part.queues));
    const groups = new Map(
      parts.flatMap((part) => part.groups).map((found) => [JSON.stringify([found.group, found.queue]), found]),
    );
    const lanes = parts.flatMap((part) => part.lanes);
    const { foundRowsMax: max } = limits;
    return {
      queues: [...queues].slice(0, max),
      groups: [...groups.values()].slice(0, max),
      lanes: lanes.slice(0, max),
      isComplete:
        parts.every(({ isComplete }) => isComplete) && queues.size <= max && groups.size <= max && lanes.length <= max,
    };
  },
};

/** Refused with `conflict` when the head of the group is not the record at `offset`. */
export const giveUp: Operation<
  LaneChange & { readonly offset: number; readonly error: string | null },
  LaneChangeOutcome
> = {
  run: (session, change, reply) =>
    changeLane(
      session,
      change,
      reply,
      (subscription, slot) => decideGiveUp(session.context, subscription, slot, change.offset, change.error) ?? false,
    ),
};

export const tryNow: Operation<LaneChange, LaneChangeOutcome> = {
  run: (session, change, reply) =>
    changeLane(session, change, reply, (subscription, slot) => tryLaneNow(session, subscription, slot)),
};

/** Not atomic: partitions are changed one after the other, and the reply comes after the last. Safe to repeat. */
export const tryAllNow: Operation<GroupOnQueue, TriedLanes> = {
  peer: once('tryAllNow'),
  run: (session, place, reply) => session.submit(new TryAllNow(session, place, reply)),
  async merge(shards, place) {
    const parts = await shards.change(shards.of(place.queue), tryAllNow, place);
    return { missing: missingIn(parts), lanes: sum(parts, ({ lanes }) => lanes) };
  },
};

/** `decide` returns whether a live lease has ended. */
function changeLane(
  session: Session,
  { queue: name, partition, group }: LaneChange,
  reply: Reply<LaneChangeOutcome>,
  decide: (subscription: Subscription, slot: number) => boolean | Refusal | NeedsLoad,
): void {
  const { context, state } = session;
  const missing = (what: LaneChangeOutcome['missing']): LaneChangeOutcome => ({
    missing: what,
    nextOffset: 0,
    endedLease: false,
  });
  session.decide<LaneChangeOutcome>(() => {
    const queue = findQueue(context, name)?.forGroup(group);
    if (queue === undefined) return missing('queue');
    const slot = slotOfName(session, queue, partition);
    if (slot < 0) return missing('partition');
    const subscription = queue.subscription(group);
    if (subscription === undefined) return missing('group');
    const endedLease = decide(subscription, slot);
    if (typeof endedLease !== 'boolean') return endedLease;
    const { cursors, partitions } = state;
    const row = cursors.find(partitions.firstCursor[slot], subscription.number);
    const committed = row < 0 ? -1 : cursors.committed[row];
    return { missing: null, nextOffset: Math.max(committed + 1, partitions.logStart[slot]), endedLease };
  }, reply);
}

type Reason = StandingView['reasons'][number];

const isInLine = ({ kind }: Reason): boolean => kind === 'in_line' || kind === 'no_worker';

/** The reason of a group that has reached `maxLeasedPartitions` in all shards together. */
async function leaseLimit(shards: AskedShards, queue: string, group: string): Promise<Reason | null> {
  const parts = existing(await shards.askAll(shards.of(queue), leases, { queue, group }));
  const limit = parts[0]?.limit ?? 0;
  const used = sum(parts, (part) => part.used);
  return limit > 0 && used >= limit ? { kind: 'leased_partitions', sinceUs: 0, untilUs: 0, limit, used } : null;
}

/**
 * The standings with as many lanes before them as there are in all shards: pops take from one shard after the other, so that lanes of others come
 * between those of one.
 */
async function amongAll(
  shards: AskedShards,
  { queue, pid }: LanePlace,
  standings: readonly StandingView[],
): Promise<StandingView[]> {
  const others = shards.of(queue).filter((shard) => shard !== shardOf(pid));
  return Promise.all(
    standings.map(async (standing) => {
      if (!standing.reasons.some(isInLine)) return standing;
      const { group } = standing;
      const limited = others.length === 0 ? null : await leaseLimit(shards, queue, group);
      if (limited !== null) {
        const verdict = isInLine(standing.reasons[0]) ? 'waits' : standing.verdict;
        return { ...standing, verdict, reasons: [...standing.reasons.filter((reason) => !isInLine(reason)), limited] };
      }
      const lines = await shards.askAll(others, rank, { queue, sort: 'waiting', prefix: '', group, limit: 1 });
      const reasons = standing.reasons.map((reason) => {
        if (reason.kind !== 'in_line') return reason;
        const { lanesBefore: before } = reason;
        return { ...reason, lanesBefore: before + sum(lines, (line) => Math.min(line?.total ?? 0, before + 1)) };
      });
      return { ...standing, reasons };
    }),
  );
}

function mergeWorker(parts: readonly WorkerView[]): WorkerView {
  const lanes = parts.flatMap((part) => part.lanes).sort((a, b) => a.sinceUs - b.sinceUs);
  return {
    ...parts[0],
    sinceUs: Math.min(...parts.map(({ sinceUs }) => sinceUs)),
    // A pop of a spread queue waits in all shards.
    waiting: Math.max(...parts.map(({ waiting }) => waiting)),
    leasedLanes: sum(parts, ({ leasedLanes }) => leasedLanes),
    lanes: lanes.slice(0, leasesShown),
  };
}
