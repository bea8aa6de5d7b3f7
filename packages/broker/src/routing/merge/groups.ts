/** What the shards say of groups, and do with them, put together. */

import { limits } from '@lanemq/protocol';
import type {
  DeleteGroupOutcome,
  DeleteGroupRequest,
  FailingLanes,
  GroupNames,
  GroupOnQueue,
  GroupPage,
  GroupPartitionRow,
  GroupPosition,
  GroupProgress,
  GroupQueue,
  GroupRow,
  ListedGroupRow,
  PauseOutcome,
  PauseRequest,
  SeekOutcome,
  SeekRequest,
} from '../../engine/mod.ts';
import { operations } from '../operations.ts';
import type { PositionsRequest } from '../queue-operations.ts';
import type { AskedShards } from './asked-shards.ts';
import { earliest, existing, groupBy, missingIn, sum } from './combine.ts';
import type { Listed } from './listed.ts';
import { shareOut } from './sorted-rows.ts';

/** @param parts that of the tenant's home first, if it knows the group */
function joinRows<Row extends GroupRow>(parts: readonly Row[]): Row {
  // A pop of a spread queue waits in all shards.
  const waiting = Math.max(...parts.map((part) => part.waiting));
  const leased = sum(parts, (part) => part.leased);
  const hasMembers = parts.some(({ members }) => members > 0);
  return {
    ...(parts.find(({ filter }) => filter?.catchingUp) ?? parts.find(({ registered }) => registered) ?? parts[0]),
    waiting,
    leased,
    members: Math.max(waiting + leased, hasMembers ? 1 : 0),
    partitionCursors: sum(parts, ({ partitionCursors }) => partitionCursors),
    partitionsBehind: sum(parts, ({ partitionsBehind }) => partitionsBehind),
    pending: sum(parts, ({ pending }) => pending),
    again: sum(parts, ({ again }) => again),
    isCountExact: parts.every(({ isCountExact }) => isCountExact),
    oldestAgeUs: Math.max(...parts.map(({ oldestAgeUs }) => oldestAgeUs)),
  };
}

