/** Filtered groups and links. */

import type { Ackable, LinkSource } from '@lanemq/client';
import { callCommand, laneOperand, queueOperand, requiredGroupFlag } from '../call.ts';
import { count } from '../printer.ts';
import { exitCode } from '../terminal.ts';
import { pipedMessages } from './messages.ts';

export const filter = callCommand({
  name: 'filter',
  topic: 'queues',
  summary: 'Replace the filter of a consumer group, for later pushes.',
  details: '`lanemq pop --where` creates a filtered group. Consumers that still send the old filter are refused.',
  operands: [queueOperand, { name: 'filter', required: true, meaning: 'Conditions, such as "data.total > 100".' }],
  flags: [requiredGroupFlag],
  run: async ({ client, given, printer }) => {
    const [queue, group, where] = [given.required('queue'), given.required('--group'), given.required('filter')];
    const result = await client.queue(queue).group(group).where(where).replaceFilter();
    printer.result(result, `${group} gets later messages of ${queue} where ${where}`);
  },
});

export const link = callCommand({
  name: 'link',
  topic: 'messages',
  summary: 'Forward messages piped from `lanemq pop` to a queue, without copying their payloads.',
  details: 'All messages are linked in one transaction. Exits with 5 if there are none.',
  operands: [
    { ...queueOperand, meaning: 'Target queue.' },
    { ...laneOperand, meaning: 'Target lane. Default: that of each message.' },
  ],
  flags: [{ flag: '--ack', meaning: 'Also ack the messages, in the same transaction.' }],
  run: async ({ client, given, printer, terminal }) => {
    const messages = (await pipedMessages(terminal)) as (Ackable & LinkSource)[];
    if (messages.length === 0) return exitCode.nothing;
    const [queue, lane] = [client.queue(given.required('queue')), given.text('lane')];
    const transaction = client.transaction();
    for (const message of messages) {
      if (given.has('--ack')) transaction.ack(message);
      transaction.link(lane === undefined ? queue : queue.partition(lane), message);
    }
    const links = (await transaction.commit()).results.filter((result) => result.type === 'link');
    const added = links.filter(({ duplicate }) => !duplicate).length;
    printer.say(`${count(added, 'message')} linked to ${queue.name}, ${count(messages.length - added, 'duplicate')}`);
    if (!printer.isForPeople) printer.rows(links, {});
    return exitCode.done;
  },
});
