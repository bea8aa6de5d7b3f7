/** Messages: push, pop, ack; look at them without taking them. */

import type { Ackable, Message, PushEntry, PushResult } from '@lanemq/client';
import type { PeekRecord } from '@lanemq/protocol';
import { type Call, callCommand, groupFlag, laneOperand, limitFlag, queueOperand } from '../call.ts';
import { inexactInteger } from '../exact-numbers.ts';
import { count } from '../printer.ts';
import { exitCode } from '../terminal.ts';
import { UsageError } from '../values.ts';

/** Lines that one request pushes. */
const linesPerPush = 500;

/**
 * Value of a JSON text. @throws UsageError when it is none, or has an integer that a double cannot hold: it would be stored as
 * another one.
 */
export function payloadOf(text: string): unknown {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    throw new UsageError(`${JSON.stringify(text.slice(0, 60))} is no JSON: --text pushes it as a text`);
  }
  const integer = inexactInteger(text);
  if (integer === undefined) return value;
  throw new UsageError(`${integer} would lose digits: write it as a text, "${integer}"`);
}

async function* payloads({ given, terminal }: Call): AsyncGenerator<unknown> {
  const read = given.has('--text') ? (text: string) => text : payloadOf;
  const payload = given.text('payload');
  if (payload !== undefined) yield read(payload);
  else if (terminal.lines === null) throw new UsageError('give a payload, or one on each line of the standard input');
  else for await (const line of terminal.lines) if (line !== '') yield read(line);
}

export const push = callCommand({
  name: 'push',
  topic: 'messages',
  summary: 'Push one message, or one per line of standard input.',
  details: 'Success means the messages are durable. Retrying with the same --id is idempotent.',
  operands: [
    queueOperand,
    { ...laneOperand, required: true, meaning: 'Lane (partition key), such as a customer ID.' },
    { name: 'payload', meaning: 'JSON payload. Default: one per line of standard input.' },
  ],
  flags: [
    { flag: '--text', meaning: 'Treat payloads as strings, not JSON.' },
    {
      flag: '--id',
      value: 'text',
      meaning: 'Deduplication key (transactionId). Later lines get their number appended.',
    },
    { flag: '--delay', value: 'time', meaning: 'Delivery delay, such as 10m.' },
  ],
  run: async (call) => {
    const { client, given, printer } = call;
    const lane = client.queue(given.required('queue')).partition(given.required('lane'));
    const [id, delayMs] = [given.text('--id'), given.duration('--delay')];
    const results: PushResult[] = [];
    let entries: PushEntry<unknown>[] = [];
    let pushed = 0;
    const send = async () => {
      if (entries.length > 0) results.push(...(await lane.pushMany(entries)));
      entries = [];
    };
    for await (const value of payloads(call)) {
      const transactionId = id === undefined || pushed === 0 ? id : `${id}-${pushed}`;
      pushed++;
      entries.push({
        value,
        ...(transactionId === undefined ? {} : { transactionId }),
        ...(delayMs === undefined ? {} : { delayMs }),
      });
      if (entries.length === linesPerPush) await send();
    }
    await send();
    const known = results.filter(({ status }) => status === 'duplicate').length;
    printer.say(`${count(results.length - known, 'message')} stored${known > 0 ? `, ${known} known already` : ''}`);
    if (!printer.isForPeople) printer.rows(results, {});
  },
});

