/** A worker that stops gracefully must leave no lease behind, or that lane stands still until the lease expires. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { App } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { FaultyNetwork } from '../support/cluster/faulty-network.ts';
import { untilParked } from '../support/long-polls.ts';

test('a stop leaves no lease behind if the response to a long poll is late', async (t) => {
  const broker = await BrokerProcess.start();
  const network = await FaultyNetwork.start(broker.client.port);
  const [direct, app] = [broker.url, `http://${network.address}`].map((url) => new App({ url, logger: null }));
  t.after(async () => {
    await Promise.all([direct.close(), app.close()]);
    await network.close();
    await broker.dispose();
  });
  app.queue('mail').task({ name: 'send' }, () => {});
  const worker = new Worker(app);
  await worker.start();
  await untilParked(broker);
  network.hold('from server');
  const ref = await direct.queue('mail').declare({ name: 'send' }).enqueue();
  await until(async () => (await ref.status()).state === 'leased', 'the long poll has got the job');
  const stopped = worker.stop();
  await sleep(600);
  network.release();
  await stopped;
  assert.notEqual((await ref.status()).state, 'leased');
});
