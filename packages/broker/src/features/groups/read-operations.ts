/** Operations that read consumer groups, and how the results of several shards are merged. */

import { limits } from '@lanemq/protocol';
import { findQueue } from '../../core/mod.ts';
import type { GroupOnQueue } from '../../engine/mod.ts';
import type { AskedShards } from '../../routing/merge/asked-shards.ts';
import { earliest, existing, groupBy, sum } from '../../routing/merge/combine.ts';
import type { Listed } from '../../routing/merge/listed.ts';
import { gathering, replyInPieces } from '../../routing/merge/listed.ts';
import { shareOut } from '../../routing/merge/sorted-rows.ts';
import { type ListOperation, type Operation, read } from '../operation.ts';
import { GroupProgressRead } from './group-progress.ts';
import {
  DescribeOperation,
  LaggingOperation,
  ListGroupsOperation,
  PositionsOperation,
  readNames,
} from './group-reads.ts';
import type {
  DescribeRequest,
  FailingLanes,
  GroupDetail,
  GroupNames,
  GroupPage,
  GroupPartitionRow,
  GroupPosition,
  GroupProgress,
  GroupQueue,
  GroupRow,
  LagFilter,
  ListedGroupRow,
  PositionsRequest,
} from './views.ts';

/** Groups by queue, oldest queue first. */
export const listGroups: ListOperation<GroupPage, ListedGroupRow, object> = {
  peer: read('groups', gathering),
  run: (session, page, reply) => session.submit(new ListGroupsOperation(session, page, reply)),
  merge: replyInPieces(mergeGroups),
};

/** Names of all groups in the list, in its order. */
export const groupNames: Operation<null, GroupNames> = {
  peer: read('groupNames'),
  run: (session, _, reply) => session.walk(() => readNames(session), reply),
};

/** Null = no queue knows the group. */
export const describeGroup: Operation<DescribeRequest, GroupDetail | null> = {
  peer: read('group'),
  run: (session, request, reply) => session.submit(new DescribeOperation(session, request, reply)),
  merge: mergeGroup,
};

/** Partitions in which a group's next record is at least `ageUs` old. */
export const lagging: ListOperation<LagFilter, GroupPartitionRow, object> = {
  peer: read('lagging', gathering),
  run: (session, filter, reply) => session.submit(new LaggingOperation(session, filter, reply)),
  merge: replyInPieces(async (shards, filter) => {
    const lists = await shards.askAll(shards.of(null), lagging, filter);
    return { rows: byQueue(lists.flatMap(({ rows }) => rows)).slice(0, filter.limit), end: {} };
  }),
};

/** Null = the queue does not know the group. */
export const progress: Operation<GroupOnQueue, GroupProgress | null> = {
  peer: read('progress'),
  run: (session, place, reply) => session.submit(new GroupProgressRead(session, place, reply)),
  async merge(shards, place) {
    const parts = existing(await shards.askAll(shards.of(place.queue), progress, place));
    if (parts.length === 0) return null;
    const behind = parts.flatMap((part) => part.behind).sort((a, b) => a.oldestUs - b.oldestUs);
    const shown = behind.slice(0, limits.progressPartitionsMax);
    const rest = behind.slice(shown.length, shown.length + 1).map(({ oldestUs }) => oldestUs);
    return { throughUs: Math.min(...parts.map(({ throughUs }) => throughUs), ...rest), behind: shown };
  },
};

export const positions: ListOperation<PositionsRequest, GroupPosition, { readonly truncated: boolean }> = {
  peer: read('positions', gathering),
  run: (session, request, reply) => session.submit(new PositionsOperation(session, request, reply)),
  merge: replyInPieces(mergePositions),
};

/** Partitions that the group has leased in this shard, and the queue's `maxLeasedPartitions`. */
export const leases: Operation<GroupOnQueue, { used: number; limit: number }> = {
  peer: read('leases'),
  run: (session, { queue: name, group }, reply) =>
    session.decide(() => {
      const queue = findQueue(session.context, name)?.forGroup(group);
      return { used: queue?.subscription(group)?.leasedPartitions ?? 0, limit: queue?.leasedMax ?? 0 };
    }, reply),
};

