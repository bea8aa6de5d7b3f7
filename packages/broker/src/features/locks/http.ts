/** The routes of locks and semaphores. */
import { limits } from '@lanemq/protocol';
import { scanLocksBody } from '../../codec/mod.ts';
import { endpoint } from '../../http/endpoint.ts';
import { BadBody } from '../../http/exchange/bad-input.ts';
import { kvErrors } from '../../http/exchange/error-format.ts';
import { clamped, ok } from '../../http/exchange/read-route.ts';
import { lockPageJson, lockResultsJson } from './http-json.ts';
import { heldLocks, runLocks } from './operations.ts';

/** POST /api/v1/locks */
export const runLockOperations = endpoint({
  errors: { ...kvErrors, invalidCode: 'locks_bad_request' },
  // The largest valid body has some ten kilobytes.
  body: { name: 'bad locks body', bytesMax: 256 * 1024, scan: scanLocksBody },
  admission: 'waiting',
  input: ({ body }) => {
    if (!body.ok) throw new BadBody(body.message, { reason: body.reason });
    return body;
  },
  operation: runLocks,
  endsWait: ({ results: [result] }) => !('reason' in result && result.reason === 'held'),
  respond: (outcome, { namespace = '' }, { times }) => ok(lockResultsJson(outcome, namespace, times)),
});

/** GET /api/v1/resources/locks */
export const showLocks = endpoint({
  query: 'warn',
  input: ({ query }) => ({
    prefix: query.text('prefix') ?? '',
    after: query.text('after'),
    limit: clamped(query.integer('limit'), limits.kvPageDefault, limits.kvPageMax),
  }),
  operation: heldLocks,
  respond: (page, _, { times }) => ok(lockPageJson(page, times)),
});
