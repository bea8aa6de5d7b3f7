import { type FilterCondition, FilterError, parseJson, stringifyJson } from '@lanemq/protocol';
import { readConditions } from '../../core/mod.ts';
import { BadParameter } from './bad-input.ts';
import type { QueryParameters } from './query-parameters.ts';

/** The `where` of a search, to be spread into its filter. */
export function readWhere(parameters: QueryParameters): { readonly where?: readonly FilterCondition[] } {
  return parseWhere(parameters.text('where'));
}

export function parseWhere(filter: unknown): { readonly where?: readonly FilterCondition[] } {
  try {
    return filter == null ? {} : { where: readConditions(filter) };
  } catch (error) {
    throw error instanceof FilterError ? new BadParameter(error.message, { code: 'bad_where' }) : error;
  }
}

/** As `JSON.parse`, for a body with filters. Each `where` that needs it becomes text, in which no integer is rounded. */
export function parseWithFilters(text: string): unknown {
  if (!/\d{16}/.test(text)) return JSON.parse(text);
  const convert = (part: unknown, key?: string): unknown => {
    if (typeof part !== 'object' || part === null) return typeof part === 'bigint' ? Number(part) : part;
    if (key === 'where') return stringifyJson(Array.isArray(part) ? part : [part]);
    if (Array.isArray(part)) return part.map((item) => convert(item));
    return Object.fromEntries(Object.entries(part).map(([name, item]) => [name, convert(item, name)]));
  };
  return convert(parseJson(text));
}
