/**
 * What troubled partitions cost the others, through the SDK. Rounds of plain traffic alternate with rounds in which 1 %
 * of the partitions fail, are deferred or are throttled, and one floods. Then a very long partition is deleted.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { LaneClient, RetryLater } from '@lanemq/client';
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { atFixedRate } from '../support/fixed-rate.ts';
import { Latency } from '../support/latency.ts';
import { ProbedBroker } from '../support/probed-broker.ts';
import { type CaseFigures, type PhaseFigures, sumOf } from '../support/report.ts';
import type { BenchCase } from './case.ts';

const troubles = ['failing', 'deferred', 'throttled'] as const;
type Kind = (typeof troubles)[number] | 'flood' | 'healthy';

interface Payload {
  readonly kind: Kind;
  readonly dueMs: number;
  readonly text: string;
}

const rounds = 4;
const concurrency = 64;
const troubledShare = 0.01;
/** Keeps a troubled partition busy for a whole round. */
const troubledBacklog = 100;
const retrySchedule = [100, 200, 400];
const deferralMs = 250;
const throttledPerSecond = 2;
const itemsPerFloodPush = 100;
const itemsPerFillPush = 1000;
/** Includes one pass of retention and compaction. */
const watchedMs = 7000;

async function traffic(options: BenchOptions): Promise<Pick<CaseFigures, 'shape' | 'phases' | 'facts'>> {
  const partitions = options.partitions ?? 10_000;
  const perSecond = options.rate ?? 2000;
  const seconds = options.seconds / 2;
  const text = 'x'.repeat(options.payloadBytes);
  const broker = await BenchBroker.start(options);
  const client = new LaneClient({ url: broker.url, handleSignals: false, logger: null });
  const queue = client.queue<Payload>('isolation');
  await queue.configure({ retrySchedule });
  const troubled = Array.from({ length: Math.ceil(partitions * troubledShare) }, (_, i) => ({
    lane: queue.partition(`troubled-${i}`),
    kind: troubles[i % troubles.length],
  }));
  const flood = queue.partition('flood');
  const healthy = partitions - troubled.length;
  const copies = (length: number, kind: Kind) => Array.from({ length }, () => ({ value: { kind, dueMs: 0, text } }));

  const calls: Record<Kind, number> = { failing: 0, deferred: 0, throttled: 0, flood: 0, healthy: 0 };
  let latency = new Latency();
  const stop = new AbortController();
  const workers = queue.group('workers').subscriptionMode('all').concurrency(concurrency).each();
  const consuming = Promise.resolve(
    workers.consume(
      ({ data: { kind, dueMs } }) => {
        calls[kind]++;
        if (kind === 'failing') throw new Error('the endpoint is down');
        if (kind === 'deferred') throw new RetryLater(deferralMs);
        if (kind === 'healthy') latency.record((performance.now() - dueMs) * 1000);
      },
      { signal: stop.signal },
    ),
  );

  let pushed = 0;
  const healthyRound = async (length: number) => {
    const messages = await atFixedRate(perSecond, length, (_, dueMs) =>
      queue.partition(`healthy-${pushed++ % healthy}`).push({ kind: 'healthy', dueMs, text }),
    );
    while (calls.healthy < pushed) await Promise.race([delay(5), consuming]);
    return { messages, requests: messages };
  };
  const troubledRound = async (): Promise<PhaseFigures> => {
    await Promise.all(
      troubled.map(async ({ lane, kind }) => {
        if (kind === 'throttled') await lane.rateLimit(throttledPerSecond);
        await lane.pushMany(copies(troubledBacklog, kind));
      }),
    );
    const phase = await broker.phase('troubled', async () => {
      const flooding = atFixedRate(perSecond / itemsPerFloodPush, seconds, () =>
        flood.pushMany(copies(itemsPerFloodPush, 'flood')),
      );
      return (await Promise.all([healthyRound(seconds), flooding]))[0];
    });
    await Promise.all([flood.delete(), ...troubled.map(({ lane }) => lane.delete())]);
    return phase;
  };

  // Creates every partition, and warms up both kinds of round.
  await healthyRound(healthy / perSecond);
  await troubledRound();
  const runs = [
    { name: 'plain', round: () => broker.phase('plain', () => healthyRound(seconds)) },
    { name: 'troubled', round: troubledRound },
  ].map((run) => ({ ...run, latency: new Latency(), phases: [] as PhaseFigures[] }));
  for (let round = 0; round < rounds; round++) {
    for (const run of runs) {
      latency = run.latency;
      run.phases.push(await run.round());
    }
  }
  stop.abort();
  await consuming;
  await client.close();
  await broker.end();

  const phases = runs.map((run) => ({ ...sumOf(run.name, run.phases), latency: run.latency.figures() }));
  const [plainMs, troubledMs] = phases.map((phase) => phase.latency?.p99Ms ?? Number.NaN);
  const facts: Record<string, number> = { 'p99 of healthy partitions, troubled to plain': troubledMs / plainMs };
  for (const kind of [...troubles, 'flood'] as const) facts[`handler calls, ${kind}`] = calls[kind];
  return { shape: { partitions, troubled: troubled.length, perSecond, concurrency, rounds, seconds }, phases, facts };
}

async function deletion(options: BenchOptions, messages: number): Promise<Record<string, number>> {
  const probed = await ProbedBroker.start(options);
  const client = new LaneClient({ url: probed.broker.url, handleSignals: false });
  const queue = client.queue<string>('isolation');
  const [long, other] = [queue.partition('long'), queue.partition('other')];
  const items = Array.from({ length: itemsPerFillPush }, () => ({ value: 'x'.repeat(options.payloadBytes) }));
  for (let left = messages; left > 0; left -= items.length) await long.pushMany(items.slice(0, left));

  const facts: Record<string, number> = {};
  /** One push to another partition is in flight all the time. */
  const beside = async (name: string, work: () => Promise<unknown>): Promise<void> => {
    await probed.longestMs();
    let isOver = false;
    let slowestMs = 0;
    const pushing = async (): Promise<void> => {
      while (!isOver) {
        const startMs = performance.now();
        await other.push('');
        slowestMs = Math.max(slowestMs, performance.now() - startMs);
      }
    };
    const working = async (): Promise<void> => {
      await work();
      isOver = true;
    };
    await Promise.all([pushing(), working()]);
    facts[`${name}: slowest other push, ms`] = slowestMs;
    facts[`${name}: loop held up at most, ms`] = await probed.longestMs();
  };
  // The snapshot and the indexes of the fill are written meanwhile.
  await delay(2000);
  await other.push('');
  await beside('before the deletion', () => delay(watchedMs));
  await beside('during the deletion', async () => {
    const startMs = performance.now();
    const deleted = await long.delete();
    facts['deletion, ms'] = performance.now() - startMs;
    if (deleted.messages !== messages) throw new Error(`${deleted.messages} of ${messages} messages were deleted`);
  });
  await beside('while its disk space is freed', () => delay(watchedMs));
  await client.close();
  await probed.end();
  return facts;
}

export const isolation: BenchCase = {
  id: 'isolation',
  async run(options) {
    const deletedMessages = options.messages ?? 1_000_000;
    const { shape, phases, facts } = await traffic(options);
    return {
      name: 'isolation',
      question: 'latency of healthy partitions beside troubled ones, and beside a deletion',
      shape: { ...shape, deletedMessages },
      phases,
      facts: { ...facts, ...(await deletion(options, deletedMessages)) },
    };
  },
};
