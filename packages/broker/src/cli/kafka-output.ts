/** What Kafka's tools print around a value: the envelope of `kcat -J`, and the columns of the console consumer. */
import type { MessageHeaders } from '@lanemq/protocol';
import * as v from 'valibot';
import { withQuotedField } from './json-tokens.ts';
import { UsageError } from './values.ts';

export interface KafkaRecord {
  /** Null = it has none, or that was not printed. */
  readonly key: string | null;
  readonly value: string;
  /** ISO time. */
  readonly time?: string | undefined;
  readonly headers?: MessageHeaders | undefined;
}

/** How kcat, the console consumer and `kcat -Z` print a null key, or the value of a tombstone. */
const printedNulls = ['', 'null', 'NULL'];

const payloadOf = (text: string): string => (printedNulls.includes(text.trim()) ? 'null' : text.trim());

/** Kafka has −1 for none. */
function timeOf(ms: number | undefined): string | undefined {
  return ms !== undefined && ms >= 0 ? (new Date(ms).toJSON() ?? undefined) : undefined;
}

/** Kafka allows a name more than once. As in HTTP, its values are then joined. */
function headersOf(pairs: readonly (readonly [name: string, value: string | null])[]): MessageHeaders | undefined {
  const byName = Map.groupBy(pairs, ([name]) => name);
  const entries = Array.from(byName, ([name, all]) => [name, all.map(([, value]) => value ?? '').join(', ')]);
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}

const headerValue = v.nullable(v.string());
const kcatHeaders = v.nullish(
  v.union([v.array(headerValue), v.record(v.string(), v.union([headerValue, v.array(headerValue)]))]),
  [],
);

/** Null for any other value. `fields`: the parsed `text`. @throws UsageError */
export function fromKcat(fields: Readonly<Record<string, unknown>>, text: string, line: number): KafkaRecord | null {
  const { topic, partition, offset, ts, key, payload } = fields;
  const isEnvelope = typeof topic === 'string' && typeof partition === 'number' && typeof offset === 'number';
  if (!isEnvelope || key === undefined || payload === undefined) return null;
  const failure = fields['key_error'] ?? fields['payload_error'];
  if (failure !== undefined) throw new UsageError(`line ${line}: kcat could not decode the record: ${failure}`);
  const { success, output: headers } = v.safeParse(kcatHeaders, fields['headers']);
  if (!success) throw new UsageError(`line ${line}: the headers must be names and strings`);
  // Most builds of kcat print a flat list of names and values.
  const pairs = Array.isArray(headers)
    ? headers.flatMap((name, at) => (at % 2 === 0 ? [[name ?? '', headers[at + 1]] as const] : []))
    : Object.entries(headers).flatMap(([name, values]) => [values].flat().map((value) => [name, value] as const));
  // What kcat has decoded from Avro is JSON itself, not a string that holds it.
  const exact = (name: string): string => JSON.parse(withQuotedField(text, name, 1))[name];
  return {
    key: key === null || key === '' ? null : typeof key === 'string' ? key : exact('key'),
    value: typeof payload === 'string' && !('value_schema_id' in fields) ? payloadOf(payload) : exact('payload'),
    time: timeOf(typeof ts === 'number' ? ts : undefined),
    headers: headersOf(pairs),
  };
}

/** In the order of the console consumer, which prints those that it is asked for. */
const columns = [
  '(?:(?:CreateTime|LogAppendTime):(-?\\d+)|NO_TIMESTAMP)',
  'Partition:\\d+',
  'Offset:\\d+',
  'Delivery:(?:\\d+|NOT_PRESENT)',
  'Epoch:(?:\\d+|NOT_PRESENT)',
  'NO_HEADERS',
];

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Reads lines of the console consumer, and of `kcat -K`, which has only a key and a value. Null: the line has no key separator. */
export function columnReader(separator: string, hasKeys: boolean): (text: string) => KafkaRecord | null {
  const known = new RegExp(`^${columns.map((column) => `(?:${column}${RegExp.escape(separator)})?`).join('')}`);
  const split = (text: string): [string, string] | null => {
    const at = text.indexOf(separator);
    return at < 0 ? null : [text.slice(0, at), text.slice(at + separator.length)];
  };
  return (text) => {
    const [prefix, ms] = known.exec(text) as RegExpExecArray;
    let rest = text.slice(prefix.length);
    let headers: MessageHeaders | undefined;
    const [first = '', after = ''] = split(rest) ?? [];
    // A key may have a colon too, but then only the value follows it.
    const isValue = (): boolean => !after.includes(separator) || (!after.startsWith(separator) && isJson(after));
    if (/^[^\s"{[:]+:/.test(first) && !(hasKeys && isValue())) {
      const pairs = first.split(/,(?=[^\s",{[:]+:)/).map((pair) => /^([^:]*):(.*)$/s.exec(pair) as RegExpExecArray);
      [headers, rest] = [headersOf(pairs.map(([, name, value]) => [name, value])), after];
    }
    const time = timeOf(ms === undefined ? undefined : Number(ms));
    const [key, value] = (hasKeys && split(rest)) || ['', rest];
    if (hasKeys && rest === text && !rest.includes(separator)) return null;
    return { key: printedNulls.includes(key) ? null : key, value: payloadOf(value), time, headers };
  };
}
