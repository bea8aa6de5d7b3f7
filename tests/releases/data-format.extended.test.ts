/** The latest release refuses the data that it would misread, and this build reads what that release has stored. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import type { BrokerClient } from '../support/broker-client.ts';
import { BrokerProcess, brokerMain } from '../support/broker-process.ts';
import { send } from '../support/encrypted-copies.ts';
import { buildRelease, latestRelease, mainOf } from '../support/release-build.ts';
import { checkout } from '../support/sandbox.ts';

const release = await buildRelease(latestRelease);
const key = { LANEMQ_ENCRYPTION_KEY: 'ab'.repeat(32) };
const prefix = 'lanemq:encrypted:';
const lane = { queue: 'q', partition: 'p' };

async function start(t: TestContext, main: string, env: object = {}): Promise<BrokerProcess> {
  const broker = await BrokerProcess.prepare({ env: { LANEMQ_SHARDS: '1', ...env } });
  t.after(() => broker.dispose());
  broker.main = main;
  await broker.launch();
  return broker;
}

/** Builds a snapshot at the end of the log, and returns its format. */
async function snapshotFormat(folder: string): Promise<number> {
  const load = (path: string) => import(pathToFileURL(join(checkout, 'packages/broker/dist/src', `${path}.js`)).href);
  const disk = new (await load('platform/system/node-disk')).NodeDisk(folder);
  const hasher = await (await load('codec/mod')).createHasher(0, 0);
  const { lastSequence } = await (await load('storage/offline')).inspectLog(disk, hasher);
  const fail = (_: string, text: string) => assert.fail(text);
  await (await load('storage/folder/snapshots')).buildSnapshot(disk, lastSequence, fail, 64);
  return (await (await load('storage/snapshot-file')).findSnapshots(disk, hasher).next()).value.meta.format;
}

async function trace(client: BrokerClient, queue: string): Promise<void> {
  for (const { partitionId, transactionId, partition } of await client.pop(queue, { batch: 9, partitions: 9 }))
    await send(client, 'POST traces', { partitionId, transactionId, traceNames: ['t'], data: `${queue} ${partition}` });
}

const putKey = (client: BrokerClient, value: unknown) => send(client, 'PUT kv/n/k', { value, forever: true });
const setPosition = (client: BrokerClient, consumerGroup: string, metadata: string) =>
  send(client, 'POST transaction', { positions: [{ ...lane, consumerGroup, offset: 1, metadata }] });
const readAll = (client: BrokerClient, from: unknown) => client.configure('reader', { from, start: 'all' });

const newLayouts: Record<string, readonly [env: object, write: (client: BrokerClient) => Promise<unknown>]> = {
  'an encrypted value of a key': [key, (client) => putKey(client, 1)],
  'an encrypted response': [
    key,
    (client) => send(client, 'POST configure', { queue: 'q' }, { 'idempotency-key': 'k' }),
  ],
  'an encrypted trace': [key, (client) => trace(client, 'q')],
  'encrypted metadata': [key, (client) => setPosition(client, 'g', 'text')],
  'an error that looks encrypted': [{}, async (client) => client.ack(await client.pop('q'), 'dlq', `${prefix}x`)],
  'a filter with a large integer': [
    {},
    (client) => client.configure('reader', { from: 'q', where: 'data.n = 9007199254740993' }),
  ],
  'a group that a seek has registered': [
    {},
    (client) => send(client, 'POST consumer-groups/g/queues/q/seek', { toBeginning: true }),
  ],
  'the trace of a link': [
    {},
    async (client) => {
      await client.configure('reader', { from: 'q' });
      await client.push([{ ...lane, payload: 2 }]);
      await trace(client, 'reader');
    },
  ],
  'the backfill of an added source': [
    {},
    async (client) => {
      await client.configure('first');
      await readAll(client, 'first');
      await readAll(client, ['first', 'q']);
    },
  ],
};

for (const [name, [env, write]] of Object.entries(newLayouts)) {
  it(`the release refuses ${name}`, async (t) => {
    const broker = await start(t, brokerMain, env);
    await broker.client.push([{ ...lane, payload: 1 }]);
    await write(broker.client);
    await broker.stop();
    assert.equal(await snapshotFormat(broker.dataFolder), 18);
    broker.main = mainOf(release);
    const { code, output } = await broker.launchToExit(20_000);
    assert.ok(code !== null && code > 0, output);
    assert.match(output, /format 18[\s\S]*unknown type 62/);
    broker.main = brokerMain;
    await broker.launch();
    assert.ok(await broker.client.queueExists('q'));
  });
}

