/** Stop, go on, rewind and skip. */

import type { PauseTerms, QueueBuilder, SeekTarget } from '@lanemq/client';
import type { FlagFacts } from '../arguments.ts';
import {
  type Call,
  callCommand,
  destroyFlags,
  groupFlag,
  isWanted,
  laneOperand,
  queueOperand,
  requiredGroupFlag,
} from '../call.ts';
import { count, groupText } from '../printer.ts';
import { exitCode } from '../terminal.ts';
import { UsageError } from '../values.ts';
import { accountFlag, flaggedAccount } from './accounts.ts';

const optionalGroup = { ...groupFlag, meaning: 'Consumer group. Default: the default group.' };
const groupOf = (given: Call['given']): string => given.text('--group') ?? '__QUEUE_MODE__';
const requiredLane = { ...laneOperand, required: true, meaning: 'Lane (partition) name.' };

/** The queue, one lane of it, or a group on it. */
function subject({ client, given }: Call): { readonly calls: QueueBuilder; readonly name: string } {
  const [name, lane, group] = [given.required('queue'), given.text('lane'), given.text('--group')];
  if (lane !== undefined && group !== undefined) throw new UsageError('name a lane or a --group, not both');
  if (lane !== undefined) return { calls: client.queue(name).partition(lane), name: `lane ${lane} of ${name}` };
  if (group !== undefined) return { calls: client.queue(name).group(group), name: `group ${group} on ${name}` };
  return { calls: client.queue(name), name: `queue ${name}` };
}

export const pauseFlags: readonly FlagFacts[] = [
  {
    flag: '--until',
    value: 'time',
    meaning: 'When to resume: an ISO timestamp, or a duration such as 2h. Default: never.',
  },
  { flag: '--reason', value: 'text', meaning: 'Reason to record.' },
  { flag: '--by', value: 'name', meaning: 'Operator name to record.' },
];

export function pauseTerms({ given }: Call): PauseTerms {
  const [until, reason, by] = [given.time('--until', 'ahead'), given.text('--reason'), given.text('--by')];
  return {
    ...(until === undefined ? {} : { until }),
    ...(reason === undefined ? {} : { reason }),
    ...(by === undefined ? {} : { by }),
  };
}

export const pause = callCommand({
  name: 'pause',
  topic: 'queues',
  summary: 'Pause delivery for a queue, lane, account or group. Pushes are still accepted.',
  operands: [queueOperand, laneOperand],
  flags: [groupFlag, accountFlag, ...pauseFlags],
  run: async (call) => {
    const { calls, name } = flaggedAccount(call) ?? subject(call);
    const result = await calls.pause(pauseTerms(call));
    const paused = 'enqueuedAs' in result ? `account ${result.enqueuedAs} of ${result.queue}` : name;
    call.printer.result(
      result,
      `${paused} is paused ${result.until === null ? 'until resumed' : `until ${result.until}`}`,
    );
  },
});

export const resume = callCommand({
  name: 'resume',
  topic: 'queues',
  summary: 'Resume a paused queue, lane, account or group.',
  operands: [queueOperand, laneOperand],
  flags: [groupFlag, accountFlag],
  run: async (call) => {
    const { calls, name } = flaggedAccount(call) ?? subject(call);
    const result = await calls.resume();
    call.printer.result(
      result,
      !('changed' in result) || result.changed ? `${name} is resumed` : `${name} was not paused`,
    );
  },
});

/** `end`, `beginning`, an offset, or a time in the past. */
function seekTarget({ given }: Call): SeekTarget {
  const text = given.required('--to');
  const until = given.time('--until', 'ago');
  if (text === 'end') {
    if (until !== undefined) throw new UsageError('--until is for seeks to the past, not to the end');
    return { toEnd: true };
  }
  const end = until === undefined ? {} : { until };
  if (text === 'beginning') return { toBeginning: true, ...end };
  if (/^\d+$/.test(text)) return { offset: given.number('--to', 0, Number.MAX_SAFE_INTEGER) ?? 0, ...end };
  return { timestamp: given.requiredTime('--to', 'ago'), ...end };
}

export const seek = callCommand({
  name: 'seek',
  topic: 'queues',
  summary: 'Seek a consumer group back to replay messages, or forward to skip them.',
  details: 'Shows how many messages are replayed and skipped. Skipping unread messages requires confirmation or --yes.',
  operands: [queueOperand, laneOperand],
  flags: [
    requiredGroupFlag,
    {
      flag: '--to',
      value: 'place',
      required: true,
      meaning: 'beginning, end, an offset, an ISO time, or 2h for two hours ago.',
    },
    {
      flag: '--until',
      value: 'time',
      meaning: "Replay only up to this time, then return to the group's previous position.",
    },
    ...destroyFlags,
  ],
  run: async (call) => {
    const { client, given, printer } = call;
    const [name, group, lane] = [given.required('queue'), given.required('--group'), given.text('lane')];
    const target = seekTarget(call);
    const counts = await client.admin.countSeek(group, name, target, lane ?? null);
    const { repeated, skipped, partitions } = counts;
    const effect = `${groupText(group)} gets ${count(repeated, 'message')} again and skips ${skipped.toLocaleString('en-US')}, in ${count(partitions, 'lane')} of ${name}`;
    const isAsked = skipped > 0 || given.has('--dry-run');
    if (isAsked && !(await isWanted(call, { sentence: effect, counts, name, isGrave: false }))) return;
    const queue = client.queue(name).group(group);
    printer.result(await (lane === undefined ? queue : queue.partition(lane)).seek(target), effect);
  },
});

