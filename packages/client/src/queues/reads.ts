/**
 * Reads by offset, which need no group and lease nothing: the loops over pages that callers of the routes would write.
 */
import type {
  ChangedBody,
  ChangedEntry,
  ChangedPage,
  ChangedPartition,
  FetchedRecord,
  FoundOffset,
  MissedEvent,
  OffsetsBody,
} from '@lanemq/protocol';
import type { ClientContext } from '../context.ts';
import { LaneError } from '../errors.ts';
import { arrayIn, badArgument, objectIn, pathSegment, queryOf } from '../transport/answers.ts';
import { serverEvents } from '../transport/server-events.ts';
import type { Answer, Transport } from '../transport/transport.ts';
import { type AskedEntry, entriesPerCall, fetchBytesDefault, type ReadEntry } from './fetch-sender.ts';

/** Limits of a fetch. */
export interface FetchOptions {
  /** First offset to read, by partition. Default: the oldest that is kept. */
  readonly offsets?: Readonly<Record<string, number>> | ReadonlyMap<string | number, number>;
  /**
   * Last record that was read, by partition; takes precedence over `offsets`. Unlike a bare offset it is checked, with one more request:
   * see `restarted` in the result.
   */
  readonly after?: Readonly<Record<string, Pick<FetchedRecord, 'offset' | 'ts'>>>;
  /** Reads only this many of the newest records of each partition, in offset order. Default: all. */
  readonly last?: number;
  /** Most payload bytes of one request; further requests read the rest. Default 8 MiB. */
  readonly maxBytes?: number;
  /**
   * Milliseconds to wait when there is nothing to read yet, at most 30,000. Default 0.
   */
  readonly waitMillis?: number;
  /**
   * True: return what one request read, at most `maxBytes`; the next call goes on at `nextOffset`. So a lane of any size can be
   * read in pages. Default false: read on to where the lane ended.
   */
  readonly once?: boolean;
  /**
   * Called when records that were asked for are gone (`removed`), or an offset lies beyond the partition's end, as after a
   * restore (`restarted`). The read then goes on at the oldest record. Without it, the call throws.
   */
  readonly onMissed?: (reason: MissedEvent['reason'], partition: string) => unknown;
  /** Ends the read. */
  readonly signal?: AbortSignal;
}

/** Where following a partition begins, and how it ends. */
export interface FollowOptions {
  /** `all`: with the oldest record; a number: with the record of this offset. Default `new`: with the next one. */
  readonly from?: 'all' | 'new' | number;
  /** Called when retention has removed unread records (`removed`), and when offsets repeat because the queue was recreated or restored (`restarted`). Without it, the loop throws. */
  readonly onMissed?: (reason: MissedEvent['reason']) => unknown;
  /** Ends the loop. */
  readonly signal?: AbortSignal;
}

/** Records read from one partition. */
export interface FetchedPartition<T = unknown> {
  /** Name of the partition. */
  readonly partition: string;
  /** In the order of their offsets. */
  readonly records: readonly FetchedRecord<T>[];
  /** Offset of the next record that will be written. */
  readonly highWatermark: number;
  /** Oldest offset that is kept. */
  readonly logStartOffset: number;
  /** Offset at which the next read continues. */
  readonly nextOffset: number;
  /** Set when the record in `after` was lost, because the queue was recreated or restored. `records` begin with the first one written since. */
  readonly restarted?: true;
}

/** Partitions that were written since a time. */
export interface ChangedPartitions {
  /** In the order of their creation. */
  readonly partitions: readonly ChangedPartition[];
  /** The next `since`: no write is missed between the two. By the broker's clock, not this machine's. */
  readonly safeTime: string;
  /**
   * Since that time, a call has deleted partitions or the queue, or the broker's data was restored. No list shows what
   * has vanished, so list everything again.
   */
  readonly reset: boolean;
}

interface Progress<T> {
  readonly records: FetchedRecord<T>[];
  highWatermark: number;
  logStartOffset: number;
  nextOffset: number;
  /** High watermark of the first answer: the read ends there, and does not follow records written meanwhile. */
  end: number | null;
  /** False while the read is to begin wherever the partition does. */
  isPositioned: boolean;
  missed: MissedEvent['reason'] | null;
}

