/** Limits, pauses, lists and deletion of accounts together with other features, over HTTP in virtual time. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type * as Json from '@lanemq/protocol';
import { SimulatedRandom } from '../host/simulated-random.ts';
import type { Delivery } from '../links/http-machine.ts';
import { AccountsMachine, accountOf, path, tally } from './accounts-machine.ts';

const waiting = { wait: 'true', timeout: '30000' };

async function reasons(machine: AccountsMachine, partition: string) {
  const { account, groups } = await machine.call<Json.Why>('GET', `why?queue=q&partition=${partition}&group=g`);
  return [account, ...groups[0].reasons.map(({ kind }) => kind)];
}

async function refusal(machine: AccountsMachine, method: string, target: string, body?: object): Promise<string> {
  const { status, body: error } = await machine.send(method, target, body);
  return `${status} ${error.error}`;
}

/** Starts a long poll without running the clock until its response. */
async function poll(machine: AccountsMachine, place: string): Promise<Delivery[]> {
  const query = new URLSearchParams({ consumerGroup: 'g', subscriptionMode: 'all', ...waiting });
  return (await machine.begin<{ messages: Delivery[] }>('GET', `pop/queue/${place}?${query}`)).body.messages;
}

for (const shards of [1, 3]) {
  describe(`on ${shards} shards`, () => {
    it('the concurrency limit binds every kind of pop and every group, also after a power cut', async (t) => {
      const machine = await AccountsMachine.with(t, { maxLeasedPartitionsPerAccount: 2 }, shards);
      await machine.call('POST', 'configure', { queue: 'q', namespace: 'n' });
      await machine.set('big', { maxLeasedPartitions: 3 });
      for (const account of ['a', 'big']) await machine.fill(account, 6);
      const held = await machine.popAll();
      assert.deepEqual(tally(held), { a: 2, big: 3 });
      await machine.restart();
      assert.deepEqual(await machine.popAll({ autoAck: 'true' }), []);
      assert.deepEqual(await machine.pop('q/partition/a:5'), []);
      assert.equal((await machine.send('GET', 'pop?namespace=n&consumerGroup=g')).status, 204);
      assert.deepEqual(await reasons(machine, 'a:5'), ['a', 'account_leased_partitions']);
      const { waitSeconds, workerSeconds, ...row } = await machine.row('a');
      assert.deepEqual(row, {
        group: 'g',
        lag: 6,
        leasedPartitions: 2,
        readyPartitions: 4,
        blockedBy: ['account_leased_partitions'],
      });
      assert.deepEqual(tally(await machine.popAll({ consumerGroup: 'filtered', where: 'data.n = 1', ...waiting })), {
        a: 2,
        big: 3,
      });
      for (const [place, done] of [
        ['q', held.find((each) => accountOf(each) === 'big')],
        ['q/partition/a:5', held.find((each) => accountOf(each) === 'a')],
      ] as const) {
        const polled = poll(machine, place);
        await machine.pass(1);
        await machine.ack([done]);
        await machine.pass(1);
        assert.deepEqual(tally(await Promise.race([polled, []])), tally([done]));
      }
    });

    it('a pause is durable, may precede the first push, and ends by itself', async (t) => {
      const machine = await AccountsMachine.with(t, {}, shards);
      const until = new Date(machine.nowUs / 1000 + 10_000).toISOString();
      const paused = await machine.call<Json.Account>('POST', `${path('a')}/pause`, {
        until,
        by: 'me',
        reason: 'unpaid',
      });
      assert.deepEqual([paused.paused, paused.by, paused.reason, paused.partitions], [true, 'me', 'unpaid', 0]);
      await machine.call('POST', `${path('b')}/pause`);
      for (const account of 'abc') await machine.fill(account, 1);
      await machine.restart();
      assert.deepEqual(tally(await machine.popAll()), { c: 1 });
      assert.deepEqual(await reasons(machine, 'a:0'), ['a', 'account_paused']);
      assert.deepEqual(tally(await machine.pop('q', waiting)), { a: 1 });
      await machine.call('POST', `${path('b')}/resume`);
      assert.deepEqual(tally(await machine.popAll()), { b: 1 });
    });

    it('the list is sorted and paged over all shards', async (t) => {
      const machine = await AccountsMachine.with(t, {}, shards);
      for (const [i, account] of [...'abcde'].entries()) await machine.fill(account, i + 1);
      await machine.set('z', { weight: 2 });
      await machine.pop('q', { consumerGroup: 'other' });
      await machine.pop('q/partition/b:1');
      const list = async (query: string) => {
        const { total, accounts } = await machine.call<Json.AccountList>('GET', `resources/queues/q/accounts?${query}`);
        return `${total} ${accounts.map(({ account }) => account).join('')}`;
      };
      assert.equal(await list('limit=3'), '6 edc');
      assert.equal(await list('sort=leased&group=g&limit=1'), '6 b');
      assert.equal(await list('sort=name&after=c'), '6 dez');
      assert.equal(await list('overridden=true'), '1 z');
    });

    it('a deletion takes everything of one account, and nothing of its neighbour', async (t) => {
      const machine = await AccountsMachine.with(t, {}, shards);
      await machine.pop('q', { consumerGroup: 'filtered', where: 'data.n = 1' });
      for (const account of ['a', 'ab']) {
        await machine.fill(account, 600);
        await machine.call('POST', 'push', { items: [{ queue: 'q', partition: account, payload: { n: 1 } }] });
        await machine.ack(await machine.pop(`q/partition/${account}`), () => 'dlq');
        const partition = `${account}:none`;
        const key = { op: 'put', ns: { name: 'n', queue: 'q', partition }, key: 'k', value: 1, forever: true };
        await machine.call('POST', 'kv', { operations: [key] });
        const timer = { op: 'schedule', queue: 'q', partition, timerKey: account, delayMs: 60_000, payload: 'e30=' };
        await machine.call('POST', 'timers', { operations: [timer] });
        await machine.set(account, { weight: 2 });
      }
      const counts = {
        queue: 'q',
        existed: true,
        partitions: 601,
        messages: 601,
        deadLetters: 1,
        timers: 1,
        keys: 1,
        readers: [],
      };
      for (const dryRun of [true, false]) {
        assert.deepEqual(await machine.call('DELETE', `${path('a')}?dryRun=${dryRun}`), {
          ...counts,
          account: 'a',
          dryRun,
        });
      }
      await machine.restart();
      assert.equal((await machine.call<Json.AccountDeletion>('DELETE', path('a'))).existed, false);
      assert.deepEqual(await machine.call('DELETE', `${path('ab')}?dryRun=true`), {
        ...counts,
        account: 'ab',
        dryRun: true,
      });
      assert.deepEqual([(await machine.row('a', 'filtered')).lag, (await machine.row('ab', 'filtered')).lag], [0, 601]);
    });

    it('a reading queue has its own limits, and a deletion needs force to reach it', async (t) => {
      const machine = await AccountsMachine.with(t, { maxSizePerAccount: 3 }, shards);
      await machine.configure('r', { from: ['q'], accountSeparator: ':', maxLeasedPartitionsPerAccount: 1 });
      for (const account of 'ab') await machine.fill(account, 3);
      const held = await machine.popAll({}, 'r');
      assert.deepEqual(tally(held), { a: 1, b: 1 });
      await machine.ack(await machine.popAll());
      await machine.fill('a', 3);
      assert.match(
        await refusal(machine, 'POST', `${path('a', 'r')}/configure`, { maxSize: 1 }),
        /^400 .*reading queue/,
      );
      assert.equal((await machine.send('DELETE', path('a'))).body.code, 'has_readers');
      await machine.call('DELETE', `${path('a')}?force=true`);
      await machine.ack(held.filter((each) => accountOf(each) === 'b'));
      assert.deepEqual(tally(await machine.popAll({ autoAck: 'true' }, 'r')), { b: 2 });
    });
  });
}

