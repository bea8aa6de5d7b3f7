/** Reads the `from` of a transaction's `link` operation. Its target and headers are read as those of a pushed item. */
import type { LinkSource } from '@lanemq/protocol';
import { type BrokerIdentity, type IdParts, parseId, partitionIdIndex } from '../core/mod.ts';
import { DeclaredFields, messageFields } from './declared-fields.ts';
import { JsonError } from './json-scanner.ts';

export interface SentLink {
  /** Index among the pushed items. */
  readonly item: number;
  /** A pid, or names. */
  readonly source: number | { readonly queue: string; readonly partition: string; readonly group: string | null };
  readonly offset: number;
  readonly transactionId: string;
}

/** Fields of a push that a link takes from its source. */
const inherited = ['payload', 'data', 'transactionId', 'traceId', 'delayMs', 'dueAt'];

const sourceFields = new DeclaredFields(
  'the source of a link',
  ['offset', 'transactionId', 'partitionId', 'queue', 'partition', 'consumerGroup'] satisfies (keyof LinkSource)[],
  messageFields,
);

/** Returns the fault as text if the operation at byte `at` is invalid. Throws JsonError for an undeclared field. */
export function readLink(json: string, at: number, item: number, identity: BrokerIdentity): SentLink | string {
  const operation = JSON.parse(json) as Record<string, unknown>;
  const surplus = inherited.find((name) => (operation[name] ?? null) !== null);
  if (surplus !== undefined) return `cannot have "${surplus}"`;
  const from: { readonly [Name in keyof LinkSource]?: unknown } = operation['from'] ?? {};
  const undeclared = typeof from === 'object' ? sourceFields.faultIn(Object.entries(from)) : null;
  if (undeclared !== null) throw new JsonError('field', at, undeclared);
  const { offset, transactionId, partitionId = null, queue, partition = null, consumerGroup: group = null } = from;
  if (typeof offset !== 'number' || !Number.isSafeInteger(offset) || offset < 0) {
    return 'needs "from.offset", a non-negative integer';
  }
  if (typeof transactionId !== 'string' || transactionId === '') return 'needs "from.transactionId"';
  if (partitionId !== null) {
    const source = typeof partitionId === 'object' ? -1 : pidOf(String(partitionId), identity);
    return source < 0 ? 'has an invalid "from.partitionId"' : { item, source, offset, transactionId };
  }
  if (typeof queue !== 'string' || queue === '') return 'needs "from.partitionId" or "from.queue"';
  if (partition !== null && typeof partition !== 'string') return 'has a "from.partition" that is not a string';
  if (group !== null && typeof group !== 'string') return 'has a "from.consumerGroup" that is not a string';
  return { item, source: { queue, partition: partition || 'Default', group }, offset, transactionId };
}

function pidOf(text: string, identity: BrokerIdentity): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  const bytes = new TextEncoder().encode(text);
  const parts: IdParts = { stampUs: 0, number: 0, index: 0 };
  return parseId(identity, bytes, 0, bytes.length, parts) && parts.index === partitionIdIndex ? parts.number : -1;
}
