/** The routes of the key-value store. */
import type { KvRefusalReason } from '@lanemq/protocol';
import { kvLostText, kvResultText } from '../../answers/mod.ts';
import { type ScannedKv, scanKvBody, scanKvList, scanKvPath, scanKvWatch } from '../../codec/mod.ts';
import type { KvOperation } from '../../core/mod.ts';
import type { Handler } from '../../http/call.ts';
import { endpoint } from '../../http/endpoint.ts';
import { BadBody } from '../../http/exchange/bad-input.ts';
import { kvErrors } from '../../http/exchange/error-format.ts';
import { exchangeOf } from '../../http/exchange/exchange.ts';
import { ok } from '../../http/exchange/read-route.ts';
import { kvErrorCode } from '../../http/exchange/refusal-words.ts';
import { kvChangesText, kvPageText, kvResultsText } from './http-json.ts';
import { keyChanges, keyNamespaces, keyPage, runKeys } from './operations.ts';

/** The limit holds as many values as one call may write, with room for white space. */
const bodyOptions = { name: 'bad key/value body', bytesMax: 24 * 1024 * 1024 };
const noBody = new Uint8Array(0);

function reject({ reason, message }: { readonly reason: KvRefusalReason; readonly message: string }): never {
  throw new BadBody(message, { code: kvErrorCode(reason), reason });
}

function operationsOf(scanned: ScannedKv): readonly KvOperation[] {
  return scanned.ok ? scanned.operations : reject(scanned);
}

/** Rejects a request with a query string before its body is read. */
function withoutQuery(handler: Handler): Handler {
  const message = 'this path takes no query parameters; encode a "?" in a key as %3F';
  return (call) =>
    call.query === ''
      ? handler(call)
      : exchangeOf(call, kvErrors).fail('kv_bad_request', message, undefined, 'kv_no_query_string');
}

/** POST /api/v1/kv */
export const runKeyOperations = endpoint({
  errors: kvErrors,
  body: { ...bodyOptions, scan: scanKvBody },
  admission: 'sized',
  input: ({ body }) => operationsOf(body),
  operation: runKeys,
  respond: (outcome, _, { times }) =>
    ok('lost' in outcome ? kvLostText(outcome) : kvResultsText(outcome.results, times)),
});

/** GET, PUT and DELETE /api/v1/kv/{namespace}/{key} */
export function keyOperation(op: 'get' | 'put' | 'delete'): Handler {
  const handler = endpoint({
    errors: kvErrors,
    ...(op !== 'get' && { body: { ...bodyOptions, scan: (bytes: Uint8Array): Uint8Array | undefined => bytes } }),
    admission: 'sized',
    input: ({ names: [namespace, key], body = noBody }) => operationsOf(scanKvPath(op, namespace, key, body)),
    operation: runKeys,
    respond: (outcome, _, { exchange, times }) => {
      if ('lost' in outcome) return ok(kvLostText(outcome));
      const [result] = outcome.results;
      if (result.op === 'get' && result.row !== null) exchange.response.setHeader('ETag', `"${result.row.version}"`);
      return ok(kvResultText(result, '"index":0', times));
    },
  });
  return withoutQuery(handler);
}

/** POST /api/v1/kv/watch */
export const watchKeys = endpoint({
  errors: kvErrors,
  body: { ...bodyOptions, scan: scanKvWatch },
  admission: 'waiting',
  input: ({ body }) => (body.ok ? body : reject(body)),
  operation: keyChanges,
  endsWait: ({ changes }) => changes.length > 0,
  respond: (changes, _, { times }) => ok(kvChangesText(changes, times)),
});

/** POST /api/v1/resources/kv/list */
export const listKeysOfNamespace = endpoint({
  errors: kvErrors,
  body: { ...bodyOptions, scan: scanKvList },
  input: ({ body }) => (body.ok ? body.request : reject(body)),
  operation: keyPage,
  respond: (listed, _, { times }) => ok(kvPageText(listed, times)),
});

/** GET /api/v1/resources/kv/namespaces */
export const listKeyNamespaces = withoutQuery(
  endpoint({
    errors: kvErrors,
    input: () => null,
    operation: keyNamespaces,
    respond: (namespaces) => ok({ namespaces }),
  }),
);
