/**
 * Entries on their way through frames. Small ones travel together, as they lie in the memory of the log; one that is longer than a frame
 * travels in parts, in consecutive frames.
 */
import { entryHeader, readU64 } from '../codec/format.ts';
import type { LogAddress } from '../platform/ports/mod.ts';
import { type Frame, frameBodyBytesMax, frameKind, partHeaderBytes } from './frame.ts';

const pieceBytesMax = frameBodyBytesMax - partHeaderBytes;

/** The body of a frame, and how far the log was sent with it. */
export interface EntryPiece {
  readonly kind: typeof frameKind.entries | typeof frameKind.part;
  readonly body: Uint8Array;
  /** The last entry that is complete with this frame; null = none. */
  readonly last: { readonly sequence: number; readonly stampUs: number; readonly end: LogAddress } | null;
}

/** Cuts sealed entries into the bodies of frames. */
export class EntryCutter {
  /** Address of the first entry that was not sent completely. */
  next: LogAddress;
  /** Bytes of that entry that were sent. */
  #sent = 0;

  constructor(next: LogAddress) {
    this.next = next;
  }

  /** True when no entry was sent in part. */
  get isBetweenEntries(): boolean {
    return this.#sent === 0;
  }

  /** Goes back to the beginning of an entry. */
  restart(next: LogAddress): void {
    this.next = next;
    this.#sent = 0;
  }

  /** The next piece of `run`: sealed entries from the address `next` on. */
  cut(run: Uint8Array): EntryPiece {
    const view = new DataView(run.buffer, run.byteOffset, run.length);
    const first = view.getUint32(entryHeader.lengthAt, true);
    if (first > frameBodyBytesMax) return this.#part(run, view, first);
    let length = first;
    let last = 0;
    while (length < run.length) {
      const entry = view.getUint32(length + entryHeader.lengthAt, true);
      if (length + entry > frameBodyBytesMax) break;
      last = length;
      length += entry;
    }
    this.next += length;
    return { kind: frameKind.entries, body: run.subarray(0, length), last: this.#facts(view, last) };
  }

  #part(run: Uint8Array, view: DataView, length: number): EntryPiece {
    const piece = run.subarray(this.#sent, Math.min(length, this.#sent + pieceBytesMax));
    const body = new Uint8Array(partHeaderBytes + piece.length);
    const header = new DataView(body.buffer);
    header.setUint32(0, length, true);
    header.setUint32(4, this.#sent, true);
    body.set(piece, partHeaderBytes);
    this.#sent += piece.length;
    if (this.#sent < length) return { kind: frameKind.part, body, last: null };
    this.#sent = 0;
    this.next += length;
    return { kind: frameKind.part, body, last: this.#facts(view, 0) };
  }

  /** Facts of the entry at `at`, behind which `next` lies. */
  #facts(view: DataView, at: number): EntryPiece['last'] {
    return { sequence: sequenceAt(view, at), stampUs: readU64(view, at + entryHeader.stampAt), end: this.next };
  }
}

/** The sequence of an entry; the version stands in its eighth byte. */
function sequenceAt(view: DataView, at: number): number {
  const high = view.getUint32(at + entryHeader.sequenceAt + 4, true) & 0xffffff;
  return high * 2 ** 32 + view.getUint32(at + entryHeader.sequenceAt, true);
}

/** An entry as it came; valid until the next frame. */
export interface SentEntry {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  readonly at: number;
  readonly length: number;
  readonly sequence: number;
}

/** Takes whole entries out of frames. */
export class EntryJoiner {
  #entry: Uint8Array | null = null;
  #joined = 0;

  /** True when no entry has arrived in part. */
  get isBetweenEntries(): boolean {
    return this.#entry === null;
  }

  /** Drops an entry of which the rest will not come: another owner begins. */
  drop(): void {
    this.#entry = null;
  }

  /** Visits the entries that are complete with a frame of the kind `entries` or `part`. */
  take({ kind, body }: Frame, visit: (entry: SentEntry) => void): void {
    if (kind === frameKind.part) {
      const entry = this.#join(body);
      if (entry !== null) visitEntries(entry, visit);
    } else visitEntries(body, visit);
  }

  /** Adds a piece; returns the entry when it is complete. */
  #join(body: Uint8Array): Uint8Array | null {
    const header = new DataView(body.buffer, body.byteOffset, partHeaderBytes);
    const from = header.getUint32(4, true);
    if (from === 0) {
      this.#entry = new Uint8Array(header.getUint32(0, true));
      this.#joined = 0;
    }
    const entry = this.#entry;
    if (entry === null || from !== this.#joined)
      throw new Error(`a piece of an entry begins at ${from}, not at ${this.#joined}`);
    entry.set(body.subarray(partHeaderBytes), from);
    this.#joined += body.length - partHeaderBytes;
    if (this.#joined < entry.length) return null;
    this.#entry = null;
    return entry;
  }
}

function visitEntries(bytes: Uint8Array, visit: (entry: SentEntry) => void): void {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  for (let at = 0; at < bytes.length;) {
    const length = view.getUint32(at + entryHeader.lengthAt, true);
    if (length < entryHeader.bytes || length > bytes.length - at)
      throw new Error(`a frame holds an entry of ${length} bytes`);
    visit({ bytes, view, at, length, sequence: sequenceAt(view, at) });
    at += length;
  }
}
