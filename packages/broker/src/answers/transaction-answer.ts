/** The answer of a transaction: one list of results, or the reason why nothing was done. */

import { limits, type RollbackReason, type TransactionRolledBack } from '@lanemq/protocol';
import { asciiBytes, type ByteWriter, type TransactionItems } from '../codec/mod.ts';
import {
  ackError,
  type BrokerIdentity,
  type Committed,
  idText,
  itemStatus,
  type PushItems,
  type PushOutcome,
  pushSlice,
  type RolledBack,
  transactionIdIndex,
} from '../core/mod.ts';
import { errorTexts, firstResultError, writeResultError } from './ack-answer.ts';
import type { Times } from './iso-time.ts';
import { kvLostText, kvResultText } from './kv-json.ts';
import { conflictText, placeOf, writePosition, writePushedId } from './push-answer.ts';
import { timerResultJson } from './timer-json.ts';

const transactionIdIs = asciiBytes('{"transactionId":"');
const quoteSuccess = asciiBytes('","success":true');
const resultsAre = asciiBytes(',"results":[');
const pushedIs = asciiBytes(',"pushed":');
const duplicateIs = asciiBytes(',"duplicate":');
const ackedIs = asciiBytes(',"acked":');
const indexIs = asciiBytes('{"index":');
const ackOf = asciiBytes(',"type":"ack","success":true,"transactionId":');
const dlqIs = asciiBytes(',"error":null,"dlq":');
const leaseReleasedIs = asciiBytes(',"leaseReleased":');
const pushOf = asciiBytes(',"type":"push","success":true,"transactionId":');
const linkOf = asciiBytes(',"type":"link","success":true,"transactionId":');
const messageIdIs = asciiBytes(',"messageId":"');
const queueNameIs = asciiBytes('","queueName":');
const offsetIs = asciiBytes(',"offset":');
const isDuplicate = asciiBytes(',"duplicate":true');
const no = asciiBytes('false');
const yes = asciiBytes('true');
const end = asciiBytes(']}');
const quote = 34;
const comma = 44;
const closeBrace = 125;

/**
 * Writes the answer of a transaction that was done. `stampUs` makes its id; no two have the same. `countsOnly`: acks and
 * pushed items are counted, and have no results.
 */
export function writeCommitted(
  writer: ByteWriter,
  identity: BrokerIdentity,
  times: Times,
  stampUs: number,
  items: TransactionItems,
  committed: Committed,
  countsOnly = false,
  asQueen = false,
): void {
  const { request, order } = items;
  const { kv, timers } = committed;
  writer.raw(transactionIdIs);
  writer.id(identity, stampUs, 0, transactionIdIndex);
  writer.raw(quoteSuccess);
  if (committed.push !== null && committed.push.count > 0)
    writePosition(writer, committed.push, newestItem(committed.push));
  if (countsOnly) writeCounts(writer, items, committed);
  writer.raw(resultsAre);
  let isFirst = countsOnly || order.length === 0;
  if (!countsOnly) writeMessageResults(writer, identity, items, committed);
  const next = (): void => {
    if (!isFirst) writer.byte(comma);
    isFirst = false;
  };
  for (const [opIndex, result] of kv.entries()) {
    next();
    const place = `"index":${order.length + opIndex},"opIndex":${opIndex},"type":"kv"`;
    writer.text(kvResultText(result, place, times, false));
  }
  for (const [opIndex, outcome] of timers.entries()) {
    next();
    const index = order.length + kv.length + opIndex;
    writer.text(JSON.stringify({ index, type: 'timer', opIndex, ...timerResultJson(outcome, times, asQueen) }));
  }
  for (let opIndex = 0; opIndex < request.positions.length; opIndex++) {
    next();
    const index = order.length + kv.length + timers.length + opIndex;
    writer.text(JSON.stringify({ index, type: 'position', opIndex, success: true }));
  }
  writer.raw(end);
}

