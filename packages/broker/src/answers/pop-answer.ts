/**
 * The answer of a pop that delivers something.
 *
 * Fields that all messages of the answer or of a partition share are written once into a side buffer and copied into each
 * message. Payloads are copied as the client sent them.
 */

import { asciiBytes, BlockReader, ByteWriter, literal, recordFlag } from '../codec/mod.ts';
import {
  type BrokerIdentity,
  type DeliveredPiece,
  type DeliveredRun,
  idTextLength,
  type PopOutcome,
  writeUuidText,
} from '../core/mod.ts';
import type { Times } from './iso-time.ts';

type Decrypt = ((bytes: Uint8Array, start: number, end: number) => Uint8Array) | null;

/** The payload cannot be decrypted: the broker has no key, or the wrong one. */
export class Undecipherable extends Error {
  override readonly name = 'Undecipherable';
}

const successQueueIs = asciiBytes('{"success":true,"queue":');
const partitionIs = asciiBytes(',"partition":');
const partitionIdIs = asciiBytes(',"partitionId":"');
const quoteLeaseIdIs = asciiBytes('","leaseId":"');
const quoteGroupIs = asciiBytes('","consumerGroup":');
const messagesAre = asciiBytes(',"messages":[');
const noPartition = asciiBytes(',"partition":"","partitionId":"');
const partitionsClaimedIs = asciiBytes('],"partitionsClaimed":');
const leaseMsIs = asciiBytes(',"leaseMs":');
const suspectOn = asciiBytes(',"suspect":true');
const rateLimitedOn = asciiBytes(',"rateLimited":true');
const filteredOn = asciiBytes(',"filtered":true');
const conflationOn = asciiBytes(',"conflation":true');
const conflationConflict = asciiBytes(',"conflationConflict":true');
const autopilotPartitionsAre = asciiBytes(',"autopilot":{"partitions":');
const batchIs = asciiBytes(',"batch":');

const idIs = literal('{"id":"');
const quoteTransactionIdIs = literal('","transactionId":');
const traceIdIs = asciiBytes(',"traceId":"');
const noTraceId = literal(',"traceId":null,"data":');
const quoteDataIs = asciiBytes('","data":');
const headersAre = literal(',"headers":');
const producerSubIs = literal(',"producerSub":');
const noProducerSub = literal(',"producerSub":null');
const createdAtIs = literal(',"createdAt":"');
const quotePartitionIdIs = asciiBytes('","partitionId":"');
const quotePartitionIs = asciiBytes('","partition":');
const queueIs = asciiBytes(',"queue":');
const leaseIdIs = asciiBytes(',"leaseId":"');
const deliveryAttemptIs = asciiBytes(',"deliveryAttempt":');
const offsetIs = asciiBytes(',"offset":');
const redrivenOn = asciiBytes(',"redriven":true');

const hasLogOn = asciiBytes(',"hasLog":true');
const movedToIs = asciiBytes(',"movedTo":"');
const expiresAtIs = asciiBytes(',"expiresAt":"');
const comma = 44;
const quote = 34;
const closeBrace = 125;

/** Writes the UUID text of 16 stored bytes. */
export function writeUuid(writer: ByteWriter, bytes: Uint8Array, at: number): void {
  writer.ensure(idTextLength);
  writer.length = writeUuidText(writer.bytes, writer.length, bytes, at);
}

export class PopAnswerWriter {
  readonly #writer: ByteWriter;
  readonly #identity: BrokerIdentity;
  readonly #times: Times;
  readonly #decrypt: Decrypt;
  readonly #reader = new BlockReader();
  /** From `","partitionId` to the message's offset: the same for all messages of a run. */
  readonly #runTail = new ByteWriter(1024);
  /** From `,"leaseId` to the delivery number: the same for all messages of an answer. */
  readonly #answerTail = new ByteWriter(1024);

  /** @param decrypt turns payload bytes[start, end) of an encrypted record into its JSON text */
  constructor(writer: ByteWriter, identity: BrokerIdentity, times: Times, decrypt: Decrypt) {
    this.#writer = writer;
    this.#identity = identity;
    this.#times = times;
    this.#decrypt = decrypt;
  }

  /**
   * Writes the whole answer, also one without messages that reports a conflation. Throws Undecipherable for a payload that
   * cannot be decrypted; part of the answer is then already written.
   */
  write(outcome: PopOutcome, tellsLease: boolean): void {
    const writer = this.#writer;
    const { runs } = outcome;
    writer.raw(successQueueIs);
    writer.jsonText(outcome.queue);
    if (runs.length === 0) {
      writer.raw(noPartition);
    } else {
      writer.raw(partitionIs);
      writer.jsonBytes(runs[0].names, runs[0].nameStart, runs[0].nameEnd);
      writer.raw(partitionIdIs);
      writer.integer(runs[0].pid);
    }
    writer.raw(quoteLeaseIdIs);
    this.#leaseId(writer, outcome.leaseStamp);
    writer.raw(quoteGroupIs);
    writer.jsonText(outcome.group);
    writer.raw(messagesAre);
    const tail = this.#answerTail;
    tail.reset();
    tail.raw(leaseIdIs);
    this.#leaseId(tail, outcome.leaseStamp);
    tail.raw(quoteGroupIs);
    tail.jsonText(outcome.group);
    tail.raw(deliveryAttemptIs);
    const firstMessageAt = writer.length;
    for (const run of runs) this.#run(run, firstMessageAt, outcome.queue === '');
    writer.raw(partitionsClaimedIs);
    writer.integer(runs.length);
    if (tellsLease && outcome.leaseUs > 0) {
      writer.raw(leaseMsIs);
      writer.integer(Math.floor(outcome.leaseUs / 1000));
    }
    if (tellsLease && outcome.isSuspect) writer.raw(suspectOn);
    if (tellsLease && outcome.isRateLimited) writer.raw(rateLimitedOn);
    if (outcome.isFiltered) writer.raw(filteredOn);
    if (outcome.conflation) writer.raw(conflationOn);
    if (outcome.conflationConflict) writer.raw(conflationConflict);
    if (outcome.autopilot !== null) {
      writer.raw(autopilotPartitionsAre);
      writer.integer(outcome.autopilot.partitions);
      writer.raw(batchIs);
      writer.integer(outcome.autopilot.batch);
      writer.byte(closeBrace);
    }
    writer.byte(closeBrace);
  }

