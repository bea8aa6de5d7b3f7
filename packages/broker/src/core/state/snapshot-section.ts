/** One part of a snapshot. It may come in several pieces, and no row is split between two. */
import type { BrokerState } from './broker-state.ts';

export interface StatePiece {
  readonly name: string;
  readonly bytes: Uint8Array;
}

export interface Section {
  /** Sections are saved and loaded in this order. A new one takes the next number. */
  readonly position: number;
  /** By format version: true for a state whose snapshot earlier versions cannot express. */
  readonly formats?: Readonly<Record<number, (state: BrokerState) => boolean>>;
  /** Equal states must give equal bytes, so sort by a key and not by position in memory. A piece is valid until the next is requested. */
  save(state: BrokerState): Iterable<StatePiece>;
  /** By the name of the piece. */
  readonly load: Readonly<Record<string, (state: BrokerState, bytes: Uint8Array) => void>>;
}

/** At most 3 MiB as UTF-8, which is well below the limit of a chunk in a snapshot file. */
const jsonPieceCharacters = 1024 * 1024;

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

export function jsonPiece(name: string, value: object): StatePiece {
  return { name, bytes: encoder.encode(JSON.stringify(value)) };
}

export function parsePiece<Value>(bytes: Uint8Array): Value {
  return JSON.parse(decoder.decode(bytes));
}

/** A section whose pieces are JSON arrays of rows. */
export function jsonSection<Row extends object>(
  { name, ...place }: Pick<Section, 'position' | 'formats'> & { readonly name: string },
  rowsOf: (state: BrokerState) => Iterable<Row>,
  restore: (state: BrokerState, row: Row) => void,
): Section {
  const load = (state: BrokerState, bytes: Uint8Array): void => {
    for (const row of parsePiece<Row[]>(bytes)) restore(state, row);
  };
  return { ...place, save: (state) => jsonPieces(name, rowsOf(state)), load: { [name]: load } };
}

function* jsonPieces(name: string, rows: Iterable<object>): Generator<StatePiece> {
  let texts: string[] = [];
  let characters = 0;
  for (const row of rows) {
    const text = JSON.stringify(row);
    if (texts.length > 0 && characters + text.length > jsonPieceCharacters) {
      yield { name, bytes: encoder.encode(`[${texts.join(',')}]`) };
      texts = [];
      characters = 0;
    }
    texts.push(text);
    characters += text.length;
  }
  if (texts.length > 0) yield { name, bytes: encoder.encode(`[${texts.join(',')}]`) };
}
