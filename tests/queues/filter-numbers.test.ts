/** A filter compares integers exactly, and names with numbers, wherever it is given. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { stringifyJson } from '@lanemq/protocol';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';

const broker = await BrokerProcess.start();
const open = () => new LaneClient({ url: broker.url, logger: null });
after(() => broker.dispose());

const large = 9007199254740993n;
const messages = [
  { partition: '42', value: { n: 0, id: large - 1n } },
  { partition: '042', value: { n: 1, id: large } },
  { partition: '7', value: { n: 2, id: large + 1n }, headers: { urgent: 'true' } },
  { partition: 'x', value: { n: 3, id: String(large) } },
  { partition: String(large), value: { n: 4, id: 1.5 } },
];
const cases = [
  [['data.id', '=', large], [1]],
  [
    ['data.id', '!=', large],
    [0, 2, 3, 4],
  ],
  [['data.id', '>', large], [2]],
  [
    ['data.id', '<', large],
    [0, 4],
  ],
  [
    ['data.id', 'in', [large - 1n, 1.5]],
    [0, 4],
  ],
  [
    ['data.id', '>', 2],
    [0, 1, 2],
  ],
  [['partition', '=', 42], [0]],
  [['partition', '=', large], [4]],
  [
    ['partition', '!=', 42],
    [1, 2, 3, 4],
  ],
  [['partition', '<', 10], [2]],
  [
    ['partition', 'in', [7, '42', 'x']],
    [0, 2, 3],
  ],
  [['headers.urgent', '=', true], [2]],
] as const;
const numbers = (rows) => rows.map((row) => (row.data ?? row.payload).n).sort();

test('groups, reading queues and searches agree, also after a restart', async () => {
  let client = open();
  const source = () => client.queue('source');
  await source().configure({});
  for (const [at, [filter]] of cases.entries()) {
    await source().group(`g${at}`).subscriptionMode('all').where(filter).wait(false).pop();
    await client.queue(`r${at}`).configure({ from: 'source', where: [filter] });
    await source().group(`replaced${at}`).subscriptionMode('all').where('data.n < 0').wait(false).pop();
    await source().group(`replaced${at}`).where(filter).replaceFilter();
  }
  await client.close();
  await broker.restart();
  client = open();
  await source().pushMany(messages);
  for (const [at, [filter, expected]] of cases.entries()) {
    const text = stringifyJson([filter]);
    const readers = [source().group(`g${at}`).where(filter), source().group(`replaced${at}`), client.queue(`r${at}`)];
    for (const reader of readers) {
      const found = [];
      await until(
        async () => found.push(...(await reader.batch(9).partitions(9).wait(false).pop())) >= expected.length,
        text,
      );
      assert.deepEqual(numbers(found), expected, text);
    }
    const { body } = await broker.client.request(
      'GET',
      `/api/v1/messages?queue=source&where=${encodeURIComponent(text)}`,
    );
    const partitions = body.messages.map(({ partition }) => messages.findIndex((each) => each.partition === partition));
    assert.deepEqual(partitions.sort(), expected, text);
  }
  const { route } = await client.admin.getQueue('r0');
  assert.deepEqual(route.from[0].conditions, [{ field: 'data.id', op: '=', value: large }]);
  assert.equal(route.from[0].where, `data.id = ${large}`);
  await client.close();
});