  #leaseId(writer: ByteWriter, leaseStamp: number): void {
    if (leaseStamp > 0) writer.id(this.#identity, leaseStamp, 0, 0);
  }

  #run(run: DeliveredRun, firstMessageAt: number, namesQueue: boolean): void {
    const tail = this.#runTail;
    tail.reset();
    tail.raw(quotePartitionIdIs);
    tail.integer(run.pid);
    tail.raw(quotePartitionIs);
    tail.jsonBytes(run.names, run.nameStart, run.nameEnd);
    if (namesQueue) {
      tail.raw(queueIs);
      tail.jsonText(run.queue);
    }
    tail.copy(this.#answerTail.bytes, 0, this.#answerTail.length);
    tail.integer(run.attempt);
    tail.raw(offsetIs);
    for (const piece of run.pieces) this.#piece(piece, run, firstMessageAt);
  }

  #piece(piece: DeliveredPiece, run: DeliveredRun, firstMessageAt: number): void {
    const { isRedriven, withLogs, deadlinesUs, movesUs } = run;
    const writer = this.#writer;
    const reader = this.#reader.open(piece.bytes, piece.view, piece.at);
    const runTail = this.#runTail.bytes.subarray(0, this.#runTail.length);
    const createdAtUs = this.#times.of(reader.stampUs);
    for (let i = piece.fromIndex; i < piece.toIndex; i++) {
      reader.select(i);
      if (writer.length > firstMessageAt) writer.byte(comma);
      writer.literal(idIs);
      this.#messageId(i);
      writer.literal(quoteTransactionIdIs);
      if (reader.idStart >= 0) {
        writer.jsonBytes(reader.bytes, reader.idStart, reader.idEnd);
      } else {
        writer.byte(quote);
        this.#messageId(i);
        writer.byte(quote);
      }
      if (reader.traceStart < 0) {
        writer.literal(noTraceId);
      } else {
        writer.raw(traceIdIs);
        writeUuid(writer, reader.bytes, reader.traceStart);
        writer.raw(quoteDataIs);
      }
      if ((reader.flags & recordFlag.encrypted) === 0) {
        writer.copy(reader.bytes, reader.payloadStart, reader.payloadEnd);
      } else {
        writer.raw(this.#decrypted());
      }
      if (reader.subjectStart < 0) {
        writer.literal(noProducerSub);
      } else {
        writer.literal(producerSubIs);
        writer.jsonBytes(reader.bytes, reader.subjectStart, reader.subjectEnd);
      }
      if (reader.headersStart >= 0) {
        writer.literal(headersAre);
        writer.copy(reader.bytes, reader.headersStart, reader.headersEnd);
      }
      writer.literal(createdAtIs);
      writer.timestamp(createdAtUs);
      writer.raw(runTail);
      writer.integer(reader.firstOffset + i);
      if (isRedriven) writer.raw(redrivenOn);
      if (withLogs?.has(reader.firstOffset + i)) writer.raw(hasLogOn);
      this.#time(expiresAtIs, deadlinesUs?.get(reader.firstOffset + i));
      this.#time(movedToIs, movesUs?.get(reader.firstOffset + i));
      writer.byte(closeBrace);
    }
  }

  #time(fieldIs: Uint8Array, stampUs: number | undefined): void {
    if (stampUs === undefined) return;
    this.#writer.raw(fieldIs);
    // A header can name a year with more than four digits.
    this.#writer.timestamp(Math.min(this.#times.of(stampUs), Number.MAX_SAFE_INTEGER));
    this.#writer.byte(quote);
  }

  #decrypted(): Uint8Array {
    const { bytes, payloadStart, payloadEnd } = this.#reader;
    if (this.#decrypt === null) throw new Undecipherable('the payload is encrypted, and the broker has no key');
    try {
      return this.#decrypt(bytes, payloadStart, payloadEnd);
    } catch (error) {
      throw new Undecipherable("the payload is encrypted with a different key than the broker's", { cause: error });
    }
  }

  /** Writes the selected record's message id. Moved records have theirs stored; others get it from their place. */
  #messageId(index: number): void {
    const reader = this.#reader;
    if (reader.messageIdStart >= 0) writeUuid(this.#writer, reader.bytes, reader.messageIdStart);
    else this.#writer.id(this.#identity, reader.stampUs, reader.pid, index);
  }
}
