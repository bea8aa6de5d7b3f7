/** What programs that were written for Actionbase's table routes rely on. */
import assert from 'node:assert/strict';
import { after, before, it } from 'node:test';
import { limits } from '@lanemq/protocol';
import { BrokerProcess } from '../support/broker-process.ts';
import { EdgeClient } from '../support/edge-client.ts';
import '../support/documented-responses.ts';

let broker: BrokerProcess;
let client: EdgeClient;
before(async () => {
  broker = await BrokerProcess.pooled();
  client = new EdgeClient(broker);
});
after(() => broker.dispose());

const schema = {
  type: 'IMMUTABLE_EDGE',
  source: { type: 'LONG' },
  target: { type: 'string' },
  direction: 'OUT',
  properties: [
    { name: 'seq', type: 'LONG', nullable: false },
    { name: 'detail', type: 'OBJECT' },
    { name: 'raw', type: 'BYTES' },
  ],
  indexes: [{ index: 'seq', fields: [{ field: 'seq', order: 'ASC' }] }],
};
const storage = 'datastore://ns/log';
const scan = 'edges/scan/seq?start=0&direction=OUT';
const insert = (target: string, version: number, properties: object) => ({
  type: 'INSERT',
  edge: { version, source: 0, target, properties },
});

async function newTable(): Promise<{ database: string; tables: string; table: string }> {
  const database = `/graph/v3/databases/${await client.newDatabase()}`;
  await client.send('POST', `${database}/tables`, { table: 'log', schema, storage });
  return { database, tables: `${database}/tables`, table: `${database}/tables/log` };
}

it('a descriptor has a type, spells types in camel case, and can be sent back', async () => {
  const { table } = await newTable();
  const shown = await client.get(table);
  const { source, target, properties } = shown.schema;
  assert.deepEqual(
    [shown, shown.schema, source, target, ...properties].map(({ type }) => type),
    ['immutableEdge', 'immutableEdge', 'long', 'string', 'long', 'object', 'bytes'],
  );
  assert.deepEqual(await client.send('PUT', table, { schema: shown.schema }), shown);
});

it('lists show active entries unless status says otherwise, and a deletion returns 204', async () => {
  const { database, tables, table } = await newTable();
  for (const [list, path] of [
    [tables, table],
    ['/graph/v3/databases', database],
  ]) {
    const name = path.split('/').at(-1);
    const isIn = async (query: string) =>
      (await client.get(list + query)).some(
        (row: Record<string, string>) => (row['table'] ?? row['database']) === name,
      );
    const listed = () => Promise.all(['', '?status=ACTIVE', '?status=INACTIVE', '?status=ALL'].map(isIn));
    assert.deepEqual(await listed(), [true, true, false, true]);
    await client.send('PUT', path, { active: false });
    assert.deepEqual(await listed(), [false, false, true, true]);
    await client.refused(['GET', `${list}?status=GONE`, undefined, 400, 'status must be']);
    assert.deepEqual(await client.call('DELETE', path), { status: 204, text: '', json: null });
  }
});

it('an OBJECT keeps any JSON digit for digit, and undeclared properties are refused', async () => {
  const { table, tables } = await newTable();
  const values = ['{"n":12345678901234567890,"s":["]}\\"",{}]}', '[]', '"text"', '1.0', 'true', 'null'];
  const mutations = values.map((value, seq) =>
    JSON.stringify(insert('m', seq, { seq, detail: '?', raw: 'AA==' }))
      .replace('"?"', value)
      .replace('"m"', `"m${seq}"`),
  );
  assert.equal((await client.call('POST', `${table}/edges`, `{"mutations":[${mutations}]}`)).status, 200);
  const undeclared = JSON.stringify({ mutations: [insert('u', 9, { seq: 9, unknown: 1 })] });
  await client.refused(['POST', `${table}/edges`, undeclared, 400, 'has no field unknown']);
  await broker.killAndRestart();
  const { text } = await client.call('GET', `${table}/${scan}&filters=seq:gte:0`);
  for (const [seq, value] of values.entries())
    assert.ok(text.includes(`{"seq":${seq},"detail":${value},"raw":"AA=="}`), text);
  await client.refused(['GET', `${table}/${scan}&filters=detail:eq:1`, undefined, 400, 'of type OBJECT']);
  const indexes = [{ index: 'detail', fields: [{ field: 'detail', order: 'ASC' }] }];
  await client.refused([
    'POST',
    tables,
    JSON.stringify({ table: 't', schema: { ...schema, indexes }, storage }),
    400,
    'no order',
  ]);
});

it('the inserts of one edge in a request become the one with the highest version', async () => {
  const { table } = await newTable();
  const mutations = [
    insert('a', 9, { seq: 1 }),
    insert('b', 1, { seq: 2 }),
    insert('a', 10, { seq: 3 }),
    insert('a', 2, { seq: 4 }),
  ];
  assert.deepEqual((await client.send('POST', `${table}/edges`, { mutations })).results, [
    { source: 0, target: 'a', status: 'CREATED', count: 3 },
    { source: 0, target: 'b', status: 'CREATED', count: 1 },
  ]);
  const { edges } = await client.get(`${table}/${scan}`);
  assert.deepEqual(
    edges.map(({ target, version }: Record<string, unknown>) => [target, version]),
    [
      ['b', 1],
      ['a', 10],
    ],
  );
});

it('a poll is never nested more deeply than an enqueue may be', async () => {
  const queue = await client.newQueue(1);
  const nested = (depth: number) => '['.repeat(depth) + ']'.repeat(depth);
  const [deepest, deeper] = [nested(limits.jsonDepthMax - 3), nested(limits.jsonDepthMax - 2)];
  const enqueue = (value: string) =>
    client.call('POST', `${queue}/messages`, `{"messages":[{"key":"","seq":0,"value":${value}}]}`);
  assert.deepEqual([(await enqueue(deepest)).status, (await enqueue(deeper)).status], [200, 400]);
  const mutations = [deepest, deeper].map((value, n) => insert(`m${n}`, 1, { seq: n + 1, value }));
  await client.send('POST', `/graph/v3/databases/${queue.split('/')[4]}/tables/q/edges`, { mutations });
  const { messages } = await client.get(`${queue}/partitions/0/poll`);
  assert.deepEqual(
    messages.map(({ value }: { value: unknown }) => typeof value),
    ['object', 'object', 'string'],
  );
  assert.equal(messages[2].value, deeper);
});
