/** Enqueues jobs that write 50 chunks a second, follows each, and prints the latency from `write` to the reader. */
import { setTimeout as delay } from 'node:timers/promises';
import { Latency } from '../support/latency.ts';
import { callers, report, seconds, warmUpSeconds } from './load.ts';
import { app, monotonicUs, stream } from './tasks.ts';

const perSecond = 50;
const warmUpChunks = warmUpSeconds * perSecond;
const chunks = Math.ceil(warmUpChunks + seconds * perSecond);
const latency = new Latency();

async function follow(startInMs: number): Promise<void> {
  await delay(startInMs);
  const ref = await stream.enqueue({ chunks, interval: 1000 / perSecond });
  let seen = 0;
  for await (const update of ref.output()) {
    const nowUs = monotonicUs();
    for (const [index, writtenUs] of update.chunks as [number, number][]) {
      if (index !== seen++) throw new Error(`chunk ${index} arrived in place of ${seen - 1}`);
      if (index >= warmUpChunks) latency.record(nowUs - writtenUs);
    }
  }
  if (seen !== chunks) throw new Error(`${seen} of ${chunks} chunks arrived`);
}

// The first job waits until the worker has started.
await (await stream.enqueue({ chunks: 0, interval: 0 })).result({ timeout: '1m' });
await Promise.all(Array.from({ length: callers }, (_, index) => follow(index)));
report(latency.figures());
await app.close();
