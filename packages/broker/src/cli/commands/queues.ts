/** Queues and groups: list, configure, delete. */

import { type ConsumerList, type GroupRow, LaneError, type QueueOptionChanges, type QueueRow } from '@lanemq/client';
import { closestName, effectiveOptions, parseBoolean, type QueueOptionValue, queueOptionTable } from '@lanemq/protocol';
import { parseInUnit } from '../../platform/config/mod.ts';
import {
  type Call,
  callCommand,
  destroyFlags,
  groupFlag,
  isWanted,
  laneOperand,
  limitFlag,
  queueOperand,
  showsJobs,
} from '../call.ts';
import { count, groupText, lengthText } from '../printer.ts';
import { readingOptionNames, routeLines, sourcesIn } from '../queue-route.ts';
import { UsageError } from '../values.ts';
import { accountFlag, deleteAccount, flaggedAccount } from './accounts.ts';
import { deleteLane } from './partitions.ts';

/** A queue with the messages that the group furthest behind has not settled; null: no group reads the queue. */
export type ReadQueue = QueueRow & { readonly behind: number | null };

export function withReaders(queueRows: readonly QueueRow[], groupRows: readonly GroupRow[]): ReadQueue[] {
  const behind = new Map<string, number>();
  for (const { queueName, totalLag } of groupRows) {
    behind.set(queueName, Math.max(totalLag, behind.get(queueName) ?? 0));
  }
  return queueRows.map((row) => ({ ...row, behind: behind.get(row.name) ?? null }));
}

/** Columns of the messages of queues, for `queues` and `top`. */
export const messageColumns = {
  LAG: ({ behind }: ReadQueue) => behind ?? 'no group',
  LEASED: ({ messages }: ReadQueue) => messages.processing,
  DEAD: ({ messages }: ReadQueue) => messages.deadLetter,
  PAUSED: ({ paused }: ReadQueue) => (paused === true ? 'paused' : ''),
};

export const queues = callCommand({
  name: 'queues',
  topic: 'queues',
  summary: 'List the queues, newest first.',
  details:
    'LAG is the number of messages the slowest group has not acked; `no group` means the queue has no consumer ' +
    'group.',
  flags: [limitFlag],
  run: async ({ client, given, printer }) => {
    const [page, readers] = await Promise.all([
      client.admin.listQueues({ limit: given.number('--limit', 1, 1000) }),
      client.admin.listConsumerGroups(),
    ]);
    printer.say(page.total === 0 ? 'there are no queues: the first push creates one' : count(page.total, 'queue'));
    printer.rows(withReaders(page.queues, readers), {
      QUEUE: ({ name }: ReadQueue) => name,
      LANES: ({ partitions }) => partitions,
      ...messageColumns,
      ...(page.queues.some(({ route }) => route?.from.length) && {
        FROM: ({ route }: ReadQueue) => route?.from.map(({ queue }) => queue).join(', ') ?? '',
      }),
    });
  },
});

/** Tells the number of workers of a group; `3+` when there may be more than were listed. */
function workerCounts({ consumers, total }: ConsumerList): (row: GroupRow) => string {
  const counts = new Map<string, number>();
  const keyOf = (queue: string, group: string) => JSON.stringify([queue, group]);
  for (const { queue, group } of consumers) {
    const key = keyOf(queue, group);
    counts.set(key, (counts.get(key) ?? 0) + 1);
  }
  const more = total > consumers.length ? '+' : '';
  return ({ queueName, name }) => `${counts.get(keyOf(queueName, name)) ?? 0}${more}`;
}

