/** The part of `client.admin` that lists keys, locks and the queues of queue/v1. */
import type {
  DatabaseV1,
  GroupProgress,
  KvList,
  KvNamespaces,
  KvScopedNamespace,
  LockList,
  PageV1,
  QueueV1List,
  StreamDeletion,
  StreamPage,
} from '@lanemq/protocol';
import { objectIn, pathSegment, queryOf } from '../transport/answers.ts';
import { textsIn } from '../transport/json-text.ts';
import type { ListParameters } from './admin-requests.ts';
import { Diagnosis } from './diagnosis.ts';

/** Which keys `listKeys` returns. */
export interface KeySelection {
  /** Only keys that begin so. Default: all of the namespace. */
  readonly prefix?: string;
  /** `nextAfter` of the page before. */
  readonly after?: string | null;
  /** From 1 to 1,000. Default 100. */
  readonly limit?: number;
}

export class Inventory extends Diagnosis {
  /**
   * The namespaces of keys, with the number of keys and the memory of each. Locks are keys of `queen-locks`.
   *
   * @example
   * for (const { namespace, keys } of (await client.admin.listKeyNamespaces()).namespaces) console.log(namespace, keys);
   */
  listKeyNamespaces(): Promise<KvNamespaces> {
    return this.get('/api/v1/resources/kv/namespaces');
  }

  /**
   * Keys of a namespace, in the order of their bytes, with their values as the texts that were stored, in `texts`: long numbers
   * and the order of members survive.
   *
   * @example
   * const { rows, texts } = await client.admin.listKeys('rates', { prefix: 'eu', limit: 10 });
   * for (const [index, { key }] of rows.entries()) console.log(key, texts[index]);
   */
  async listKeys(
    namespace: string | KvScopedNamespace,
    selection: KeySelection = {},
  ): Promise<KvList & { readonly texts: readonly string[] }> {
    const body = { namespace, ...selection };
    const answer = await this.context.transport.send({ method: 'POST', path: '/api/v1/resources/kv/list', body });
    return { ...objectIn<KvList>(answer), texts: textsIn(answer.text, ['rows'], 'value') };
  }

  /**
   * Who holds which lock, since when and until when, by the names of the locks. `parameters`: `prefix`, `after`, `limit`.
   *
   * @example
   * const { locks } = await client.admin.listLocks({ prefix: 'report-' });
   * for (const { name, owner, expiresAt } of locks) console.log(name, owner, expiresAt);
   */
  listLocks(parameters: ListParameters = {}): Promise<LockList> {
    return this.get('/api/v1/resources/locks', parameters);
  }

  /**
   * The queries of streams, in the order of their names. `parameters`: `after`, `limit`.
   *
   * @example
   * for (const { name, source_queue } of (await client.admin.listStreams()).queries) console.log(name, source_queue);
   */
  listStreams(parameters: ListParameters = {}): Promise<StreamPage> {
    return this.get('/streams/v1/queries', parameters);
  }

  /**
   * Deletes the query of a stream with its state. Programs that run it end. Its consumer group stays: started again, the stream goes
   * on where it was, with an empty state.
   *
   * @example
   * const { deleted } = await client.admin.deleteStream('revenue-per-shop');
   */
  async deleteStream(name: string): Promise<StreamDeletion> {
    const path = `/streams/v1/queries/${pathSegment(name)}`;
    return objectIn(await this.context.transport.send({ method: 'DELETE', path }));
  }

  /**
   * The time up to which a group has settled the messages of a queue, and the partitions that are behind.
   *
   * @throws LaneError `not_found` when the queue does not know the group.
   *
   * @example
   * await client.queue('orders').group('billing').wait(false).pop();
   * const { through, behind } = await client.admin.getGroupProgress('billing', 'orders');
   */
  getGroupProgress(group: string, queue: string): Promise<GroupProgress> {
    return this.get(`/api/v1/consumer-groups/${pathSegment(group)}/queues/${pathSegment(queue)}/progress`);
  }

  /**
   * The namespaces of queue/v1, which its paths call databases.
   *
   * @example
   * for (const { database, comment } of await client.admin.listDatabasesV1()) console.log(database, comment);
   */
  listDatabasesV1(): Promise<readonly DatabaseV1[]> {
    return this.get('/graph/v3/databases?status=ALL');
  }

  /**
   * The queues of a namespace of queue/v1, with the number of their messages. `client.v1(namespace).list()` has the same.
   *
   * @throws LaneError `not_found` when the namespace does not exist.
   *
   * @example
   * await client.v1('shop').ensure();
   * const { queues } = await client.admin.listQueuesV1('shop');
   */
  listQueuesV1(namespace: string): Promise<QueueV1List> {
    return this.get(`/queue/v1/namespaces/${pathSegment(namespace)}/queues`);
  }

  /**
   * Messages of a partition of a queue/v1 queue, in the order of their seq, with their values as the texts that were enqueued, in
   * `texts`. Removes nothing. `parameters`: `limit`, `offset`.
   *
   * @example
   * await client.v1('shop').queue('parcels').ensure();
   * const { messages, texts } = await client.admin.peekV1('shop', 'parcels', 0, { limit: 10 });
   */
  async peekV1(
    namespace: string,
    queue: string,
    partition: number,
    parameters: ListParameters = {},
  ): Promise<PageV1<unknown, string> & { readonly texts: readonly string[] }> {
    const place = `/queue/v1/namespaces/${pathSegment(namespace)}/queues/${pathSegment(queue)}/partitions/${partition}/poll`;
    const query = queryOf({ ...parameters, longs: 'string' });
    const answer = await this.context.transport.send({ method: 'GET', path: `${place}${query}` });
    const page = objectIn<PageV1<unknown, string>>(answer);
    return { ...page, texts: textsIn(answer.text, ['messages'], 'value') };
  }
}
