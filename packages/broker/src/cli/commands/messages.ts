/** Messages: pop, ack; look at them without taking them. */

import type { Ackable, Message } from '@lanemq/client';
import { defaultGroupName, limits, type MessageRow, type PeekRecord, type PeekState } from '@lanemq/protocol';
import {
  type Call,
  callCommand,
  groupFlag,
  laneOperand,
  limitFlag,
  queueOperand,
  showsJobs,
  startFlag,
  startOf,
} from '../call.ts';
import { type InputRecord, jsonRecords, parseJson } from '../json-input.ts';
import { matchesText, taskColumn, whereFlag } from '../message-search.ts';
import { type Columns, count, groupText } from '../printer.ts';
import { exitCode, type Terminal } from '../terminal.ts';
import { UsageError } from '../values.ts';

const messageColumns: Columns<Message> = {
  LANE: ({ partition }) => partition,
  OFFSET: ({ offset }) => offset,
  TRY: ({ deliveryAttempt }) => deliveryAttempt,
  PAYLOAD: ({ data }) => data,
};

export const pop = callCommand({
  name: 'pop',
  topic: 'messages',
  summary: 'Lease and print messages, to be piped to `lanemq ack`.',
  details: 'Exits with 5 if there are none. Unacked messages are redelivered when the lease expires.',
  operands: [queueOperand, laneOperand],
  flags: [
    groupFlag,
    { ...limitFlag, meaning: 'Maximum messages, all from one lane. Default 1.' },
    { flag: '--wait', value: 'time', meaning: 'Long-poll timeout, at most 60s. Default: no wait.' },
    { flag: '--lease', value: 'time', meaning: "Lease duration (visibility timeout). Default: the queue's." },
    startFlag,
    {
      flag: '--where',
      value: 'filter',
      meaning: 'Filter of the group, such as "data.total > 100". Its first pop stores it.',
    },
    { flag: '--settle', meaning: 'Ack on delivery (at-most-once): no lease and no retries.' },
  ],
  run: async ({ client, given, printer }) => {
    const [lane, group, from] = [given.text('lane'), given.text('--group'), startOf(given)];
    const [waitMs, leaseMs] = [given.duration('--wait') ?? 0, given.duration('--lease')];
    let queue = client
      .queue(given.required('queue'))
      .batch(given.number('--limit', 1, 10_000) ?? 1)
      .autopilot(false);
    queue = waitMs > 0 ? queue.timeoutMillis(Math.min(waitMs, 60_000)) : queue.wait(false);
    if (lane !== undefined) queue = queue.partition(lane);
    if (group !== undefined) queue = queue.group(group);
    if (given.has('--where')) {
      if (group === undefined) throw new UsageError('--where needs --group');
      queue = queue.where(given.required('--where'));
    }
    if (from !== undefined) queue = queue.subscriptionMode(from);
    if (leaseMs !== undefined) queue = queue.leaseSeconds(Math.max(1, Math.round(leaseMs / 1000)));
    const messages = await (given.has('--settle') ? queue.commitOnDelivery() : queue).pop();
    if (messages.length === 0) printer.say('there is nothing to deliver');
    // An acked message is not delivered again, so nothing of it is cut.
    printer.rows(messages, messageColumns, given.has('--settle') ? Number.POSITIVE_INFINITY : undefined);
    return messages.length === 0 ? exitCode.nothing : exitCode.done;
  },
});

const ackStatuses = ['completed', 'failed', 'retry', 'dlq'] as const;

/** The messages in a line of `lanemq pop`, or in the array of `lanemq pop -o json`. */
function ackables({ text, line }: InputRecord): Ackable[] {
  // The message and the array each add a level to the payload.
  const messages = [parseJson(text, line, limits.jsonDepthMax + 2)].flat() as (Partial<Ackable> | null)[];
  if (messages.every((each) => typeof each?.partitionId === 'string' && typeof each.transactionId === 'string'))
    return messages as Ackable[];
  throw new UsageError(`line ${line}: expected a message as \`lanemq pop\` prints it`);
}

export async function pipedMessages({ lines }: Terminal): Promise<Ackable[]> {
  if (lines === null) throw new UsageError('the messages come from `lanemq pop`, through a pipe');
  const messages: Ackable[] = [];
  for await (const record of jsonRecords(lines)) for (const message of ackables(record)) messages.push(message);
  return messages;
}

