/** The client of the CLI. It adds reads and writes that keep the exact text of a value, which `JSON` cannot do. */

import {
  type FeedOptions,
  type FeedPage,
  feedPages,
  type KvWritten,
  LaneClient,
  LaneError,
  type PushResult,
} from '@lanemq/client';
import {
  type ChangedEntry,
  type ChangedPartition,
  type FetchedEntry,
  type FetchedRecord,
  type KvOperationBody,
  limits,
  type NewMessage,
} from '@lanemq/protocol';
import { withQuotedField } from './json-tokens.ts';

/** Of payloads and headers. */
const pageBytes = 1024 * 1024;
/** The response, its entries, an entry and its records enclose a record. */
const fetchedRecordDepth = 5;
const feedEntryDepth = 3;

const missingQueue = (queue: string): LaneError =>
  new LaneError({ code: 'queue_not_found', status: 404, message: `queue ${queue} does not exist` });

function unlessRefused(results: PushResult[]): PushResult[] {
  const refused = results.filter(
    ({ status }) => !['queued', 'buffered', 'duplicate', 'conflict'].includes(status),
  ).length;
  if (refused === 0) return results;
  const message = `${refused} of ${results.length} pushed items were not stored: they exceed --max-entry-bytes`;
  throw new LaneError({ code: 'items_refused', status: 201, message, results });
}

export class ExactClient extends LaneClient {
  /** Pushes in one request, so the items of a partition are stored together or not at all. */
  async pushExactly(items: readonly NewMessage[]): Promise<PushResult[]> {
    return unlessRefused(await this.#post<PushResult>('/api/v1/push', JSON.stringify({ items }), items.length));
  }

  /** Pushes the JSON texts of conditional items, in their order. A conflict is a result, and concerns only its partition. */
  async append(items: readonly string[]): Promise<PushResult[]> {
    const results = await this.#post<PushResult>(
      '/api/v1/push',
      `{"appends":[${items.join()}],"ordered":true}`,
      items.length,
    ).catch((error: LaneError) => (error.code === 'offset_conflict' ? error.body['results'] : Promise.reject(error)));
    return unlessRefused(results as PushResult[]);
  }

  /** As `feed`. Payloads are their exact text. */
  feedExactly(options: FeedOptions): AsyncGenerator<FeedPage<string>> {
    return feedPages(this.context, options, (json) => JSON.parse(withQuotedField(json, 'payload', feedEntryDepth)));
  }

  /** @throws LaneError `queue_not_found` */
  async *partitionPages(queue: string): AsyncGenerator<readonly ChangedPartition[]> {
    for (let after: string | null = null, isLast = false; !isLast; isLast = after === null) {
      const page: ChangedEntry[] = await this.#entries('/api/v1/partitions/changed', { entries: [{ queue, after }] });
      const [{ partitions, next = null }] = page;
      if (partitions === undefined) throw missingQueue(queue);
      yield partitions;
      after = next;
    }
  }

  /** The records of partitions, from these offsets to where each ends at its first read. Payloads are their exact text. */
  async *records(queue: string, from: ReadonlyMap<string, number>): AsyncGenerator<[string, FetchedRecord<string>]> {
    const open = Array.from(from, ([partition, offset]) => ({ partition, offset, end: Number.POSITIVE_INFINITY }));
    while (open.length > 0) {
      const asked = open.splice(0, limits.readEntriesMax);
      const entries = asked.map(({ partition, offset }) => ({ queue, partition, offset }));
      const read = await this.#entries<FetchedEntry<string>>('/api/v1/fetch', { entries, maxBytes: pageBytes });
      for (const [i, { partition, records, error, highWatermark, logStartOffset }] of read.entries()) {
        if (error === 'UNKNOWN_TOPIC_OR_PARTITION') throw missingQueue(queue);
        // Records may be removed during the read.
        if (error !== undefined && error !== 'OFFSET_OUT_OF_RANGE')
          throw new LaneError({ code: 'data_corrupt', status: 409, message: `${queue}/${partition}: ${error}` });
        for (const record of records) yield [partition, record];
        const offset = Math.max(asked[i].offset + records.length, logStartOffset);
        const end = Math.min(asked[i].end, highWatermark);
        if (offset < end) open.push({ partition, offset, end });
      }
    }
  }

  async #entries<Entry>(path: string, body: object): Promise<Entry[]> {
    const parse = (json: string): unknown => JSON.parse(withQuotedField(json, 'payload', fetchedRecordDepth));
    const answer = await this.context.transport.send({ method: 'POST', path, body, parse });
    const entries = (answer.body as { readonly entries?: unknown } | null)?.entries;
    if (Array.isArray(entries)) return entries;
    throw new LaneError({ code: 'bad_answer', status: answer.status, message: `unexpected response to POST ${path}` });
  }

  async putExactly(operation: KvOperationBody): Promise<KvWritten<unknown>> {
    const [result] = await this.#post<KvWritten<unknown>>('/api/v1/kv', JSON.stringify([operation]), 1);
    return result;
  }

  async #post<Result>(path: string, bodyText: string, count: number): Promise<Result[]> {
    const { body, status } = await this.context.transport.send({
      method: 'POST',
      path,
      bodyText,
    });
    const results = (body as { readonly results?: unknown } | null)?.results ?? body;
    if (Array.isArray(results) && results.length === count) return results;
    throw new LaneError({ code: 'bad_answer', status, message: `unexpected response to POST ${path}` });
  }
}
