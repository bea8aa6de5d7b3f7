/** GET /api/v1/dlq, and the causes of dead letters. */

import { limits } from '@lanemq/protocol';
import { queueMissing, type Times } from '../../answers/mod.ts';
import type { LetterFilter } from '../../engine/mod.ts';
import { endpoint } from '../../http/endpoint.ts';
import { BadParameter } from '../../http/exchange/bad-input.ts';
import type { QueryParameters } from '../../http/exchange/query-parameters.ts';
import { clamped, errorAnswer, ok, readPage, timeOf, writtenAnswer } from '../../http/exchange/read-route.ts';
import { readWhere } from '../../http/exchange/where-parameter.ts';
import { causesJson, writeDeadLetterPage } from './http-json.ts';
import { letterCauses, listLetters } from './operations.ts';

/** Reads which dead letters are meant: the same parameters for a list and for a deletion. */
export function readLetterFilter(
  parameters: QueryParameters,
  times: Times,
): LetterFilter & { readonly queue: string | null } {
  const stampOf = (name: string): number | null => {
    const us = timeOf(parameters, name);
    return us === null ? null : times.stampFrom(us);
  };
  return {
    queue: parameters.name('queue'),
    group: parameters.name('consumerGroup'),
    partition: parameters.name('partition'),
    error: parameters.name('error'),
    fromUs: stampOf('from'),
    toUs: stampOf('to'),
  };
}

/** Newest failure first. */
export const listDeadLetters = endpoint({
  query: 'warn',
  admission: 'search',
  input: ({ query, times }) => ({
    ...readLetterFilter(query, times),
    ...readWhere(query),
    ...readPage(query, limits.deadLetterPageDefault, limits.deadLetterPageMax),
  }),
  operation: listLetters,
  respond: (found, page, { exchange, times }) =>
    writtenAnswer(exchange, (writer) => writeDeadLetterPage(writer, found, page, times)),
});

/** GET /api/v1/analytics/dlq-signatures: why messages of a queue became dead letters. */
export const deadLetterCauses = endpoint({
  admission: 'search',
  input: ({ exchange, query }) => {
    const queue = query.name('queue');
    const limit = clamped(query.integer('limit'), limits.deadLetterCausesMax, limits.deadLetterCausesMax);
    const keepStatusCodes = query.flag('keepStatusCodes');
    // The error carries the warnings too: they name a misspelt `queue`.
    exchange.warnings = query.warnings();
    if (queue === null) throw new BadParameter('queue is required');
    return { queue, limit, keepStatusCodes };
  },
  operation: letterCauses,
  respond: (causes, { queue }, { times }) =>
    causes === null ? errorAnswer(queueMissing) : ok(causesJson(queue, causes, times)),
});
