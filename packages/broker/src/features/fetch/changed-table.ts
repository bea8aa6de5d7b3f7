/** Takes a list of changed partitions as a table. */

import type { EntryError } from '@lanemq/protocol';
import type { Refusal } from '../../core/mod.ts';
import type { Caller, Reply } from '../../engine/mod.ts';
import type { ChangedPartition, ChangedReply } from './views.ts';

/**
 * The fields of a `ChangedPartition`, in its order. They have no names, because the stamps among them are shown as they are, and names would
 * turn them into times.
 */
export type ChangedRow = readonly [
  name: Uint8Array,
  pid: number,
  createdAt: number,
  nextOffset: number,
  logStart: number,
  lastStamp: number,
];

export interface ChangedRows {
  /** A stamp of the shard, shown as it is. */
  readonly safeStamp: number;
  readonly entries: readonly {
    readonly error: EntryError | null;
    readonly rows: readonly ChangedRow[];
    /** Pid after which the next page begins; −1 = this was the last page. */
    readonly next: number;
    readonly isReset: boolean;
  }[];
}

export class ChangedTable implements ChangedReply {
  readonly #reply: Reply<ChangedRows>;
  readonly #entries: ChangedRows['entries'][number][] = [];
  #safeStamp = 0;
  #rows: ChangedRow[] = [];
  #isReset = false;
  /** About as many as the answer will have. */
  bytes = 0;

  constructor(reply: Reply<ChangedRows>) {
    this.#reply = reply;
  }

  get caller(): Caller {
    return this.#reply.caller;
  }

  begin(safeTimeUs: number): void {
    this.#safeStamp = safeTimeUs;
  }

  openEntry(_index: number, isReset: boolean): void {
    this.#isReset = isReset;
    this.#rows = [];
  }

  partition({ name, pid, createdAtUs, nextOffset, logStart, lastStampUs }: ChangedPartition): void {
    this.#rows.push([name.slice(), pid, createdAtUs, nextOffset, logStart, lastStampUs]);
    this.bytes += name.length + rowBytes;
  }

  closeEntry(next: number): void {
    this.#entries.push({ error: null, rows: this.#rows, next, isReset: this.#isReset });
  }

  failEntry(_index: number, error: EntryError, isReset: boolean): void {
    this.#entries.push({ error, rows: [], next: -1, isReset });
  }

  send(failure: Refusal | null): void {
    if (failure === null) this.#reply.encode({ safeStamp: this.#safeStamp, entries: this.#entries });
    this.#reply.send(failure);
  }
}

/** Bytes of a row of the answer without its name. */
const rowBytes = 150;
