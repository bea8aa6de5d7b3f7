/**
 * A response may show values of the key-value store, which the log has already. Its record names their keys instead, and
 * applying the record puts the values back. JSON has no raw NUL, so that character delimits the names.
 */
import type { KvTable } from './kv-table.ts';
import type { RequestRecord } from './request-table.ts';

/** Shorter values are repeated. */
export const referencedValueLengthMin = 256;

/** @param places of the keys whose values the response may show, in its order */
export function withReferences(record: RequestRecord, kv: KvTable, places: readonly string[]): RequestRecord {
  let [done, rest] = ['', record.body];
  for (const place of places) {
    const value = kv.find(place, record.stampUs)?.value ?? '';
    const at = value.length < referencedValueLengthMin ? -1 : rest.indexOf(value);
    if (at < 0) continue;
    done += `${rest.slice(0, at)}\0${JSON.stringify(place)}\0`;
    rest = rest.slice(at + value.length);
  }
  return { ...record, body: done + rest };
}

export function withValues(record: RequestRecord, kv: KvTable): RequestRecord {
  if (record.callerId === undefined || !record.body.includes('\0')) return record;
  // Unlike `join`, `+` does not copy the values.
  const body = record.body
    .split('\0')
    .reduce((text, part, index) => text + (index % 2 === 0 ? part : kv.find(JSON.parse(part), record.stampUs)?.value));
  return { ...record, body };
}