/** @param parts that of the tenant's home first, if it knows the group */
function mergeRows<Row extends GroupRow>(parts: readonly Row[]): Row {
  // A pop of a spread queue waits in all shards.
  const waiting = Math.max(...parts.map((part) => part.waiting));
  const leased = sum(parts, (part) => part.leased);
  const hasMembers = parts.some(({ members }) => members > 0);
  return {
    ...(parts.find(({ filter }) => filter?.catchingUp) ?? parts.find(({ registered }) => registered) ?? parts[0]),
    waiting,
    leased,
    hasDemand: parts.some((part) => part.hasDemand !== false),
    members: Math.max(waiting + leased, hasMembers ? 1 : 0),
    partitionCursors: sum(parts, ({ partitionCursors }) => partitionCursors),
    partitionsBehind: sum(parts, ({ partitionsBehind }) => partitionsBehind),
    pending: sum(parts, ({ pending }) => pending),
    again: sum(parts, ({ again }) => again),
    isCountExact: parts.every(({ isCountExact }) => isCountExact),
    oldestAgeUs: Math.max(...parts.map(({ oldestAgeUs }) => oldestAgeUs)),
  };
}

function mergeFailing(parts: readonly FailingLanes[]): FailingLanes | null {
  if (parts.length === 0) return null;
  return {
    lanes: sum(parts, ({ lanes }) => lanes),
    sinceUs: earliest(parts.map(({ sinceUs }) => sinceUs)),
    lastError: parts.toSorted((a, b) => b.lanes - a.lanes)[0].lastError,
  };
}

/** The names on a page of all groups, in the order of the first shard that knows them. */
function pageOfNames(parts: readonly GroupNames[], { limit, offset }: GroupPage): Map<string, Map<string, true>> {
  const names = new Map<string, Map<string, boolean>>();
  for (const [queue, groups] of parts.flatMap((part) => [...part])) {
    const known = names.get(queue) ?? new Map<string, boolean>();
    for (const [group, isListed] of groups) known.set(group, isListed || known.get(group) === true);
    names.set(queue, known);
  }
  const page = new Map<string, Map<string, true>>();
  let place = -offset;
  for (const [queue, groups] of names) {
    const listed = [...groups].filter(([, isListed]) => isListed);
    const shown = listed.slice(Math.max(0, -place), Math.max(0, limit - place));
    if (shown.length > 0) page.set(queue, new Map(shown.map(([group]) => [group, true])));
    place += listed.length;
    if (place >= limit) break;
  }
  return page;
}

async function mergeGroups(shards: AskedShards, page: GroupPage): Promise<Listed<ListedGroupRow, object>> {
  const all = shards.of(null);
  const only = pageOfNames(await shards.askAll(all, groupNames, null), page);
  const lists = await shards.askAll(all, listGroups, { limit: page.limit, offset: 0, only });
  const parts = groupBy(
    lists.flatMap(({ rows }) => rows),
    ({ queue, group }) => JSON.stringify([queue, group]),
  );
  const rows = [...only].flatMap(([queue, groups]) =>
    [...groups.keys()].flatMap((group) => {
      // The group may have been deleted meanwhile.
      const same = parts.get(JSON.stringify([queue, group])) ?? [];
      const failing = mergeFailing(existing(same.map((row) => row.failing)));
      return same.length === 0 ? [] : [{ ...mergeRows(same), failing }];
    }),
  );
  return { rows, end: {} };
}

