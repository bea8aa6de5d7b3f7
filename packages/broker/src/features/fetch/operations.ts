/** Reads by offset, in one shard or several. */

import { limits } from '@lanemq/protocol';
import { type AskedShards, type Pending, Refused, refusalOf } from '../../routing/merge/asked-shards.ts';
import { groupBy, sum } from '../../routing/merge/combine.ts';
import { type Operation, read } from '../operation.ts';
import type { FetchedText } from './entry-texts.ts';
import { EntryTexts } from './entry-texts.ts';
import { FetchOperation } from './fetch-operation.ts';
import { OffsetsOperation, offsetReads } from './offset-reads.ts';
import type { FetchEntry, FetchReply, FetchRequest, FoundOffset, MergedFetchReply, OffsetsEntry } from './views.ts';

export { changed, changedInShard } from './changed-partitions.ts';

/** A cancelled fetch sends no response. Another shard gets the records as text. */
export const fetchInShard: Operation<FetchRequest, never, FetchReply, readonly FetchedText[]> = {
  peer: read('fetch', (reply, { engine, times }) => new EntryTexts(engine, times, reply)),
  run(session, request, reply) {
    const operation = new FetchOperation(offsetReads(session), request, reply);
    session.submit(operation);
    return () => operation.cancel();
  },
};

export const fetchRecords: Operation<FetchRequest, never, MergedFetchReply> = {
  run: fetchInShard.run,
  merge(shards, request, reply) {
    const fetch = new MergedFetch(shards, request, reply).start();
    return () => fetch.cancel();
  },
};

export const fetchOffsets: Operation<readonly OffsetsEntry[], readonly FoundOffset[]> = {
  peer: read('offsets'),
  run: (session, entries, reply) => session.submit(new OffsetsOperation(offsetReads(session), entries, reply)),
  async merge(shards, entries) {
    const found: FoundOffset[] = [];
    const ask = async ([shard, places]: readonly [number, readonly number[]]): Promise<void> => {
      const own = places.map((place) => entries[place]);
      const offsets = await shards.ask(shard, fetchOffsets, own);
      for (const [i, place] of places.entries()) found[place] = offsets[i];
    };
    await Promise.all([...placesByShard(shards, entries)].map(ask));
    return found;
  },
};

/** The places of entries by the shard that has their partitions. */
function placesByShard(
  shards: AskedShards,
  entries: readonly { readonly queue: string; readonly partition: string }[],
): Map<number, number[]> {
  return groupBy(entries.keys(), (place) => shards.ofPartition(entries[place].queue, entries[place].partition));
}

/**
 * A fetch from several shards. They read at once, without waiting. When that gives too little, the fetch waits in all of them until one
 * has more, and then they read again.
 */
class MergedFetch {
  readonly #shards: AskedShards;
  readonly #request: FetchRequest;
  readonly #reply: MergedFetchReply;
  #waits: Pending<unknown>[] = [];
  #isCancelled = false;

  constructor(shards: AskedShards, request: FetchRequest, reply: MergedFetchReply) {
    this.#shards = shards;
    this.#request = request;
    this.#reply = reply;
  }

  /** The client is gone: nothing is sent. */
  cancel(): void {
    this.#isCancelled = true;
    this.#endWaits();
  }

  #endWaits(): void {
    for (const wait of this.#waits) wait.withdraw();
    this.#waits = [];
  }

  start(): this {
    this.#run().catch((error: Error) => {
      if (!this.#isCancelled) this.#reply.send(refusalOf(error));
    });
    return this;
  }

  async #run(): Promise<void> {
    const { entries, maxWaitMs, minBytes, maxBytes } = this.#request;
    const byShard = placesByShard(this.#shards, entries);
    const untilMs = this.#shards.time.nowMs() + maxWaitMs;
    for (;;) {
      const refusal = this.#reply.refuseWithoutRoom();
      if (refusal !== null) throw new Refused(refusal);
      const texts = await this.#read(byShard, Math.min(maxBytes, limits.fetchAnswerBytesMax / byShard.size));
      const leftMs = Math.ceil(untilMs - this.#shards.time.nowMs());
      const weight = sum(texts, (text) => text.weight);
      if (this.#isCancelled) return;
      if (weight >= minBytes || leftMs <= 0 || texts.some(({ error }) => error !== null)) {
        this.#write(texts);
        return;
      }
      await this.#wait(byShard, texts, { maxWaitMs: leftMs, missing: minBytes - weight });
    }
  }

  async #read(byShard: ReadonlyMap<number, readonly number[]>, maxBytes: number): Promise<FetchedText[]> {
    const texts: FetchedText[] = [];
    const ask = async ([shard, places]: readonly [number, readonly number[]]): Promise<void> => {
      const entries = places.map((place) => this.#request.entries[place]);
      const found = await this.#shards.ask(shard, fetchInShard, { entries, maxWaitMs: 0, minBytes: 0, maxBytes });
      for (const [i, place] of places.entries()) texts[place] = found[i];
    };
    await Promise.all([...byShard].map(ask));
    return texts;
  }

  /** Resolves when a shard has more than it gave. */
  async #wait(
    byShard: ReadonlyMap<number, readonly number[]>,
    texts: readonly FetchedText[],
    { maxWaitMs, missing }: { readonly maxWaitMs: number; readonly missing: number },
  ): Promise<void> {
    // Only what comes behind the records that are there ends the wait.
    const behind = (place: number): FetchEntry => ({
      ...this.#request.entries[place],
      offset: texts[place].highWatermark,
      maxBytes: 1,
    });
    const minBytes = Math.max(1, Math.ceil(missing / byShard.size));
    this.#waits = Array.from(byShard, ([shard, places]) =>
      this.#shards.begin(shard, fetchInShard, {
        entries: places.map(behind),
        maxWaitMs,
        minBytes,
        maxBytes: minBytes,
      }),
    );
    // The other waits are withdrawn, and refuse.
    const answers = this.#waits.map(({ answer }) => answer);
    for (const answer of answers) answer.catch(() => undefined);
    await Promise.race(answers);
    this.#endWaits();
  }

  /** Writes the answer. Records beyond the bytes that the client wants are left out: it asks for them again. */
  #write(texts: readonly FetchedText[]): void {
    const reply = this.#reply;
    const refusal = reply.begin();
    if (refusal !== null) {
      reply.send(refusal);
      return;
    }
    let weight = 0;
    for (const [place, text] of texts.entries()) {
      reply.openEntry(place);
      if (weight < this.#request.maxBytes && text.weight > 0) reply.recordsAsText(text.records);
      weight += text.weight;
      reply.closeEntry(place, text);
    }
    reply.send(null);
  }
}
