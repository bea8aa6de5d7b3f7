/** Applies a filter to stored messages, for searches. */
import { type FilterCondition, pathOf } from '@lanemq/protocol';
import { fieldAt, findField, pathStep } from '../../codec/mod.ts';
import { type FieldValue, predicateOf } from '../../core/mod.ts';
import type { RecordView } from './record-view.ts';

type Searched = Pick<RecordView, 'transactionId' | 'headers' | 'payload'> & {
  readonly queue: string;
  readonly partition: string;
};

function readerOf(field: string): (message: Searched) => FieldValue | undefined {
  if (field === 'queue' || field === 'partition' || field === 'transactionId') return (message) => message[field];
  const [root, ...names] = pathOf(field);
  if (root === 'headers') {
    return ({ headers }) => (headers !== null && Object.hasOwn(headers, names[0]) ? headers[names[0]] : undefined);
  }
  const path = names.map(pathStep);
  return ({ payload }) => {
    if (payload === null) return undefined;
    const at = findField(payload, 0, payload.length, path);
    return at < 0 ? undefined : fieldAt(payload, at, payload.length);
  };
}

export function recordFilter(where: readonly FilterCondition[]): (message: Searched) => boolean {
  const conditions = where.map(predicateOf).map(({ field, test }) => ({ read: readerOf(field), test }));
  return (message) =>
    conditions.every(({ read, test }) => {
      const found = read(message);
      return found !== undefined && test(found);
    });
}
