/** A destructive call leaves alone whatever lies outside the partition, group or filter that it names. */
import assert from 'node:assert/strict';
import { after, before, mock, test } from 'node:test';
import { LaneClient, Queen } from '@lanemq/client';
import { freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { clock } from '../support/manual-clock.ts';

let broker: BrokerProcess;
let client: LaneClient;
const warnings: string[] = [];
const logger = { info() {}, error() {}, warn: (line) => warnings.push(line) };
before(async () => {
  broker = await BrokerProcess.pooled({ clock });
  client = new LaneClient({ url: broker.url, logger });
});
after(async () => {
  await client.close();
  await broker.dispose();
});

const partitions = ['alice', 'bob'];
const groups = ['g', 'h'];

/** In each partition: two dead letters and one unread message per group, a delayed message and a timer. */
async function filledQueue() {
  const queue = client.queue(freshName('scope'));
  for (const partition of partitions) {
    const lane = queue.partition(partition);
    await lane.pushMany([1, 2, 3].map((n) => ({ value: { n } })));
    await lane.push({ n: 4 }, { delayMs: 3_600_000, transactionId: 'delayed' });
    await client.timers.schedule(lane, `of-${partition}`, { n: 5 }, { delay: '1d' });
    for (const group of groups) {
      await client.ack(await lane.group(group).subscriptionMode('all').batch(2).pop(), 'dlq');
    }
  }
  return queue;
}

/** What each group can still get, as "kind partition group n". */
async function contents(queue) {
  const found: string[] = [];
  const add = (kind, partition, n, forGroups = groups) =>
    found.push(...forGroups.map((group) => `${kind} ${partition} ${group} n${n}`));
  for (const { partition, consumerGroup, data } of (await queue.dlq().get()).messages) {
    add('dead', partition, data.n, [consumerGroup]);
  }
  for (const { partition } of (await queue.due()).messages) add('delayed', partition, 4);
  for await (const { partition } of client.timers.list(queue)) add('timer', partition, 5);
  for (const group of groups) {
    for (const partition of partitions) {
      const messages = await queue.partition(partition).group(group).subscriptionMode('new').wait(false).batch(9).pop();
      for (const { data } of messages) add('unread', partition, data.n, [group]);
    }
  }
  return found.sort();
}

/** By setting: how to narrow a builder, and the part of a row that lies within that scope. */
const scopes = {
  partition: [(q) => q.partition('alice'), ' alice '],
  group: [(q) => q.group('g'), ' g '],
  where: [(q) => q.where('data.n', '=', 1), ' n1'],
  'group and partition': [(q) => q.group('g').partition('alice'), ' alice g '],
  'group and where': [(q) => q.group('g').where('data.n', '=', 1), ' g n1'],
};

const destructive = {
  delete: (q) => q.delete({ force: true }),
  configure: (q) => q.configure({ maxWaitTimeSeconds: 1 }),
  create: (q) => q.config({ retentionEnabled: true, retentionSeconds: 1 }).create(),
  ttl: (q) => q.configure({ ttl: 1 }),
  seek: (q) => q.seek({ toEnd: true }),
  purge: (q) => q.dlq().purge(),
  cancelDue: (q) => q.cancelDue('delayed'),
  cancel: (q) => q.cancel('delayed'),
};

for (const [name, call] of Object.entries(destructive)) {
  test(`${name} stays within the scope of its builder`, async () => {
    const whole = await contents(await filledQueue());
    assert.equal(whole.length, 20);
    const results = [];
    for (const [scope, [narrow, within]] of Object.entries(scopes)) {
      const queue = await filledQueue();
      const error = await call(narrow(queue)).then(
        () => null,
        (refusal) => refusal,
      );
      results.push({ scope, within, queue, error });
    }
    await clock.advance(20_000);
    for (const { scope, within, queue, error } of results) {
      const left = await contents(queue);
      const lost = whole.filter((row) => !left.includes(row));
      if (error === null) assert.ok(lost.length > 0 && lost.every((row) => row.includes(within)), `${scope}: ${lost}`);
      else assert.deepEqual([scope, error.code, lost], [scope, 'bad_argument', []]);
    }
  });
}

test('a seek through where() creates the group with its filter', async () => {
  const queue = client.queue(freshName('scope'));
  await queue.partition('p').pushMany([1, 2].map((n) => ({ value: { n } })));
  const targets = { first: { toBeginning: true }, timed: { timestamp: new Date(1000) }, last: { toEnd: true } };
  for (const [group, target] of Object.entries(targets)) await queue.group(group).where('data.n', '>', 1).seek(target);
  await assert.rejects(queue.group('x').where('data.n', '>', 1).seek({ offset: 1 }), { code: 'bad_argument' });
  await queue.partition('p').pushMany([0, 3].map((n) => ({ value: { n } })));
  for (const group of Object.keys(targets)) {
    const seen = [];
    while (seen.at(-1) !== 3) {
      const messages = await queue.group(group).wait(true).pop();
      await client.ack(messages);
      seen.push(...messages.map(({ data }) => data.n));
    }
    assert.deepEqual(seen, group === 'last' ? [3] : [2, 3]);
  }
});

test('delete() of a group deletes that group, also with its own filter', async () => {
  const queue = await filledQueue();
  const filtered = queue.group('f').where('data.n', '>', 1).subscriptionMode('all');
  await client.ack(await filtered.partition('bob').batch(1).pop(), 'dlq');
  assert.equal(await filtered.dlq().countPurge(), 1);
  await filtered.seek({ toEnd: true });
  for (const group of [filtered, queue.group('g')]) {
    assert.deepEqual(await group.delete(), { deleted: true, existed: true, queue: queue.name });
    assert.deepEqual(await group.delete(), { deleted: false, existed: false, queue: queue.name });
  }
  const rows = (await client.admin.listConsumerGroups()).filter(({ queueName }) => queueName === queue.name);
  assert.deepEqual(
    rows.map(({ name }) => name),
    ['h'],
  );
});

test('configure() of a partition is refused, and that of a group applies harmless options to the queue', async () => {
  const queue = client.queue(freshName('scope'));
  const harmless = { leaseTime: 7, maxWaitTimeSeconds: 0 };
  await assert.rejects(
    queue.partition('alice').configure(harmless),
    /cannot honour partition\(\): options apply to all/,
  );
  assert.equal((await queue.group('g').configure(harmless)).options.leaseTime, 7);
});

test('options and missing values that would widen a call are refused', async () => {
  const queue = await filledQueue();
  const calls = [
    () => queue.delete({ dryRun: true }),
    () => queue.delete({ partition: 'alice' }),
    () => queue.group('g').delete({ dryRun: true }),
    () => queue.partition('alice').delete({ dryRun: 'yes' }),
    () => queue.partition('alice').delete({ dry_run: true }),
    () => queue.partition('').delete(),
    () => queue.partition('..').delete(),
    () => queue.partition('').cancel('delayed'),
    () => queue.partition('alice').cancel(''),
    () => queue.partition('alice').cancel('delayed', { dryRun: true }),
    () => queue.rateLimit(1),
    () => queue.partition('alice').group('g').rateLimit(1),
    () => queue.partition('alice').rateLimit(Number.NaN),
    () => queue.partition('alice').rateLimit(undefined),
    () => queue.status('delayed'),
    () => queue.dlq().purge({ dryRun: true }),
    () => queue.dlq().limit(1).purge(),
    () => queue.dlq().offset(1).purge(),
    () => queue.dlq().error(undefined).purge(),
    () => queue.dlq().limit(1).redrive(),
    () => queue.dlq().redrive({ partition: 'alice' }),
    () => queue.dlq().redrive({ dryRun: true }),
    () => queue.limit(1).commitOnDelivery().pop(),
    () => queue.partition('alice').group('g').where('data.n', '=', 1).replaceFilter(),
    ...['g', 'new'].map((group) => () => {
      const place = queue.partition('alice').group(group).where('data.n', '=', 1);
      return client.transaction().seek(place, 3).commit();
    }),
    () => client.transaction().commit({ dryRun: true }),
    () => client.admin.deleteConsumerGroupForQueue('g', null),
    () => queue.group('').dlq().purge(),
    () => queue.group('g').dlq('').redrive(),
    () => queue.partition('bob').cancelDue('delayed', { dryRun: true }),
    () => client.timers.cancel(queue, 'of-bob', { partition: 'alice' }),
    () => client.ephemeral.reset('e', { partition: 'alice' }),
    () => client.ephemeral.delete('e', { dryRun: true }),
    async () => await client.kv.delete('n', 'k', { dryRun: true }),
  ];
  for (const call of calls) await assert.rejects(call, { code: 'bad_argument' }, String(call));
  assert.equal(await queue.dlq().error('other').countRedrive({ error: undefined }), 0);
  assert.equal((await contents(queue)).length, 20);
});

test('a parameter or field that would narrow a change is refused where the route lacks it', async () => {
  const queue = await filledQueue();
  const seek = `consumer-groups/g/queues/${queue.name}/seek`;
  const requests = [
    ['DELETE', `resources/queues/${queue.name}?partition=alice`],
    ['DELETE', `resources/queues/${queue.name}?dry_run=true`],
    ['DELETE', `consumer-groups/g?queue=other`],
    ['DELETE', `timers/${queue.name}/of-bob?dryRun=true`],
    ['DELETE', `due/queues/${queue.name}/partitions/bob/delayed?consumerGroup=g`],
    ['DELETE', 'ephemeral/queue/e?partition=alice'],
    ['POST', `${seek}?partition=alice`, { toEnd: true }],
    ['POST', `${seek}?dryRun=true`, { toEnd: true }],
    ['POST', 'dlq/redrive?partition=alice', { queue: queue.name }],
    ['POST', 'consumer-groups/g/subscription', { subscriptionTimestamp: '2030-01-01T00:00:00Z', queue: 'other' }],
    ['POST', 'ephemeral/reset', { queue: 'e', partition: 'alice' }],
    ['DELETE', `dlq?queue=${queue.name}&partition=`],
    ['DELETE', `dlq?queue=${queue.name}&consumerGroup=`],
    ['POST', 'dlq/redrive', { queue: queue.name, partition: '' }],
    ['DELETE', `resources/queues/${queue.name}`, { dryRun: true }],
    ['DELETE', `dlq?queue=${queue.name}`, { partition: 'alice' }],
    ['DELETE', 'consumer-groups/g', { queue: 'other' }],
    ['POST', 'configure', { queue: queue.name, partition: 'alice', options: { ttl: 1 } }],
  ];
  for (const [method, path, json] of requests) {
    assert.equal((await broker.client.request(method, `/api/v1/${path}`, { json })).status, 400, path);
  }
  const body = new Blob(['{"dryRun":true}']).stream();
  const chunked = await fetch(`${broker.url}/api/v1/resources/queues/${queue.name}`, {
    method: 'DELETE',
    body,
    duplex: 'half',
  });
  assert.match((await chunked.json()).error, /has no field dryRun/);
  assert.equal((await contents(queue)).length, 20);
  const commit = await broker.client.request('DELETE', '/queue/v1/namespaces/n/queues/q/messages?offset=1');
  assert.equal(commit.status, 400);
});

test("a timer call on a partition does not reach another partition's timer", async () => {
  const queue = await filledQueue();
  const alice = queue.partition('alice');
  assert.equal(await client.timers.get(alice, 'of-bob'), null);
  assert.equal((await client.timers.cancel(alice, 'of-bob')).cancelled, false);
  assert.equal((await client.transaction().timers.cancel(alice, 'of-bob').commit()).results[0].status, 'absent');
  const listed = [];
  for await (const { timerKey } of client.timers.list(alice)) listed.push(timerKey);
  assert.deepEqual(listed, ['of-alice']);
  assert.equal((await client.timers.cancel(alice, 'of-alice')).cancelled, true);
  assert.equal((await client.timers.cancel(queue, 'of-bob')).cancelled, true);
});

test('Queen configures the whole queue with a warning, and deletes no more than it names', async (t) => {
  const warn = mock.method(console, 'warn', () => {});
  t.after(() => warn.mock.restore());
  await using queen = new Queen({ url: broker.url });
  const name = freshName('scope');
  const queue = () => queen.queue(name);
  assert.equal((await queue().partition('alice').configure({ maxWaitTimeSeconds: 1 })).options.maxWaitTimeSeconds, 1);
  await assert.rejects(queue().group('g').delete(), /delete\(\) cannot honour group\(\): it deletes the whole queue/);
  assert.equal((await queue().delete()).deleted, true);
  const lines = warn.mock.calls.map((call) => call.arguments[0]);
  assert.equal(lines.length, 1);
  assert.match(lines[0], /cannot honour partition\(\): maxWaitTimeSeconds can delete messages/);
});

test('a replay by ID leaves a dead letter of another partition, group or queue', async () => {
  const queue = await filledQueue();
  const own = queue.partition('alice').dlq('g');
  const [{ id }] = (await own.get()).messages;
  for (const other of [queue.partition('bob').dlq(), queue.dlq('h'), client.queue('other').dlq('g')]) {
    await assert.rejects(other.replay(id), { status: 404 });
  }
  assert.equal((await own.replay(id)).result, 'moved');
});
