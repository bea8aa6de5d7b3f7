/**
 * Reads by offset: POST /api/v1/fetch, /api/v1/fetch/offsets and /api/v1/partitions/changed.
 *
 * Answers of the first and the last route may be large. Each has its own writer, is written while the records are read,
 * and counts as memory held for clients from its first byte on.
 */

import type { EntryError } from '@lanemq/protocol';
import { type BlockReader, ByteWriter } from '../../codec/mod.ts';
import type { Refusal } from '../../core/mod.ts';
import type { Call } from '../../http/call.ts';
import { endpoint } from '../../http/endpoint.ts';
import { pieceBytes, pieceCapacity } from '../../http/exchange/answer-pieces.ts';
import { BadBody } from '../../http/exchange/bad-input.ts';
import { tolerating } from '../../http/exchange/body-schema.ts';
import { parseBody } from '../../http/exchange/json-exchange.ts';
import { writtenAnswer } from '../../http/exchange/read-route.ts';
import { parseJson, SmallBodyExchange } from '../../http/exchange/small-body.ts';
import { tooManyWaits } from '../../http/exchange/wait-memory.ts';
import {
  closeChangedEntry,
  closeFetchedEntry,
  openChanged,
  openChangedEntry,
  openFetch,
  openFetchedEntry,
  writeChangedPartition,
  writeFailedChange,
  writeFetchedRecord,
  writeFoundOffsets,
} from './fetch-json.ts';
import { changedBody, fetchBody, offsetsBody } from './http-body.ts';
import * as operations from './operations.ts';
import type {
  ChangedEntry,
  ChangedPartition,
  ChangedReply,
  FetchRequest,
  MergedFetchReply,
  PartitionBounds,
} from './views.ts';

const comma = 44;

/** First capacity of an answer's writer; most answers are small. */
const answerBytesAtFirst = 4096;

/** A read whose answer is written piece by piece. */
abstract class ReadExchange<Request> extends SmallBodyExchange {
  protected writer = new ByteWriter(answerBytesAtFirst);
  /** Full pieces of the answer, which precede the writer's bytes. */
  #pieces: Uint8Array[] = [];
  #piecesBytes = 0;
  #held = 0;
  #cancel: (() => void) | null = null;

  protected abstract read(body: unknown): Request;
  /** Passes the request to the engine. The returned function cancels it. */
  protected abstract ask(request: Request): (() => void) | null;

  get bytes(): number {
    return this.#piecesBytes + this.writer.length;
  }

  protected received(body: Uint8Array): void {
    let request: Request;
    try {
      [request, this.warnings] = tolerating(() => this.read(parseJson(body)));
    } catch (error) {
      if (!(error instanceof BadBody)) throw error;
      this.fail('bad_request', error.message);
      return;
    }
    if (!this.authorize(request)) return;
    const cancel = this.ask(request);
    if (this.answered) return;
    this.#cancel = cancel;
    this.cancelWith(() => this.#gone());
  }

  /** Drops what was written and starts the answer. Refuses when there is no memory for an answer. */
  protected beginAnswer(): Refusal | null {
    this.#forget();
    const refusal = this.refuseWithoutRoom();
    if (refusal === null && this.list === null && !this.answered) this.services.supervisor.handedOver(this);
    return refusal;
  }

  refuseWithoutRoom(): Refusal | null {
    return this.services.supervisor.hasRoomForAnswer() ? null : noRoom;
  }

  /** Counts the written bytes as memory held for the client. */
  protected hold(): void {
    const { supervisor } = this.services;
    supervisor.memory.add(this.bytes - this.#held);
    this.#held = this.bytes;
  }

  /** Starts the next piece when the current one is full. Called between two rows. */
  protected endPiece(): void {
    const { writer } = this;
    if (writer.length < pieceBytes) return;
    this.#piecesBytes += writer.length;
    this.#pieces.push(writer.bytes.subarray(0, writer.length));
    this.writer = new ByteWriter(pieceCapacity, this.services.pieces.take());
  }

  send(failure: Refusal | null): void {
    this.#cancel = null;
    const { writer } = this;
    const pieces = this.#pieces;
    const isWanted = failure === null && !this.answered;
    if (isWanted && pieces.length > 0) pieces.push(writer.bytes.subarray(0, writer.length));
    const whole = isWanted && pieces.length === 0 ? writer.take() : null;
    this.#drop();
    if (failure !== null) this.refuse(failure);
    else if (whole !== null) this.answerJson(200, whole);
    else if (isWanted) this.answerJsonPieces(200, pieces);
  }

  override overdue(): void {
    super.overdue();
    this.#gone();
  }

  #gone(): void {
    const cancel = this.#cancel;
    if (cancel === null) return;
    this.#cancel = null;
    this.answered = true;
    this.services.supervisor.done(this);
    cancel();
    this.#drop();
  }

  #drop(): void {
    this.#forget();
    this.writer = noWriter;
  }

  #forget(): void {
    this.writer.reset();
    this.#pieces = [];
    this.#piecesBytes = 0;
    this.hold();
  }
}

/** Replaces a writer that is not needed any more. */
const noWriter = new ByteWriter(0);

const noRoom: Refusal = {
  ok: false,
  code: 'retry',
  message: 'too many response bytes that clients have not read yet',
  retryAfterSeconds: 1,
};

/** POST /api/v1/fetch */
export function fetchRecords(call: Call): void {
  new FetchExchange(call).start();
}
fetchRecords.body = fetchBody;

class FetchExchange extends ReadExchange<FetchRequest> implements MergedFetchReply {
  protected readonly bodyName = 'bad fetch body';
  #request: FetchRequest | null = null;
  #hasRecords = false;
  /** There is no memory for its wait, and it has found no record so far. */
  #isWaitRefused = false;

