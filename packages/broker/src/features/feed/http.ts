/** POST /api/v1/feed */
import { cursorText, type FeedBody, type FeedResponse, limits, parseCursor } from '@lanemq/protocol';
import * as v from 'valibot';
import { isoTime } from '../../answers/mod.ts';
import { endpoint } from '../../http/endpoint.ts';
import * as field from '../../http/exchange/body-schema.ts';
import { parseWhere, parseWithFilters } from '../../http/exchange/where-parameter.ts';
import { clamped } from '../fetch/http-body.ts';
import * as operations from './operations.ts';
import { type FeedPage, type FeedRequest, hasNews } from './views.ts';

function names(max: number) {
  const name = field.nonEmpty('{path} must be a name that is not empty');
  const bounded = v.pipe(name, v.maxLength(limits.nameBudgetBytes, '{path} is longer than any name'));
  return v.nullish(
    field.list(bounded, max, () => `{name} has more than ${max} names`),
    [],
  );
}

function startOf(from: string | number): FeedRequest['from'] | undefined {
  if (from === 'now' || from === 'earliest') return from;
  return /^\d{1,16}$/.test(String(from)) ? Number(from) : parseCursor(String(from));
}

const badFrom = 'from must be the cursor of a page, a position, "earliest" or "now"';
const unknown = (name: string): string => `the feed has no field ${name}`;

const shard = v.pipe(
  field.object(
    {
      count: field.range(`shard.count must be from 1 to ${limits.feedReadersMax}`, 1, limits.feedReadersMax),
      index: field.range('shard.index must be from 0 to count - 1', 0),
      queues: names(limits.feedQueuesMax),
    },
    { unknown },
  ),
  v.check(({ count, index }) => index < count, 'shard.index must be from 0 to count - 1'),
);

const schema = field.object(
  {
    from: v.nullish(v.pipe(v.union([v.string(), v.number()], badFrom), field.convert(startOf, badFrom))),
    since: v.nullish(field.isoTime),
    queues: names(limits.feedQueuesMax),
    namespace: field.optionalString,
    partitions: names(limits.feedPartitionsMax),
    kinds: v.nullish(v.array(v.literal('push', 'the feed has only the kind "push"'), 'kinds must be an array')),
    where: v.optional(v.unknown()),
    shard: v.nullish(shard, null),
    maxRecords: clamped(limits.feedRecordsDefault, 1, limits.fetchRecordsMax),
    maxBytes: clamped(limits.fetchEntryBytesDefault, 1, limits.feedBytesMax),
    maxWaitMs: clamped(0, 0, limits.fetchWaitMsMax),
  } satisfies field.Entries<FeedBody>,
  { unknown },
);

function pageJson(page: FeedPage, { from }: FeedRequest): Uint8Array {
  // A shard that has none of the queues now may get some again.
  const unread =
    typeof from === 'object' ? from.filter((old) => !page.cursor.some((it) => it.shard === old.shard)) : [];
  const cursor = cursorText([...page.cursor, ...unread]);
  const facts: Omit<FeedResponse, 'entries'> = {
    cursor,
    next: page.cursor.length + unread.length === 1 ? page.cursor[0].position : cursor,
    caughtUp: page.isCaughtUp,
    ...(page.missed.length > 0 && { missed: page.missed }),
    applied: page.applied,
    resolvedTs: isoTime(page.resolvedTimeUs),
  };
  const entries = page.entries.flatMap((piece, place) => (place === 0 ? [piece] : [Buffer.from(','), piece]));
  return Buffer.concat([
    Buffer.from(`${JSON.stringify(facts).slice(0, -1)},"entries":[`),
    ...entries,
    Buffer.from(']}'),
  ]);
}

export const readFeed = endpoint({
  body: { name: 'bad feed body', schema, parse: parseWithFilters },
  admission: 'waiting',
  input: ({ body: { from, since, where, kinds: _, maxWaitMs, ...selection } }) => ({
    ...selection,
    from: from ?? (since == null ? 'now' : 'earliest'),
    sinceTimeUs: since ?? 0,
    where: parseWhere(Array.isArray(where) && where.length === 0 ? null : where).where ?? [],
    waitMs: maxWaitMs,
  }),
  operation: operations.readFeed,
  endsWait: hasNews,
  respond: (page, request) => ({ status: 200, body: pageJson(page, request) }),
});
