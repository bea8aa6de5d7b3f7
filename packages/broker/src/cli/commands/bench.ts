/** `lanemq bench`: what a broker does for a program that pushes and consumes, over the same client. */

import { randomUUID } from 'node:crypto';
import { performance } from 'node:perf_hooks';
import type { QueueBuilder } from '@lanemq/client';
import { callCommand } from '../call.ts';
import { UsageError } from '../values.ts';

interface Load {
  readonly messages: number;
  readonly lanes: number;
  readonly parallel: number;
  readonly batch: number;
  readonly payload: string;
}

interface Measured {
  readonly messages: number;
  readonly perSecond: number;
  /** Milliseconds of a request. */
  readonly p50Ms: number;
  readonly p99Ms: number;
}

/** Runs requests side by side until each has answered 0; `request` returns how many messages it handled. */
async function measure(parallel: number, request: () => Promise<number>): Promise<Measured> {
  const times: number[] = [];
  const begin = performance.now();
  let messages = 0;
  const worker = async () => {
    for (;;) {
      const sent = performance.now();
      const handled = await request();
      if (handled === 0) return;
      messages += handled;
      times.push(performance.now() - sent);
    }
  };
  await Promise.all(Array.from({ length: parallel }, worker));
  times.sort((a, b) => a - b);
  const at = (share: number) => Number((times[Math.floor(share * (times.length - 1))] ?? 0).toFixed(2));
  const seconds = (performance.now() - begin) / 1000;
  return { messages, perSecond: Math.round(messages / seconds), p50Ms: at(0.5), p99Ms: at(0.99) };
}

function pushes(queue: QueueBuilder, { messages, lanes, batch, payload }: Load): () => Promise<number> {
  let next = 0;
  return async () => {
    const size = Math.min(batch, messages - next);
    const first = next;
    next += size;
    if (size <= 0) return 0;
    const entries = Array.from({ length: size }, (_, i) => ({
      value: payload,
      partition: `lane-${(first + i) % lanes}`,
    }));
    return (await queue.pushMany(entries)).length;
  };
}

export const bench = callCommand({
  name: 'bench',
  topic: 'broker',
  summary: 'Benchmark push, pop and ack on a temporary queue.',
  details: 'Puts disk and CPU load on the broker. Latencies are per request, measured at the client.',
  flags: [
    { flag: '--messages', value: 'count', meaning: 'Default 20,000.' },
    { flag: '--lanes', value: 'count', meaning: 'Default 1,000.' },
    { flag: '--parallel', value: 'count', meaning: 'Concurrent requests. Default 16.' },
    { flag: '--batch', value: 'count', meaning: 'Messages per request. Default 10.' },
    { flag: '--bytes', value: 'count', meaning: 'Payload size in bytes. Default 200.' },
  ],
  run: async ({ client, given, printer, target, terminal }) => {
    if (target.protected) throw new UsageError('the profile is protected: bench would put load on that broker');
    const load: Load = {
      messages: given.number('--messages', 1, 100_000_000) ?? 20_000,
      lanes: given.number('--lanes', 1, 1_000_000) ?? 1000,
      parallel: given.number('--parallel', 1, 1000) ?? 16,
      batch: given.number('--batch', 1, 1000) ?? 10,
      payload: 'x'.repeat(given.number('--bytes', 0, 1_000_000) ?? 200),
    };
    const queue = client.queue(`lanemq-bench-${randomUUID()}`);
    const onInterrupt = () => {
      terminal.err('stopping: the queue is deleted first');
      void queue.delete().then(
        () => process.exit(130),
        () => process.exit(130),
      );
    };
    process.once('SIGINT', onInterrupt);
    try {
      await queue.create();
      const pushed = await measure(load.parallel, pushes(queue, load));
      const group = queue.group('bench').subscriptionMode('all').partitions(load.batch).batch(load.batch).wait(false);
      const consumed = await measure(load.parallel, async () => {
        const messages = await group.pop();
        await client.ack(messages);
        return messages.length;
      });
      const rows = [
        { work: 'push', ...pushed },
        { work: 'pop and ack', ...consumed },
      ];
      printer.rows(rows, {
        WORK: ({ work }) => work,
        MESSAGES: ({ messages }) => messages,
        'PER SECOND': ({ perSecond }) => perSecond,
        'P50 MS': ({ p50Ms }) => p50Ms,
        'P99 MS': ({ p99Ms }) => p99Ms,
      });
    } finally {
      process.off('SIGINT', onInterrupt);
      await queue.delete();
    }
  },
});
