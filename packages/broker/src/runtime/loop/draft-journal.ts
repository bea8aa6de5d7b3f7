/**
 * The journal of a shard: writes a record into the draft of the log's next entry, and applies it to the state from
 * those bytes. So live operation, recovery and the snapshot builder run the same code on the same bytes.
 */

import {
  frameOf,
  type Hasher,
  type RecordOutput,
  readRecords,
  recordWriters,
  writeCompressedBlock,
} from '../../codec/mod.ts';
import { type BrokerState, hasNewestFormat, type Journal, NewestIds } from '../../core/mod.ts';
import type { EntryDraft } from '../../platform/ports/mod.ts';
import type { Sealer } from './sealed-journal.ts';

type Method = (...facts: unknown[]) => void;
type Writer = (output: RecordOutput, ...facts: unknown[]) => void;

export class DraftJournal {
  /** One method for each kind of record, which writes the record and applies it. */
  readonly write: Journal;
  readonly newestIds: NewestIds;
  readonly #draft: EntryDraft;
  readonly #state: BrokerState;
  /** Records in the draft. */
  recordCount = 0;
  /** Digest of the state before the first record of the draft. */
  digestBefore = 0;

  /** @param sealer missing for a journal that gets no values of clients */
  constructor(draft: EntryDraft, state: BrokerState, hasher: Hasher, sealer?: Sealer) {
    this.#draft = draft;
    this.#state = state;
    const output: RecordOutput = { space: draft, hasher };
    const method =
      (write: Writer): Method =>
      (...facts) => {
        const address = this.#begin();
        write(output, ...facts);
        this.#apply(address);
      };
    this.newestIds = new NewestIds(state.lastStampUs);
    const block: typeof recordWriters.block = (to, pid, offset, stampUs, items, numbers, from, count) => {
      this.newestIds.note(pid, items, numbers, from, count);
      const sealed = sealer?.hasKey ? sealer.payloads(pid, items, numbers.subarray(from, from + count)) : null;
      const frame = sealed === null ? frameOf(items, numbers, from, count) : -1;
      if (frame >= 0 && hasNewestFormat(state))
        writeCompressedBlock(to, pid, offset, stampUs, items, numbers, from, frame);
      else recordWriters.block(to, pid, offset, stampUs, items, numbers, from, count, sealed);
    };
    const plain = methods({ ...recordWriters, block }, method) as Journal;
    this.write = sealer?.around(plain) ?? plain;
  }

  /** Called when the draft was sealed. */
  reset(): void {
    this.recordCount = 0;
  }

  /** Address of the next record. Unlike its position, it stays right when the draft moves to other memory. */
  #begin(): number {
    if (this.recordCount === 0) this.digestBefore = this.#state.digest;
    return this.#draft.base + this.#draft.position;
  }

  #apply(address: number): void {
    const { base, bytes, view, position } = this.#draft;
    this.#state.recordBase = base;
    this.recordCount += readRecords(bytes, view, address - base, position, this.#state);
  }
}

/** Writers may be nested in groups. */
function methods(writers: object, method: (write: Writer) => Method): object {
  const methodOf = (each: Writer | object) =>
    typeof each === 'function' ? method(each as Writer) : methods(each, method);
  return Object.fromEntries(Object.entries(writers).map(([kind, each]) => [kind, methodOf(each)]));
}
