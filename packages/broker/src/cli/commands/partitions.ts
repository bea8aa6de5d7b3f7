/** One lane and its messages: delete, rate limit and cancel. */

import { LaneError, type PartitionDeletion, type QueueBuilder } from '@lanemq/client';
import type { OperandFacts } from '../arguments.ts';
import { type Call, callCommand, destroyFlags, isWanted, laneOperand, queueOperand } from '../call.ts';
import { count, groupText } from '../printer.ts';

import { UsageError } from '../values.ts';

export const requiredLane: OperandFacts = { ...laneOperand, required: true, meaning: 'Lane (partition) name.' };
export const idOperand: OperandFacts = { name: 'id', required: true, meaning: 'transactionId or message ID.' };

export function laneOf({ client, given }: Call): QueueBuilder {
  return client.queue(given.required('queue')).partition(given.required('lane'));
}

export function removedText({
  messages,
  deadLetters,
  timers,
  keys,
  readers,
}: Omit<PartitionDeletion, 'partition'>): string {
  const size = `${count(messages, 'message')}, ${count(deadLetters, 'dead letter')}, ${count(timers, 'timer')} and ${count(keys, 'key')}`;
  const others = readers.map((reader) => reader.queue).join(', ');
  return `${size}${others && `; its messages also disappear from ${others}`}`;
}

export async function deleteLane(call: Call, queue: string, lane: string): Promise<void> {
  const force = call.given.has('--force');
  const counts = await laneOf(call).delete({ dryRun: true });
  if (!counts.existed) {
    throw new LaneError({ code: 'not_found', status: 404, message: `there is no lane ${lane} in ${queue}` });
  }
  const sentence = `deleting lane ${lane} of ${queue} removes ${removedText(counts)}`;
  if (!(await isWanted(call, { sentence, counts, name: queue, isGrave: counts.readers.length > 0 }))) return;
  call.printer.result(await laneOf(call).delete({ force }), `lane ${lane} of ${queue} is deleted`);
}

export const cancel = callCommand({
  name: 'cancel',
  topic: 'messages',
  summary: 'Cancel a message, so that no consumer group receives it.',
  details: 'Names the groups that have already processed the message or hold it now.',
  operands: [queueOperand, requiredLane, idOperand],
  flags: destroyFlags,
  run: async (call) => {
    const [name, id] = [call.given.required('queue'), call.given.required('id')];
    if (call.given.has('--dry-run') && (await laneOf(call).status(id)).state === 'unknown') {
      throw new LaneError({ code: 'not_found', status: 404, message: `the lane has no message ${id}` });
    }
    const sentence = `${id} is never delivered once it is cancelled`;
    if (!(await isWanted(call, { sentence, counts: { dryRun: true, id }, name, isGrave: false }))) return;
    const result = await laneOf(call).cancel(id);
    const notes = [result.changed ? `${id} is cancelled` : `${id} was already cancelled or completed`];
    for (const { queue, processedBy, leasedBy } of [result, ...result.readers]) {
      if (processedBy.length > 0)
        notes.push(`already processed in ${queue} by ${processedBy.map(groupText).join(', ')}`);
      if (leasedBy.length > 0) notes.push(`still leased in ${queue} by ${leasedBy.map(groupText).join(', ')}`);
    }
    call.printer.result(result, notes.join('; '));
  },
});

export function rateText({
  maxPerSecond,
  overridden,
}: {
  readonly maxPerSecond: number;
  readonly overridden: boolean;
}): string {
  const limit = maxPerSecond === 0 ? 'no rate limit' : `a rate limit of ${maxPerSecond} per second`;
  return `${limit} (${overridden ? 'set for this lane' : 'from the queue'})`;
}

export const rate = callCommand({
  name: 'rate',
  topic: 'queues',
  summary: 'Set the rate limit of a lane.',
  details: 'Overrides the queue option maxPerSecondPerPartition. `lanemq why` shows the limit in effect.',
  operands: [
    queueOperand,
    requiredLane,
    {
      name: 'per-second',
      required: true,
      meaning: "Messages per second for each group, such as 0.5; 0 for no limit, or `default` for the queue's.",
    },
  ],
  run: async (call) => {
    const text = call.given.required('per-second');
    if (text !== 'default' && !/^\d*\.?\d+$/.test(text)) {
      throw new UsageError(`the rate is ${JSON.stringify(text)}, but must be a number such as 0.5, or default`);
    }
    const result = await laneOf(call).rateLimit(text === 'default' ? null : Number(text));
    call.printer.result(result, `lane ${result.partition} of ${result.queue} has ${rateText(result)}`);
  },
});
