/** The tasks of the case `steps`. `benchmarks/python/steps_lanemq.py` has `count` and `stream` too. */
import { setTimeout as delay } from 'node:timers/promises';
import { App, typed } from 'lanemq/tasks';
import { stepsPerJob, url } from './load.ts';

/** All processes of a machine share this clock. */
export const monotonicUs = (): number => Number(process.hrtime.bigint() / 1000n);

export const app = new App({ url, logger: { ...console, info: () => {} } });
const jobs = app.queue('jobs');

export const count = jobs.task({ name: 'count', input: typed<{ number: number }>() }, async ({ number }, job) => {
  let value = number;
  for (let index = 0; index < stepsPerJob; index++) value = await job.step(`step-${index}`, () => value + 1);
  return value;
});

const child = jobs.task({ name: 'child', input: typed<{ index: number }>() }, ({ index }) => index);

export const parent = jobs.task({ name: 'parent', input: typed<{ children: number }>() }, async ({ children }, job) => {
  const prepared = Array.from({ length: children }, (_, index) => child.prepare({ index }));
  return (await job.gather('children', prepared)).reduce((sum, index) => sum + index, 0);
});

/** `interval` is in milliseconds. */
export const stream = jobs.task(
  { name: 'stream', input: typed<{ chunks: number; interval: number }>() },
  async ({ chunks, interval }, job) => {
    const startMs = performance.now();
    for (let index = 0; index < chunks; index++) {
      await delay(Math.max(0, startMs + index * interval - performance.now()));
      job.write([index, monotonicUs()]);
    }
  },
);
