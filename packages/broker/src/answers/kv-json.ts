/** Keys and their values as the answers show them. Values are the clients' own JSON text, which stands in the answer as it is. */
import type * as Json from '@lanemq/protocol';
import type { KvLost, KvResult, KvRow } from '../core/mod.ts';
import type { Times } from './iso-time.ts';

/** The members of a result behind its place. */
type Members<Result extends { readonly index: number }> = Omit<Result, 'index'>;

/** An object with one more member, `value`; null = without it. */
export function withValue(facts: object, value: string | null): string {
  const text = JSON.stringify(facts);
  return value === null ? text : `${text.slice(0, -1)},"value":${value}}`;
}

export function rowFacts({ key, version, expiresUs, updatedUs }: KvRow, times: Times): Json.KvRow {
  return { key, version, expiresAt: times.textOrNull(expiresUs), updatedAt: times.text(updatedUs) };
}

function rowsText(rows: readonly KvRow[], keysOnly: boolean, times: Times): string {
  return `[${rows.map((row) => withValue(rowFacts(row, times), keysOnly ? null : row.value)).join(',')}]`;
}

/** The JSON text of a {@link Json.KvResult}; `place`: its first members, as JSON text without braces. */
export function kvResultText(result: KvResult, place: string, times: Times, showsExpiry = true): string {
  return `{${place},${membersText(result, times, showsExpiry).slice(1)}`;
}

function membersText(result: KvResult, times: Times, showsExpiry: boolean): string {
  const { op } = result;
  switch (op) {
    case 'get': {
      const { key, row } = result;
      if (row === null) return JSON.stringify({ op, found: false, key } satisfies Members<Json.KvGetResult>);
      const facts: Members<Json.KvGetResult> = { op, found: true, ...rowFacts(row, times) };
      return withValue(facts, row.value);
    }
    case 'getMany': {
      const { missing, isTruncated: truncated } = result;
      const facts: Omit<Members<Json.KvGetManyResult>, 'rows'> = { op, missing, truncated };
      return `${JSON.stringify(facts).slice(0, -1)},"rows":${rowsText(result.rows, false, times)}}`;
    }
    case 'getPrefix': {
      const { rows, keysOnly, nextAfter } = result;
      const facts: Omit<Members<Json.KvGetPrefixResult>, 'rows'> = { op, truncated: nextAfter !== null, nextAfter };
      return `${JSON.stringify(facts).slice(0, -1)},"rows":${rowsText(rows, keysOnly, times)}}`;
    }
    default: {
      const { key, reason, version, value, expiresUs, showsVersion } = result;
      // Joined as text, because many transactions write a key: an object of these members takes three times as long.
      const why = reason === null ? '' : `,"reason":"${reason}"`;
      const expiry = expiresUs === undefined || !showsExpiry ? '' : `,"expiresAt":"${times.text(expiresUs)}"`;
      const versionText = version === 0 && !showsVersion ? '' : `,"version":${version}`;
      const valueText = value === null ? '' : `,"value":${value}`;
      return `{"op":"${op}","applied":${reason === null},"key":${JSON.stringify(key)}${why}${versionText}${expiry}${valueText}}`;
    }
  }
}

/** The JSON text of {@link Json.KvPreconditionLost}. */
export function kvLostText({ item, lost }: KvLost): string {
  const { reason, version, value, showsVersion } = lost;
  const facts: Json.KvPreconditionLost = {
    ok: false,
    reason: 'kv_precondition',
    failedIndex: item,
    kvReason: reason,
    ...(version === 0 && !showsVersion ? {} : { version }),
  };
  return withValue(facts, value);
}