export const pop = callCommand({
  name: 'pop',
  topic: 'messages',
  summary: 'Lease and print messages, to be piped to `lanemq ack`.',
  details: 'Exits with 5 if there are none. Unacked messages are redelivered when the lease expires.',
  operands: [queueOperand, laneOperand],
  flags: [
    groupFlag,
    { ...limitFlag, meaning: 'Maximum messages. Default 1.' },
    { flag: '--wait', value: 'time', meaning: 'Long-poll timeout, at most 60s. Default: no wait.' },
    { flag: '--lease', value: 'time', meaning: "Lease duration (visibility timeout). Default: the queue's." },
    { flag: '--from', value: 'place', meaning: 'Start position of a new group: all or new.' },
    { flag: '--settle', meaning: 'Ack on delivery (at-most-once): no lease and no retries.' },
  ],
  run: async ({ client, given, printer }) => {
    const [lane, group, from] = [given.text('lane'), given.text('--group'), given.text('--from')];
    const [waitMs, leaseMs] = [given.duration('--wait') ?? 0, given.duration('--lease')];
    let queue = client
      .queue(given.required('queue'))
      .batch(given.number('--limit', 1, 10_000) ?? 1)
      .autopilot(false);
    queue = waitMs > 0 ? queue.timeoutMillis(Math.min(waitMs, 60_000)) : queue.wait(false);
    if (lane !== undefined) queue = queue.partition(lane);
    if (group !== undefined) queue = queue.group(group);
    if (from !== undefined) queue = queue.subscriptionMode(from);
    if (leaseMs !== undefined) queue = queue.leaseSeconds(Math.max(1, Math.round(leaseMs / 1000)));
    const messages = await (given.has('--settle') ? queue.commitOnDelivery() : queue).pop();
    if (messages.length === 0) printer.say('there is nothing to deliver');
    printer.rows(messages, {
      LANE: ({ partition }: Message) => partition,
      OFFSET: ({ offset }) => offset,
      TRY: ({ deliveryAttempt }) => deliveryAttempt,
      PAYLOAD: ({ data }) => data,
    });
    return messages.length === 0 ? exitCode.nothing : exitCode.done;
  },
});

const ackStatuses = ['completed', 'failed', 'retry', 'dlq'] as const;

function ackable(line: string): Ackable {
  let message: Partial<Ackable> | null = null;
  try {
    // The payload is not sent back, whatever its numbers are.
    message = JSON.parse(line);
  } catch {
    // The error below tells what was expected.
  }
  if (typeof message?.partitionId === 'string' && typeof message.transactionId === 'string') return message as Ackable;
  throw new UsageError(`${line.slice(0, 60)} is no message as \`lanemq pop\` prints it`);
}

export const ack = callCommand({
  name: 'ack',
  topic: 'messages',
  summary: 'Ack or nack messages piped from `lanemq pop`.',
  details: 'Exits with 1 if an ack is rejected, for example after lease expiry; that message is redelivered.',
  flags: [
    { flag: '--status', value: 'status', meaning: `${ackStatuses.join(', ')}. Default completed.` },
    { flag: '--error', value: 'text', meaning: 'Error message, for any status other than completed.' },
  ],
  run: async ({ client, given, printer, terminal }) => {
    if (terminal.lines === null) throw new UsageError('the messages come from `lanemq pop`, through a pipe');
    const text = given.text('--status') ?? 'completed';
    const status = ackStatuses.find((each) => each === text);
    if (status === undefined) throw new UsageError(`--status is ${text}, but must be ${ackStatuses.join(', ')}`);
    const messages: Ackable[] = [];
    for await (const line of terminal.lines) if (line !== '') messages.push(ackable(line));
    const error = given.text('--error');
    const { results, success } = await client.ack(messages, status, error === undefined ? {} : { error });
    const refused = results.filter((row) => !row.success);
    printer.say(`${count(results.length - refused.length, 'message')} ${status}`);
    if (!printer.isForPeople) printer.rows(results, {});
    for (const row of refused) terminal.err(`lanemq ack: ${row.transactionId}: ${row.error}`);
    return success ? exitCode.done : exitCode.failed;
  },
});

export const peek = callCommand({
  name: 'peek',
  topic: 'messages',
  summary: 'Show the messages in a lane and their state in each group, without leasing them.',
  operands: [queueOperand, { ...laneOperand, required: true, meaning: 'Lane (partition) name.' }],
  flags: [
    { ...groupFlag, meaning: "Start at this group's next message." },
    { flag: '--offset', value: 'number', meaning: 'Start offset. Default: the oldest retained.' },
    { ...limitFlag, meaning: 'Maximum messages. Default 20.' },
  ],
  run: async ({ client, given, printer }) => {
    const { records, partition, nextOffset } = await client.admin.peek(
      given.required('queue'),
      given.required('lane'),
      {
        group: given.text('--group'),
        offset: given.number('--offset', 0, Number.MAX_SAFE_INTEGER),
        limit: given.number('--limit', 1, 1000) ?? 20,
      },
    );
    printer.say(
      records.length === 0 ? `${partition} has no messages there` : `${partition} has messages up to ${nextOffset - 1}`,
    );
    printer.rows(records, {
      OFFSET: ({ offset }: PeekRecord) => offset,
      PUSHED: ({ createdAt }) => createdAt,
      STATE: ({ states }) => states.map(({ group, state }) => `${group}: ${state}`).join(', ') || '-',
      PAYLOAD: ({ data }) => data,
    });
  },
});