export const groups = callCommand({
  name: 'groups',
  topic: 'queues',
  summary: 'List consumer groups and their lag.',
  operands: [{ ...queueOperand, required: false, meaning: 'One queue. Default: all.' }],
  run: async ({ client, given, printer }) => {
    const queue = given.text('queue');
    const [groupRows, workers] = await Promise.all([
      client.admin.listConsumerGroups(),
      client.admin.listConsumers({ queue }),
    ]);
    const rows = groupRows.filter((row) => queue === undefined || row.queueName === queue);
    const workersOf = workerCounts(workers);
    if (rows.length === 0) printer.say('there are no groups: the first pop of a group creates it');
    printer.rows(rows, {
      GROUP: ({ name }: GroupRow) => groupText(name),
      QUEUE: ({ queueName }) => queueName,
      WORKERS: workersOf,
      LAG: ({ totalLag }) => totalLag,
      OLDEST: ({ maxTimeLag, totalLag }) => (totalLag === 0 ? '-' : lengthText(maxTimeLag)),
      PAUSED: ({ paused }) => (paused ? 'paused' : ''),
      ...(rows.some(({ filtered }) => filtered) && {
        FILTER: ({ where = '', catchingUp }: GroupRow) => (catchingUp ? `(backfilling) ${where}` : where),
      }),
    });
  },
});

const optionRows: Readonly<Record<string, { readonly type: string; readonly default: unknown }>> = {
  ...queueOptionTable,
  ...Object.fromEntries(readingOptionNames.map((name) => [name, { type: 'text', default: 'VALUE' }])),
};

function timeUnitOf(option: string): string {
  if (['retryDelay', 'minPopWaitTime'].includes(option)) return 'ms';
  return option.endsWith('Seconds') || ['leaseTime', 'ttl', 'delayedProcessing', 'windowBuffer'].includes(option)
    ? 's'
    : '';
}

function durationList(name: string, text: string): number[] {
  const list = text.split(',').map((each) => parseInUnit(each.trim(), 'ms'));
  if (list.every((each) => each !== undefined)) return list;
  throw new UsageError(`${name} is ${JSON.stringify(text)}, but must be a list of durations, such as 1m,10m,1h`);
}

/** Reads `leaseTime=60` or `leaseTime=1m`; `leaseTime=` resets the option. */
function optionChange(text: string): [string, QueueOptionValue | null] {
  const equals = text.indexOf('=');
  const name = equals < 0 ? text : text.slice(0, equals);
  if (!Object.hasOwn(optionRows, name)) {
    const hint = closestName(name, Object.keys(optionRows));
    throw new UsageError(`there is no option ${name}${hint === undefined ? '' : `; did you mean ${hint}?`}`);
  }
  const value = equals < 0 ? undefined : text.slice(equals + 1);
  const { type } = optionRows[name];
  const example = type === 'list' ? '1m,10m,1h' : name === 'accountSeparator' ? ':' : optionRows[name].default;
  if (value === undefined) throw new UsageError(`${name} has no value: write ${name}=${example}`);
  if (value === '') return [name, null];
  if (type === 'list') return [name, durationList(name, value)];
  if (type === 'text') return [name, value];
  if (type !== 'boolean' && value.trim() !== '' && Number.isFinite(Number(value))) return [name, Number(value)];
  const unit = timeUnitOf(name);
  const read = type === 'boolean' || name === 'spread' ? parseBoolean(value) : parseInUnit(value, unit);
  if (read !== undefined) return [name, read];
  const number =
    unit === '' ? 'a number' : `a number of whole ${unit === 's' ? 'seconds' : 'milliseconds'}, such as 90 or 7d`;
  throw new UsageError(
    `${name} is ${JSON.stringify(value)}, but must be ${type === 'boolean' ? 'true or false' : number}`,
  );
}

export const configure = callCommand({
  name: 'configure',
  topic: 'queues',
  summary: 'Show or change queue options; a change creates the queue if needed.',
  details:
    'docs/reference/options.md describes the options. `NAME=` without a value resets one.\n' +
    'A list is separated by commas: `retrySchedule=1m,10m,1h`.\n' +
    'A reading queue takes `from=QUEUE` (repeatable), `where=FILTER`, `partitionBy=FIELD` and `start=all`.\n' +
    'The table shows the values in effect; JSON output has them in `effective`.',
  operands: [queueOperand, { name: 'name=value', repeats: true, meaning: 'Options to change. Default: show them.' }],
  run: async ({ client, given, printer }) => {
    const queue = given.required('queue');
    const changes = given.list('name=value').map(optionChange);
    const {
      options,
      setOptions = [],
      route,
    } = changes.length === 0
      ? await client.admin.getQueue(queue, { partitionsLimit: 1 })
      : await client
          .queue(queue)
          .configure({ ...(Object.fromEntries(changes) as QueueOptionChanges), ...sourcesIn(changes) });
    const rows = effectiveOptions(options, setOptions, await showsJobs({ client, printer }, queue));
    const effective = Object.fromEntries(rows.map(({ option, value }) => [option, value]));
    for (const line of route === undefined ? [] : routeLines(route)) printer.say(line);
    if (!printer.isForPeople) printer.result({ queue, options, setOptions, effective, route }, '');
    else
      printer.rows(rows, {
        OPTION: (row) => row.option,
        VALUE: (row) => row.value,
        SET: (row) => (row.set ? 'set' : ''),
        NOTE: (row) => row.note,
      });
  },
});

