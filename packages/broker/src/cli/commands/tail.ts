/** `lanemq tail`: reads lanes by offset as they grow. */

import type { FetchedRecord, QueueBuilder } from '@lanemq/client';
import { callCommand, laneOperand, limitFlag, queueOperand } from '../call.ts';
import { type Given, UsageError } from '../values.ts';

/** Pause when nothing was read. */
const pauseMs = 300;
/** Longest wait of one request for the next record of a lane. */
const waitMillis = 20_000;
/** Lanes that one request reads: their newest records are in memory together. */
const lanesPerFetch = 500;

interface Found extends FetchedRecord {
  readonly partition: string;
}

/** Reads lanes page by page; each begins at the first record of `start`, or with its oldest. */
class Follower {
  readonly #queue: QueueBuilder;
  readonly #start: string | null;
  readonly #next = new Map<string, number>();
  readonly #last = new Map<string, Pick<FetchedRecord, 'offset' | 'ts'>>();

  constructor(queue: QueueBuilder, start: string | null) {
    this.#queue = queue;
    this.#start = start;
  }

  beginAt(lane: string, offset: number): void {
    this.#next.set(lane, offset);
  }

  /** All records of these lanes that there are at this moment; with `wait`, the next ones of a lane that has none. */
  async *read(lanes: readonly string[], wait: boolean): AsyncGenerator<Found> {
    await this.#begin(lanes.filter((lane) => !this.#next.has(lane)));
    for (let behind = lanes; behind.length > 0;) {
      const offsets = Object.fromEntries(behind.map((lane) => [lane, this.#next.get(lane) ?? 0]));
      const after = Object.fromEntries(
        behind.flatMap((lane) => {
          const last = this.#last.get(lane);
          return last === undefined ? [] : [[lane, last] as const];
        }),
      );
      // A tail shows what is there.
      const options = { offsets, after, once: true, onMissed: () => {}, ...(wait ? { waitMillis } : {}) };
      const read = await this.#queue.fetch(behind, options);
      behind = [];
      for (const { partition, records, nextOffset, highWatermark, restarted } of read.values()) {
        const last = records.at(-1);
        if (last !== undefined) this.#last.set(partition, { offset: last.offset, ts: last.ts });
        else if (restarted) this.#last.delete(partition);
        this.#next.set(partition, nextOffset);
        for (const record of records) yield { partition, ...record };
        if (nextOffset < highWatermark) behind = [...behind, partition];
      }
    }
  }

  async #begin(lanes: readonly string[]): Promise<void> {
    const timestamp = this.#start;
    if (timestamp === null || lanes.length === 0) return;
    const places = await this.#queue.fetchOffsets(lanes.map((partition) => ({ partition, timestamp })));
    for (const { partition, offset, highWatermark } of places) this.#next.set(partition, offset ?? highWatermark);
  }
}

const pause = () => new Promise((resolve) => setTimeout(resolve, pauseMs));

async function* follow(queue: QueueBuilder, given: Given): AsyncGenerator<Found> {
  const [lane, from] = [given.text('lane'), given.text('--from') ?? 'end'];
  const isOffset = /^\d+$/.test(from);
  if (isOffset && lane === undefined) throw new UsageError('--from can be an offset only when a lane is named');
  // The broker's clock decides, not this machine's.
  const start = async () =>
    from === 'end' ? (await queue.changedSince(new Date())).safeTime : given.requiredTime('--from', 'ago');
  let since = from === 'beginning' || isOffset ? null : await start();
  const follower = new Follower(queue, since);
  if (lane !== undefined && isOffset) follower.beginAt(lane, Number(from));
  for (;;) {
    let isIdle = true;
    const changed = lane === undefined ? await queue.changedSince(since ?? undefined) : null;
    const lanes = changed?.partitions.map(({ name }) => name) ?? [lane ?? ''];
    for (let i = 0; i < lanes.length; i += lanesPerFetch) {
      for await (const record of follower.read(lanes.slice(i, i + lanesPerFetch), lane !== undefined)) {
        isIdle = false;
        yield record;
      }
    }
    since = changed?.safeTime ?? since;
    if (isIdle) await pause();
  }
}

export const tail = callCommand({
  name: 'tail',
  topic: 'messages',
  summary: 'Print messages as they are pushed, until Ctrl-C. Does not affect consumers.',
  details: 'Without a lane, follows the whole queue, in order within each lane.',
  operands: [queueOperand, laneOperand],
  flags: [
    {
      flag: '--from',
      value: 'place',
      meaning: 'end (the default), beginning, an ISO time, 2h for two hours ago, or an offset of the lane.',
    },
    { ...limitFlag, meaning: 'Exit after this many messages. Default: never.' },
  ],
  run: async ({ client, given, printer }) => {
    let left = given.number('--limit', 1, Number.MAX_SAFE_INTEGER) ?? Number.POSITIVE_INFINITY;
    const queue = client.queue(given.required('queue'));
    for await (const record of follow(queue, given)) {
      const { ts, partition, offset, payload, headers } = record;
      const suffix = headers === undefined ? '' : `  headers ${JSON.stringify(headers)}`;
      printer.event(record, `${ts}  ${partition}  ${offset}  ${JSON.stringify(payload)}${suffix}`);
      if (--left === 0) return;
    }
  },
});