async function mergeGroup(shards: AskedShards, request: DescribeRequest): Promise<GroupDetail | null> {
  const home = await shards.ask(shards.home, describeGroup, request);
  const [, ...others] = shards.of(null);
  const known = existing(await shards.askAll(others, describeGroup, { ...request, limit: 0, offset: 0 }));
  const queues = new Map((home?.queues ?? []).map((queue) => [queue.row.queue, queue]));
  const spread = new Set([...queues.keys()].filter((queue) => shards.isSpread(queue)));
  for (const { row } of known.flatMap((found) => found.queues)) spread.add(row.queue);
  let left: number = limits.groupPartitionsMax;
  for (const [name, { partitions }] of queues) if (!spread.has(name)) left -= partitions.length;
  for (const name of spread) {
    const merged = await mergeGroupQueue(shards, name, {
      ...request,
      limit: Math.min(request.limit, Math.max(0, left)),
    });
    if (merged === null) queues.delete(name);
    else queues.set(name, merged);
    left -= merged?.partitions.length ?? 0;
  }
  return queues.size === 0 ? null : { queues: [...queues.values()] };
}

/** A group on one queue, with partitions in the order of their creation. */
async function mergeGroupQueue(
  shards: AskedShards,
  queue: string,
  { group, limit, offset }: DescribeRequest,
): Promise<GroupQueue | null> {
  const asked = shards.of(queue);
  const ask = async (shard: number, from: number, to: number): Promise<GroupQueue | undefined> =>
    (await shards.ask(shard, describeGroup, { group, queue, limit: to - from, offset: from }))?.queues[0];
  const heads = await Promise.all(asked.map((shard) => ask(shard, 0, 0)));
  const found = heads.filter((head) => head !== undefined);
  if (found.length === 0) return null;
  const total = sum(found, ({ partitionsTotal }) => partitionsTotal);
  const createdAt = async (list: number, place: number): Promise<number | undefined> =>
    place < (heads[list]?.partitionsTotal ?? 0)
      ? (await ask(asked[list], place, place + 1))?.throughCreatedUs
      : undefined;
  const until = Math.min(total, offset + limit);
  const begins = await shareOut(asked.length, Math.min(total, offset), createdAt);
  const ends =
    until === total ? heads.map((head) => head?.partitionsTotal ?? 0) : await shareOut(asked.length, until, createdAt);
  const parts = await Promise.all(asked.map((shard, list) => ask(shard, begins[list], ends[list])));
  const partitions = parts.flatMap((part) => part?.partitions ?? []);
  return {
    row: mergeRows(found.map(({ row }) => row)),
    partitionsTotal: total,
    partitionsThrough: until,
    throughCreatedUs: 0,
    partitions: partitions.sort((a, b) => a.createdAtUs - b.createdAtUs || a.pid - b.pid),
  };
}

/** Rows of several shards queue by queue, each in the order of its partitions. */
function byQueue<Row extends { readonly queue: string; readonly createdAtUs: number }>(rows: readonly Row[]): Row[] {
  const queues = groupBy(rows, ({ queue }) => queue);
  return [...queues.values()].flatMap((same) => same.sort((a, b) => a.createdAtUs - b.createdAtUs));
}

async function mergePositions(
  shards: AskedShards,
  { group, entries }: PositionsRequest,
): Promise<Listed<GroupPosition, { readonly truncated: boolean }>> {
  const parts = await Promise.all(
    shards.of(null).map(async (shard) => {
      // The entries that this shard knows something of, with their places in the request.
      const own = entries
        ?.map((entry, place) => ({ entry, place }))
        .filter(({ entry }) => shards.matching(entry).includes(shard));
      if (own?.length === 0) return { rows: [], end: { truncated: false } };
      const asked = { group, entries: own?.map(({ entry }) => entry) ?? null };
      const { rows, end } = await shards.ask(shard, positions, asked);
      return { rows: rows.map((row) => ({ ...row, entry: own?.[row.entry].place ?? 0 })), end };
    }),
  );
  const byEntry = groupBy(
    parts.flatMap(({ rows }) => rows),
    ({ entry }) => entry,
  );
  const rows = [...byEntry].sort(([a], [b]) => a - b).flatMap(([, same]) => byQueue(same));
  const truncated = rows.length > limits.positionsMax || parts.some(({ end }) => end.truncated);
  return { rows: rows.slice(0, limits.positionsMax), end: { truncated } };
}