async function deleteQueue(call: Call, queue: string): Promise<void> {
  const counts = await call.client.admin.countQueueDeletion(queue);
  if (!counts.existed) throw new LaneError({ code: 'not_found', status: 404, message: `there is no queue ${queue}` });
  const unread = counts.groups.filter((row) => row.unread > 0);
  const readers = unread
    .map((row) => `${groupText(row.group)} has not read ${row.unread.toLocaleString('en-US')}`)
    .join(', ');
  const size = `${count(counts.messages, 'message')} in ${count(counts.partitions, 'lane')}`;
  const others = new Set(counts.readers?.map((row) => row.queue));
  const linked = others.size === 0 ? '' : `; its messages also disappear from ${[...others].join(', ')}`;
  const sentence = `deleting ${queue} removes ${size} and ${count(counts.deadLetters, 'dead letter')}, with any repeating timers${readers && `; ${readers}`}${linked}`;
  if (!(await isWanted(call, { sentence, counts, name: queue, isGrave: unread.length + others.size > 0 }))) return;
  call.printer.result(
    await call.client.queue(queue).delete({ force: call.given.has('--force') }),
    `${queue} is deleted`,
  );
}

async function deleteGroup(call: Call, queue: string, group: string): Promise<void> {
  const counts = await call.client.admin.countGroupDeletion(group, queue);
  if (!counts.queues.includes(queue)) {
    throw new LaneError({ code: 'not_found', status: 404, message: `there is no group ${group} on ${queue}` });
  }
  const { filtered } = await call.client.admin.getQueueDepth(queue, group);
  const also = filtered ? '; its filter and dead letters are deleted too' : '';
  const sentence = `deleting the group ${group} of ${queue} forgets its position in ${count(counts.partitions, 'lane')}; ${count(counts.unread, 'message')} unread${also}`;
  if (!(await isWanted(call, { sentence, counts, name: queue, isGrave: counts.unread > 0 }))) return;
  const deleted = await call.client.admin.deleteConsumerGroupForQueue(group, queue);
  call.printer.result(deleted, `the group ${group} is deleted from ${queue}`);
}

export const remove = callCommand({
  name: 'delete',
  topic: 'queues',
  summary: 'Delete a queue and its messages, or one lane, account or consumer group.',
  details: 'A lane or account is deleted with its dead letters, timers, scoped keys and stream state.',
  operands: [queueOperand, { ...laneOperand, meaning: 'Delete only this lane (partition).' }],
  flags: [
    { ...groupFlag, meaning: 'Delete only this group, and keep the messages.' },
    { ...accountFlag, meaning: 'Delete only this account.' },
    { flag: '--force', meaning: 'Delete even if other queues read the queue or link to its messages.' },
    ...destroyFlags,
  ],
  run: async (call) => {
    const group = call.given.text('--group');
    const queue = call.given.required('queue');
    const lane = call.given.text('lane');
    if (lane === '') throw new UsageError('the lane name is empty: nothing was changed');
    if (lane !== undefined && group !== undefined) throw new UsageError('name a lane or a --group, not both');
    const account = flaggedAccount(call);
    if (account !== null) await deleteAccount(call, account.calls, account.name);
    else if (lane !== undefined) await deleteLane(call, queue, lane);
    else await (group === undefined ? deleteQueue(call, queue) : deleteGroup(call, queue, group));
  },
});