interface Read<T> extends FetchedPartition<T> {
  readonly missed: Progress<T>['missed'];
}

export async function fetchPartitions<T>(
  context: ClientContext,
  queue: string,
  partitions: string | readonly string[],
  options: FetchOptions,
): Promise<Map<string, FetchedPartition<T>>> {
  const after = Object.entries(options.after ?? {});
  const offsets = { ...options.offsets, ...Object.fromEntries(after.map(([name, { offset }]) => [name, offset + 1])) };
  const read = await fetchFromOffsets<T>(context, queue, partitions, { ...options, offsets });
  // Checked after the read: a record that is still there was there during it.
  const known = after.filter(([name]) => read.has(name));
  const lost = known.length === 0 ? new Map<string, number>() : await lostPositions(context.transport, queue, known);
  const again = { ...options, offsets: Object.fromEntries(lost), waitMillis: 0 };
  if (lost.size > 0)
    for (const [name, anew] of await fetchFromOffsets<T>(context, queue, [...lost.keys()], again)) read.set(name, anew);
  const found = new Map<string, FetchedPartition<T>>();
  for (const [name, { missed, ...partition }] of read) {
    if (missed !== null) {
      if (options.onMissed === undefined) throw missedError(queue, partition, missed);
      await options.onMissed(missed, name);
    }
    found.set(name, lost.has(name) ? { ...partition, restarted: true } : partition);
  }
  return found;
}

function missedError(
  queue: string,
  { partition, logStartOffset, highWatermark }: FetchedPartition,
  reason: MissedEvent['reason'],
): LaneError {
  const fault =
    reason === 'restarted'
      ? `ends before the offset, at ${highWatermark}`
      : `has lost its records before offset ${logStartOffset}`;
  const message = `fetch() has missed messages: ${queue}/${partition} ${fault}. Pass onMissed to continue at its oldest record`;
  return new LaneError({
    code: 'messages_missed',
    message,
    body: { reason, partition, logStartOffset, highWatermark },
  });
}

/** Partitions that no longer have their last read record for another reason than retention, each with the offset of its first newer one. */
async function lostPositions(
  transport: Transport,
  queue: string,
  after: readonly (readonly [string, Pick<FetchedRecord, 'offset' | 'ts'>])[],
): Promise<Map<string, number>> {
  const lost = new Map<string, number>();
  for (let i = 0; i < after.length; i += entriesPerCall) {
    const chunk = after.slice(i, i + entriesPerCall);
    const found = await fetchOffsets(
      transport,
      queue,
      chunk.map(([partition, { ts }]) => ({ partition, timestamp: ts })),
    );
    for (const [at, [name, last]] of chunk.entries()) {
      const first = found[at].offset ?? found[at].highWatermark;
      if (first <= last.offset && found[at].ts !== last.ts) lost.set(name, first);
    }
  }
  return lost;
}

async function fetchFromOffsets<T>(
  { fetches }: ClientContext,
  queue: string,
  partitions: string | readonly string[],
  options: FetchOptions,
): Promise<Map<string, Read<T>>> {
  const names = [...new Set(typeof partitions === 'string' ? [partitions] : partitions)];
  const { maxBytes = fetchBytesDefault, last, signal } = options;
  const offsets = options.offsets as Readonly<Record<string, number>>;
  checkFetch(queue, names, offsets, maxBytes, last);
  const progress = new Map<string, Progress<T>>(
    names.map((name) => [
      name,
      {
        records: [],
        highWatermark: 0,
        logStartOffset: 0,
        nextOffset: Object.hasOwn(offsets, name) ? offsets[name] : 0,
        end: null,
        isPositioned: Object.hasOwn(offsets, name),
        missed: null,
      },
    ]),
  );
  // Only the first request waits: later ones ask for records that are known to exist.
  let waitMillis = options.waitMillis ?? 0;
  for (let pending: readonly string[] = names; pending.length > 0; waitMillis = 0) {
    const again: string[] = [];
    for (let i = 0; i < pending.length; i += entriesPerCall) {
      const chunk = pending.slice(i, i + entriesPerCall);
      const entries = chunk.map((partition) => {
        const { nextOffset: offset, end } = progress.get(partition) as Progress<T>;
        return { queue, partition, offset, maxBytes, ...(end === null && last !== undefined && { last }) };
      });
      // A page is what one request reads, so it shares that with no other call.
      const isAlone = waitMillis > 0 || options.once === true || options.maxBytes !== undefined;
      const read = await (isAlone
        ? fetches.alone(entries, maxBytes, waitMillis, signal)
        : fetches.merged(entries, signal));
      again.push(...takeEntries(entries, read as ReadEntry<T>[], progress));
    }
    pending = options.once === true ? [] : again;
  }
  return new Map(
    [...progress].map(([partition, { records, highWatermark, logStartOffset, nextOffset, missed }]) => [
      partition,
      { partition, records, highWatermark, logStartOffset, nextOffset, missed },
    ]),
  );
}