  protected read(body: unknown): FetchRequest {
    const { entries, maxWaitMs, minBytes, maxBytes } = parseBody(fetchBody, body);
    return { entries, maxWaitMs, minBytes, maxBytes: Math.max(maxBytes ?? Number.POSITIVE_INFINITY, 1) };
  }

  protected ask(sent: FetchRequest): (() => void) | null {
    const { supervisor, waitMemory } = this.services;
    this.#isWaitRefused = sent.maxWaitMs > 0 && waitMemory.hasTooManyConnections;
    const request = this.#isWaitRefused ? { ...sent, maxWaitMs: 0 } : sent;
    this.#request = request;
    if (request.maxWaitMs > 0 && !this.admitWait(true)) return null;
    // A fetch that waits for records keeps its own deadline until it reads.
    if (request.maxWaitMs === 0) supervisor.handedOver(this);
    return this.invoke(operations.fetchRecords, request, this) ?? null;
  }

  begin(): Refusal | null {
    const refusal = this.beginAnswer();
    openFetch(this.writer, this.#request?.entries.length === 0);
    return refusal;
  }

  openEntry(index: number): void {
    const { queue, partition } = this.#entry(index);
    openFetchedEntry(this.writer, index, queue, partition);
    this.#hasRecords = false;
  }

  record(block: BlockReader, index: number, bytes: Uint8Array, start: number, end: number, dueUs: number): void {
    const { writer } = this;
    const { anyIdentity, times } = this.services;
    if (this.#hasRecords) writer.byte(comma);
    this.#hasRecords = true;
    this.#isWaitRefused = false;
    writeFetchedRecord(writer, anyIdentity, times, block, index, bytes, start, end, dueUs);
    this.endPiece();
  }

  recordsAsText(text: Uint8Array): void {
    if (text.length > 0) this.#isWaitRefused = false;
    this.writer.raw(text);
    this.endPiece();
  }

  closeEntry(index: number, bounds: PartitionBounds): void {
    closeFetchedEntry(this.writer, bounds, index === (this.#request?.entries.length ?? 0) - 1);
    this.hold();
  }

  override send(failure: Refusal | null): void {
    super.send(failure ?? (this.#isWaitRefused ? tooManyWaits : null));
  }

  hasRoom(): boolean {
    // Called for every record; the supervisor is asked only after every `roomStepBytes`.
    if (this.bytes - this.#roomSeenAt < roomStepBytes && this.bytes >= this.#roomSeenAt) return true;
    this.#roomSeenAt = this.bytes;
    this.hold();
    return this.services.supervisor.hasRoomForAnswer();
  }

  #roomSeenAt = 0;

  #entry(index: number) {
    return (this.#request as FetchRequest).entries[index];
  }
}

/** Answer bytes after which a fetch checks again whether there is memory for more. */
const roomStepBytes = 64 * 1024;

/** POST /api/v1/fetch/offsets */
export const fetchOffsets = endpoint({
  body: { name: 'bad fetch body', schema: offsetsBody },
  input: ({ body, times }) =>
    body.entries.map(({ timestamp, ...entry }) => ({ ...entry, stampUs: times.stampFrom(timestamp) })),
  operation: operations.fetchOffsets,
  respond: (found, entries, { exchange, times }) =>
    writtenAnswer(exchange, (writer) => writeFoundOffsets(writer, entries, found, times)),
});

/** POST /api/v1/partitions/changed */
export function changedPartitions(call: Call): void {
  new ChangedExchange(call).start();
}
changedPartitions.body = changedBody;

class ChangedExchange extends ReadExchange<readonly ChangedEntry[]> implements ChangedReply {
  protected readonly bodyName = 'bad changed body';
  #entries: readonly ChangedEntry[] = [];
  #entriesWritten = 0;
  #hasRows = false;

  protected read(body: unknown): readonly ChangedEntry[] {
    const { entries } = parseBody(changedBody, body);
    const sinceUs = Number.NEGATIVE_INFINITY;
    return entries.map(({ queue, limit, since, after }) => ({ queue, limit, sinceUs, ...since, ...after }));
  }

  protected ask(entries: readonly ChangedEntry[]): (() => void) | null {
    this.#entries = entries;
    const refusal = this.beginAnswer();
    if (refusal === null) return this.invoke(operations.changed, entries, this) ?? null;
    this.refuse(refusal);
    return null;
  }

  begin(safeTimeUs: number, safeEach?: readonly number[]): void {
    openChanged(this.writer, safeTimeUs, safeEach, this.#entries.length === 0);
  }

  openEntry(index: number, isReset: boolean): void {
    openChangedEntry(this.writer, index, this.#entries[index].queue, isReset);
    this.#hasRows = false;
  }

  partition(row: ChangedPartition): void {
    const { writer } = this;
    if (this.#hasRows) writer.byte(comma);
    this.#hasRows = true;
    writeChangedPartition(writer, this.services.anyIdentity, row);
    this.endPiece();
  }

  closeEntry(next: number | readonly number[]): void {
    closeChangedEntry(this.writer, next, this.#isLastEntry());
    this.hold();
  }

  failEntry(index: number, error: EntryError, isReset: boolean): void {
    writeFailedChange(this.writer, index, this.#entries[index].queue, error, isReset, this.#isLastEntry());
    this.hold();
  }

  /** Must be called exactly once per entry, at its end. */
  #isLastEntry(): boolean {
    this.#entriesWritten++;
    return this.#entriesWritten === this.#entries.length;
  }
}
