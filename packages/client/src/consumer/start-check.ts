/**
 * Warnings at the start of a consumer or a pop:
 * - the queue does not exist, perhaps for a spelling mistake, and the consumer would wait in silence;
 * - the group is new and skips the messages that are there;
 * - the group is new, perhaps for a spelling mistake, and gets all messages that are there once more.
 */

import type { FoundOffset, GroupOnQueue, Health, QueueDetail, QueueRow } from '@lanemq/protocol';
import { counted } from '@lanemq/protocol';
import type { ClientContext } from '../context.ts';
import { isLaneError, LaneError } from '../errors.ts';
import { arrayIn, objectIn, pathSegment } from '../transport/answers.ts';
import { affinityKeyOf, type PopSettings, type PopTarget } from './pop.ts';

/** Most queues that a warning names; of the others it tells the number. */
const namedMax = 3;

/**
 * Runs once for each queue and group, before the first pop, which creates the queue and registers the group. Gives no
 * warning when the broker does not answer.
 */
export async function checkStart(
  context: ClientContext,
  target: PopTarget,
  pop: PopSettings,
  signal: AbortSignal | undefined,
): Promise<void> {
  const { queue, partition, group, namespace, task } = target;
  const isNowhere = queue === '' && namespace === null && task === null;
  const name = JSON.stringify(['start', queue, namespace, task, group]);
  if (!context.conventions.isOutspoken || isNowhere || context.said.has(name)) return;
  context.said.add(name);
  const affinityKey = affinityKeyOf(target);
  const ask: Ask = (path, body) =>
    context.transport.send({
      method: body === undefined ? 'GET' : 'POST',
      path,
      body,
      signal,
      attempts: 1,
      affinityKey,
    });
  const who = group === null ? 'its consumer' : `group ${group}`;
  try {
    const found = queue === '' ? await labelled(ask, namespace, task) : await named(ask, queue, partition);
    if (found.length === 0) {
      const subject = queue === '' ? `a queue labelled ${namespace ?? '*'}.${task ?? '*'}` : `queue ${queue}`;
      const text = `${subject} does not exist yet: ${who} waits for its first message. Is the name spelled right?`;
      context.log.warn('queue.missing', text, { queue, group });
      return;
    }
    const filled = found.filter(({ messages }) => messages > 0);
    if (group === null || pop.subscriptionMode === 'new' || pop.subscriptionFrom !== null || filled.length === 0)
      return;
    const known = await beginnings(ask, group, partition);
    const unseen = filled.filter((row) => !known.has(row.name));
    // A group that knows some queues of its labels is not new, and gets later queues in full.
    if (unseen.length === 0 || (queue === '' && found.some((row) => known.has(row.name)))) return;
    const mode = pop.subscriptionMode ?? objectIn<Health>(await ask('/health')).defaultSubscriptionMode;
    if (pop.where !== null) warnOfFiltered(context, queue, group, mode === 'new');
    else if (mode === 'new') warnOfSkipped(context, group, partition, unseen, queue === '');
    else warnOfAll(context, group, partition, unseen);
  } catch (error) {
    if (!(error instanceof LaneError)) throw error;
  }
}

type Ask = (path: string, body?: object) => ReturnType<ClientContext['transport']['send']>;

interface FoundQueue {
  readonly name: string;
  /** Number of kept messages. */
  readonly messages: number;
}

/** A group by the queues that know it. */
type GroupDetail = Readonly<Record<string, Partial<GroupOnQueue>>>;

/** The queue, with the number of messages in the named partition or in all; an empty list when it does not exist. */
async function named(ask: Ask, name: string, partition: string | null): Promise<FoundQueue[]> {
  const detail = await unlessMissing(ask(`/api/v1/resources/queues/${pathSegment(name)}?partitionsLimit=1`));
  if (detail === null) return [];
  if (partition === null) return [{ name, messages: objectIn<Partial<QueueDetail>>(detail).totals?.total ?? 0 }];
  const answer = await ask('/api/v1/fetch/offsets', { entries: [{ queue: name, partition, timestamp: 0 }] });
  const [found] = arrayIn<FoundOffset>(answer, objectIn<{ entries?: unknown }>(answer).entries, 1);
  return [{ name, messages: found.error === undefined ? found.highWatermark - found.logStartOffset : 0 }];
}