it('the rate is shared by the partitions of an account, and counts retries', async (t) => {
  const machine = await AccountsMachine.with(t, { maxPerSecondPerAccount: 2 });
  await machine.set('fast', { maxPerSecond: 0 });
  for (const account of ['a', 'fast']) await machine.fill(account, 30);
  const first = await machine.popAll();
  assert.deepEqual(tally(first), { a: 1, fast: 30 });
  assert.deepEqual(await reasons(machine, 'a:9'), ['a', 'account_rate']);
  const startMs = machine.scheduler.nowMs;
  for (let i = 0; i < 10; i++) {
    const popped = await machine.pop('q', { partitions: '10', ...waiting });
    assert.equal(popped.length, 1);
    await machine.ack(popped, () => 'retry');
  }
  assert.equal(Math.round((machine.scheduler.nowMs - startMs) / 100), 50);
});

it('the backlog limit follows the slowest group, and refuses a whole push, transaction or link', async (t) => {
  const machine = await AccountsMachine.with(t, { maxSizePerAccount: 2 });
  await machine.fill('a', 2);
  const push = (...accounts: string[]) =>
    refusal(machine, 'POST', 'push', { items: accounts.flatMap((each) => machine.items(each, 1)) });
  assert.match(await push('b', 'a'), /^429 account a of queue q holds 2/);
  assert.equal((await machine.call<Json.Account>('GET', path('b'))).partitions, 0);
  const [{ transactionId, partitionId, leaseId, offset }, second] = await machine.popAll();
  const transact = (...operations: object[]) =>
    machine.send('POST', 'transaction', { operations }).then(({ body }) => JSON.stringify(body));
  const pushing = (count: number) => ({ type: 'push', items: machine.items('a', count) });
  const ack = { type: 'ack', transactionId, partitionId, leaseId, consumerGroup: 'g', status: 'completed' };
  assert.match(
    await transact({ type: 'link', queue: 'q', partition: 'a:link', from: { partitionId, offset, transactionId } }),
    /queue_full/,
  );
  assert.match(await transact(ack, pushing(2)), /queue_full/);
  assert.match(await transact(ack, pushing(1)), /"success":true/);
  await machine.ack([second]);
  await machine.pop('q', { consumerGroup: 'filtered', where: 'data.n = 1', ...waiting });
  assert.match(await push('a'), /^429 .* holds 3/);
  await machine.call('DELETE', 'consumer-groups/filtered');
  await machine.fill('a', 1);
  const timer = { op: 'schedule', queue: 'q', partition: 'a:timer', timerKey: 'k', delayMs: 1000, payload: 'e30=' };
  await machine.call('POST', 'timers', { operations: [timer] });
  await machine.pass(2);
  assert.equal((await machine.row('a')).lag, 3);
});

