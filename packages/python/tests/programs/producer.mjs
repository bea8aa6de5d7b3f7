/** Enqueues two jobs with the TypeScript SDK, follows them, and prints what it saw. */
import { writeFileSync } from 'node:fs';
import * as opentelemetry from '@opentelemetry/api';
import { NodeTracerProvider } from '@opentelemetry/sdk-trace-node';
import { LaneClient } from 'lanemq/client';

new NodeTracerProvider().register();
const [gate] = process.argv.slice(2);
const client = new LaneClient({
  url: process.env.LANEMQ_URL,
  bearerToken: process.env.LANEMQ_TOKEN,
  tracing: opentelemetry,
});
const lane = client.queue('jobs').partition('acme:doc-1');

const traceId = await opentelemetry.trace.getTracer('test').startActiveSpan('request', async (span) => {
  await lane.push({ task: 'work', args: { n: 21, gate, reports: true } }, { transactionId: 'first' });
  await lane.push({ task: 'trace_id', args: {} }, { transactionId: 'second' });
  return span.spanContext().traceId;
});

let progress;
const first = await lane.status('first', {
  wait: true,
  onProgress: (value) => {
    progress = value;
    writeFileSync(gate, '');
  },
});
const second = await lane.status('second', { wait: true });
process.stdout.write(JSON.stringify({ progress, result: first.result, traceId, workerTraceId: second.result }));
await client.close();
