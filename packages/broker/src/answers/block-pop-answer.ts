/**
 * The binary answer of a pop (`binaryForms.popped`). Records are copied as they are stored, all of a block at once, so that a message costs
 * little more than its bytes.
 */
import { asciiBytes, block, hasLinks, originBytes, recordFlag } from '../codec/mod.ts';
import { type DeliveredPiece, type DeliveredRun, type PopOutcome, writeIdBytes } from '../core/mod.ts';
import { BinaryPopWriter, idBytes } from './binary-pop-writer.ts';

const magic = asciiBytes('LPB1');
const frameBit = 2 ** 31;
/** Parts of records that are not sent as they are stored. */
const unsent = recordFlag.encrypted | recordFlag.messageId;

export class BlockPopWriter extends BinaryPopWriter {
  #takesFrames = false;

  /**
   * Writes the whole answer. False: a message needs an answer that only JSON has; part of the answer may be written by
   * then.
   *
   * @param takesJobFacts the client reads `deadlines` and `logs`
   * @param takesFrames it reads compressed blocks
   */
  write(outcome: PopOutcome, tellsLease: boolean, takesJobFacts = false, takesFrames = false): boolean {
    this.#takesFrames = takesFrames;
    const { queue, group, runs, leaseUs, autopilot } = outcome;
    const writer = this.writer;
    const hasDeadlines = runs.some((run) => run.deadlinesUs !== undefined);
    const hasLogs = runs.some((run) => run.withLogs !== null);
    if ((hasDeadlines || hasLogs) && !takesJobFacts) return false;
    const others = {
      success: true,
      queue,
      leaseId: this.leaseId(outcome),
      consumerGroup: group,
      partitionsClaimed: runs.length,
      ...(tellsLease && leaseUs > 0 ? { leaseMs: Math.floor(leaseUs / 1000) } : {}),
      ...(tellsLease && outcome.isSuspect ? { suspect: true } : {}),
      ...(tellsLease && outcome.isRateLimited ? { rateLimited: true } : {}),
      ...(queue === '' ? { queues: runs.map((run) => run.queue) } : {}),
      ...(outcome.conflation ? { conflation: true } : {}),
      ...(outcome.conflationConflict ? { conflationConflict: true } : {}),
      ...(outcome.isFiltered ? { filtered: true } : {}),
      ...(autopilot === null ? {} : { autopilot }),
      ...(hasDeadlines && { deadlines: runs.map((run) => this.#deadlines(run)) }),
      ...(hasLogs && { logs: runs.map((run) => [...(run.withLogs ?? [])]) }),
    };
    writer.raw(magic);
    this.text(JSON.stringify(others), 4);
    writer.number(runs.length, 4);
    for (const run of runs) if (!this.#claim(run)) return false;
    return true;
  }

  #deadlines({ deadlinesUs }: DeliveredRun): number[][] {
    const pairs: number[][] = [];
    for (const [offset, us] of deadlinesUs ?? [])
      pairs.push([offset, Math.min(this.times.of(us), Number.MAX_SAFE_INTEGER)]);
    return pairs;
  }

  #claim(run: DeliveredRun): boolean {
    const { attempt, isRedriven, pieces } = run;
    if (run.movesUs !== undefined) return false;
    const writer = this.writer;
    this.partition(run);
    writer.number(attempt, 4);
    writer.byte(isRedriven ? 1 : 0);
    let blocks = 0;
    for (const { view, at, fromIndex, toIndex } of pieces) blocks += hasLinks(view, at) ? toIndex - fromIndex : 1;
    writer.number(blocks, 4);
    for (const piece of pieces)
      if (!(hasLinks(piece.view, piece.at) ? this.#links(piece) : this.#block(piece))) return false;
    return true;
  }

  /** The IDs of links do not count up, so each is sent as a block of its own. */
  #links({ bytes, view, at, fromIndex, toIndex }: DeliveredPiece): boolean {
    const writer = this.writer;
    const reader = this.reader.open(bytes, view, at);
    const createdAtUs = this.times.of(reader.stampUs);
    for (let index = fromIndex; index < toIndex; index++) {
      const { flags, idStart, messageIdStart, payloadStart, payloadEnd } = reader.select(index);
      if ((flags & recordFlag.encrypted) !== 0) return false;
      writer.number(reader.firstOffset + index, 8);
      writer.number(createdAtUs, 8);
      writer.copy(bytes, messageIdStart, messageIdStart + idBytes);
      writer.number(1, 4);
      writer.number(reader.sizeOf(index) - idBytes - originBytes, 4);
      writer.byte(flags & ~recordFlag.messageId);
      writer.copy(bytes, idStart - 2, messageIdStart);
      writer.copy(bytes, messageIdStart + idBytes, payloadStart - originBytes);
      writer.copy(bytes, payloadStart, payloadEnd);
    }
    return true;
  }

  #block(piece: DeliveredPiece): boolean {
    const writer = this.writer;
    const { fromIndex, toIndex } = piece;
    const { firstOffset, stampUs, pid, count } = this.reader.open(piece.bytes, piece.view, piece.at);
    writer.number(firstOffset + fromIndex, 8);
    writer.number(this.times.of(stampUs), 8);
    writer.ensure(idBytes);
    writeIdBytes(writer.bytes, writer.length, this.identity, stampUs, pid, fromIndex);
    writer.length += idBytes;
    const frame = this.#takesFrames ? this.wholeFrameOf(piece) : null;
    if (frame !== null) {
      writer.number(count + frameBit, 4);
      writer.number(frame.frameAt - frame.subjectAt, 2);
      writer.copy(piece.bytes, frame.subjectAt, frame.frameAt);
      writer.number(frame.contentBytes, 4);
      writer.number(frame.frameEnd - frame.frameAt, 4);
      writer.copy(piece.bytes, frame.frameAt, frame.frameEnd);
      return true;
    }
    writer.number(toIndex - fromIndex, 4);
    const { bytes, view, at } = this.reader;
    const table = at + block.tableAt;
    const data = table + count * block.rowBytes;
    const from = fromIndex === 0 ? 0 : view.getUint32(table + (fromIndex - 1) * block.rowBytes, true);
    let end = from;
    for (let index = fromIndex; index < toIndex; index++) {
      if ((bytes[data + end] & unsent) !== 0) return false;
      end = view.getUint32(table + index * block.rowBytes, true);
      writer.number(end - from, 4);
    }
    writer.copy(bytes, data + from, data + end);
    return true;
  }
}
