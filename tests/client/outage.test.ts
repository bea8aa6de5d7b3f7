/** A broker outage that is longer than the leases. The broker's clock is manual, and the SDK's is real. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { freePorts } from '../../scripts/lib/free-ports.ts';
import { BrokerProcess } from '../e2e/broker-process.ts';
import { until } from '../e2e/clock.ts';
import { clock } from '../e2e/manual-clock.ts';

test('jobs that finish during or after the outage do not run again', async (t) => {
  const [port] = await freePorts(1);
  const broker = await BrokerProcess.start({ port, clock });
  const logged: string[] = [];
  const log = (line: string): void => void logged.push(line);
  const client = new LaneClient({ url: broker.url, logger: { info() {}, warn: log, error: log } });
  const stop = new AbortController();
  t.after(() => client.close().finally(() => broker.dispose()));
  const queue = client.queue('jobs').subscriptionMode('all');
  await queue.configure({ leaseTime: 1 });
  await queue.pushMany(['short', 'long'].map((name) => ({ partition: name, value: name, transactionId: name })));

  const runs: string[] = [];
  const jobs = new Map<string, { signal: AbortSignal; finish(): void }>();
  const consumer = queue
    .concurrency(2)
    .each()
    .consume(
      ({ partition }, { signal }) => {
        runs.push(partition);
        return new Promise<void>((finish) => jobs.set(partition, { signal, finish }));
      },
      { signal: stop.signal },
    );
  const isCompleted = async (name: string) => (await queue.partition(name).status(name)).state === 'completed';
  const leaseEndMs = async () => Date.parse((await client.admin.why('jobs', 'long')).groups[0].reasons[0].until);
  await until(async () => jobs.size === 2, 'both jobs run');

  await broker.kill();
  await until(async () => [...jobs.values()].every(({ signal }) => signal.aborted), 'the leases seem lost');
  jobs.get('short').finish();
  await until(async () => logged.some((line) => /could not ack/.test(line)), 'the ack has failed once');
  await clock.advance(9000);
  await broker.launch();
  await until(() => isCompleted('short'), 'the ack arrives');

  const graceEndMs = await leaseEndMs();
  await clock.advance(4800);
  await until(async () => (await leaseEndMs()) > graceEndMs, 'the lease is renewed');
  await clock.advance(500);
  jobs.get('long').finish();
  await until(() => isCompleted('long'), 'the long job is acked after the grace period');
  stop.abort();
  await consumer;
  assert.deepEqual(runs.sort(), ['long', 'short']);
});
