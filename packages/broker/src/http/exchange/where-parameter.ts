import { type FilterCondition, FilterError, parseFilter } from '@lanemq/protocol';
import { BadParameter } from './bad-input.ts';
import type { QueryParameters } from './query-parameters.ts';

/** The `where` of a search, to be spread into its filter. */
export function readWhere(parameters: QueryParameters): { readonly where?: readonly FilterCondition[] } {
  return parseWhere(parameters.text('where'));
}

export function parseWhere(text: string | null): { readonly where?: readonly FilterCondition[] } {
  try {
    return text === null ? {} : { where: parseFilter(text) };
  } catch (error) {
    throw error instanceof FilterError ? new BadParameter(error.message, { code: 'bad_where' }) : error;
  }
}
