/** The routes of locks and semaphores. */
import { limits } from '@lanemq/protocol';
import { lockFields, scanLocksBody } from '../../codec/mod.ts';
import { endpoint } from '../../http/endpoint.ts';
import { BadBody } from '../../http/exchange/bad-input.ts';
import { kvErrors } from '../../http/exchange/error-format.ts';
import { clamped, ok } from '../../http/exchange/read-route.ts';
import { unreadWarnings } from '../../http/exchange/unknown-names.ts';
import { ignoredField } from '../../http/ignored-scope.ts';
import { isDryRun } from '../../http/parameter-names.ts';
import { lockPageJson, lockResultsJson } from './http-json.ts';
import { heldLocks, runLocks } from './operations.ts';

/** POST /api/v1/locks */
export const runLockOperations = endpoint({
  errors: { ...kvErrors, invalidCode: 'locks_bad_request' },
  // The largest valid body has some ten kilobytes.
  body: { name: 'bad locks body', bytesMax: 256 * 1024, scan: scanLocksBody },
  admission: 'waiting',
  input: ({ body, exchange }) => {
    if (!body.ok) throw new BadBody(body.message, { reason: body.reason });
    // The token names one grant, so no field can make a release do less.
    const ignored = body.operations.some(({ op }) => op === 'release') && ignoredField(body.unread, isDryRun);
    if (ignored) throw new BadBody(ignored, { reason: 'locks_bad_body' });
    exchange.warnings = unreadWarnings(body.unread, lockFields);
    return body;
  },
  operation: runLocks,
  respond: (outcome, _, { times }) => ok(lockResultsJson(outcome, times)),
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
