/** The part of `client.admin` that answers why a lane does not move, and mends it. */
import type {
  Activity,
  ConsumerList,
  DeadLetter,
  DeadLetterCauses,
  DeadLetterPage,
  DuePage,
  Found,
  GiveUpBody,
  GiveUpResult,
  GroupDeletionCount,
  LaneRanking,
  LaneSort,
  LogPage,
  Peek,
  QueueDeletionCount,
  QueueSeries,
  SeekCount,
  TryAllNowResult,
  TryNowResult,
  Why,
} from '@lanemq/protocol';
import { LaneError } from '../errors.ts';
import { objectIn, pathSegment, queryOf } from '../transport/answers.ts';
import { textAt, textsIn } from '../transport/json-text.ts';
import { AdminRequests, type ListParameters } from './admin-requests.ts';
import { groupPath, type SeekTarget } from './groups.ts';

/** Which lanes `rankLanes` returns, and in which order. */
export interface LaneSelection {
  /** Default `stuck`; with `prefix` it is `name`. */
  readonly sort?: LaneSort;
  /** Only lanes whose name begins so. */
  readonly prefix?: string;
  /** How this group stands there. Default: the group with the most trouble. */
  readonly group?: string;
  /** From 1 to 100. Default 20. */
  readonly limit?: number;
}

export class Diagnosis extends AdminRequests {
  /**
   * Why the groups of a queue, or one of them, get nothing of a lane; who has its next message; and what is behind it.
   *
   * @example
   * const { groups } = await client.admin.why('orders', 'customer-42');
   * for (const { verdict, text } of groups) console.log(verdict, text);
   */
  why(queue: string, partition: string, group?: string): Promise<Why> {
    return this.get('/api/v1/why', { queue, partition, group });
  }

  /**
   * The lanes of a queue that are stuck, leased or waiting for longest, or those whose name has a prefix. At most 100: a
   * queue may have millions.
   *
   * @example
   * const { lanes, total } = await client.admin.rankLanes('orders', { sort: 'stuck' });
   * for (const { partition, standing } of lanes) console.log(total, partition, standing?.text);
   */
  rankLanes(queue: string, selection: LaneSelection = {}): Promise<LaneRanking> {
    return this.get('/api/v1/lanes', { queue, ...selection });
  }

  /**
   * The workers that ask for messages, since when, and which lanes they hold.
   *
   * @example
   * const { consumers } = await client.admin.listConsumers({ queue: 'orders', group: 'billing' });
   */
  listConsumers(parameters: ListParameters = {}): Promise<ConsumerList> {
    return this.get('/api/v1/consumers', parameters);
  }

  /**
   * Queues and groups whose name contains the text, lanes that have it as their name, and the message with this id.
   *
   * @example
   * const { lanes } = await client.admin.find('customer-42');
   */
  find(text: string): Promise<Found> {
    return this.get('/api/v1/find', { text });
  }

  /**
   * A sample of what has happened since the call before, whose `next` is passed as `after`. The broker records events for
   * ten seconds after each call.
   *
   * @example
   * const { next } = await client.admin.getActivity();
   * const { events } = await client.admin.getActivity(next);
   */
  getActivity(after?: number, queue?: string): Promise<Activity> {
    return this.get('/api/v1/activity', { after, queue });
  }

  /**
   * Figures of a queue, or of all queues together, per minute of the last 6 hours or per quarter of an hour of the last 3
   * days. They survive a restart of the broker.
   *
   * @example
   * const { points } = await client.admin.getSeries('orders');
   * for (const { at, pushed, completed } of points) console.log(at, pushed, completed);
   */
  getSeries(queue?: string, stepSeconds: 60 | 900 = 60): Promise<QueueSeries> {
    return this.get('/api/v1/series', { queue, stepSeconds });
  }

  /**
   * Dead letters of all queues, or of those that the parameters select, newest failure first.
   *
   * @example
   * const { messages, total } = await client.admin.listDeadLetters({ queue: 'orders', partition: 'customer-42' });
   */
  listDeadLetters(parameters: ListParameters = {}): Promise<DeadLetterPage> {
    return this.get('/api/v1/dlq', parameters);
  }

  /**
   * Messages of all queues that wait for their due time, the earliest first.
   *
   * @example
   * const { messages, waiting } = await client.admin.listDue({ limit: 20 });
   */
  listDue(parameters: ListParameters = {}): Promise<DuePage> {
    return this.get('/api/v1/due', parameters);
  }

  /**
   * As `peek`, with the payloads of the records as the texts that were pushed, in `texts`: long numbers, spaces and the order of
   * keys survive. `null` is the text of an encrypted payload for which the broker has no key.
   *
   * @example
   * const { records, texts } = await client.admin.peekTexts('orders', 'customer-42', { limit: 10 });
   */
  async peekTexts(
    queue: string,
    partition: string,
    parameters: ListParameters = {},
  ): Promise<Peek & { readonly texts: readonly string[] }> {
    const place = `/api/v1/resources/queues/${pathSegment(queue)}/partitions/${pathSegment(partition)}/peek`;
    const answer = await this.context.transport.send({ method: 'GET', path: `${place}${queryOf(parameters)}` });
    return { ...objectIn<Peek>(answer), texts: textsIn(answer.text, ['records'], 'data') };
  }