export const ack = callCommand({
  name: 'ack',
  topic: 'messages',
  summary: 'Ack or nack messages piped from `lanemq pop`.',
  details: 'Exits with 1 if an ack is rejected, for example after lease expiry; that message is redelivered.',
  flags: [
    { flag: '--status', value: 'status', meaning: `${ackStatuses.join(', ')}. Default completed.` },
    { flag: '--error', value: 'text', meaning: 'Error message, for any status other than completed.' },
    { flag: '--delay', value: 'time', meaning: 'With failed or retry: time until the next delivery, such as 10m.' },
  ],
  run: async ({ client, given, printer, terminal }) => {
    const text = given.text('--status') ?? 'completed';
    const status = ackStatuses.find((each) => each === text);
    if (status === undefined) throw new UsageError(`--status is ${text}, but must be ${ackStatuses.join(', ')}`);
    const delayMs = given.duration('--delay');
    if (delayMs !== undefined && status !== 'failed' && status !== 'retry')
      throw new UsageError('--delay needs --status failed or retry');
    const messages = await pipedMessages(terminal);
    const error = given.text('--error');
    const { results, success } = await client.ack(messages, status, {
      ...(error !== undefined && { error }),
      ...(delayMs !== undefined && { delayMs }),
    });
    const refused = results.filter((row) => !row.success);
    printer.say(`${count(results.length - refused.length, 'message')} ${status}`);
    if (!printer.isForPeople) printer.rows(results, {});
    for (const row of refused) terminal.err(`lanemq ack: ${row.transactionId}: ${row.error}`);
    return success ? exitCode.done : exitCode.failed;
  },
});

async function search({ client, given, printer }: Call): Promise<undefined> {
  given.refuseBeside('--where', ['--group', '--offset']);
  const page = await client.admin.listMessages({
    queue: given.required('queue'),
    partition: given.text('lane'),
    where: given.required('--where'),
    from: new Date(0).toISOString(),
    limit: given.number('--limit', 1, 1000) ?? 20,
  });
  printer.say(matchesText(page));
  printer.rows(page.messages, {
    LANE: ({ partition }: MessageRow) => partition,
    ID: ({ transactionId }) => transactionId,
    PUSHED: ({ createdAt }) => createdAt,
    STATUS: ({ status }) => status,
    ...taskColumn(page.messages),
    PAYLOAD: ({ data }) => data,
  });
}

/** A state is coarser than a job's phase, which `lanemq jobs` shows. */
const jobStates: Readonly<Record<PeekState, string>> = {
  consumed: 'ended',
  dead: 'failed',
  leased: 'with a worker',
  held: 'waiting',
  delayed: 'delayed',
  cancelled: 'cancelled',
  ready: 'queued',
};

export const peek = callCommand({
  name: 'peek',
  topic: 'messages',
  summary: 'Show the messages in a lane and their state in each group, without leasing them.',
  operands: [queueOperand, { ...laneOperand, meaning: 'Lane (partition) name. Optional with --where.' }],
  flags: [
    { ...groupFlag, meaning: 'Show the state in this group only; for a filtered group, only its matches.' },
    { flag: '--offset', value: 'number', meaning: 'Start offset. Default: the oldest retained.' },
    { ...limitFlag, meaning: 'Maximum messages. Default 20.' },
    whereFlag,
  ],
  run: async (call) => {
    const { client, given, printer } = call;
    if (given.has('--where')) return await search(call);
    if (!given.has('lane')) throw new UsageError('<lane> is required, or --where');
    const { records, partition, nextOffset } = await client.admin.peek(
      given.required('queue'),
      given.required('lane'),
      {
        group: given.text('--group'),
        offset: given.number('--offset', 0, Number.MAX_SAFE_INTEGER),
        limit: given.number('--limit', 1, 1000) ?? 20,
      },
    );
    const isOfJobs = await showsJobs(call, given.required('queue'));
    const items = isOfJobs ? 'jobs' : 'messages';
    printer.say(
      records.length === 0 ? `${partition} has no ${items} there` : `${partition} has ${items} up to ${nextOffset - 1}`,
    );
    const stateText = ({ group, state, outcome }: PeekRecord['states'][number]): string =>
      isOfJobs && group === defaultGroupName
        ? (outcome ?? jobStates[state])
        : `${groupText(group)}: ${outcome ?? state}`;
    printer.rows<PeekRecord>(records, {
      OFFSET: ({ offset }) => offset,
      [isOfJobs ? 'ENQUEUED' : 'PUSHED']: ({ createdAt }: PeekRecord) => createdAt,
      STATE: ({ states }) => states.map(stateText).join(', ') || '-',
      ...taskColumn(records),
      PAYLOAD: ({ data }) => data,
    });
  },
});
