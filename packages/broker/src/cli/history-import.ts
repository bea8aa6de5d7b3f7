/**
 * Stores the records of a file exactly once, however often the import is interrupted and repeated.
 *
 * The deduplication window is too short for that, and a checkpoint could not be written together with the records. So each record
 * has a header with the hash of the file and its index there. The last such header of a partition says where to go on, and an
 * expected offset on every item makes sure that nothing has been appended since it was read.
 *
 * Requests go one at a time, and the broker stores the items of each in their order, so the log has the order of the file.
 */
import { type FetchedRecord, LaneError, type QueueBuilder } from '@lanemq/client';
import type { ExactClient } from './exact-client.ts';
import { type HistoryRecord, importHeader } from './history-file.ts';

export interface IndexedRecord extends HistoryRecord {
  readonly index: number;
  /** An earlier record of its partition may have the same transactionId. */
  readonly mayRepeatKey: boolean;
}

/** What a first pass has found in a file. */
export interface Survey {
  /** Of its records, whatever its encoding. */
  readonly hash: string;
  /** The first offset of each partition whose offsets are kept. */
  readonly starts: ReadonlyMap<string, number>;
}

/** Where a partition ends, and the index of its last record from this file; −1 = it has none. */
interface End {
  readonly logStartOffset: number;
  readonly nextOffset: number;
  readonly index: number;
}

function refuse(partition: string, reason: string): never {
  throw new LaneError({
    code: 'conflict',
    status: 409,
    message: `lane ${partition} ${reason}: import into another queue`,
  });
}

function refuseOffset(partition: string, nextOffset: number, offset: number): never {
  const message = `lane ${partition} goes on at offset ${nextOffset}, and the file at ${offset}: import into another queue, or pass --renumber`;
  throw new LaneError({ code: 'conflict', status: 409, message });
}

/** Divides records into pushes that keep their order. A duplicate would be overtaken by the rest of its push, so it goes alone. */
function* pushesOf(records: readonly IndexedRecord[]): Generator<IndexedRecord[]> {
  let start = 0;
  for (let end = 1; end <= records.length; end++) {
    if (end < records.length && !records[end].mayRepeatKey && !records[end - 1].mayRepeatKey) continue;
    yield records.slice(start, end);
    start = end;
  }
}

const startsAtOnce = 64;

export class HistoryImport {
  stored = 0;
  /** Records that were stored without their transactionId, because an earlier one in the partition has the same. */
  rekeyed = 0;
  readonly #client: ExactClient;
  readonly #queue: QueueBuilder;
  readonly #file: string;
  readonly #starts: Survey['starts'];
  /** The partitions that end with other records, and had to be searched. */
  readonly #searched = new Map<string, End>();
  /** By partition, the keys of those other records. The deduplication window may have passed. */
  readonly #foreignKeys = new Map<string, Set<string | undefined>>();

  constructor(client: ExactClient, queue: string, { hash, starts }: Survey) {
    this.#client = client;
    this.#queue = client.queue(queue);
    this.#file = `${hash}:`;
    this.#starts = starts;
  }

