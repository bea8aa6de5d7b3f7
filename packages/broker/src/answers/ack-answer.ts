/** The answer of an ack: one element per item, in input order. */

import { cancelledText, staleAckText } from '@lanemq/protocol';
import { asciiBytes, type ByteWriter, literal } from '../codec/mod.ts';
import { type AckItems, type AckOutcome, ackError } from '../core/mod.ts';

const indexIs = literal('{"index":');
const transactionIdIs = literal(',"transactionId":');
const leaseReleasedIs = literal(',"leaseReleased":');
const dlqIs = literal(',"dlq":');
const noopIs = literal(',"noop":');
const no = literal('false');
const yes = literal('true');

/** By `ackError`. The Queen MQ API defines all but the last. */
export const errorTexts: (string | null)[] = [];
errorTexts[ackError.none] = null;
errorTexts[ackError.notAPartitionId] = 'partitionId is not a partition id';
errorTexts[ackError.noPartition] = 'no partition';
errorTexts[ackError.lease] = 'invalid or expired lease';
errorTexts[ackError.stale] = staleAckText;
errorTexts[ackError.unsuspendable] =
  'only the first unacked message of a lease can be suspended, and not in a group with conflation';
const verdicts = errorTexts.map((error) => literal(`,"success":${error === null},"error":${JSON.stringify(error)}`));

const openBracket = 91;
const closeBracket = 93;
const comma = 44;
const closeBrace = 125;

const ackedMagic = asciiBytes('LAR1');

/** Writes the binary answer (`binaryForms.acked`). False: only JSON has room for refusals and dead letters, and nothing was written. */
export function writeAcked(
  writer: ByteWriter,
  { count, errors, leaseReleased, deadLettered, noop }: AckOutcome,
): boolean {
  for (let i = 0; i < count; i++) if (errors[i] !== ackError.none || deadLettered[i] !== 0) return false;
  writer.raw(ackedMagic);
  for (let i = 0; i < count; i++) writer.byte(leaseReleased[i] | (noop[i] << 1));
  return true;
}

/** Undefined for an item without a result. */
function resultErrorOf({ results }: AckItems, { resultErrors }: AckOutcome, item: number): string | null | undefined {
  if (!results?.[item]) return undefined;
  return resultErrors?.[item] ?? null;
}

/** Continues the object of an item. */
export function writeResultError(writer: ByteWriter, items: AckItems, outcome: AckOutcome, item: number): void {
  const error = resultErrorOf(items, outcome, item);
  if (error !== undefined) writer.text(`,"resultError":${JSON.stringify(error)}`);
  if (error === cancelledText) writer.text(',"cancelled":true');
}

/** Null if all results are stored; undefined if there are none. */
export function firstResultError(items: AckItems, outcome: AckOutcome): string | null | undefined {
  return items.results && (items.results.map((_, item) => resultErrorOf(items, outcome, item)).find(Boolean) ?? null);
}

/** Writes the response for `"answer":"counts"`, with the first failure as `error`. */
export function writeAckCounts(writer: ByteWriter, items: AckItems, outcome: AckOutcome): void {
  const { count, errors } = outcome;
  const failures = errors.subarray(0, count).filter((error) => error !== ackError.none);
  const failed = failures.length;
  const error = errorTexts[failures[0] ?? ackError.none];
  const resultError = firstResultError(items, outcome);
  writer.text(JSON.stringify({ count, success: count - failed, failed, error, resultError }));
}

/** Writes the whole answer. */
export function writeAckAnswer(writer: ByteWriter, items: AckItems, outcome: AckOutcome): void {
  const { bytes, ends } = items;
  const { errors, leaseReleased, deadLettered, noop } = outcome;
  writer.byte(openBracket);
  for (let i = 0; i < outcome.count; i++) {
    if (i > 0) writer.byte(comma);
    writer.literal(indexIs);
    writer.integer(i);
    writer.literal(transactionIdIs);
    writer.jsonBytes(bytes, ends[i], ends[i + 1]);
    writer.literal(verdicts[errors[i]]);
    writer.literal(leaseReleasedIs);
    writer.literal(leaseReleased[i] === 0 ? no : yes);
    writer.literal(dlqIs);
    writer.literal(deadLettered[i] === 0 ? no : yes);
    writer.literal(noopIs);
    writer.literal(noop[i] === 0 ? no : yes);
    writeResultError(writer, items, outcome, i);
    writer.byte(closeBrace);
  }
  writer.byte(closeBracket);
}
