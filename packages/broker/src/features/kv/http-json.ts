/** Responses of the key-value store. Single results are encoded in answers/kv-json.ts, because transactions have them too. */
import type * as Json from '@lanemq/protocol';
import type { Times } from '../../answers/iso-time.ts';
import { kvResultText, rowFacts, withValue } from '../../answers/kv-json.ts';
import type { KvChanges, KvResult } from '../../core/mod.ts';
import type { KvListed } from './views.ts';

/** The JSON text of {@link Json.KvResults}. */
export function kvResultsText(results: readonly KvResult[], times: Times): string {
  return `{"results":[${results.map((result, index) => kvResultText(result, `"index":${index}`, times)).join(',')}]}`;
}

/** The JSON text of {@link Json.KvChanges}. */
export function kvChangesText({ changes, next }: KvChanges, times: Times): string {
  const texts = changes.map(({ key, version, row }) =>
    row === null
      ? JSON.stringify({ key, version, deleted: true } satisfies Json.KvDeletion)
      : withValue(rowFacts(row, times), row.value),
  );
  return `{"changes":[${texts.join(',')}],"next":${next}}`;
}

/** The JSON text of a {@link Json.KvList}. */
export function kvPageText({ page, nowUs }: KvListed, times: Times): string {
  const { rows, keysOnly, nextAfter } = page;
  let bytes = 0;
  const texts = rows.map((row) => {
    const value = keysOnly ? null : row.value;
    bytes += row.key.length + (value?.length ?? 0);
    return withValue({ ...rowFacts(row, times), expired: row.expiresUs > 0 && row.expiresUs <= nowUs }, value);
  });
  const end: Omit<Json.KvList, 'rows'> = { truncated: nextAfter !== null, nextAfter, bytes };
  return `{"rows":[${texts.join(',')}],${JSON.stringify(end).slice(1)}`;
}
