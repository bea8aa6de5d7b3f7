/** A queue/v1 queue through the routes of edge tables. */
import assert from 'node:assert/strict';
import { after, before, it } from 'node:test';
import { BrokerProcess } from '../support/broker-process.ts';
import { EdgeClient } from '../support/edge-client.ts';

let broker: BrokerProcess;
let client: EdgeClient;
before(async () => {
  broker = await BrokerProcess.start({ args: ['--snapshot-log-bytes', '64KiB'] });
  client = new EdgeClient(broker);
});
after(() => broker.dispose());

const lowest = '-9223372036854775808';
const highest = '9223372036854775807';
const scan = 'edges/scan/seq?start=0&direction=OUT';
const edge = (seq: number | string, target: string, value: string | null = null, version = seq) => ({
  version,
  source: 0,
  target,
  properties: { seq, value },
});
const inserts = (edges: object[]) => ({ mutations: edges.map((edge) => ({ type: 'INSERT', edge })) });
const insert = (table: string, edges: object[]) => client.send('POST', `${table}/edges`, inserts(edges));

async function newQueue(): Promise<{ queue: string; table: string; tables: string }> {
  const queue = await client.newQueue(1);
  const tables = `/graph/v3/databases/${queue.split('/')[4]}/tables`;
  return { queue, tables, table: `${tables}/q` };
}

it('a queue gives the responses of a plain table with its schema, also after restarts', async () => {
  const { queue, table, tables } = await newQueue();
  const { schema, storage } = await client.get(table);
  await client.send('POST', tables, { table: 'twin', schema, storage });
  const twin = `${tables}/twin`;
  const compare = async (method: string, query: string) => {
    const own = await client.call(method, `${table}/${scan}&${query}`);
    const expected = await client.call(method, `${twin}/${scan}&${query}`);
    assert.equal(own.status, 200, own.text);
    assert.equal(own.text, expected.text.replace('"twin"', '"q"'), `${method} ${query}`);
    return own.json;
  };
  let seed = 1;
  const below = (count: number): number => {
    seed = (seed * 48_271) % 0x7fff_ffff;
    return seed % count;
  };
  const pick = <Item>(items: readonly Item[]): Item => items[below(items.length)];
  const seqs = [lowest, '-1', '0', '255', '256', '4294967295', '9007199254740993', highest];
  const ranges = () => `ranges=seq:${pick(['eq:', 'gt:', 'gte:', 'lt:', 'lte:', `bt:${pick(seqs)},`])}${pick(seqs)}`;
  for (let round = 0; round < 7; round++) {
    const messages = Array.from({ length: 500 }, (_, n) => ({
      key: '',
      seq: pick(seqs),
      value: pick([null, { n }, 'é"']),
    }));
    const { results } = await client.enqueue(queue, messages, '?longs=string');
    await insert(
      twin,
      messages.map(({ seq, value }, i) => edge(seq, results[i].id, JSON.stringify(value))),
    );
    const targets = ['01', 'm', '\uff5e', '\u{1f600}', '\ufeff', 'a,"\\'];
    const edges = messages
      .slice(0, round * 30)
      .map(({ seq }, i) =>
        edge(seq, pick([results[i].id, `${results[i].id}x`, pick(targets) + below(20)]), pick([null, 'raw', '1.0']), i),
      );
    assert.deepEqual(await insert(table, edges), await insert(twin, edges));
    for (let i = 0; i < 8; i++) await compare('GET', `limit=9&${ranges()}${pick(['', '&filters=value:eq:null'])}`);
    for (let i = 0; i < 3; i++) await compare('DELETE', `limit=${pick([1, 20, 70, 700])}&${ranges()}`);
    if (round === 3) await broker.killAndRestart();
    if (round === 5) await broker.restart();
    let position = `${lowest},${'0'.repeat(26)}`;
    for (let offset = ''; offset !== null;) {
      const page = await compare('GET', `limit=400&offset=${offset}`);
      const polled = await client.get(`${queue}/partitions/0/poll?limit=400&longs=string&after=${position}`);
      assert.deepEqual(
        polled.messages.map(({ id }: { id: string }) => id),
        page.edges.map(({ target }: { target: string }) => target),
      );
      position = encodeURIComponent(`${polled.offset},${polled.lastId}`);
      offset = page.offset;
    }
  }
});

it('an inserted edge wakes a poll, and is committed by ID and watermark', async () => {
  const { queue, table } = await newQueue();
  const partition = `${queue}/partitions/0`;
  const waiting = client.call('GET', `${partition}/poll?waitMs=30000`);
  await client.get(table);
  const insertedAt = Date.now();
  await insert(table, [edge(1, 'a', '{"n":12345678901234567890}'), edge(1, 'b', 'raw'), edge(1, 'c')]);
  const { text, json } = await waiting;
  assert.match(text, /"id":"a","seq":1,"value":{"n":12345678901234567890}.*"value":"raw".*"value":null/);
  assert.ok((await client.get(`${queue}/depth`)).lagMs < insertedAt / 2, 'the lag counts from the insert');
  await insert(table, [edge(1, 'a', '2')]);
  const commit = await client.send('DELETE', `${partition}/messages?offset=1&id=b&watermark=${json.watermark}`);
  assert.equal(commit.committed, 1);
  assert.deepEqual((await client.get(`${partition}/poll`)).messages, [
    { partition: 0, id: 'a', seq: 1, value: 2 },
    { partition: 0, id: 'c', seq: 1, value: null },
  ]);
});

it('refuses edges that no consumer could reach, and stores nothing of their request', async () => {
  const { queue, table } = await newQueue();
  for (const [bad, part] of [
    [{ ...edge(1, 'a'), source: 1 }, 'source must be a partition'],
    [{ ...edge(1, 'a'), source: -1 }, 'source must be a partition'],
    [edge(1, ''), 'must not be empty'],
    [edge(lowest, '0'), 'must sort after'],
  ] as const) {
    await client.refused(['POST', `${table}/edges`, JSON.stringify(inserts([edge(1, 'good'), bad])), 400, part]);
  }
  assert.equal((await client.get(`${queue}/depth`)).depth, 0);
});
