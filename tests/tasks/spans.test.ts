/** The spans of jobs, recorded by OpenTelemetry itself. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as api from '@opentelemetry/api';
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import { App, RetryLater } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import * as failing from './failing-processes.ts';

class CardDeclined extends Error {}

const exporter = new InMemorySpanExporter();
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();

test('the span of a job in a child process has the type of its error', async (t) => {
  const broker = await BrokerProcess.pooled();
  process.env['LANEMQ_URL'] = broker.url;
  const worker = new Worker(failing.app, { module: new URL('failing-processes.js', import.meta.url) });
  t.after(async () => {
    await worker.stop();
    await failing.app.close();
    await broker.dispose();
  });
  await worker.start();
  for (const task of failing.tasks) {
    await task.enqueue();
    const span = () => exporter.getFinishedSpans().find(({ name }) => name === `process failing ${task.name}`);
    await until(async () => span() !== undefined, 'the job has failed');
    assert.equal(span().attributes['error.type'], task.name);
  }
});

test("spans name their task and job, and report only the task's own errors", async (t) => {
  const broker = await BrokerProcess.pooled();
  const app = new App({ url: broker.url, logger: null, tracing: api });
  const greet = app.queue('mail').task({ name: 'greet' }, () => {});
  const charge = app.queue('billing').task({ name: 'charge', backoff: 1 }, async (_, job) => {
    await job.step('pay', () => {
      if (job.attempt === 1) throw new CardDeclined('no funds');
      if (job.attempt === 2) throw new RetryLater(1);
    });
    await job.waitFor('receipt', { timeout: '1h' });
  });
  const worker = new Worker(app);
  t.after(async () => {
    await worker.stop();
    await app.close();
    await broker.dispose();
  });
  const spans = (name: string) => exporter.getFinishedSpans().filter((span) => span.name === name);
  const errors = (name: string) => spans(name).map(({ attributes, status }) => [attributes['error.type'], status.code]);

  // Once both queues are known, the two jobs below share a request.
  await app.client.queue('billing').push('plain');
  await app.enqueueMany([greet.prepare(), greet.prepare()]);
  assert.equal(spans('send billing').length, 1);
  assert.equal(spans('send mail greet')[0].attributes['lanemq.job.id'], undefined);
  const jobs = await Promise.all([greet.enqueue(), charge.enqueue()]);
  await worker.start();
  await until(async () => spans('process billing charge').length === 3, 'the job is suspended');
  await jobs[0].result();

  const expected = [
    ['CardDeclined', 2],
    [undefined, 0],
    [undefined, 0],
  ];
  assert.deepEqual(errors('process billing charge'), expected);
  assert.deepEqual(errors('step pay'), expected);
  assert.equal(spans('process billing charge')[0].events[0].attributes?.['exception.message'], 'no funds');
  for (const [index, { queue, name }] of [greet, charge].entries()) {
    const [send, run] = ['send', 'process'].map((operation) =>
      spans(`${operation} ${queue.name} ${name}`).find(
        ({ attributes }) => attributes['lanemq.job.id'] === jobs[index].id,
      ),
    );
    assert.deepEqual([send.attributes['lanemq.task'], run.attributes['lanemq.task']], [name, name]);
    assert.equal(run.links[0].context.spanId, send.spanContext().spanId);
  }
});

test('a worker that is started inside a span takes no job into that trace', async (t) => {
  const broker = await BrokerProcess.pooled();
  const app = new App({ url: broker.url, logger: null, tracing: api });
  const traceOf = () => api.trace.getActiveSpan().spanContext().traceId;
  const task = app.queue('booted').task({ name: 'trace' }, traceOf);
  const worker = new Worker(app);
  t.after(async () => {
    await worker.stop();
    await app.close();
    await broker.dispose();
  });
  const boot = await api.trace.getTracer('test').startActiveSpan('boot', () => worker.start().then(traceOf));
  const traces = [await (await task.enqueue()).result(), await (await task.enqueue()).result()];
  assert.equal(new Set([boot, ...traces]).size, 3);
  assert.deepEqual(
    exporter.getFinishedSpans().flatMap((span) => (span.spanContext().traceId === boot ? span.name : [])),
    [],
  );
});
