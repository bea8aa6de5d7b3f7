/** `lanemq bench`: what a broker does for a program that pushes and consumes, over the same client. */

import { randomInt, randomUUID } from 'node:crypto';
import { performance } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { LaneError, type QueueBuilder } from '@lanemq/client';
import type { Audit } from '../bench/audit.ts';
import { Batch, sharedQueue } from '../bench/batches.ts';
import { LoadClient } from '../bench/load-client.ts';
import { type Call, callCommand } from '../call.ts';
import { count } from '../printer.ts';
import { exitCode } from '../terminal.ts';
import { UsageError } from '../values.ts';

interface Load {
  readonly messages: number;
  readonly lanes: number;
  readonly parallel: number;
  readonly batch: number;
  readonly bytes: number;
}

interface Measured {
  readonly messages: number;
  readonly perSecond: number;
  /** Milliseconds of a request. */
  readonly p50Ms: number;
  readonly p99Ms: number;
}

type Row = Measured & { readonly work: string } & Partial<Pick<Audit, 'misordered' | 'missing' | 'foreign'>>;

/**
 * Runs requests side by side until each has answered 0; `request` returns how many messages it handled. The rate is taken over
 * at least `secondsMin`, so that a stall at the end lowers it.
 */
async function measure(
  parallel: number,
  request: (worker: number) => Promise<number>,
  secondsMin = 0,
): Promise<Measured> {
  const times: number[] = [];
  const begin = performance.now();
  let end = begin + 1;
  let messages = 0;
  const worker = async (_: unknown, number: number) => {
    for (;;) {
      const sent = performance.now();
      const handled = await request(number);
      if (handled === 0) return;
      messages += handled;
      end = performance.now();
      times.push(end - sent);
    }
  };
  await Promise.all(Array.from({ length: parallel }, worker));
  times.sort((a, b) => a - b);
  const at = (share: number) => Number((times[Math.floor(share * (times.length - 1))] ?? 0).toFixed(2));
  const seconds = Math.max(secondsMin, (end - begin) / 1000);
  return { messages, perSecond: Math.round(messages / seconds), p50Ms: at(0.5), p99Ms: at(0.99) };
}

function pushes(queue: QueueBuilder, { messages, lanes, batch, bytes }: Load): () => Promise<number> {
  const payload = 'x'.repeat(bytes);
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

/** Pushes all messages to a temporary queue, and then consumes them. */
async function inPhases({ client, terminal }: Call, load: Load): Promise<Row[]> {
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
    return [
      { work: 'push', ...pushed },
      { work: 'pop and ack', ...consumed },
    ];
  } finally {
    process.off('SIGINT', onInterrupt);
    await queue.delete();
  }
}

/** A pop takes up to so many pushes. */
const popLanes = 10;
/** Producers pause while each consumer is this many pops behind, so that the load is a stream and not a backlog. */
const popsBehindMax = 4;
/** How long consumers go on after the last push, if other processes keep the queue from running empty. */
const sharedDrainMs = 2000;

/** Pushes and consumes at the same time, on a queue that other processes may share. */
async function steadily(
  { target, terminal }: Call,
  { lanes, parallel, batch, bytes }: Load,
  seconds: number,
): Promise<{ rows: Row[]; faults: string[] }> {
  // Unlike that of the other commands, this client retries. It would warn that its group is new and starts with a backlog.
  const client = new LoadClient({ url: target.url, bearerToken: target.token, handleSignals: false, logger: null });
  const { audit } = client;
  const batches = Array.from({ length: parallel }, () => new Batch(batch, bytes));
  const consumers = Math.ceil(parallel / 2);
  const lagMax = popsBehindMax * popLanes * batch * consumers;
  let lag = 0;
  let endMs = 0;
  let producers = parallel;
  const push = async (worker: number): Promise<number> => {
    while (lag > lagMax && performance.now() < endMs) await delay(5);
    if (performance.now() >= endMs) {
      producers--;
      return 0;
    }
    lag += batch;
    await client.pushBatch(batches[worker], `lane-${randomInt(lanes)}`);
    return batch;
  };
  const consume = async (): Promise<number> => {
    for (;;) {
      const isDraining = producers === 0;
      if (isDraining && audit.foreign > 0 && performance.now() > endMs + sharedDrainMs) return 0;
      const received = await client.consumeBatch(popLanes, popLanes * batch);
      // After an empty pop, other processes have consumed what is missing.
      lag = received === 0 ? 0 : lag - received;
      if (received > 0 || isDraining) return received;
    }
  };
  try {
    const { options } = await client.queue(sharedQueue).config({ spread: true }).create();
    endMs = performance.now() + seconds * 1000;
    const [pushed, consumed] = await Promise.all([
      measure(parallel, push, seconds),
      measure(consumers, consume, seconds),
    ]);
    const { misordered, missing, foreign } = audit;
    terminal.err(`audit: ${misordered} out of order, ${missing} not received, ${foreign} from other processes`);
    const faults = misordered > 0 ? [`${count(misordered, 'message')} arrived out of order`] : [];
    // A partition that was deleted for being idle starts again at offset 0, which would look like a loss.
    const search = options.partitionIdleSeconds ? Promise.resolve([]) : client.findLost();
    const lost = await search.catch((error: unknown) => {
      if (!(error instanceof LaneError)) throw error;
      terminal.err(`warning: could not check whether the messages not received are stored: ${error.message}`);
      return [];
    });
    if (lost.length > 0)
      faults.push(`the broker has lost at least ${lost.length} of the pushes that it confirmed, such as ${lost[0]}`);
    const rows = [
      { work: 'push', ...pushed },
      { work: 'pop and ack', ...consumed, misordered, missing, foreign },
    ];
    return { rows, faults };
  } finally {
    endMs = 0;
    await client.close();
  }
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
    {
      flag: '--seconds',
      value: 'count',
      meaning: `Push and consume at the same time for this many seconds, on the spread queue ${sharedQueue}. Several processes can share it, so it is not deleted. Latencies then include waiting for the other side. Exits with 1 if messages arrive out of order, or if a push that it has not received is not stored (it looks up at most 1,000). Everything was delivered if "missing" and "foreign" have the same sum over all processes.`,
    },
  ],
  run: async (call) => {
    const { given, printer, target, terminal } = call;
    if (target.protected) throw new UsageError('the profile is protected: bench would put load on that broker');
    const load: Load = {
      messages: given.number('--messages', 1, 100_000_000) ?? 20_000,
      lanes: given.number('--lanes', 1, 1_000_000) ?? 1000,
      parallel: given.number('--parallel', 1, 1000) ?? 16,
      batch: given.number('--batch', 1, 1000) ?? 10,
      bytes: given.number('--bytes', 0, 1_000_000) ?? 200,
    };
    const seconds = given.number('--seconds', 1, 3600);
    if (seconds !== undefined) given.refuseBeside('--seconds', ['--messages']);
    const { rows, faults } =
      seconds === undefined ? { rows: await inPhases(call, load), faults: [] } : await steadily(call, load, seconds);
    printer.rows(rows, {
      WORK: ({ work }) => work,
      MESSAGES: ({ messages }) => messages,
      'PER SECOND': ({ perSecond }) => perSecond,
      'P50 MS': ({ p50Ms }) => p50Ms,
      'P99 MS': ({ p99Ms }) => p99Ms,
    });
    if (seconds !== undefined) terminal.err(`when all processes have ended, run: lanemq delete ${sharedQueue}`);
    for (const fault of faults) terminal.err(`lanemq bench: ${fault}`);
    return faults.length > 0 ? exitCode.failed : exitCode.done;
  },
});
