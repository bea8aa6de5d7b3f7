/** A pop with an ID can be repeated and cancelled, over HTTP and by the SDK. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { after, before, describe, it } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { freshName, type Message, type PopBody } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { assertParked, untilParked } from '../support/long-polls.ts';

let broker: BrokerProcess;
before(async () => {
  broker = await BrokerProcess.start({ args: ['--shards', '3'] });
});
after(() => broker.dispose());

const post = (path: string, json?: object) => broker.client.request('POST', `/api/v1/${path}`, { json });
const cancel = async (id: string) => assert.equal((await post(`pops/${id}/cancel`)).status, 200);
const push = (queue: string, partitions: Iterable<string>, fields = {}) =>
  broker.client.push(Array.from(partitions, (partition, payload) => ({ queue, partition, payload, ...fields })));

async function popAt(path: string, id: string = randomUUID()): Promise<readonly Message[]> {
  const { status, body } = await broker.client.request<PopBody>('GET', `/api/v1/${path}`, {
    headers: { 'LaneMQ-Pop-Id': id },
  });
  assert.ok(status < 300, JSON.stringify(body));
  return status === 204 ? [] : body.messages;
}

async function create(options: object = {}) {
  const queue = freshName('q');
  await post('configure', { queue, options: { leaseTime: 600, ...options } });
  return { queue, pop: (id?: string, query = '') => popAt(`pop/queue/${queue}?${query}`, id) };
}

for (const spread of [false, true]) {
  describe(`spread: ${spread}`, () => {
    it('a repetition gets the same lease and messages, whatever else is ready', async () => {
      const { queue, pop } = await create({ spread });
      await push(queue, 'aabbcdefgh');
      const id = randomUUID();
      const first = await pop(`${id};first`, 'partitions=2');
      await push(queue, 'abcdefgh');
      for (const _ of [1, 2, 3]) assert.deepEqual(await pop(id, 'partitions=2'), first);
      assert.ok((await broker.client.ack(first)).every(({ success }) => success));
    });

    it('a cancellation returns the lease without an attempt, however often it comes', async () => {
      const { queue, pop } = await create({ spread });
      await push(queue, 'a');
      const id = randomUUID();
      assert.equal((await pop(id)).length, 1);
      await cancel(id);
      assert.deepEqual(await pop(id), []);
      const [next] = await pop();
      assert.equal(next.deliveryAttempt, 1);
      await cancel(id);
      assert.equal((await broker.client.ackOne(next)).success, true);
    });

    it('a cancellation ends a long poll, even one that arrives after it', async () => {
      const { queue, pop } = await create({ spread });
      const [waiting, late] = [randomUUID(), randomUUID()];
      const poll = pop(waiting, 'wait=true&timeout=60000');
      await assertParked(broker, poll);
      await Promise.all([cancel(waiting), cancel(late)]);
      await untilParked(broker, 0);
      await push(queue, 'a');
      assert.deepEqual([await poll, await pop(`${late};first`, 'wait=true&timeout=60000')], [[], []]);
      assert.equal((await pop()).length, 1);
    });

    it('two copies that wait get the same lease', async () => {
      const { queue, pop } = await create({ spread });
      const id = randomUUID();
      const polls = Promise.all([1, 2].map(() => pop(id, 'wait=true&timeout=60000')));
      await assertParked(broker, polls, 2);
      await push(queue, 'a');
      const [first, second] = await polls;
      assert.deepEqual(second, first);
      assert.equal((await broker.client.ackOne(second[0])).success, true);
    });
  });
}

it('a later pop of a key makes the earlier ones, and their cancellations, void', async () => {
  const { queue, pop } = await create();
  await push(queue, 'abc');
  const key = randomUUID();
  const held = [...(await pop(`${key}.1`)), ...(await pop(`${key}.2`))];
  assert.deepEqual(await pop(`${key}.1`), []);
  await cancel(`${key}.1`);
  assert.deepEqual(
    (await broker.client.ack(held)).map(({ success }) => success),
    [true, true],
  );
});

it('an ID gives no pop the messages of another queue, partition or group', async () => {
  const [{ queue, pop }, other] = [await create(), await create()];
  await push(queue, 'a');
  const id = randomUUID();
  const first = await pop(id);
  assert.deepEqual(await other.pop(id), []);
  assert.deepEqual(await popAt(`pop/queue/${queue}/partition/b`, id), []);
  assert.deepEqual(await pop(id, 'consumerGroup=g&subscriptionMode=new'), []);
  const anyOf = encodeURIComponent(JSON.stringify([other.queue, queue]));
  await push(other.queue, 'a');
  assert.deepEqual(await popAt(`pop/queues?anyOf=${anyOf}`, id), first);
});

it('an invalid ID is refused', async () => {
  const headers = { 'LaneMQ-Pop-Id': '1' };
  assert.equal((await broker.client.request('GET', '/api/v1/pop/queue/q', { headers })).status, 400);
  assert.equal((await post('pops/1/cancel')).status, 400);
});

it('repetitions and cancellations outlast a crash, for every kind of delivery', async () => {
  const cases: { again: () => Promise<readonly Message[]>; first: readonly Message[] }[] = [];
  const all = 'consumerGroup=g&subscriptionMode=all';
  const queries = ['partitions=2', `${all}&conflation=true`, `${all}&where=${encodeURIComponent('data > 0')}`];
  for (const query of queries) {
    const { queue, pop } = await create();
    for (const _ of [1, 2, 3]) await push(queue, 'aaab');
    const id = randomUUID();
    const again = () => pop(id, `${query}&wait=true`);
    cases.push({ again, first: await again() });
  }
  const { queue, pop } = await create();
  await push(queue, 'a');
  await broker.client.ack(await pop(), 'dlq');
  await post('dlq/redrive', { queue });
  const [redriven, expiring, cancelled] = [randomUUID(), randomUUID(), randomUUID()];
  cases.push({ again: () => pop(redriven), first: await pop(redriven, 'wait=true') });
  await push(queue, 'b', { headers: { 'lanemq-expires-in': '3600000' } });
  cases.push({ again: () => pop(expiring), first: await pop(expiring) });
  assert.ok('expiresAt' in cases[4].first[0]);
  await cancel(cancelled);
  await push(queue, 'c');

  await broker.killAndRestart();
  for (const { again, first } of cases) {
    assert.notDeepEqual(first, []);
    assert.deepEqual(await again(), first);
  }
  assert.deepEqual(await pop(cancelled), []);
});

describe('the SDK', () => {
  async function connect(t, options = {}) {
    const proxy = await FaultyProxy.start(broker.url);
    const client = new LaneClient({ url: proxy.url, logger: null, retryDelayMillis: 1, ...options });
    t.after(() => client.close().finally(() => proxy[Symbol.dispose]()));
    return { proxy, client };
  }

  for (const spread of [false, true]) {
    it(`gets the messages of a lost response (spread: ${spread})`, async (t) => {
      const [{ queue }, { proxy, client }] = [await create({ spread }), await connect(t)];
      await push(queue, 'a');
      proxy.faultOf = () => (proxy.count('/pop/') === 1 ? 'drop-response' : 'none');
      const [message] = await client.queue(queue).pop();
      assert.equal(message.deliveryAttempt, 1);
    });
  }

  it('leaves no lease to a first copy that arrives late at another shard, and keeps its own', async (t) => {
    const [{ queue, pop }, { proxy, client }] = [await create({ spread: true }), await connect(t)];
    await push(queue, 'abcdefghijkl');
    proxy.faultOf = ({ method }) => (method === 'GET' && proxy.count('/pop/') === 1 ? 'hold' : 'none');
    const own = await client.queue(queue).pop();
    await proxy.deliverHeld();
    await until(async () => proxy.count('/cancel') > 0, 'the other copies are cancelled');
    let count = own.length;
    await until(async () => {
      count += (await pop()).length;
      return count >= 12;
    }, 'all partitions are delivered');
    const [{ path }] = proxy.seen.filter(({ path }) => path.includes('/cancel'));
    assert.equal((await broker.client.request('POST', path)).status, 200);
    assert.deepEqual([count, await pop()], [12, []]);
  });

  it('cancels a pop that has no response, after an outage too', async (t) => {
    const [{ queue }, { proxy, client }] = [await create(), await connect(t, { retryAttempts: 1 })];
    await push(queue, 'a');
    proxy.faultOf = ({ method }) => (method === 'GET' ? 'drop-response' : 'drop-request');
    await assert.rejects(client.queue(queue).pop(), { code: 'network' });
    await until(async () => proxy.count('/cancel') > 0, 'a cancellation is lost');
    proxy.faultOf = () => 'none';
    const attempts: number[] = [];
    await until(
      async () =>
        attempts.push(...(await client.queue(queue).wait(false).pop()).map((each) => each.deliveryAttempt)) > 0,
      'the message is returned',
    );
    assert.deepEqual(attempts, [1]);
  });

  it("leaves no lease behind when a consumer stops, although the proxy keeps the consumer's poll open", async (t) => {
    const [{ queue, pop }, { client }] = [await create(), await connect(t)];
    await untilParked(broker, 0);
    const stop = new AbortController();
    const consumed = Promise.resolve(client.queue(queue).consume(() => assert.fail(), { signal: stop.signal }));
    await assertParked(broker, consumed);
    stop.abort();
    await consumed;
    await push(queue, 'a');
    assert.equal((await pop())[0].deliveryAttempt, 1);
  });
});
