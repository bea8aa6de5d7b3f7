/**
 * The binary answer of a pop, for clients that ask for it with `frames=true`. It repeats nothing per message and escapes
 * nothing: with messages of 100 bytes it has two fifths of the JSON answer's bytes. Numbers are little-endian; a text is a
 * u16 length and so many bytes of UTF-8.
 *
 *   "QPF1" | u8 1 | u32 n, JSON object with the other members of the answer | queue | leaseId | consumerGroup | u32 claims
 *   claim:  u64 pid | partition | u64 first offset | u64 last offset | u32 delivery attempt | u32 blocks
 *   block:  u64 first offset | i64 creation time, µs | u32 records | u8 1 for a zstd frame, else 0 | u32 n, records
 *   record: u32 bytes that follow | u8 flags | 16 bytes message id | [16 bytes traceId, flag 1] | transactionId
 *           | [producerSub, flag 2] | payload
 */
import { asciiBytes, recordFlag } from '../codec/mod.ts';
import { type DeliveredPiece, type DeliveredRun, idTextLength, type PopOutcome, writeIdBytes } from '../core/mod.ts';
import { BinaryPopWriter, idBytes } from './binary-pop-writer.ts';
import { writeUuid } from './pop-answer.ts';

const magicAndVersion = asciiBytes('QPF1\x01');
const frameFlag = { trace: 1, producer: 2 } as const;
/** Parts of messages for which the form has no place. */
const unframed = recordFlag.encrypted | recordFlag.headers;

export class FramedPopWriter extends BinaryPopWriter {
  /**
   * Writes the whole answer. False: the form cannot show all of it, and the client has to get JSON; part of the answer may
   * be written by then.
   */
  write(outcome: PopOutcome, tellsLease: boolean): boolean {
    const { runs, leaseUs, autopilot } = outcome;
    if (outcome.conflation || outcome.conflationConflict || runs.some(({ isRedriven }) => isRedriven)) return false;
    const writer = this.writer;
    writer.raw(magicAndVersion);
    const others = {
      ...(tellsLease && leaseUs > 0 ? { leaseMs: Math.floor(leaseUs / 1000) } : {}),
      ...(outcome.isFiltered ? { filtered: true } : {}),
      ...(autopilot === null ? {} : { autopilot }),
    };
    this.text(JSON.stringify(others), 4);
    this.text(outcome.queue, 2);
    this.text(this.leaseId(outcome), 2);
    this.text(outcome.group, 2);
    writer.number(runs.length, 4);
    return runs.every((run) => this.#claim(run));
  }

  #claim(run: DeliveredRun): boolean {
    const { attempt, pieces } = run;
    if (run.withLogs !== null || run.deadlinesUs !== undefined || run.movesUs !== undefined) return false;
    const writer = this.writer;
    const reader = this.reader;
    const first = pieces[0];
    const last = pieces[pieces.length - 1];
    this.partition(run);
    writer.number(reader.open(first.bytes, first.view, first.at).firstOffset + first.fromIndex, 8);
    writer.number(reader.open(last.bytes, last.view, last.at).firstOffset + last.toIndex - 1, 8);
    writer.number(attempt, 4);
    writer.number(pieces.length, 4);
    return pieces.every((piece) => this.#block(piece));
  }

  #block(piece: DeliveredPiece): boolean {
    const { bytes, view, at, fromIndex, toIndex } = piece;
    const writer = this.writer;
    const reader = this.reader.open(bytes, view, at);
    writer.number(reader.firstOffset + fromIndex, 8);
    writer.number(this.times.of(reader.stampUs), 8);
    writer.number(toIndex - fromIndex, 4);
    const frame = this.wholeFrameOf(piece);
    if (frame?.isComplete) {
      writer.byte(1);
      writer.number(frame.frameEnd - frame.frameAt, 4);
      writer.copy(bytes, frame.frameAt, frame.frameEnd);
      return true;
    }
    writer.byte(0);
    const lengthAt = writer.length;
    writer.number(0, 4);
    for (let index = fromIndex; index < toIndex; index++) {
      if ((reader.select(index).flags & unframed) !== 0) return false;
      this.#record(index);
    }
    const end = writer.length;
    writer.length = lengthAt;
    writer.number(end - lengthAt - 4, 4);
    writer.length = end;
    return true;
  }

  #record(index: number): void {
    const writer = this.writer;
    const reader = this.reader;
    const { bytes, idStart, idEnd, traceStart, subjectStart, subjectEnd, payloadStart, payloadEnd } = reader;
    const ownIdBytes = idStart < 0 ? idTextLength : idEnd - idStart;
    const traceBytes = traceStart < 0 ? 0 : idBytes;
    const subjectBytes = subjectStart < 0 ? 0 : 2 + subjectEnd - subjectStart;
    writer.number(1 + idBytes + traceBytes + 2 + ownIdBytes + subjectBytes + payloadEnd - payloadStart, 4);
    writer.byte((traceStart < 0 ? 0 : frameFlag.trace) | (subjectStart < 0 ? 0 : frameFlag.producer));
    const messageIdAt = writer.length;
    this.#messageId(index);
    if (traceStart >= 0) writer.copy(bytes, traceStart, traceStart + idBytes);
    writer.number(ownIdBytes, 2);
    if (idStart >= 0) writer.copy(bytes, idStart, idEnd);
    else writeUuid(writer, writer.bytes, messageIdAt);
    if (subjectStart >= 0) {
      writer.number(subjectEnd - subjectStart, 2);
      writer.copy(bytes, subjectStart, subjectEnd);
    }
    writer.copy(bytes, payloadStart, payloadEnd);
  }

  /** Moved records have their message id stored; others get it from their place. */
  #messageId(index: number): void {
    const writer = this.writer;
    const { bytes, messageIdStart, stampUs, pid } = this.reader;
    if (messageIdStart >= 0) {
      writer.copy(bytes, messageIdStart, messageIdStart + idBytes);
      return;
    }
    writer.ensure(idBytes);
    writeIdBytes(writer.bytes, writer.length, this.identity, stampUs, pid, index);
    writer.length += idBytes;
  }
}
