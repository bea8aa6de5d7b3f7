/** Takes the records of a fetch as texts, one for each entry, so that another thread can put them into its answer. */

import type { Times } from '../../answers/mod.ts';
import { type BlockReader, ByteWriter } from '../../codec/mod.ts';
import type { BrokerIdentity, Refusal } from '../../core/mod.ts';
import type { Caller, Engine, Reply } from '../../engine/mod.ts';
import { writeFetchedRecord } from './fetch-json.ts';
import type { FetchReply, PartitionBounds } from './views.ts';

export interface FetchedText extends PartitionBounds {
  /** The records as they stand in the answer, separated by commas. */
  readonly records: Uint8Array;
  /** Bytes of their payloads, at least one for each. */
  readonly weight: number;
}

const comma = 44;

export class EntryTexts implements FetchReply {
  readonly #reply: Reply<readonly FetchedText[]>;
  readonly #identity: BrokerIdentity;
  readonly #times: Times;
  readonly #writer = new ByteWriter(0);
  #entries: FetchedText[] = [];
  #bytes = 0;
  #weight = 0;

  constructor({ identity }: Engine, times: Times, reply: Reply<readonly FetchedText[]>) {
    this.#identity = identity;
    this.#times = times;
    this.#reply = reply;
  }

  get caller(): Caller {
    return this.#reply.caller;
  }

  get bytes(): number {
    return this.#bytes + this.#writer.length;
  }

  /** The thread that answers the client looks after the memory. */
  hasRoom(): boolean {
    return true;
  }

  begin(): null {
    this.#entries = [];
    this.#bytes = 0;
    return null;
  }

  openEntry(): void {
    this.#writer.reset();
    this.#weight = 0;
  }

  record(block: BlockReader, index: number, bytes: Uint8Array, start: number, end: number, dueUs: number): void {
    if (this.#weight > 0) this.#writer.byte(comma);
    writeFetchedRecord(this.#writer, this.#identity, this.#times, block, index, bytes, start, end, dueUs);
    this.#weight += Math.max(1, end - start);
  }

  closeEntry(_index: number, { error, highWatermark, logStart }: PartitionBounds): void {
    const records = this.#writer.bytes.slice(0, this.#writer.length);
    this.#bytes += records.length;
    this.#entries.push({ error, highWatermark, logStart, records, weight: this.#weight });
    this.#writer.reset();
  }

  send(failure: Refusal | null): void {
    if (failure === null) this.#reply.encode(this.#entries);
    this.#reply.send(failure);
  }
}
