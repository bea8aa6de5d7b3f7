/** Ephemeral queues: what they hold and have dropped; emptying one, deleting one. */

import type { EphemeralQueueRow } from '@lanemq/protocol';
import { type Call, callCommand, destroyFlags, isWanted } from '../call.ts';
import { count } from '../printer.ts';
import { type ExitCode, exitCode } from '../terminal.ts';
import { UsageError } from '../values.ts';

async function empty(call: Call, queue: string, isDeletion: boolean): Promise<ExitCode> {
  const { client, printer } = call;
  const { queues } = await client.ephemeral.queues();
  const depth = queues.find((each) => each.queue === queue)?.depth ?? 0;
  const messages = count(depth, 'message');
  const sentence = isDeletion
    ? `deleting the ephemeral queue ${queue} removes ${messages} and its options`
    : `${messages} in the ephemeral queue ${queue} will be dropped`;
  const counts = { dryRun: true, queue, depth };
  if (!(await isWanted(call, { sentence, counts, name: queue, isGrave: false }))) return exitCode.done;
  if (isDeletion) {
    const outcome = await client.ephemeral.delete(queue);
    printer.result(outcome, outcome.deleted ? `${queue} is deleted` : `there is no ephemeral queue ${queue}`);
    return outcome.deleted ? exitCode.done : exitCode.nothing;
  }
  const outcome = await client.ephemeral.reset(queue);
  printer.result(outcome, `${count(outcome.dropped, 'message')} dropped`);
  return exitCode.done;
}

export const ephemeral = callCommand({
  name: 'ephemeral',
  topic: 'queues',
  summary: 'List, purge or delete ephemeral (in-memory) queues.',
  flags: [
    { flag: '--reset', value: 'queue', meaning: 'Drop all messages of this queue. Its options stay.' },
    { flag: '--delete', value: 'queue', meaning: 'Delete this queue with its options.' },
    ...destroyFlags,
  ],
  run: async (call) => {
    const { client, given, printer } = call;
    const [reset, deleted] = [given.text('--reset'), given.text('--delete')];
    if (reset !== undefined && deleted !== undefined) throw new UsageError('give --reset or --delete, not both');
    if (reset !== undefined) return empty(call, reset, false);
    if (deleted !== undefined) return empty(call, deleted, true);
    const { queues } = await client.ephemeral.queues();
    printer.say(queues.length === 0 ? 'there are no ephemeral queues' : count(queues.length, 'ephemeral queue'));
    printer.rows(queues, {
      QUEUE: ({ queue }: EphemeralQueueRow) => queue,
      MESSAGES: ({ depth }) => depth,
      BYTES: ({ bytes }) => bytes,
      GROUPS: ({ groups }) => groups,
      FOLLOWERS: ({ followers }) => followers,
      DROPPED: ({ drops }) => drops.bounds + drops.ttl + drops.retry,
      POLICY: ({ options }) => options.policy,
      TIER: ({ tier }) => tier,
    });
    return exitCode.done;
  },
});
