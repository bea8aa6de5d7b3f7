/** The responses of an operation: those that its type lists, and the errors that follow from its row. */
import { STATUS_CODES } from 'node:http';
import { errorTable } from '@lanemq/protocol';
import type { Operation } from './operation-list.ts';
import { reference, type Schema } from './schema.ts';

const text = { schema: { type: 'string' } };

function errorStatuses({ row, fields }: Operation): number[] {
  return [
    ...[400, 401, 403, 413, 429, 500, 503],
    ...(row.target === 'node' ? [] : [404, 409, 507]),
    ...(row.takesBody ? [415] : []),
    ...(row.method === 'GET' || row.access === 'read-only' || row.target === 'node' ? [] : [422]),
    ...((fields['errors']?.enum ?? []) as number[]),
  ];
}

function errorResponse(status: number, isActionbase: boolean): object {
  const codes = Object.entries(errorTable).flatMap(([code, facts]) =>
    facts.status === status && !isActionbase ? [`- \`${code}\`: ${facts.meaning}`] : [],
  );
  const retryAfter = { description: 'Seconds to wait before a retry.', schema: { type: 'integer' } };
  const general = reference('ErrorBody');
  const actionbase = reference('ErrorBodyV1');
  // The errors of idempotency keys have the general format on every route.
  const eitherFormat = [409, 422].includes(status) ? { anyOf: [actionbase, general] } : actionbase;
  return {
    description: [STATUS_CODES[status], ...codes].join('\n'),
    ...([429, 503, 507].includes(status) && { headers: { 'Retry-After': retryAfter } }),
    content: {
      'application/json': { schema: isActionbase ? eitherFormat : general },
      ...(status === 413 && { 'text/plain': text }),
    },
  };
}

function content(schema: Schema, binaryTypes: unknown[]): object | undefined {
  if (schema.type === 'null') return undefined;
  if (schema.enum !== undefined) return { [String(schema.enum[0])]: text };
  return { 'application/json': { schema }, ...Object.fromEntries(binaryTypes.map((type) => [type, {}])) };
}

/** Adds the error responses that the operation refers to to `shared`. */
export function responsesOf(operation: Operation, shared: Record<string, object>): object {
  const isActionbase = /^\/(queue|graph)\//.test(operation.path);
  const responses: Record<string, object> = {};
  for (const status of errorStatuses(operation)) {
    const name = `${isActionbase ? 'Actionbase' : ''}Error${status}`;
    shared[name] ??= errorResponse(status, isActionbase);
    responses[status] = { $ref: `#/components/responses/${name}` };
  }
  for (const [status, schema] of Object.entries(operation.fields)) {
    if (!(status in STATUS_CODES)) continue;
    const binaryTypes = status.startsWith('2') ? operation.fields['binary']?.enum : undefined;
    responses[status] = { description: STATUS_CODES[status], content: content(schema, binaryTypes ?? []) };
  }
  return responses;
}