it('the release opens data that needs nothing new', async (t) => {
  const broker = await start(t, brokerMain);
  await broker.client.push([{ ...lane, payload: 1 }]);
  await broker.client.configure('reader', { from: 'q', where: 'data.n = 1' });
  await putKey(broker.client, 1);
  await trace(broker.client, 'q');
  await setPosition(broker.client, 'g', `${prefix} x`);
  await broker.stop();
  assert.equal(await snapshotFormat(broker.dataFolder), 16);
  broker.main = mainOf(release);
  await broker.launch();
  const positions = await send(broker.client, 'POST consumer-groups/positions', {
    consumerGroup: 'g',
    entries: [lane],
  });
  assert.ok(positions.includes(`"${prefix} x"`), positions);
});

for (const env of [{}, key]) {
  it(`clear texts of the release that look encrypted stay as they are, ${env === key ? 'with' : 'without'} a key`, async (t) => {
    const broker = await start(t, mainOf(release), env);
    const { client } = broker;
    const texts = [prefix, `${prefix} x`, `${prefix}${'A'.repeat(40)}`];
    await client.push(texts.map((_, i) => ({ queue: 'q', partition: i === 0 ? 'p' : `p${i}`, payload: 1 })));
    const messages = await client.pop('q', { batch: 9, partitions: 9 });
    for (const [i, text] of texts.entries()) {
      const { partitionId, transactionId } = messages[i];
      await send(client, `PUT kv/n/k${i}`, { value: text, forever: true });
      await send(client, 'POST traces', { partitionId, transactionId, traceNames: ['t'], data: text });
      await setPosition(client, `g${i}`, text);
      await client.ack([messages[i]], 'dlq', text);
    }
    const read = async (): Promise<string[]> => {
      const responses = [await send(client, 'GET dlq'), await send(client, 'GET traces/by-name/t')];
      for (const i of texts.keys()) {
        responses.push(await send(client, `GET kv/n/k${i}`));
        responses.push(
          await send(client, 'POST consumer-groups/positions', { consumerGroup: `g${i}`, entries: [lane] }),
        );
      }
      return responses.join().match(/"[^"]*encrypted:[^"]*"/g) ?? [];
    };
    const before = await read();
    // A dead letter shows its error in two fields.
    assert.equal(before.length, 5 * texts.length);
    broker.main = brokerMain;
    await broker.restart();
    assert.deepEqual(await read(), before);
  });
}

const partitionA = 'resources/queues/q/partitions/a:1';
const erasures: Record<string, readonly [line: string, body: object | undefined, kept: readonly string[]]> = {
  'a deleted partition': [`DELETE ${partitionA}?force=true`, undefined, ['other a:1', 'reader b:1']],
  'a truncated partition': [`POST ${partitionA}/truncate`, { before: 1, force: true }, ['other a:1', 'reader b:1']],
  'a deleted account': ['DELETE resources/queues/q/accounts/a?force=true', undefined, ['other a:1', 'reader b:1']],
  'a deleted queue': ['DELETE resources/queues/q?force=true', undefined, ['other a:1']],
};

for (const [name, [line, body, kept]] of Object.entries(erasures)) {
  it(`the release's traces of links are erased with ${name}`, async (t) => {
    const broker = await start(t, mainOf(release));
    const { client } = broker;
    await client.configure('q', { accountSeparator: ':' });
    await client.configure('reader', { from: 'q' });
    await client.configure('regrouped', { from: 'q', where: 'data = 1', partitionBy: 'headers.lane' });
    await client.push([
      { queue: 'q', partition: 'a:1', payload: 1, headers: { lane: 'x' } },
      { queue: 'q', partition: 'b:1', payload: 2 },
      { queue: 'other', partition: 'a:1', payload: 1 },
    ]);
    for (const queue of ['reader', 'regrouped', 'other']) await trace(client, queue);
    const traces = async (): Promise<string[]> =>
      JSON.parse(await send(client, 'GET traces/by-name/t'))
        .traces.map(({ data }: { data: string }) => data)
        .sort();
    broker.main = brokerMain;
    await broker.restart();
    assert.deepEqual(await traces(), ['other a:1', 'reader a:1', 'reader b:1', 'regrouped x']);
    await send(client, line, body);
    assert.deepEqual(await traces(), kept);
    await broker.restart();
    assert.deepEqual(await traces(), kept);
  });
}