/** A duplicate has the stamp of its original. */
function newestItem({ count, stamps }: PushOutcome): number {
  let newest = 0;
  for (let item = 1; item < count; item++) if (stamps[item] > stamps[newest]) newest = item;
  return newest;
}

function writeCounts(writer: ByteWriter, { request }: TransactionItems, { acks, push }: Committed): void {
  let duplicates = 0;
  let acked = 0;
  for (let item = 0; push !== null && item < push.count; item++) {
    if (push.statuses[item] === itemStatus.duplicate) duplicates++;
  }
  for (const { count } of acks) acked += count;
  writer.raw(pushedIs);
  writer.integer((push?.count ?? 0) - duplicates);
  writer.raw(duplicateIs);
  writer.integer(duplicates);
  writer.raw(ackedIs);
  writer.integer(acked);
  const resultError = acks.map((outcome, call) => firstResultError(request.acks[call].items, outcome)).find(Boolean);
  if (resultError) writer.text(`,"resultError":${JSON.stringify(resultError)}`);
}

/** Writes the results of the acks and pushed items, in the order in which they were sent. */
function writeMessageResults(
  writer: ByteWriter,
  identity: BrokerIdentity,
  { request, order }: TransactionItems,
  { acks, push }: Committed,
): void {
  const nextAck = new Int32Array(request.acks.length);
  let nextPushed = 0;
  let nextLink = 0;
  for (let index = 0; index < order.length; index++) {
    if (index > 0) writer.byte(comma);
    writer.raw(indexIs);
    writer.integer(index);
    const call = order[index];
    if (call >= 0) {
      const item = nextAck[call]++;
      const { bytes, ends } = request.acks[call].items;
      writer.raw(ackOf);
      writer.jsonBytes(bytes, ends[item], ends[item + 1]);
      writer.raw(dlqIs);
      writer.raw(acks[call].deadLettered[item] === 0 ? no : yes);
      writer.raw(leaseReleasedIs);
      writer.raw(acks[call].leaseReleased[item] === 0 ? no : yes);
      writeResultError(writer, request.acks[call].items, acks[call], item);
    } else if (request.push !== null && push !== null) {
      const item = nextPushed++;
      const { bytes, slices } = request.push;
      const { offsets, statuses } = push;
      const row = item * pushSlice.stride;
      const link = request.links?.[nextLink]?.item === item ? request.links[nextLink++] : null;
      writer.raw(link === null ? pushOf : linkOf);
      const idStart = slices[row + pushSlice.idStart];
      if (link !== null) writer.jsonText(link.transactionId);
      else if (idStart >= 0) writer.jsonBytes(bytes, idStart, slices[row + pushSlice.idEnd]);
      else {
        writer.byte(quote);
        writePushedId(writer, identity, push, item);
        writer.byte(quote);
      }
      writer.raw(messageIdIs);
      writePushedId(writer, identity, push, item);
      writer.raw(queueNameIs);
      writer.jsonBytes(bytes, slices[row + pushSlice.queueStart], slices[row + pushSlice.queueEnd]);
      writer.raw(offsetIs);
      writer.integer(offsets[item]);
      if (statuses[item] === itemStatus.duplicate) writer.raw(isDuplicate);
    }
    writer.byte(closeBrace);
  }
}

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
const nothingDone = 'the transaction rolled back';

/** The answer of a transaction of which nothing was done, because of one item: the text of a {@link TransactionRolledBack}. */
export function rolledBackText(
  identity: BrokerIdentity,
  stampUs: number,
  items: TransactionItems,
  outcome: RolledBack,
): string {
  if (outcome.reason === 'kv_precondition') {
    const { item, lost } = outcome;
    // Clients log this text, and a key may hold personal data.
    const error = `QTXN the required ${lost.op} in kv[${item}] did not apply: ${lost.reason}; ${nothingDone}`;
    const { reason: _, ...facts } = refusedTransactionJson(identity, stampUs, 'kv_precondition', error);
    const lostText = kvLostText({ item: items.order.length + item, lost });
    return `${JSON.stringify(facts).slice(0, -1)},${lostText.slice(1)}`;
  }
  const answer = rejectedJson(identity, stampUs, items, outcome);
  return JSON.stringify({
    ...answer,
    ...(outcome.wasDone && { alreadyDone: true }),
    ...(outcome.wasPushed && { alreadyPushed: true }),
  });
}

