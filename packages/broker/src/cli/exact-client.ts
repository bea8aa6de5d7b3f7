/** The client of the CLI. It adds writes that keep every digit of a number, which `JSON.stringify` cannot do. */

import { type KvWritten, LaneClient, LaneError, type PushResult } from '@lanemq/client';
import type { KvOperationBody, NewMessage } from '@lanemq/protocol';
import { stringifyExactly } from './exact-numbers.ts';

export class ExactClient extends LaneClient {
  /** Pushes in one request, so the items of a partition are stored together or not at all. */
  async pushExactly(items: readonly NewMessage[]): Promise<PushResult[]> {
    const results = await this.#post<PushResult>('/api/v1/push', { items }, items.length);
    const refused = results.filter(({ status }) => !['queued', 'buffered', 'duplicate'].includes(status)).length;
    if (refused === 0) return results;
    const message = `${refused} of ${results.length} pushed items were not stored: they exceed --max-entry-bytes`;
    throw new LaneError({ code: 'items_refused', status: 201, message, results });
  }

  async putExactly(operation: KvOperationBody): Promise<KvWritten<unknown>> {
    const [result] = await this.#post<KvWritten<unknown>>('/api/v1/kv', [operation], 1);
    return result;
  }

  async #post<Result>(path: string, request: object, count: number): Promise<Result[]> {
    const { body, status } = await this.context.transport.send({
      method: 'POST',
      path,
      bodyText: stringifyExactly(request),
    });
    const results = (body as { readonly results?: unknown } | null)?.results ?? body;
    if (Array.isArray(results) && results.length === count) return results;
    throw new LaneError({ code: 'bad_answer', status, message: `unexpected response to POST ${path}` });
  }
}
