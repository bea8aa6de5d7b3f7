/**
 * A job queue with a partition per job, at a fixed rate under a memory limit, through the SDK. Resources are level if
 * the last quarter of the run needs no more of them than the third.
 */
import { readdirSync, writeFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { LaneClient } from '@lanemq/client';
import { atFixedRate } from '../support/fixed-rate.ts';
import { askJson } from '../support/json-request.ts';
import { Latency } from '../support/latency.ts';
import { ProbedBroker } from '../support/probed-broker.ts';
import { diskBytes, processUsage } from '../support/process-usage.ts';
import type { BenchCase } from './case.ts';

type Sample = Readonly<Record<string, number>>;

const miB = 1024 ** 2;
const limitMiB = 512;
const concurrency = 64;
const sampleMs = 5000;
const samplesPerLine = 6;
/** The run fails when the workers lag by this many seconds of jobs. */
const lagSecondsMax = 60;
/** Options with periods whose jobs fit into the limit. */
const queueOptions = {
  retentionEnabled: true,
  completedRetentionSeconds: 30,
  partitionIdleSeconds: 30,
  dedupWindowSeconds: 60,
};
/** The largest ratio of the last quarter to the third that counts as level. */
const tolerances: Sample = { 'RSS MiB': 1.1, 'disk MiB': 1.25, descriptors: 1.25, 'p99 ms': 1.5 };
/** Gauges of the broker that show what grows. */
const gauges = [
  'memoryUsedRatio',
  'partitions',
  'cursors',
  'blockBytes',
  'idBytes',
  'sidecars',
  'sidecarBytes',
  'cachedBytes',
  'tailBytesHeld',
];

/** Allocated bytes. The broker may remove files meanwhile. */
/** The peak since the last call: samples of the current size would meet a snapshot only by chance. */
function takePeakBytes(pid: number): number {
  const { rssPeakBytes } = processUsage(pid);
  writeFileSync(`/proc/${pid}/clear_refs`, '5');
  return rssPeakBytes;
}

async function sampleOf(probed: ProbedBroker, latency: Latency): Promise<Sample> {
  const { broker } = probed;
  const { memory } = (await askJson(broker.url, 'GET', '/metrics')) as { memory: Sample };
  const metrics = await broker.metrics();
  return {
    'RSS MiB': takePeakBytes(broker.pid) / miB,
    'disk MiB': diskBytes(broker.dataFolder) / miB,
    descriptors: readdirSync(`/proc/${broker.pid}/fd`).length,
    'p99 ms': latency.figures()?.p99Ms ?? sampleMs,
    'loop held up ms': await probed.longestMs(),
    'heap MiB': memory['heapUsed'] / miB,
    'arrays MiB': memory['external'] / miB,
    ...Object.fromEntries(gauges.map((name) => [name, metrics.get(name) ?? Number.NaN])),
  };
}

/** Resources rise and fall with snapshots, so their peak counts. Of latency the median sample does. */
function byQuarter(samples: readonly Sample[], name: string): number[] {
  return [0, 1, 2, 3].map((quarter) => {
    const [from, to] = [quarter, quarter + 1].map((each) => Math.floor((each * samples.length) / 4));
    const values = samples
      .slice(from, to)
      .map((sample) => sample[name])
      .sort((a, b) => a - b);
    return values[name === 'p99 ms' ? values.length >> 1 : values.length - 1] ?? Number.NaN;
  });
}

function rowOf(samples: readonly Sample[], name: string): Record<string, string | number> {
  const [first, second, third, fourth] = byQuarter(samples, name);
  const ratio = fourth === third ? 1 : fourth / third;
  const verdict = ratio <= tolerances[name] ? 'yes' : 'NO';
  return {
    'by quarter': name,
    first,
    second,
    third,
    fourth,
    'fourth to third': ratio,
    level: name in tolerances ? verdict : '',
  };
}

export const soak: BenchCase = {
  id: 'soak',
  async run(options) {
    const { minutes } = options;
    const perSecond = options.rate ?? 3000;
    const text = 'x'.repeat(options.payloadBytes);
    const brokerArgs = ['--memory-limit-bytes', `${limitMiB}MiB`, ...options.brokerArgs];
    const probed = await ProbedBroker.start({ ...options, brokerArgs });
    const { broker } = probed;
    const client = new LaneClient({ url: broker.url, handleSignals: false });
    const jobs = client.queue<{ dueMs: number; text: string }>('jobs');
    await jobs.configure(queueOptions);

    const overall = new Latency();
    let recent = new Latency();
    let pushed = 0;
    let done = 0;
    const stop = new AbortController();
    const workers = jobs.group('workers').subscriptionMode('all').concurrency(concurrency).each();
    const consuming = Promise.resolve(
      workers.consume(
        ({ data }) => {
          done++;
          const us = (performance.now() - data.dueMs) * 1000;
          overall.record(us);
          recent.record(us);
        },
        { signal: stop.signal },
      ),
    );

    const samples: Sample[] = [];
    const takeSamples = async (): Promise<void> => {
      const startMs = performance.now();
      // Start-up does not count.
      await probed.longestMs();
      for (let atMs = sampleMs; atMs <= minutes * 60_000; atMs += sampleMs) {
        await delay(Math.max(0, startMs + atMs - performance.now()));
        const latency = recent;
        recent = new Latency();
        const sample = await sampleOf(probed, latency);
        if (pushed - done > lagSecondsMax * perSecond) throw new Error(`${pushed - done} jobs wait: lower --rate`);
        if (samples.push(sample) % samplesPerLine !== 0) continue;
        const values = [...Object.keys(tolerances), 'partitions'].map((name) => `${name} ${Math.round(sample[name])}`);
        process.stderr.write(`${atMs / 1000} s: jobs ${done}, ${values.join(', ')}\n`);
      }
    };
    const phase = await broker.phase('jobs', async () => {
      const pushing = atFixedRate(perSecond, minutes * 60, (_, dueMs) =>
        jobs.partition(`job-${String(pushed++).padStart(8, '0')}`).push({ dueMs, text }),
      );
      await Promise.all([pushing, takeSamples()]);
      while (done < pushed) await Promise.race([delay(5), consuming]);
      return { messages: done, requests: pushed, latency: overall };
    });
    stop.abort();
    await consuming;
    await client.close();
    await probed.end();
    const rssPeakMb = Math.max(...byQuarter(samples, 'RSS MiB'));
    return {
      name: 'soak',
      question: 'whether a partition per job can run for ever',
      shape: { minutes, perSecond, concurrency, limitMiB, ...queueOptions },
      phases: [{ ...phase, rssPeakMb }],
      table: Object.keys(samples[0]).map((name) => rowOf(samples, name)),
      facts: { 'peak RSS to the limit': rssPeakMb / limitMiB },
    };
  },
};