function checkFetch(
  queue: string,
  names: readonly string[],
  offsets: Readonly<Record<string, number>>,
  maxBytes: number,
  last = 0,
): void {
  if (!Number.isSafeInteger(last) || last < 0) throw badArgument(`last must be a non-negative integer, got ${last}`);
  if (queue === '') throw badArgument('a fetch needs the name of a queue');
  if (names.some((name) => typeof name !== 'string' || name === '')) {
    throw badArgument('a partition to fetch must have a name that is not empty');
  }
  for (const [name, offset] of Object.entries(offsets)) {
    if (!Number.isSafeInteger(offset) || offset < 0) {
      throw badArgument(`offsets["${name}"] must be a non-negative integer, got ${offset}`);
    }
  }
  if (!Number.isSafeInteger(maxBytes) || maxBytes < 1) {
    throw badArgument(`maxBytes must be a positive integer, got ${maxBytes}`);
  }
}

/** Adds an answer to the progress. Returns the partitions to ask again. */
function takeEntries<T>(
  asked: readonly AskedEntry[],
  read: readonly ReadEntry<T>[],
  progress: ReadonlyMap<string, Progress<T>>,
): string[] {
  const again: string[] = [];
  const starved: string[] = [];
  for (const [i, { queue, partition: name, last }] of asked.entries()) {
    const { entry, hasProgress } = read[i];
    const state = progress.get(name);
    if (state === undefined) continue;
    state.highWatermark = entry.highWatermark;
    state.logStartOffset = entry.logStartOffset;
    // With `last`, the records before the newest ones are not asked for.
    const wanted = Math.max(state.nextOffset, last === undefined ? 0 : entry.highWatermark - last);
    if (state.nextOffset > entry.highWatermark) state.missed = 'restarted';
    else if (state.isPositioned && wanted < entry.logStartOffset) state.missed ??= 'removed';
    if (entry.error === 'OFFSET_OUT_OF_RANGE' || entry.error === 'UNKNOWN_TOPIC_OR_PARTITION') {
      const isInside = state.nextOffset >= entry.logStartOffset && state.nextOffset <= entry.highWatermark;
      if (isInside) continue;
      state.nextOffset = entry.logStartOffset;
      if (entry.logStartOffset < entry.highWatermark) again.push(name);
      continue;
    }
    if (entry.error !== undefined) {
      throw new LaneError({ code: 'bad_answer', status: 200, message: `${queue}/${name}: ${entry.error}` });
    }
    state.end ??= entry.highWatermark;
    if (last !== undefined) state.nextOffset = Math.max(state.nextOffset, entry.logStartOffset, state.end - last);
    for (const { offset, transactionId, payload, ts, headers, dueAt, cancelled } of entry.records) {
      if (offset < state.nextOffset) continue;
      const record = { offset, transactionId, payload, ts };
      const isPlain = headers === undefined && dueAt === undefined && cancelled === undefined;
      state.records.push(
        isPlain
          ? record
          : { ...record, ...(headers && { headers }), ...(dueAt && { dueAt }), ...(cancelled && { cancelled }) },
      );
      state.nextOffset = offset + 1;
      state.isPositioned = true;
    }
    // After a request that has read nothing at all, another would read as little.
    if (state.nextOffset < state.end && hasProgress) (entry.records.length > 0 ? again : starved).push(name);
  }
  return [...again, ...starved];
}

