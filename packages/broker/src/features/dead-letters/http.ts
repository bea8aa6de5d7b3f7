/** GET /api/v1/dlq, and the causes of dead letters. */

import { limits } from '@lanemq/protocol';
import { queueMissing } from '../../answers/mod.ts';
import type { LetterFilter } from '../../engine/mod.ts';
import { endpoint } from '../../http/endpoint.ts';
import { BadParameter } from '../../http/exchange/bad-input.ts';
import type { QueryParameters } from '../../http/exchange/query-parameters.ts';
import { clamped, errorAnswer, ok, readPage, timeOf, writtenAnswer } from '../../http/exchange/read-route.ts';
import { readWhere } from '../../http/exchange/where-parameter.ts';
import type { Services } from '../../http/services.ts';
import { causesJson, writeDeadLetterPage } from './http-json.ts';
import { letterCauses, listLetters } from './operations.ts';

/** Reads which dead letters are meant: the same parameters for a list and for a deletion. */
export function readLetterFilter(
  parameters: QueryParameters,
  services: Services,
): LetterFilter & { readonly queue: string | null } {
  const cause = parameters.name('cause');
  const stampOf = (name: string): number | null => {
    const us = timeOf(parameters, name);
    return us === null ? null : services.times.stampFrom(us);
  };
  return {
    queue: parameters.name('queue'),
    group: parameters.name('consumerGroup'),
    partition: parameters.name('partition'),
    error: parameters.name('error'),
    ...(cause !== null && { cause }),
    fromUs: stampOf('from'),
    toUs: stampOf('to'),
  };
}

function readNamespace(query: QueryParameters): { readonly namespace?: string } {
  const namespace = query.text('namespace');
  return namespace === null ? {} : { namespace };
}

/** Newest failure first. */
export const listDeadLetters = endpoint({
  query: 'warn',
  admission: 'search',
  input: ({ query, exchange }) => ({
    ...readLetterFilter(query, exchange.services),
    ...readNamespace(query),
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
    const top = clamped(query.integer('top'), limits.causesPageDefault, limits.causesPageMax);
    // The error carries the warnings too: they name a misspelt `queue`.
    exchange.warnings = query.warnings();
    if (queue === null) throw new BadParameter('queue is required');
    return { queue, limit, keepStatusCodes, top };
  },
  operation: letterCauses,
  respond: (causes, { queue, top }, { times }) =>
    causes === null ? errorAnswer(queueMissing) : ok(causesJson(queue, causes, top, times)),
});