it('the separator can change on a queue in use, and live leases then count', async (t) => {
  const machine = await AccountsMachine.with(t, { accountSeparator: null });
  const configure = (options: object, mode = 'merge') =>
    refusal(machine, 'POST', 'configure', { queue: 'q', options, mode });
  assert.match(await refusal(machine, 'GET', path('a')), /^409 .*accountSeparator/);
  assert.match(await configure({ maxSizePerAccount: 1 }), /^400 .*needs the option accountSeparator/);
  assert.match(await configure({ accountSeparator: 'x' }), /^400 .*punctuation/);
  await machine.fill('a', 5);
  await machine.pop('q', { partitions: '2' });
  assert.match(await configure({ accountSeparator: ':' }), /^200/);
  assert.match(await configure({ maxLeasedPartitionsPerAccount: 3 }, 'replace'), /^200/);
  assert.equal((await machine.popAll()).length, 1);
  await machine.set('a', { weight: 2 });
  assert.match(await configure({ accountSeparator: '/' }), /^409 .*account a has settings/);
  await machine.set('a', { weight: null });
  assert.match(await configure({ accountSeparator: null }), /^200/);
  assert.equal((await machine.popAll()).length, 2);
});

it('bad names and settings are refused', async (t) => {
  const machine = await AccountsMachine.with(t);
  assert.match(await refusal(machine, 'GET', path('a', 'none')), /^404 /);
  await machine.call('POST', 'push', { items: [{ queue: 'q', partition: 'a:1', payload: 1 }] });
  assert.match(await refusal(machine, 'DELETE', path('a:1')), /^400 .*names a partition of the account a$/);
  assert.match(await refusal(machine, 'DELETE', `${path('a')}?group=g`), /^400 /);
  for (const body of [
    { weight: 0 },
    { weight: 1.5 },
    { priority: 11 },
    { maxPerSecond: -1 },
    { maxSize: '1' },
    { wieght: 1 },
  ]) {
    assert.match(
      await refusal(machine, 'POST', `${path('a')}/configure`, body),
      new RegExp(`^400 .*${Object.keys(body)}`),
    );
  }
});

