/** The tasks of the scenarios for `lanemq worker`. `worker.py` has the same. */
import { existsSync, writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import * as opentelemetry from '@opentelemetry/api';
import { NodeTracerProvider } from '@opentelemetry/sdk-trace-node';
import { App } from 'lanemq/tasks';

new NodeTracerProvider().register();
export const app = new App({ tracing: opentelemetry });
const jobs = app.queue('jobs');

function emit(event, n, facts) {
  writeSync(1, `${JSON.stringify({ event, n, at: Date.now() / 1000, ...facts })}\n`);
}

async function work({ n, seconds = 0, gate, blocks, reports }, { signal, progress, attempt }) {
  emit('start', n, { attempt });
  try {
    await sleep(seconds * 1000, null, { signal });
    while (blocks && !existsSync(gate)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
    while (gate && !existsSync(gate)) {
      if (reports) progress({ waiting: n });
      await sleep(20, null, { signal });
    }
  } catch (error) {
    emit('interrupted', n);
    throw error;
  }
  emit('end', n);
  return n * 2;
}

jobs.task({ name: 'work', ...(process.env.WORK_IN_PROCESS && { runIn: 'process' }) }, work);
jobs.task({ name: 'crash' }, ({ n }) => {
  emit('start', n);
  process.kill(process.pid, 'SIGKILL');
});
const fail = jobs.task({ name: 'fail', retries: 1, backoff: 10 }, ({ n }) => {
  emit('start', n);
  throw new Error(`job ${n} is poison`);
});
if (process.env.REPORTS_FAILURES) fail.onFailure(({ id, args }) => emit('failure', args.n, { id }));
jobs.task({ name: 'unusable' }, ({ n, kind }) => {
  emit('start', n);
  const cycle = [];
  cycle.push(cycle);
  return { cycle, large: 'x'.repeat(1_100_000), number: Number.NaN }[kind];
});
jobs.task({ name: 'trace_id' }, () => opentelemetry.trace.getActiveSpan().links[0].context.traceId);
