/**
 * The facts of dead letters, in columns: nothing for the garbage collector to walk. A letter takes about 80 bytes, its places in the orders of
 * `DeadLetters` included, and its texts.
 */
import type { DeadLetterRecord } from '../record-kinds.ts';
import {
  ColumnSpace,
  grownFloat64,
  grownInt32,
  grownUint8,
  grownUint16,
  grownUint32,
  RowAllocator,
  roomyRows,
  rowsAtFirst,
} from './columns.ts';
import { RowTexts } from './row-texts.ts';

/** Row of no letter: it holds what is sought. */
export const probe = 0;

/** Bytes of a row in all columns, those of texts included. */
const columnBytes = 64;

const rowFlag = { partition: 1, id: 2 } as const;

const encoder = new TextEncoder();
/** Texts on their way into a row: reused. */
let encoded = new Uint8Array(1024);
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Texts that many rows have in common, each kept once while a row has it. */
class SharedTexts {
  readonly #numbers = new RowAllocator();
  readonly #byText = new Map<string, number>();
  readonly #texts: string[] = [];
  readonly #uses: number[] = [];

  /** Number of a text; −1 when no row has it. */
  find(text: string): number {
    return this.#byText.get(text) ?? -1;
  }

  of(number: number): string {
    return this.#texts[number];
  }

  take(text: string): number {
    let number = this.#byText.get(text);
    if (number === undefined) {
      number = this.#numbers.take();
      this.#byText.set(text, number);
      this.#texts[number] = text;
      this.#uses[number] = 0;
    }
    this.#uses[number]++;
    return number;
  }

  give(number: number): void {
    if (--this.#uses[number] > 0) return;
    this.#byText.delete(this.#texts[number]);
    this.#texts[number] = '';
    this.#numbers.give(number);
  }
}

export class DeadLetterRows {
  readonly #rows = new RowAllocator();
  stampUs: Float64Array = new Float64Array(rowsAtFirst);
  index: Uint32Array = new Uint32Array(rowsAtFirst);
  queueNumber: Int32Array = new Int32Array(rowsAtFirst);
  /** Numbers of the groups' names. */
  group: Int32Array = new Int32Array(rowsAtFirst);
  pid: Float64Array = new Float64Array(rowsAtFirst);
  offset: Float64Array = new Float64Array(rowsAtFirst);
  #retryCount: Uint32Array = new Uint32Array(rowsAtFirst);
  #idHigh: Uint32Array = new Uint32Array(rowsAtFirst);
  #idLow: Uint32Array = new Uint32Array(rowsAtFirst);
  #flags: Uint8Array = new Uint8Array(rowsAtFirst);
  /** The text of a row is its error, and the name of the partition behind it. */
  #errorBytes: Uint16Array = new Uint16Array(rowsAtFirst);
  readonly #texts = new RowTexts(rowsAtFirst);
  readonly groups = new SharedTexts();

  constructor() {
    this.#rows.take();
  }

  get textBytes(): number {
    return this.#texts.usedBytes;
  }

  add(record: DeadLetterRecord): number {
    const row = this.#rows.take();
    if (row >= this.stampUs.length) this.#grow(Math.max(this.stampUs.length * 2, roomyRows));
    this.stampUs[row] = record.stampUs;
    this.index[row] = record.index;
    this.queueNumber[row] = record.queueNumber;
    this.group[row] = this.groups.take(record.group);
    this.pid[row] = record.pid;
    this.offset[row] = record.offset;
    this.#retryCount[row] = record.retryCount;
    this.#idHigh[row] = record.idHigh ?? 0;
    this.#idLow[row] = record.idLow ?? 0;
    this.#flags[row] =
      (record.partition === undefined ? 0 : rowFlag.partition) | (record.idHigh === undefined ? 0 : rowFlag.id);
    this.#addTexts(row, record.error, record.partition ?? '');
    return row;
  }

  #addTexts(row: number, error: string, partition: string): void {
    const bytesMax = (error.length + partition.length) * 3;
    if (encoded.length < bytesMax) encoded = new Uint8Array(bytesMax);
    const errorBytes = encoder.encodeInto(error, encoded).written;
    const end = errorBytes + encoder.encodeInto(partition, encoded.subarray(errorBytes)).written;
    this.#errorBytes[row] = errorBytes;
    if (end > 0) this.#texts.add(row, encoded, 0, end);
  }

  remove(row: number): void {
    this.groups.give(this.group[row]);
    this.#texts.remove(row);
    this.#rows.give(row);
  }

  /** True when the row has this hash of a transactionId, or none. */
  mayHaveId(row: number, idHigh: number, idLow: number): boolean {
    return (this.#flags[row] & rowFlag.id) === 0 || (this.#idHigh[row] === idHigh && this.#idLow[row] === idLow);
  }

  record(row: number): DeadLetterRecord {
    const start = this.#texts.startOf(row);
    const errorEnd = start + this.#errorBytes[row];
    const end = this.#texts.endOf(row);
    const { bytes } = this.#texts;
    const flags = this.#flags[row];
    return {
      stampUs: this.stampUs[row],
      index: this.index[row],
      queueNumber: this.queueNumber[row],
      pid: this.pid[row],
      group: this.groups.of(this.group[row]),
      offset: this.offset[row],
      error: decoder.decode(bytes.subarray(start, errorEnd)),
      retryCount: this.#retryCount[row],
      ...((flags & rowFlag.partition) === 0 ? {} : { partition: decoder.decode(bytes.subarray(errorEnd, end)) }),
      ...((flags & rowFlag.id) === 0 ? {} : { idHigh: this.#idHigh[row], idLow: this.#idLow[row] }),
    };
  }

  #grow(rows: number): void {
    const space = new ColumnSpace(rows * columnBytes);
    this.stampUs = grownFloat64(this.stampUs, rows, space);
    this.pid = grownFloat64(this.pid, rows, space);
    this.offset = grownFloat64(this.offset, rows, space);
    this.index = grownUint32(this.index, rows, space);
    this.queueNumber = grownInt32(this.queueNumber, rows, space);
    this.group = grownInt32(this.group, rows, space);
    this.#retryCount = grownUint32(this.#retryCount, rows, space);
    this.#idHigh = grownUint32(this.#idHigh, rows, space);
    this.#idLow = grownUint32(this.#idLow, rows, space);
    this.#flags = grownUint8(this.#flags, rows, space);
    this.#errorBytes = grownUint16(this.#errorBytes, rows, space);
    this.#texts.grow(rows, space);
  }
}
