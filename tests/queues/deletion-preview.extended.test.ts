/** What a broker reports before and after the deletion of a queue that others depend on. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { BrokerProcess } from '../support/broker-process.ts';

let broker: BrokerProcess;
let client: LaneClient;
before(async () => {
  broker = await BrokerProcess.pooled({ args: ['--shards', '3'] });
  client = new LaneClient({ url: broker.url });
});
after(async () => {
  await client.close();
  await broker.dispose();
});

for (const spread of [false, true]) {
  test(`names every dependent queue, spread: ${spread}`, async () => {
    const [source, reader, ...targets] = ['source', 'reader', 'a', 'b', 'c'].map((name) =>
      client.queue(`${name}-${spread}`),
    );
    for (const queue of [source, ...targets]) await queue.configure({ spread });
    await broker.client.configure(reader.name, { spread, from: source.name });
    await reader.wait(false).pop();
    for (const target of targets) {
      await source.partition(target.name).push(1);
      const [message] = await source.pop();
      await client.transaction().ack(message).link(target, message).commit();
    }
    const path = `/api/v1/resources/queues/${source.name}`;
    for (const query of ['?dryRun=true', '']) {
      const { body } = await broker.client.request('DELETE', `${path}${query}`);
      assert.deepEqual(
        body.readers.map(({ queue }) => queue).sort(),
        [...targets, reader].map(({ name }) => name),
        query,
      );
    }

    const forced = await broker.client.request('DELETE', `${path}?force=true`);
    assert.equal(forced.body.deleted, true);
    const why = await broker.client.request('GET', `/api/v1/why?queue=${reader.name}&partition=${targets[0].name}`);
    assert.deepEqual(
      why.body.groups.map(({ verdict, inflow, head }) => ({ verdict, inflow, head })),
      [{ verdict: 'stuck', inflow: 'sources_deleted', head: null }],
    );
  });
}
