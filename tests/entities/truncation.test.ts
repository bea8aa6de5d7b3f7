/** Truncating a partition, and how a reader of changed partitions learns of what has vanished. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';

let broker: BrokerProcess;
let client: LaneClient;
before(async () => {
  broker = await BrokerProcess.start({ args: ['--shards', '2'], env: { LANEMQ_ENCRYPTION_KEY: 'ab'.repeat(32) } });
  client = new LaneClient({ url: broker.url, logger: null });
});
after(async () => {
  await client.close();
  await broker.dispose();
});

const events = (from, to) =>
  Array.from({ length: to - from }, (_, i) => ({
    value: { n: from + i, odd: (from + i) % 2 },
    transactionId: `e${from + i}`,
  }));
const numbers = (messages) => messages.map((each) => (each.data ?? each.payload).n);
const popAll = (builder) => builder.batch(100).wait(false).pop();

for (const [kind, options] of Object.entries({
  'a plain queue': {},
  'a spread, encrypted queue': { spread: true, encryptionEnabled: true },
})) {
  describe(kind, () => {
    async function open() {
      const queue = client.queue(freshName('orders'));
      await queue.configure(options);
      const a = queue.partition('a');
      const pushed = [...(await a.pushMany(events(0, 3))), ...(await a.pushMany(events(3, 8)))];
      const read = async (more = {}) => (await queue.fetch('a', more)).get('a');
      return { queue, a, read, pushed, group: (name) => queue.group(name).subscriptionMode('all') };
    }

    it('removes the records before an offset inside an append, and offsets go on', async () => {
      const { a, read, group, pushed } = await open();
      assert.deepEqual(await a.truncate({ before: 5 }), {
        ...{ queue: a.name, partition: 'a' },
        ...{ logStartOffset: 5, messages: 5, deadLetters: 0 },
      });
      assert.equal((await a.truncate({ before: 2 })).messages, 0);
      assert.deepEqual(numbers((await read()).records), [5, 6, 7]);
      assert.deepEqual(numbers((await read({ last: 6 })).records), [5, 6, 7]);
      const messages = await popAll(group('late'));
      assert.deepEqual(numbers(messages), [5, 6, 7]);
      await client.ack(messages, true, { group: 'late' });
      const stateOf = async (id) => (await a.group('late').status(id)).state;
      assert.deepEqual(await Promise.all([pushed[4].message_id, pushed[5].message_id, 'e5'].map(stateOf)), [
        'unknown',
        'completed',
        'completed',
      ]);
      await a.truncate({ before: 8 });
      await assert.rejects(a.push(1, { expectedOffset: 0 }), { nextOffset: 8 });
      await assert.rejects(a.truncate({ before: 9 }), { code: 'conflict', message: /its next offset is 8/ });
    });

    it('waits for every group, unless forced', async () => {
      const { a, read, group } = await open();
      const billing = group('billing');
      await client.ack(await billing.batch(4).wait(false).pop(), true, { group: 'billing' });
      await assert.rejects(a.truncate({ before: 5 }), { code: 'conflict', message: /group billing has not passed/ });
      assert.equal((await read()).records.length, 8);
      await a.truncate({ before: 4 });
      await a.truncate({ before: 6, force: true });
      assert.deepEqual(numbers(await popAll(billing)), [6, 7]);
    });

    it('cuts a filtered group at the same record', async () => {
      const { a, group } = await open();
      const odd = group('odd').where([{ field: 'data.odd', op: '=', value: 1 }]);
      let first = [];
      while (first.length === 0) first = await odd.batch(1).pop();
      await client.ack(first, true, { group: 'odd' });
      await a.truncate({ before: 3 });
      await assert.rejects(a.truncate({ before: 4 }), { message: /group odd has not passed/ });
      await a.truncate({ before: 5, force: true });
      assert.deepEqual(numbers(await popAll(odd)), [5, 7]);
    });

    it('erases the dead letters and results of those records only', async () => {
      const { queue, a, group } = await open();
      for (let n = 0; n < 8; n++) {
        const [message] = await group('g').batch(1).pop();
        const [status, more] = message.data.odd ? ['dlq', { error: 'bad' }] : [true, { result: message.data.n }];
        await client.ack(message, status, { group: 'g', ...more });
      }
      assert.equal((await a.truncate({ before: 5 })).deadLetters, 2);
      const letters = await queue.dlq().get();
      assert.deepEqual(numbers(letters.messages).sort(), [5, 7]);
      const resultOf = async (id) => (await a.group('g').status(id)).result;
      assert.deepEqual(await Promise.all(['e4', 'e6'].map(resultOf)), [undefined, 6]);
    });

    it('tells a reader once of each deletion', async () => {
      const { queue, a } = await open();
      const other = client.queue(freshName('other'));
      await other.push(1);
      let since = null;
      const isReset = async () => {
        const { reset, safeTime } = await queue.changedSince(since);
        since = safeTime;
        return reset;
      };
      assert.equal(await isReset(), false);
      await other.delete();
      await a.truncate({ before: 1 });
      await queue.partition('missing').delete();
      assert.equal(await isReset(), false);
      await a.delete();
      assert.deepEqual([await isReset(), await isReset()], [true, false]);
      await queue.delete();
      await queue.push(1);
      assert.deepEqual([await isReset(), await isReset()], [true, false]);
      await queue.delete();
      assert.deepEqual([await isReset(), await isReset()], [true, false]);
    });
  });
}

it('needs force if another queue reads this one, which then skips only the erased records', async () => {
  const source = client.queue(freshName('orders'));
  const reader = client.queue(freshName('reader'));
  await source.create();
  await reader.readFrom([source]);
  await source.partition('a').pushMany(events(0, 4));
  await assert.rejects(source.partition('a').truncate({ before: 2 }), { code: 'has_readers' });
  await source.partition('a').truncate({ before: 2, force: true });
  assert.deepEqual(numbers(await popAll(reader)), [2, 3]);
});

for (const [kind, options] of Object.entries({ messages: {}, jobs: { forgetAfterSeconds: 3600 } })) {
  it(`stores nothing from handlers that still run truncated ${kind}, or links to them`, async () => {
    const [source, reader] = [client.queue(freshName('orders')), client.queue(freshName('reader'))];
    await source.configure(options);
    await reader.configure(options);
    await reader.readFrom([source]);
    await source.partition('a').pushMany(events(0, 4));
    const held = [];
    for (const queue of [source, reader]) {
      for (const status of ['completed', 'failed', 'retry', 'dlq']) {
        for (const builder of [queue.group(status), queue.group(`${status}-even`).where('data.odd', '=', 0)]) {
          let messages = [];
          while (messages.length === 0) messages = await builder.subscriptionMode('all').batch(1).pop();
          held.push({ queue, status, message: messages[0] });
        }
      }
    }
    await source.partition('a').truncate({ before: 2, force: true });
    const post = (path, json) => fetch(`${broker.url}/api/v1/${path}`, { method: 'POST', body: JSON.stringify(json) });
    for (const { queue, status, message } of held) {
      const { leaseId, partitionId, offset, consumerGroup: group } = message;
      const mark = (what) => `late/${kind}/${queue === source ? 'own' : 'link'}/${group}/${what}`;
      await post(`lease/${leaseId}/progress`, { partitionId, offset, progress: mark('progress') });
      await post(`lease/${leaseId}/log`, { partitionId, offset, entries: [{ name: 'step', value: mark('log') }] });
      const outcome = status === 'completed' ? { result: mark('result') } : { error: mark('error') };
      assert.equal((await client.ack(message, status, { group, ...outcome })).success, true);
    }
    const stored = readdirSync(broker.dataFolder, { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.seg'))
      .flatMap((name) => readFileSync(join(broker.dataFolder, name), 'latin1').match(/late\/[\w/-]+/g) ?? []);
    assert.deepEqual(
      stored.filter((each) => each.includes(kind)),
      [],
    );
    assert.deepEqual(numbers(await popAll(source.group('completed'))), [2, 3]);
  });
}

it('stores a late trace only if its message has stayed', async () => {
  const queue = client.queue(freshName('orders'));
  await queue.partition('a').pushMany(events(0, 2));
  await broker.client.pushAll(queue.name, 'a', [{ n: 2 }]);
  const messages = await popAll(queue);
  await queue.partition('a').truncate({ before: 1, force: true });
  const counts = [];
  for (const { partitionId, transactionId } of messages) {
    const json = { partitionId, transactionId, data: {} };
    const { status } = await broker.client.request('POST', '/api/v1/traces', { json });
    const { bytes } = await broker.client.request('GET', `/api/v1/traces/${partitionId}/${transactionId}`);
    counts.push(`${status} ${JSON.parse(String(bytes)).total}`);
  }
  assert.deepEqual(counts, ['404 0', '201 1', '201 1']);
});

it('tells whoever waits for a truncated message what a later read says', async () => {
  const queue = client.queue(freshName('orders'));
  await queue.partition('a').pushMany(events(0, 2));
  await queue.batch(1).pop();
  const route = `/api/v1/resources/queues/${queue.name}/partitions/a/messages/e0/status`;
  const outcome = async (query) =>
    JSON.parse(String((await broker.client.request('GET', route + query)).bytes)).outcome;
  const waiting = outcome('?waitMs=30000');
  // Two reads give the wait time to begin.
  for (let read = 0; read < 2; read++) assert.equal(await outcome(''), undefined);
  await queue.partition('a').truncate({ before: 1, force: true });
  assert.deepEqual([await waiting, await outcome('')], ['unknown', 'unknown']);
});

it('refuses bad input, and changes nothing', async () => {
  const a = client.queue(freshName('orders')).partition('a');
  await assert.rejects(a.truncate({ before: 0 }), { code: 'queue_not_found' });
  await a.push(1);
  for (const options of [{}, { before: -1 }, { before: 0.5 }, { before: 'all' }, { before: 1, forced: true }])
    await assert.rejects(async () => a.truncate(options), { message: /before|forced/ }, JSON.stringify(options));
  assert.equal((await client.queue(a.name).fetch('a')).get('a').records.length, 1);
});
