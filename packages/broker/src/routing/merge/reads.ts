/** Reads by offset over several shards. */

import { limits } from '@lanemq/protocol';
import { type Refusal, shardOf } from '../../core/mod.ts';
import type {
  ChangedEntry,
  ChangedPartition,
  ChangedReply,
  FetchEntry,
  FetchReply,
  FetchRequest,
  FoundOffset,
  OffsetsEntry,
} from '../../engine/mod.ts';
import { operations } from '../operations.ts';
import { type AskedShards, type Pending, Refused, refusalOf } from './asked-shards.ts';
import type { ChangedRow, ChangedRows } from './changed-table.ts';
import { groupBy, sum } from './combine.ts';
import type { FetchedText } from './entry-texts.ts';

/** Takes records that another shard has read, beside its own. */
export interface JoinedFetchReply extends FetchReply {
  /** Refuses when there is no memory for an answer. */
  refuseWithoutRoom(): Refusal | null;
  /** Writes records of the open entry as the texts that they have in an answer. */
  recordsAsText(text: Uint8Array): void;
}

/** The places of entries by the shard that has their partitions. */
function placesByShard(
  shards: AskedShards,
  entries: readonly { readonly queue: string; readonly partition: string }[],
): Map<number, number[]> {
  return groupBy(entries.keys(), (place) => shards.ofPartition(entries[place].queue, entries[place].partition));
}

export async function joinOffsets(shards: AskedShards, entries: readonly OffsetsEntry[]): Promise<FoundOffset[]> {
  const found: FoundOffset[] = [];
  const ask = async ([shard, places]: readonly [number, readonly number[]]): Promise<void> => {
    const own = places.map((place) => entries[place]);
    const offsets = await shards.ask(shard, operations.offsets, own);
    for (const [i, place] of places.entries()) found[place] = offsets[i];
  };
  await Promise.all([...placesByShard(shards, entries)].map(ask));
  return found;
}

/**
 * A fetch from several shards. They read at once, without waiting. When that gives too little, the fetch waits in all of them until one
 * has more, and then they read again.
 */
export class JoinedFetch {
  readonly #shards: AskedShards;
  readonly #request: FetchRequest;
  readonly #reply: JoinedFetchReply;
  #waits: Pending<unknown>[] = [];
  #isCancelled = false;

  constructor(shards: AskedShards, request: FetchRequest, reply: JoinedFetchReply) {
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
      const found = await this.#shards.ask(shard, operations.fetch, { entries, maxWaitMs: 0, minBytes: 0, maxBytes });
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
      this.#shards.begin(shard, operations.fetch, {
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

/** Changed partitions of queues in several shards, in the order of their creation. */
export async function listChanged(
  shards: AskedShards,
  entries: readonly ChangedEntry[],
  reply: ChangedReply,
): Promise<void> {
  const all = shards.of(null);
  const asked = new Map(all.map((shard) => [shard, placesIn(shards, entries, shard)]));
  const answers = new Map<number, ChangedRows>();
  const ask = async (shard: number): Promise<void> => {
    const own = (asked.get(shard) ?? []).map((place) => {
      const { queue, limit, sinceUs, sinceEach, after, afterEach = [after] } = entries[place];
      const since = sinceEach?.[shard] ?? sinceUs;
      return { queue, limit, since, after: after < 0 ? after : (afterEach.find((pid) => shardOf(pid) === shard) ?? 0) };
    });
    answers.set(shard, await shards.ask(shard, operations.changed, own));
  };
  await Promise.all(all.map(ask));
  const least = Math.min(...Array.from(answers.values(), ({ safeStamp }) => safeStamp));
  const shardCount = Math.max(...all) + 1;
  reply.begin(
    least,
    Array.from({ length: shardCount }, (_, shard) => answers.get(shard)?.safeStamp ?? least),
  );
  for (const [place, entry] of entries.entries()) {
    const parts = all.flatMap((shard) => {
      const part = answers.get(shard)?.entries[asked.get(shard)?.indexOf(place) ?? -1];
      return part === undefined ? [] : [part];
    });
    writeChanged(place, entry, parts, reply);
  }
  reply.send(null);
}

function placesIn(shards: AskedShards, entries: readonly ChangedEntry[], shard: number): number[] {
  return [...entries.keys()].filter((place) => shards.of(entries[place].queue).includes(shard));
}

function writeChanged(
  place: number,
  { limit, after, afterEach = [after] }: ChangedEntry,
  parts: readonly ChangedRows['entries'][number][],
  reply: ChangedReply,
): void {
  const failed = parts.find(({ error }) => error !== null);
  if (failed?.error != null) {
    reply.failEntry(place, failed.error);
    return;
  }
  reply.openEntry(place);
  const found = parts.flatMap(({ rows }) => rows).sort((a, b) => a[2] - b[2] || a[1] - b[1]);
  const rows = found.slice(0, limit);
  const lastPids = new Map(afterEach.map((pid) => [shardOf(pid), pid]));
  for (const row of rows) {
    reply.partition(changedPartition(row));
    lastPids.set(shardOf(row[1]), row[1]);
  }
  const isLast = rows.length === found.length && parts.every(({ next }) => next < 0);
  reply.closeEntry(isLast ? -1 : [...lastPids.values()].filter((pid) => pid > 0));
}

function changedPartition([name, pid, createdAtUs, nextOffset, logStart, lastStampUs]: ChangedRow): ChangedPartition {
  return { name, pid, createdAtUs, nextOffset, logStart, lastStampUs };
}