function joinFailing(parts: readonly FailingLanes[]): FailingLanes | null {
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

export async function joinGroups(shards: AskedShards, page: GroupPage): Promise<Listed<ListedGroupRow, object>> {
  const all = shards.of(null);
  const only = pageOfNames(await shards.askAll(all, operations.groupNames, null), page);
  const lists = await shards.askAll(all, operations.groups, { limit: page.limit, offset: 0, only });
  const parts = groupBy(
    lists.flatMap(({ rows }) => rows),
    ({ queue, group }) => JSON.stringify([queue, group]),
  );
  const rows = [...only].flatMap(([queue, groups]) =>
    [...groups.keys()].flatMap((group) => {
      // The group may have been deleted meanwhile.
      const same = parts.get(JSON.stringify([queue, group])) ?? [];
      const failing = joinFailing(existing(same.map((row) => row.failing)));
      return same.length === 0 ? [] : [{ ...joinRows(same), failing }];
    }),
  );
  return { rows, end: {} };
}

interface GroupRequest {
  readonly group: string;
  readonly limit: number;
  readonly offset: number;
}

export async function joinGroup(
  shards: AskedShards,
  request: GroupRequest,
): Promise<{ readonly queues: readonly GroupQueue[] } | null> {
  const home = await shards.ask(shards.home, operations.group, request);
  const [, ...others] = shards.of(null);
  const known = existing(await shards.askAll(others, operations.group, { ...request, limit: 0, offset: 0 }));
  const queues = new Map((home?.queues ?? []).map((queue) => [queue.row.queue, queue]));
  const spread = new Set([...queues.keys()].filter((queue) => shards.isSpread(queue)));
  for (const { row } of known.flatMap((found) => found.queues)) spread.add(row.queue);
  let left: number = limits.groupPartitionsMax;
  for (const [name, { partitions }] of queues) if (!spread.has(name)) left -= partitions.length;
  for (const name of spread) {
    const joined = await joinGroupQueue(shards, name, {
      ...request,
      limit: Math.min(request.limit, Math.max(0, left)),
    });
    if (joined === null) queues.delete(name);
    else queues.set(name, joined);
    left -= joined?.partitions.length ?? 0;
  }
  return queues.size === 0 ? null : { queues: [...queues.values()] };
}

/** A group on one queue, with partitions in the order of their creation. */
async function joinGroupQueue(
  shards: AskedShards,
  queue: string,
  { group, limit, offset }: GroupRequest,
): Promise<GroupQueue | null> {
  const asked = shards.of(queue);
  const ask = async (shard: number, from: number, to: number): Promise<GroupQueue | undefined> =>
    (await shards.ask(shard, operations.group, { group, queue, limit: to - from, offset: from }))?.queues[0];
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
    row: joinRows(found.map(({ row }) => row)),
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

export async function joinLagging(
  shards: AskedShards,
  filter: { readonly ageUs: number; readonly limit: number },
): Promise<Listed<GroupPartitionRow, object>> {
  const lists = await shards.askAll(shards.of(null), operations.lagging, filter);
  return { rows: byQueue(lists.flatMap(({ rows }) => rows)).slice(0, filter.limit), end: {} };
}

export async function joinProgress(shards: AskedShards, place: GroupOnQueue): Promise<GroupProgress | null> {
  const parts = existing(await shards.askAll(shards.of(place.queue), operations.progress, place));
  if (parts.length === 0) return null;
  const behind = parts.flatMap((part) => part.behind).sort((a, b) => a.oldestUs - b.oldestUs);
  const shown = behind.slice(0, limits.progressPartitionsMax);
  const rest = behind.slice(shown.length, shown.length + 1).map(({ oldestUs }) => oldestUs);
  return { throughUs: Math.min(...parts.map(({ throughUs }) => throughUs), ...rest), behind: shown };
}

export async function joinPositions(
  shards: AskedShards,
  { group, entries }: PositionsRequest,
): Promise<Listed<GroupPosition, { readonly truncated: boolean }>> {
  const answers = await Promise.all(
    shards.of(null).map(async (shard) => {
      // The entries that this shard knows something of, with their places in the request.
      const own = entries
        ?.map((entry, place) => ({ entry, place }))
        .filter(({ entry }) => shards.matching(entry).includes(shard));
      if (own?.length === 0) return { rows: [], end: { truncated: false } };
      const asked = { group, entries: own?.map(({ entry }) => entry) ?? null };
      const { rows, end } = await shards.ask(shard, operations.positions, asked);
      return { rows: rows.map((row) => ({ ...row, entry: own?.[row.entry].place ?? 0 })), end };
    }),
  );
  const byEntry = groupBy(
    answers.flatMap(({ rows }) => rows),
    ({ entry }) => entry,
  );
  const rows = [...byEntry].sort(([a], [b]) => a - b).flatMap(([, same]) => byQueue(same));
  const truncated = rows.length > limits.positionsMax || answers.some(({ end }) => end.truncated);
  return { rows: rows.slice(0, limits.positionsMax), end: { truncated } };
}

export async function seekEverywhere(shards: AskedShards, request: SeekRequest): Promise<SeekOutcome> {
  const { queue, group, dryRun } = request;
  if (shards.isSpread(queue) && dryRun !== true) {
    // A seek that moves something creates its group. The home shard goes first, because it enforces maxGroups.
    const trial = await shards
      .askAll(shards.matching(request), operations.seek, { ...request, dryRun: true })
      .catch(() => null);
    for (const shard of trial !== null && missingIn(trial) === null ? shards.of(queue) : [])
      await shards.ask(shard, operations.introduce, { queue, group });
  }
  const outcomes = await shards.change(shards.matching(request), operations.seek, request);
  return {
    missing: missingIn(outcomes),
    partitions: sum(outcomes, ({ partitions }) => partitions),
    messages: sum(outcomes, ({ messages }) => messages),
    skipped: sum(outcomes, ({ skipped }) => skipped),
  };
}

export async function deleteGroupEverywhere(
  shards: AskedShards,
  request: DeleteGroupRequest,
): Promise<DeleteGroupOutcome> {
  const outcomes = await shards.change(shards.of(request.queue), operations.deleteGroup, request);
  if (request.dryRun !== true) await shards.forgetGroups();
  return {
    partitions: sum(outcomes, ({ partitions }) => partitions),
    queues: [...new Set(outcomes.flatMap(({ queues }) => queues))].slice(0, limits.groupPartitionsMax),
    unread: sum(outcomes, ({ unread }) => unread),
  };
}

export async function startEverywhere(
  shards: AskedShards,
  request: { readonly group: string; readonly sinceUs: number },
): Promise<{ readonly changed: number }> {
  const outcomes = await shards.change(shards.of(null), operations.startFrom, request);
  // The home of the tenant has every registration.
  return { changed: Math.max(...outcomes.map(({ changed }) => changed)) };
}

export async function pauseEverywhere(shards: AskedShards, request: PauseRequest): Promise<PauseOutcome> {
  const outcomes = await shards.change(shards.matching(request), operations.pause, request);
  const missing = missingIn(outcomes);
  const known = outcomes.find((outcome) => outcome.missing === null) ?? outcomes[0];
  return { ...known, missing, changed: outcomes.some(({ changed }) => changed) };
}
