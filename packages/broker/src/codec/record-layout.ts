/**
 * Storage of a table of record kinds: as JSON, unless a layout is given. All records begin with the same header, see
 * format.ts.
 */
import type { JsonKind } from '../core/mod.ts';
import { block, recordHeaderBytes, recordType, writeU64 } from './format.ts';
import type { Hasher } from './hasher.ts';
import { utf8BytesMax, writeUtf8 } from './utf8.ts';

/** The part of a log draft that writers need; see platform/ports/log.ts. */
export interface RecordSpace {
  bytes: Uint8Array;
  view: DataView;
  position: number;
  require(length: number): void;
}

/** The place for a record, and the hasher for its checksums. */
export interface RecordOutput {
  readonly space: RecordSpace;
  readonly hasher: Hasher;
}

/** Appends a record. The facts are the arguments of the journal's method. */
export type WriteRecord<Method> = Method extends (...facts: infer Facts) => void
  ? (output: RecordOutput, ...facts: Facts) => void
  : never;

/** Passes the record `bytes[at, at + length)` to its handler, if there is one. */
export type ReadRecord<Handlers> = (
  bytes: Uint8Array,
  view: DataView,
  at: number,
  length: number,
  handlers: Handlers,
) => void;

/** A writer for each method of `Journal`. */
export type RecordWriters<Journal> = { readonly [Kind in keyof Journal]: WriteRecord<Journal[Kind]> };

/** A writer and a reader for each kind in `Table` that is not stored as JSON. */
export type Layouts<Table, Journal, Handlers> = {
  readonly [Kind in Exclude<keyof Table, JsonKind<Table>>]: {
    readonly write: WriteRecord<Kind extends keyof Journal ? Journal[Kind] : never>;
    readonly read: ReadRecord<Handlers>;
  };
};

export const recordVersion = 1;
const textDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

export function writeHeader(view: DataView, at: number, length: number, type: number, flags: number): void {
  view.setUint32(at, length, true);
  view.setUint8(at + 4, type);
  view.setUint8(at + 5, recordVersion);
  view.setUint16(at + 6, flags, true);
}

export interface BlockPlace {
  readonly pid: number;
  readonly firstOffset: number;
  readonly stampUs: number;
}

/** Writes the header of the block in [at, end), without its checksum. */
export function writeBlockHeader(
  view: DataView,
  at: number,
  end: number,
  flags: number,
  place: BlockPlace,
  count: number,
): void {
  writeHeader(view, at, end - at, recordType.block, flags);
  writeU64(view, at + block.pidAt, place.pid);
  writeU64(view, at + block.firstOffsetAt, place.firstOffset);
  writeU64(view, at + block.stampAt, place.stampUs);
  view.setUint32(at + block.countAt, count, true);
}

function writeJson({ space }: RecordOutput, type: number, record: object): void {
  const text = JSON.stringify(record);
  space.require(recordHeaderBytes + utf8BytesMax(text));
  const { bytes, view, position } = space;
  const end = writeUtf8(bytes, position + recordHeaderBytes, text);
  writeHeader(view, position, end - position, type, 0);
  space.position = end;
}

export function readJson(bytes: Uint8Array, at: number, length: number): object {
  return JSON.parse(textDecoder.decode(bytes.subarray(at + recordHeaderBytes, at + length)));
}

type AnyHandlers = Record<string, (record: object) => void>;

/** Writers by kind, and readers by the number of the kind, for all kinds in `types`. */
export function recordCodec<Table extends Record<string, number>, Journal, Handlers>(
  types: Table,
  layouts: Layouts<Table, Journal, Handlers>,
): { readonly writers: RecordWriters<Journal>; readonly readers: readonly (ReadRecord<Handlers> | undefined)[] } {
  const given: Record<string, { write: unknown; read: ReadRecord<Handlers> } | undefined> = layouts;
  const writers: Record<string, unknown> = {};
  const readers: (ReadRecord<Handlers> | undefined)[] = new Array(256).fill(undefined);
  for (const [kind, type] of Object.entries(types)) {
    writers[kind] = given[kind]?.write ?? ((output: RecordOutput, record: object) => writeJson(output, type, record));
    // Without a handler the text is not parsed.
    readers[type] =
      given[kind]?.read ??
      ((bytes, _view, at, length, handlers) => (handlers as AnyHandlers)[kind]?.(readJson(bytes, at, length)));
  }
  return { writers: writers as RecordWriters<Journal>, readers };
}