export const tryNow = callCommand({
  name: 'try-now',
  topic: 'trouble',
  summary: 'Redeliver the next message of a lane now, ending its lease or retry backoff.',
  details: 'The previous consumer may still be processing the message. --all does not revoke leases.',
  operands: [queueOperand, { ...laneOperand, meaning: 'The lane; or --all.' }],
  flags: [optionalGroup, { flag: '--all', meaning: 'All lanes in retry backoff, for example after an outage.' }],
  run: async ({ client, given, printer }) => {
    const [queue, lane, group] = [given.required('queue'), given.text('lane'), groupOf(given)];
    if (given.has('--all') === (lane !== undefined)) throw new UsageError('name a lane, or give --all');
    if (lane === undefined) {
      const result = await client.admin.tryAllNow(group, queue);
      printer.result(
        result,
        `the next pops of ${groupText(group)} get what waited in ${count(result.lanes, 'lane')} of ${queue}`,
      );
      return;
    }
    const result = await client.admin.tryNow(group, queue, lane);
    const warning = result.endedLease ? '; the previous consumer may still be processing it' : '';
    printer.result(result, `the next pop of ${groupText(group)} gets offset ${result.nextOffset} of ${lane}${warning}`);
  },
});

export const giveUp = callCommand({
  name: 'give-up',
  topic: 'trouble',
  summary: 'Dead-letter the next message of a lane to unblock it.',
  details: 'Use `lanemq redrive` to redeliver it.',
  operands: [queueOperand, requiredLane],
  flags: [
    optionalGroup,
    {
      flag: '--offset',
      value: 'number',
      meaning: 'Only if this is still the next message. Default: the next, whichever it is.',
    },
    { flag: '--reason', value: 'text', meaning: 'Error text of the dead letter. Default: the last failure.' },
  ],
  run: async ({ client, given, printer }) => {
    const [queue, lane, group] = [given.required('queue'), given.required('lane'), groupOf(given)];
    const head = async () => (await client.admin.why(queue, lane, group)).groups[0]?.head ?? null;
    const offset = given.number('--offset', 0, Number.MAX_SAFE_INTEGER) ?? (await head());
    if (offset === null) {
      printer.say(`${groupText(group)} has caught up in ${lane}`);
      return exitCode.nothing;
    }
    const reason = given.text('--reason');
    const result = await client.admin.giveUp(group, queue, lane, {
      offset,
      ...(reason === undefined ? {} : { reason }),
    });
    printer.result(
      result,
      `offset ${offset} of ${lane} is a dead letter of ${groupText(group)}, which continues at ${result.nextOffset}`,
    );
    return exitCode.done;
  },
});

async function moveDue(call: Call, id: string): Promise<void> {
  const { given, printer } = call;
  const dueAt = given.time('--to', 'ahead');
  if (dueAt === undefined) throw new UsageError('--move needs --to with the new time');
  if (given.has('--dry-run'))
    printer.result({ dryRun: true, id, dueAt }, `${id} would be due at ${dueAt}; nothing was changed`);
  else printer.result(await subject(call).calls.moveDue(id, { dueAt }), `${id} is due at ${dueAt}`);
}

async function cancelDue(call: Call, id: string): Promise<void> {
  const name = call.given.required('queue');
  const sentence = `${id} is never delivered once it is cancelled`;
  if (!(await isWanted(call, { sentence, counts: { dryRun: true, id }, name, isGrave: false }))) return;
  call.printer.result(await subject(call).calls.cancelDue(id), `${id} is cancelled`);
}

async function listDue({ client, given, printer }: Call): Promise<void> {
  const [queue, lane] = [client.queue(given.required('queue')), given.text('lane')];
  const limit = given.number('--limit', 1, 1000) ?? 100;
  const { messages, next } = await (lane === undefined ? queue : queue.partition(lane)).due({ limit });
  const more = next === null ? '' : ', and there are more';
  printer.say(messages.length === 0 ? 'there are no delayed messages' : `${count(messages.length, 'message')}${more}`);
  printer.rows(messages, {
    DUE: ({ dueAt }) => dueAt,
    LANE: ({ partition }) => partition,
    OFFSET: ({ offset }) => offset,
    TRANSACTION: ({ transactionId }) => transactionId,
    ID: ({ id }) => id,
  });
}

export const due = callCommand({
  name: 'due',
  topic: 'queues',
  summary: 'List delayed messages, earliest first; reschedule or cancel one.',
  operands: [queueOperand, laneOperand],
  flags: [
    { flag: '--limit', value: 'count', meaning: 'Maximum rows: 1 to 1,000. Default 100.' },
    { flag: '--move', value: 'id', meaning: 'Reschedule this message to --to.' },
    { flag: '--to', value: 'time', meaning: 'ISO timestamp, or a duration from now such as 2h.' },
    { flag: '--cancel', value: 'id', meaning: 'Cancel this message.' },
    ...destroyFlags,
  ],
  run: async (call) => {
    const { given } = call;
    given.refuseWithout('--move', ['--to']);
    if (given.has('--move')) await moveDue(call, given.required('--move'));
    else if (given.has('--cancel')) await cancelDue(call, given.required('--cancel'));
    else await listDue(call);
  },
});