export async function fetchOffsets(
  transport: Transport,
  queue: string,
  entries: readonly { readonly partition?: string; readonly timestamp: number | string }[],
): Promise<FoundOffset[]> {
  const affinityKey = `${queue}:*:__READ__`;
  const found: FoundOffset[] = [];
  for (let at = 0; at < entries.length; at += entriesPerCall) {
    const body: OffsetsBody = { entries: entries.slice(at, at + entriesPerCall).map((entry) => ({ queue, ...entry })) };
    const answer = await transport.send({ method: 'POST', path: '/api/v1/fetch/offsets', body, affinityKey });
    found.push(...arrayIn<FoundOffset>(answer, objectIn<{ entries?: unknown }>(answer).entries, body.entries.length));
  }
  return found;
}

export async function changedSince(
  transport: Transport,
  queue: string,
  since: Date | number | string | undefined,
): Promise<ChangedPartitions> {
  if (queue === '') throw badArgument('changedSince needs the name of a queue');
  const from = since === undefined ? undefined : isoTime(since);
  const partitions: ChangedPartition[] = [];
  let safeTime: string | undefined;
  let reset = false;
  for (let after: string | null = null; ;) {
    const body: ChangedBody = {
      entries: [{ queue, limit: entriesPerCall, ...(from === undefined ? {} : { since: from }), after }],
    };
    const answer: Answer = await transport.send({
      method: 'POST',
      path: '/api/v1/partitions/changed',
      body,
      affinityKey: `${queue}:*:__READ__`,
    });
    const page: ChangedPage = objectIn(answer);
    // Pages may come from different nodes: the smallest time holds for all. ISO texts of one format compare as times.
    const known: string = safeTime ?? page.safeTime;
    safeTime = page.safeTime < known ? page.safeTime : known;
    const [row] = arrayIn<ChangedEntry>(answer, page.entries, 1);
    reset ||= row.reset === true;
    if (row.error === 'UNKNOWN_TOPIC_OR_PARTITION') return { partitions, safeTime, reset };
    if (row.error !== undefined) {
      throw new LaneError({ code: 'bad_answer', status: answer.status, message: `${queue}: ${row.error}` });
    }
    for (const partition of arrayIn<ChangedPartition>(answer, row.partitions)) partitions.push(partition);
    if (row.next == null) return { partitions, safeTime, reset };
    after = row.next;
  }
}

/** ISO text of a time. A text is sent unchanged: the broker reads more digits than this machine's `Date` has. */
export function isoTime(time: Date | number | string): string {
  if (typeof time === 'string' && time !== '') return time;
  const date = typeof time === 'string' ? new Date(Number.NaN) : new Date(time);
  if (Number.isNaN(date.getTime())) throw badArgument(`a time must be a Date, milliseconds or ISO-8601, got ${time}`);
  return date.toISOString();
}

/** Yields the records of a partition as they are written, until the signal fires. */
export async function* followPartition<T>(
  context: ClientContext,
  queue: string,
  partition: string,
  { from, onMissed, signal }: FollowOptions,
): AsyncGenerator<FetchedRecord<T>, void, undefined> {
  const lane = `/api/v1/resources/queues/${pathSegment(queue)}/partitions/${pathSegment(partition)}`;
  for await (const { event, data } of serverEvents(context, `${lane}/events${queryOf({ from })}`, signal)) {
    if (event === 'message') yield context.transport.parse(data) as FetchedRecord<T>;
    else if (event === 'missed') await reportMissed(data, `${queue}/${partition}`, onMissed);
  }
}

/** @throws LaneError `messages_missed` without `onMissed` */
export function reportMissed(event: string, place: string, onMissed: FollowOptions['onMissed']): unknown {
  const { reason } = JSON.parse(event) as MissedEvent;
  const message = `follow() has missed messages of ${place} (${reason}): pass onMissed to continue after a gap`;
  if (onMissed === undefined) throw new LaneError({ code: 'messages_missed', message });
  return onMissed(reason);
}
