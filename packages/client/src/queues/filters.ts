/** Validates filters. */
import { type FilterCondition, FilterError, filterText, parseFilter, stringifyJson } from '@lanemq/protocol';
import { LaneError } from '../errors.ts';

/** @throws LaneError `bad_where`, with the position of the error in its message. */
export function withConditions(earlier: readonly FilterCondition[] | null, filter: unknown): FilterCondition[] {
  try {
    return parseFilter([...(earlier ?? []), ...parseFilter(filter)]);
  } catch (cause) {
    throw cause instanceof FilterError ? new LaneError({ code: 'bad_where', message: cause.message, cause }) : cause;
  }
}

/** The `where` of a pop. A URL cannot carry an unpaired surrogate, which JSON escapes. */
export function filterParameter(conditions: readonly FilterCondition[]): string {
  const text = filterText(conditions);
  return /\p{Cs}/u.test(text) ? (stringifyJson(conditions) as string) : text;
}
