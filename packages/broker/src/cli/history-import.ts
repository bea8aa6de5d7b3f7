/**
 * Stores the records of a file exactly once, however often the import is interrupted and repeated.
 *
 * The deduplication window is too short for that, and a checkpoint could not be written together with the records. So each record
 * has a header with the hash of the file and its index there. The last such header of a partition says where to go on, and an
 * expected offset on every item makes sure that nothing has been appended since it was read. Memory does not grow with the file.
 */
import { type FetchedRecord, LaneError, type PushResult, type QueueBuilder } from '@lanemq/client';
import type { ExactClient } from './exact-client.ts';
import { type HistoryRecord, importHeader } from './history-file.ts';

export interface IndexedRecord extends HistoryRecord {
  readonly index: number;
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

export class HistoryImport {
  stored = 0;
  /** Records that were stored without their transactionId, because an earlier one in the partition has the same. */
  rekeyed = 0;
  readonly #client: ExactClient;
  readonly #queue: QueueBuilder;
  readonly #file: string;
  /** The partitions that end with other records, and had to be searched. */
  readonly #searched = new Map<string, End>();
  /** By partition, the keys of those other records. The deduplication window may have passed. */
  readonly #foreignKeys = new Map<string, Set<string | undefined>>();

  constructor(client: ExactClient, queue: string, fileHash: string) {
    this.#client = client;
    this.#queue = client.queue(queue);
    this.#file = `${fileHash}:`;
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
  async check(batch: ReadonlyMap<string, IndexedRecord[]>): Promise<void> {
    await this.#ends(batch);
  }

  /** Stores those of the records that are missing. */
  async store(batch: ReadonlyMap<string, IndexedRecord[]>): Promise<void> {
    const pending = new Map(batch);
    // Batches are stored in order, so no earlier run has got beyond one in which this run has stored something.
    const mayBeRepeat = this.stored === 0;
    // A duplicate among the items has their append refused. Halving them finds it. They then grow by doubling, since more may follow.
    for (let itemsMax = Number.POSITIVE_INFINITY; pending.size > 0;) {
      const ends = await this.#ends(pending);
      const sent: (readonly [IndexedRecord, number])[] = [];
      for (const [partition, { index, nextOffset, logStartOffset }] of ends) {
        if (mayBeRepeat && index < 0 && logStartOffset > 0)
          refuse(partition, 'has lost records to truncation or retention, which may be those of this file');
        const missing = (pending.get(partition) ?? []).filter((record) => record.index > index);
        if (missing.length === 0) pending.delete(partition);
        else pending.set(partition, missing);
        for (const [i, record] of missing.slice(0, itemsMax).entries()) sent.push([record, nextOffset + i]);
      }
      const results = sent.length === 0 ? [] : await this.#append(sent, itemsMax > 1);
      const stopped = new Set<string>();
      for (const [i, [record]] of sent.entries()) {
        const { partition } = record;
        const { status, offset = 0 } = results[i] ?? {};
        const records = pending.get(partition) ?? [];
        if (status === 'queued') {
          this.stored++;
          if (record === records.at(-1)) pending.delete(partition);
        } else if (status === 'duplicate' && !stopped.has(partition)) {
          records[records.indexOf(record)] = await this.#withoutRepeatedKey(record, offset);
        } else stopped.add(partition);
      }
      const longest = Math.max(0, ...Array.from(pending.values(), ({ length }) => length));
      itemsMax = stopped.size === 0 ? itemsMax * 2 : Math.ceil(Math.min(itemsMax, longest) / 2);
    }
  }

  /** If the append of several records is refused, they have no results, or those with the status `error`. */
  async #append(sent: readonly (readonly [IndexedRecord, number])[], canHalve: boolean): Promise<PushResult[]> {
    try {
      return await this.#client.append(sent.map((each) => this.#item(...each)));
    } catch (error) {
      if (!(canHalve && error instanceof LaneError && error.code === 'conflict')) throw error;
      return (error.body['results'] ?? []) as PushResult[];
    }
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

  async #ends(batch: ReadonlyMap<string, IndexedRecord[]>): Promise<Map<string, End>> {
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
