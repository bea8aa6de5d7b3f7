/** Bodies of the reads by offset. One bad field refuses the whole request, with a text that names the field. */

import { limits } from '@lanemq/protocol';
import * as v from 'valibot';
import { parseIsoTime } from '../../answers/mod.ts';
import * as field from '../../http/exchange/body-schema.ts';
import { readSafeTime } from './fetch-json.ts';
import type { ChangedEntry } from './views.ts';

const defaultPartition = 'Default';
const cursorForm = /^p\|(\d{1,15}(?:\.\d{1,15}){0,255})$/;
const usPerMs = 1000;

const notAnObject = { message: 'the body must be a JSON object with entries' };
const integer = field.integer('{name} must be an integer');

function entriesOf<const Fields extends Record<string, v.GenericSchema>>(fields: Fields) {
  const entry = field.object(fields, { message: 'an entry must be an object' });
  return field.list(entry, limits.readEntriesMax, () => 'too many entries');
}

export function clamped(missing: number, min: number, max = Number.POSITIVE_INFINITY) {
  const clamp = v.transform((value: number) => Math.min(Math.max(value, min), max));
  return v.nullish(v.pipe(integer, clamp), missing);
}

/** A missing queue reads as the empty name, which no queue has. */
const queue = v.nullish(field.string, '');
const badPartition = 'partition must be a string or an integer';
const partitionName = v.pipe(
  v.union([v.string(), field.range(badPartition, Number.MIN_SAFE_INTEGER)], badPartition),
  v.transform((name) => String(name) || defaultPartition),
);
const partition = v.nullish(partitionName, defaultPartition);

export const fetchBody = field.object(
  {
    entries: entriesOf({
      offset: v.nullish(v.pipe(integer, v.minValue(0, 'offset must be non-negative')), 0),
      last: v.nullish(v.pipe(integer, v.minValue(0, 'last must be non-negative'))),
      queue,
      partition,
      maxBytes: clamped(limits.fetchEntryBytesDefault, 1, limits.fetchEntryBytesMax),
    }),
    maxWaitMs: clamped(0, 0, limits.fetchWaitMsMax),
    minBytes: clamped(1, 0),
    maxBytes: v.nullish(integer),
  },
  // A number such as 1e999 means no limit.
  {
    ...notAnObject,
    normalize: (sent) => (sent['maxBytes'] === Number.POSITIVE_INFINITY ? { ...sent, maxBytes: null } : sent),
  },
);

function microsecondsOf(time: number | string): number | undefined {
  const us = typeof time === 'number' ? Math.ceil(time * usPerMs) : parseIsoTime(time);
  return Number.isFinite(us) ? us : undefined;
}

const badTime = 'timestamp must be epoch milliseconds or an ISO-8601 time';
const timestamp = v.pipe(v.union([v.number(), v.string()], badTime), field.convert(microsecondsOf, badTime));

export const offsetsBody = field.object({ entries: entriesOf({ queue, partition, timestamp }) }, notAnObject);

/** The pid after which a page begins, from the `next` of an earlier answer; −1 = not a cursor of this broker. */
function afterOf(after: unknown): Pick<ChangedEntry, 'after' | 'afterEach'> {
  if (after === '') return { after: 0 };
  const [, cursor] = (typeof after === 'string' ? cursorForm.exec(after) : null) ?? [];
  if (cursor === undefined) return { after: -1 };
  const afterEach = cursor.split('.').map(Number);
  return afterEach.length === 1 ? { after: afterEach[0] } : { after: 0, afterEach };
}

const badSince = 'since must be an ISO-8601 time, such as 2026-10-20T09:00:00Z, or null';
const changedEntries = entriesOf({
  queue,
  // The `safeTime` of an earlier response. It is a stamp, not a time, and is not converted.
  since: v.nullish(v.pipe(v.string(badSince), field.convert(readSafeTime, badSince))),
  after: v.nullish(v.pipe(v.unknown(), v.transform(afterOf)), ''),
  limit: clamped(limits.changedPageMax, 1, limits.changedPageMax),
});

export const changedBody = field.object({ entries: changedEntries }, notAnObject);