function rejectedJson(
  identity: BrokerIdentity,
  stampUs: number,
  items: TransactionItems,
  outcome: Exclude<RolledBack, { readonly reason: 'kv_precondition' }>,
): TransactionRolledBack {
  const { request, order } = items;
  const { item } = outcome;
  const pushed = request.push as PushItems;
  switch (outcome.reason) {
    case 'lost_lease': {
      const error = `QTXN required lease ${item} is invalid or expired; ${nothingDone}`;
      return refusedTransactionJson(identity, stampUs, 'rejected_ack', error);
    }
    case 'rejected_ack': {
      const { bytes, ends } = request.acks[outcome.call].items;
      const id = decoder.decode(bytes.subarray(ends[item], ends[item + 1]));
      const reason = outcome.error === ackError.notAPartitionId ? 'bad_request' : 'rejected_ack';
      const error = `QTXN the acknowledgment of ${id} was rejected: ${errorTexts[outcome.error]}; ${nothingDone}`;
      return refusedTransactionJson(identity, stampUs, reason, error, indexOf(order, outcome.call, item));
    }
    case 'queue_not_found': {
      const error = `positions[${item}] names the queue ${request.positions[item].queue}, which does not exist; ${nothingDone}`;
      const index = order.length + request.kv.length + request.timers.length + item;
      return refusedTransactionJson(identity, stampUs, 'queue_not_found', error, index);
    }
    case 'metadata_too_large': {
      const error = `positions[${item}] has too much metadata: it may have ${limits.positionMetadataBytesMax} bytes; ${nothingDone}`;
      const index = order.length + request.kv.length + request.timers.length + item;
      return refusedTransactionJson(identity, stampUs, 'too_large', error, index);
    }
    case 'duplicate': {
      const error = `QDUP a pushed message to ${placeOf(pushed, item)} is a duplicate (original offset ${outcome.offset}); ${nothingDone}`;
      return refusedTransactionJson(identity, stampUs, 'duplicate', error, indexOf(order, -1, item));
    }
    case 'offset_conflict': {
      const error = `${conflictText(pushed, item, outcome.offset)}; ${nothingDone}`;
      const refused = refusedTransactionJson(identity, stampUs, outcome.reason, error, indexOf(order, -1, item));
      return { ...refused, nextOffset: outcome.offset };
    }
    case 'source_gone':
    case 'source_mismatch': {
      const fault = outcome.reason === 'source_gone' ? 'does not exist' : 'has another transactionId';
      const error = `the source message of a link to ${placeOf(pushed, item)} ${fault}; ${nothingDone}`;
      return refusedTransactionJson(identity, stampUs, outcome.reason, error, indexOf(order, -1, item));
    }
    case 'too_large': {
      const error = `the messages to ${placeOf(pushed, item)} exceed the maximum append size; ${nothingDone}`;
      return refusedTransactionJson(identity, stampUs, 'too_large', error, indexOf(order, -1, item));
    }
  }
}

/** The answer of a transaction of which nothing was done. */
export function refusedTransactionJson(
  identity: BrokerIdentity,
  stampUs: number,
  reason: RollbackReason,
  error: string,
  failedIndex?: number,
): TransactionRolledBack {
  const transactionId = idText(identity, stampUs, 0, transactionIdIndex);
  const place = failedIndex === undefined ? {} : { failedIndex };
  return { transactionId, success: false, reason, error, ...place, results: [] };
}

/** Position among all results of the item with this number in its source; see `TransactionItems.order`. */
function indexOf(order: Int16Array, source: number, item: number): number {
  let index = order.indexOf(source);
  for (let passed = 0; passed < item; passed++) index = order.indexOf(source, index + 1);
  return index;
}