async function labelled(ask: Ask, namespace: string | null, task: string | null): Promise<FoundQueue[]> {
  const answer = await ask('/api/v1/resources/queues');
  return arrayIn<QueueRow>(answer, objectIn<{ queues?: unknown }>(answer).queues)
    .filter((row) => (namespace === null || row.namespace === namespace) && (task === null || row.task === task))
    .map(({ name, messages }) => ({ name, messages: messages.total }));
}

/** Queues on which a group has begun: where it is registered, or has a position in the named partition. */
async function beginnings(ask: Ask, group: string, partition: string | null): Promise<Set<string>> {
  const detail = await unlessMissing(ask(`/api/v1/consumer-groups/${pathSegment(group)}`));
  const rows = detail === null ? [] : Object.entries(objectIn<GroupDetail>(detail));
  const hasBegun = ({ subscriptionMode, partitions = [], partitionsTruncated }: GroupDetail[string]) =>
    subscriptionMode != null ||
    (partition !== null && (partitionsTruncated === true || partitions.some((row) => row.partition === partition)));
  return new Set(rows.filter(([, row]) => hasBegun(row)).map(([queue]) => queue));
}

async function unlessMissing<Answer>(asked: Promise<Answer>): Promise<Answer | null> {
  try {
    return await asked;
  } catch (error) {
    if (isLaneError(error, 'not_found')) return null;
    throw error;
  }
}

/** The queues in which a group begins, in words, and the number of messages in them. */
function sumOf(queues: readonly FoundQueue[], partition: string | null): { messages: number; where: string } {
  const names = queues.slice(0, namedMax).map(({ name }) => name);
  const more = queues.length > namedMax ? ` and ${queues.length - namedMax} more` : '';
  return {
    messages: queues.reduce((sum, row) => sum + row.messages, 0),
    where: names.join(', ') + more + (partition === null ? '' : `, partition ${partition},`),
  };
}

/** The number of matches is unknown, and a seek cannot reach those that were skipped. */
function warnOfFiltered(context: ClientContext, queue: string, group: string, skips: boolean): void {
  const effect = skips
    ? "skips the matches in its backlog. To get them, delete the group and start it with subscriptionMode('all')"
    : 'starts with the matches in its backlog. If it should already exist, check its name';
  context.log.warn('group.begins', `group ${group} is new on queue ${queue} and ${effect}`, { queue, group });
}

function warnOfAll(
  context: ClientContext,
  group: string,
  partition: string | null,
  unseen: readonly FoundQueue[],
): void {
  const { messages, where } = sumOf(unseen, partition);
  const text =
    `group ${group} is new on queue ${where} and starts with the backlog of ${counted(messages, 'message')}. If ` +
    'it should already exist, check its name';
  context.log.warn('group.begins', text, { queue: unseen[0].name, group, messages });
}

function warnOfSkipped(
  context: ClientContext,
  group: string,
  partition: string | null,
  skipped: readonly FoundQueue[],
  isByLabels: boolean,
): void {
  const { messages, where } = sumOf(skipped, partition);
  const queue = skipped[0].name;
  const pinned = partition === null ? '' : `.partition('${partition}')`;
  const text =
    `group ${group} is new on queue ${where} and skips the backlog of ${counted(messages, 'message')}. A new ` +
    "group gets the backlog when subscriptionMode('all') precedes its consume() or pop(); this one gets the " +
    `backlog after client.queue('${queue}')${pinned}.group('${group}').seek({ toBeginning: true })` +
    // The broker shows a group only on the queues that it has popped from.
    (isByLabels ? '. It skips nothing of a queue that was created while one of its workers was already polling' : '');
  context.log.warn('group.begins', text, { queue, group, messages });
}