it('spread queues keep their separator, and a reader needs that of its source', async (t) => {
  const machine = await AccountsMachine.with(t, {}, 3);
  const configure = (queue: string, options: object) => refusal(machine, 'POST', 'configure', { queue, options });
  assert.match(await configure('q', { accountSeparator: '/' }), /^409 .*spread queue/);
  assert.match(await configure('r', { spread: true, from: ['q'] }), /^400 .*accountSeparator/);
  await machine.fill('a', 20);
  assert.equal((await machine.call<Json.Account>('GET', path('a'))).partitions, 20);
});

it('counts stay exact through retries, redrives, seeks, retention, cancellations and power cuts', async (t) => {
  const options = {
    maxLeasedPartitionsPerAccount: 2,
    leaseTime: 3,
    retryLimit: 1,
    maxWaitTimeSeconds: 20,
    partitionIdleSeconds: 2,
    dedupWindowSeconds: 1,
  };
  const machine = await AccountsMachine.with(t, options);
  const random = new SimulatedRandom(7, 1);
  const pick = <Item>(items: readonly Item[]): Item => items[random.integer(items.length)];
  const groups = [{ consumerGroup: 'g' }, { consumerGroup: 'filtered', where: 'data.n = 1' }];
  for (const group of groups) await machine.pop('q', group);
  const name = () => `${pick([...'abc'])}:${random.integer(4)}`;
  const lane = () => `resources/queues/q/partitions/${name()}`;
  const push = () =>
    machine.call('POST', 'push', {
      items: [1, 2, 3].map((n) => ({
        queue: 'q',
        partition: name(),
        transactionId: `t${random.integer(9)}`,
        payload: { n: n % 2 },
      })),
    });
  const consume = async () => {
    const popped = await machine.pop('q', { ...pick(groups), partitions: '3', batch: '3', perPartition: '1' });
    const status = pick(['completed', 'completed', 'failed', 'dlq', 'retry', null]);
    if (status !== null && popped.length > 0) await machine.ack(popped, () => status);
  };
  const steps = [
    ...[push, push, consume, consume, consume, consume],
    () => machine.pass(pick([0.5, 4])),
    () => machine.send('POST', 'dlq/redrive', { queue: 'q' }),
    () =>
      machine.send(
        'POST',
        `consumer-groups/${pick(groups).consumerGroup}/queues/q/seek`,
        pick([{ toBeginning: true }, { toEnd: true }]),
      ),
    () => machine.send('DELETE', pick([lane(), `${lane()}/messages/t${random.integer(9)}`, path('c')])),
    () =>
      random.integer(4) === 0
        ? machine.restart()
        : machine.send('POST', `${path(pick([...'abc']))}/${pick(['pause', 'resume', 'resume'])}`),
  ];
  for (let step = 0; step < 250; step++) {
    await pick(steps)();
    await machine.pass(0.1);
    const { accounts } = await machine.call<Json.AccountList>('GET', 'resources/queues/q/accounts');
    for (const { consumerGroup } of groups) {
      const rows = accounts.flatMap((account) => account.groups.filter(({ group }) => group === consumerGroup));
      const { pending, processing } = await machine.call<{ pending: number; processing: number }>(
        'GET',
        `resources/queues/q/depth?group=${consumerGroup}`,
      );
      assert.equal(
        rows.reduce((sum, { lag }) => sum + lag, 0),
        pending + processing,
        `step ${step}, ${consumerGroup}`,
      );
      for (const { lag, leasedPartitions } of rows)
        assert.ok(lag >= 0 && leasedPartitions >= 0 && leasedPartitions <= 2);
    }
  }
});