  /** False for a queue without partitions, which saves a pass over the file. */
  async needsCheck(): Promise<boolean> {
    try {
      for await (const partitions of this.#client.partitionPages(this.#queue.name))
        if (partitions.length > 0) return true;
    } catch (error) {
      // A token for some partitions may not list them. The check itself reports any other error.
      return !(error instanceof LaneError && error.code === 'queue_not_found');
    }
    return false;
  }

  /** Throws if a partition cannot take its records. A repeat cannot cure that, so call it for every batch before storing any. */
  async check(batch: readonly IndexedRecord[]): Promise<void> {
    for (const [partition, end] of await this.#ends(batch)) {
      const start = this.#starts.get(partition);
      if (end.index >= 0 || end.nextOffset === 0 || end.nextOffset === start) continue;
      if (end.logStartOffset > 0)
        refuse(partition, 'has lost records to truncation or retention, which may be those of this file');
      if (start !== undefined) refuseOffset(partition, end.nextOffset, start);
    }
  }

  /** Creates the partitions that were truncated before they were exported. */
  async createTruncated(): Promise<void> {
    const pending = this.#starts.entries().filter(([, start]) => start > 0);
    const create = async (): Promise<void> => {
      for (const [partition, before] of pending) {
        const { logStartOffset } = await this.#queue.partition(partition).truncate({ before, create: true });
        if (logStartOffset < before) refuse(partition, `has offsets before ${before}, where the file has it begin`);
      }
    };
    await Promise.all(Array.from({ length: startsAtOnce }, create));
  }

  /** Stores those of the records that are missing. */
  async store(batch: readonly IndexedRecord[]): Promise<void> {
    const ends = await this.#ends(batch);
    const isMissing = ({ partition, index }: IndexedRecord): boolean => index > (ends.get(partition) as End).index;
    for (let pending of pushesOf(batch.filter(isMissing))) {
      while (pending.length > 0) {
        pending = await this.#append(pending, ends);
        if (pending.length > 0) for (const [partition, end] of await this.#ends(pending)) ends.set(partition, end);
        pending = pending.filter(isMissing);
      }
    }
  }

  /** Moves `ends` past the records, and returns those that the push has not stored. */
  async #append(records: readonly IndexedRecord[], ends: Map<string, End>): Promise<IndexedRecord[]> {
    const items = records.map((record) => {
      const { partition, offset, index } = record;
      const { nextOffset, logStartOffset } = ends.get(partition) as End;
      if (offset !== undefined && offset !== nextOffset) refuseOffset(partition, nextOffset, offset);
      ends.set(partition, { logStartOffset, nextOffset: nextOffset + 1, index });
      return this.#item(record, nextOffset);
    });
    const left: IndexedRecord[] = [];
    for (const [i, { status, offset = 0 }] of (await this.#client.append(items)).entries()) {
      if (status === 'queued') this.stored++;
      else left.push(status === 'duplicate' ? await this.#withoutRepeatedKey(records[i], offset) : records[i]);
    }
    return left;
  }

  #item({ partition, transactionId, headers, dueAt, payload, index }: IndexedRecord, expectedOffset: number): string {
    const marked = { ...headers, [importHeader]: `${this.#file}${index}` };
    const item = { queue: this.#queue.name, partition, transactionId, headers: marked, dueAt, expectedOffset };
    return `${JSON.stringify(item).slice(0, -1)},"payload":${payload}}`;
  }

  #indexOf(record: FetchedRecord | undefined): number {
    const mark = record?.headers?.[importHeader];
    return mark?.startsWith(this.#file) ? Number(mark.slice(this.#file.length)) : -1;
  }

  async #ends(unsorted: readonly IndexedRecord[]): Promise<Map<string, End>> {
    const batch = Map.groupBy(unsorted, ({ partition }) => partition);
    const ends = new Map<string, End>();
    const offsets = new Map<string, number>();
    for (const { partition, records, logStartOffset, nextOffset } of (
      await this.#queue.fetch([...batch.keys()], { last: 1 })
    ).values()) {
      const index = this.#indexOf(records[0]);
      const known = this.#searched.get(partition);
      const isForeign = index < 0 && records.length > 0;
      ends.set(partition, { logStartOffset, nextOffset, index: isForeign ? (known?.index ?? -1) : index });
      if (isForeign && known?.nextOffset !== nextOffset) offsets.set(partition, known?.nextOffset ?? 0);
    }
    const searched = [...offsets.keys()];
    for await (const [partition, record] of this.#client.records(this.#queue.name, offsets)) {
      const [end, index] = [ends.get(partition) as End, this.#indexOf(record)];
      // A later dump of the same history repeats the earlier one, and the deduplication window may have passed.
      if (index < 0 && record.headers?.[importHeader] !== undefined)
        refuse(partition, 'has records from another file, which this one may repeat');
      // What follows a record of this file was written after the file had been checked.
      if (index < 0 && end.index < 0)
        this.#foreignKeys.set(partition, (this.#foreignKeys.get(partition) ?? new Set()).add(record.transactionId));
      ends.set(partition, { ...end, index: Math.max(end.index, index) });
    }
    for (const partition of searched) this.#searched.set(partition, ends.get(partition) as End);
    for (const [partition, records] of batch) {
      const taken = records.find(({ transactionId }) => this.#foreignKeys.get(partition)?.has(transactionId));
      if (taken) refuse(partition, `has a record with the key ${taken.transactionId} already`);
    }
    return ends;
  }

  /** A history may use a key again after the window, and both records belong to it. */
  async #withoutRepeatedKey(record: IndexedRecord, originalOffset: number): Promise<IndexedRecord> {
    const { partition, transactionId, index } = record;
    const read = await this.#queue.fetch(partition, {
      offsets: { [partition]: originalOffset },
      once: true,
      maxBytes: 1,
      onMissed: () => {},
    });
    const [original] = read.get(partition)?.records ?? [];
    const originalIndex = original?.offset === originalOffset ? this.#indexOf(original) : null;
    if (originalIndex === index) return record;
    if (transactionId === undefined || originalIndex === -1)
      refuse(partition, `has a record with the key ${transactionId ?? 'of a unique job'} already`);
    this.rekeyed++;
    return { ...record, transactionId: undefined };
  }
}
