/** What the binary answers of a pop have in common. Numbers are little-endian. */
import { BlockReader, type ByteWriter, blockCount, CompressedParts, isCompressed } from '../codec/mod.ts';
import { type BrokerIdentity, type DeliveredPiece, type DeliveredRun, idText, type PopOutcome } from '../core/mod.ts';
import type { Times } from './iso-time.ts';

/** Bytes of a message id. */
export const idBytes = 16;

const encoder = new TextEncoder();

export abstract class BinaryPopWriter {
  protected readonly writer: ByteWriter;
  protected readonly identity: BrokerIdentity;
  protected readonly times: Times;
  protected readonly reader = new BlockReader();
  readonly #parts = new CompressedParts();

  constructor(writer: ByteWriter, identity: BrokerIdentity, times: Times) {
    this.writer = writer;
    this.identity = identity;
    this.times = times;
  }

  /** Null unless the piece is a whole compressed block. The rest of a frame may be cancelled or erased, so no part is sent as one. */
  protected wholeFrameOf({ view, at, fromIndex, toIndex }: DeliveredPiece): CompressedParts | null {
    return isCompressed(view, at) && toIndex - fromIndex === blockCount(view, at) ? this.#parts.of(view, at) : null;
  }

  /** Writes a text, behind its length in `lengthBytes` bytes. */
  protected text(text: string, lengthBytes: 2 | 4): void {
    const bytes = encoder.encode(text);
    this.writer.number(bytes.length, lengthBytes);
    this.writer.raw(bytes);
  }

  /** Id of the lease; '' = the messages are not leased. */
  protected leaseId({ leaseStamp }: PopOutcome): string {
    return leaseStamp > 0 ? idText(this.identity, leaseStamp, 0, 0) : '';
  }

  /** Writes number and name of the partition. */
  protected partition({ pid, names, nameStart, nameEnd }: DeliveredRun): void {
    this.writer.number(pid, 8);
    this.writer.number(nameEnd - nameStart, 2);
    this.writer.copy(names, nameStart, nameEnd);
  }
}