  /**
   * The payload of a dead letter, as {@link peekTexts} has that of a message. `letter` is a row of a list of them.
   *
   * @throws LaneError `not_found` when it is no dead letter any more.
   *
   * @example
   * const { messages } = await client.admin.listDeadLetters({ queue: 'orders' });
   * for (const letter of messages) console.log(await client.admin.getDeadLetterText(letter));
   */
  async getDeadLetterText({ id, queue, partition, consumerGroup, failedAt }: DeadLetter): Promise<string> {
    const query = queryOf({ queue, partition, consumerGroup, from: failedAt, to: failedAt });
    const answer = await this.context.transport.send({ method: 'GET', path: `/api/v1/dlq${query}` });
    const index = objectIn<DeadLetterPage>(answer).messages.findIndex((row) => row.id === id);
    const text = index < 0 ? null : textAt(answer.text, ['messages', index, 'data']);
    if (text !== null) return text;
    throw new LaneError({ code: 'not_found', status: 404, message: 'the message is no longer a dead letter' });
  }

  /**
   * A page of a message's log: checkpoints, output, events and failures. `id` is a transactionId or a message ID. The parameters are
   * `group`, `from` and `kind`.
   *
   * @example
   * await client.queue('orders').partition('customer-42').push({ order: 9137 }, { transactionId: 'order-9137' });
   * const { entries, next } = await client.admin.getMessageLog('orders', 'customer-42', 'order-9137');
   */
  getMessageLog(queue: string, partition: string, id: string, parameters: ListParameters = {}): Promise<LogPage> {
    const place = `/api/v1/resources/queues/${pathSegment(queue)}/partitions/${pathSegment(partition)}`;
    return this.get(`${place}/messages/${pathSegment(id)}/log`, parameters);
  }

  /**
   * The most frequent reasons why messages of a queue became dead letters, with counts. Each has an `example`, which fits
   * the filter `error` of a redrive.
   *
   * @example
   * const { signatures } = await client.admin.getDeadLetterCauses('orders');
   */
  getDeadLetterCauses(queue: string, parameters: ListParameters = {}): Promise<DeadLetterCauses> {
    return this.get('/api/v1/analytics/dlq-signatures', { queue, ...parameters });
  }

  /**
   * Makes a group give up the next message of a lane: it becomes a dead letter, and the lane goes on behind it. Works while
   * a worker has the message and while it waits for a retry. `offset` is `head` in the answer of {@link why}; if the group
   * has moved on, nothing happens, so that no other message is lost.
   *
   * @throws LaneError `conflict` when the group's next message is another one.
   *
   * @example
   * const { groups } = await client.admin.why('orders', 'customer-42', 'billing');
   * const head = groups.find(({ verdict }) => verdict === 'stuck')?.head ?? null;
   * if (head !== null) await client.admin.giveUp('billing', 'orders', 'customer-42', { offset: head });
   */
  giveUp(group: string, queue: string, partition: string, body: GiveUpBody): Promise<GiveUpResult> {
    return this.send('POST', `${groupPath(group, queue, partition)}/give-up`, body);
  }

  /**
   * Ends the lease, the wait for a retry and the failure count of a group in a lane: the next pop gets the message at once.
   * A worker that had it may still be at it.
   *
   * @example
   * const { endedLease } = await client.admin.tryNow('billing', 'orders', 'customer-42');
   */
  tryNow(group: string, queue: string, partition: string): Promise<TryNowResult> {
    return this.send('POST', `${groupPath(group, queue, partition)}/try-now`);
  }

  /**
   * Ends the waits for a retry of a group in all lanes of a queue, as after an outage. Messages that workers have stay with them.
   *
   * @example
   * const { lanes } = await client.admin.tryAllNow('billing', 'orders');
   */
  tryAllNow(group: string, queue: string): Promise<TryAllNowResult> {
    return this.send('POST', `${groupPath(group, queue)}/try-now`);
  }

  /**
   * Counts the messages that a seek would repeat and skip; changes nothing. Without a partition: in all of them.
   *
   * @example
   * const { repeated, skipped } = await client.admin.countSeek('billing', 'orders', { toEnd: true });
   */
  countSeek(group: string, queue: string, target: SeekTarget, partition: string | null = null): Promise<SeekCount> {
    return this.send('POST', `${groupPath(group, queue, partition)}/seek`, { ...target, dryRun: true });
  }

  /**
   * Counts what deleting a queue would remove; changes nothing.
   *
   * @example
   * const { messages, groups } = await client.admin.countQueueDeletion('orders');
   */
  countQueueDeletion(queue: string): Promise<QueueDeletionCount> {
    return this.send('DELETE', `/api/v1/resources/queues/${pathSegment(queue)}?dryRun=true`);
  }

  /**
   * Counts what deleting a group would remove, from one queue or from all; changes nothing.
   *
   * @example
   * const { unread } = await client.admin.countGroupDeletion('billing', 'orders');
   */
  countGroupDeletion(group: string, queue: string | null = null): Promise<GroupDeletionCount> {
    return this.send('DELETE', `${groupPath(group, queue)}?dryRun=true`);
  }
}
