/** The options of configure that make a reading queue. */

import { FilterError, filterLimits, normalField, type ReadingOptions, readField } from '@lanemq/protocol';
import * as v from 'valibot';
import type { Conditions, ReadingChange, Refusal } from '../../core/mod.ts';
import { readConditions } from '../../core/mod.ts';
import { BadBody } from '../exchange/bad-input.ts';
import * as field from '../exchange/body-schema.ts';
import { parseBody } from '../exchange/json-exchange.ts';
import { isObject } from '../exchange/small-body.ts';

const badKey = 'partitionBy must be "same", "data.<path>" or "headers.<name>"';

function partitionKeyOf(sent: string | null): string {
  if (sent === null || sent === 'same') return 'same';
  const path = readField(sent);
  if (typeof path === 'string') throw new BadBody(/^(data|headers)\W/.test(sent) ? `${badKey}: ${path}` : badKey);
  if (path.length === 1) throw new BadBody(badKey);
  return normalField(path);
}

/** `readingChange` validates `from` and `where`, which have their own error codes. */
export const readingEntries = {
  from: v.optional(v.unknown()),
  where: v.optional(v.unknown()),
  start: v.nullish(v.picklist(['now', 'all'], 'start must be "now" or "all"')),
  partitionBy: v.nullish(v.string(badKey)),
} satisfies field.Entries<ReadingOptions>;

type SentOptions = v.InferOutput<v.ObjectSchema<typeof readingEntries, undefined>>;

const badSource = 'each source in from must be a queue name or {queue, where}';
// A misspelt `where` would let every message through.
const sourceFields = field.object(
  { queue: field.nonEmpty(badSource), where: readingEntries.where },
  { unknown: (name) => `${badSource}, so it has no field ${name}` },
);

/** Rethrows other errors. */
export function filterRefusal(error: unknown): Refusal {
  if (!(error instanceof FilterError)) throw error;
  return { ok: false, code: 'bad_where', message: error.message, facts: { position: error.position } };
}

function conditionsOf(where: unknown): Conditions {
  return where === undefined || where === null ? null : readConditions(where);
}

function readSources(from: unknown): NonNullable<ReadingChange['from']> | Refusal {
  const sent: unknown[] = Array.isArray(from) ? from : [from];
  if (sent.length === 0) throw new BadBody('from must name at least one queue; null detaches the queue');
  if (sent.length > filterLimits.sources) {
    return { ok: false, code: 'too_many_sources', message: `from may name at most ${filterLimits.sources} queues` };
  }
  const sources: { queue: string; where: Conditions }[] = [];
  for (const source of sent) {
    const { queue, where } = parseBody(sourceFields, isObject(source) ? source : { queue: source });
    if (sources.some((each) => each.queue === queue)) throw new BadBody(`from names the queue ${queue} twice`);
    sources.push({ queue, where: conditionsOf(where) });
  }
  return sources;
}

/**
 * What these options mean to Queen MQ. `replace` resets them all. Otherwise a null filter or key counts as omitted, and a filter
 * ends with an empty one, or when the sources are named again.
 */
export function readingAsInQueen(sent: SentOptions, isReplace: boolean): SentOptions {
  const from = isReplace ? (sent.from ?? null) : sent.from;
  const where = sent.where ?? (from === undefined ? undefined : null);
  const isEmpty = where === '' || (Array.isArray(where) && where.length === 0);
  const partitionBy = sent.partitionBy === '' ? null : (sent.partitionBy ?? (isReplace ? null : undefined));
  return { ...sent, from, where: isEmpty ? null : where, partitionBy };
}

export function readingChange({ from, where, partitionBy, start }: SentOptions): ReadingChange | Refusal {
  try {
    const sources = from === undefined || from === null ? null : readSources(from);
    if (sources !== null && 'ok' in sources) return sources;
    return {
      ...(from !== undefined && { from: sources }),
      ...(where !== undefined && { where: conditionsOf(where) }),
      ...(partitionBy !== undefined && { partitionBy: partitionKeyOf(partitionBy) }),
      ...(start && { start }),
    };
  } catch (error) {
    return filterRefusal(error);
  }
}
