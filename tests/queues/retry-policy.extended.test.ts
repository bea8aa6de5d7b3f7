/** The retry policy `backoff`, over HTTP: failures of one message, of its lane and of its worker (S-009 to S-017). */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { QUEUE_DEFAULTS } from '@lanemq/client';
import { ackOf, freshName, type Message, type PopOptions } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { endsAfter } from '../support/long-polls.ts';
import { clock } from '../support/manual-clock.ts';

const dataOf = (messages: readonly Message[]): unknown[] => messages.map((message) => message.data);
const deliveredOf = (messages: readonly Message[]): unknown[] =>
  messages.map((message) => [message.data, message.deliveryAttempt]);
const names = (count: number): string[] => Array.from({ length: count }, (_, i) => `m${i}`);

interface PeekGroups {
  readonly groups: readonly {
    readonly retryCount: number;
    readonly retryLimit: number | null;
    readonly deliveryAttempts: number;
    readonly lostLeases: number;
    readonly oneByOneThrough: number | null;
    readonly heldUntil: string | null;
  }[];
}

describe('the retry policy backoff', () => {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.pooled({ clock });
  });
  after(() => broker.dispose());

  /** Pops, by default with a wait for messages. */
  const pop = (queue: string, options: PopOptions = {}): Promise<Message[]> =>
    broker.client.pop(queue, { retryPolicy: 'backoff', waitMs: 20_000, ...options });
  const popNow = (queue: string, options: PopOptions = {}): Promise<Message[]> =>
    broker.client.pop(queue, { retryPolicy: 'backoff', ...options });
  const peek = async (queue: string, partition: string) => {
    const path = `/api/v1/resources/queues/${queue}/partitions/${partition}/peek`;
    return (await broker.client.request<PeekGroups>('GET', path)).body.groups[0];
  };

  it('turns no message into a dead letter when what its handlers need is away for a while', async () => {
    const queue = freshName('q');
    const lanes = Array.from({ length: 30 }, (_, i) => `order-${i}`);
    await broker.client.push(lanes.flatMap((partition) => names(5).map((payload) => ({ queue, partition, payload }))));
    const isBackAtMs = clock.nowMs() + 2000;
    const done = new Map<string, unknown[]>();
    let count = 0;
    while (count < 150) {
      const messages = await popNow(queue, { partitions: 8, batch: 40 });
      if (messages.length === 0) {
        assert.ok(clock.nowMs() < isBackAtMs + 60_000, 'the messages come back');
        await clock.advance(600);
        continue;
      }
      const isAway = clock.nowMs() < isBackAtMs;
      await broker.client.ack(messages, isAway ? 'failed' : 'completed', isAway ? 'ECONNREFUSED' : undefined);
      if (isAway) continue;
      count += messages.length;
      for (const { partition, data } of messages) done.set(partition, [...(done.get(partition) ?? []), data]);
    }
    for (const lane of lanes) assert.deepEqual(done.get(lane), names(5));
    assert.equal((await broker.client.deadLetters({ queue })).total, 0);
  });

  it('leases for a minute when nobody set the leaseTime of the queue, so that a dead worker is noticed soon', async () => {
    for (const [options, leaseMs] of [
      [{ retryLimit: 5 }, 60_000],
      [{ leaseTime: 300 }, 300_000],
    ] as const) {
      const queue = freshName('q');
      await broker.client.configure(queue, options);
      await broker.client.push([{ queue, payload: 1 }]);
      const path = `/api/v1/pop/queue/${queue}?retryPolicy=backoff&tellLease=true`;
      const { body } = await broker.client.request<{ leaseMs: number }>('GET', path);
      assert.equal(body.leaseMs, leaseMs);
    }
  });

  // S-009
  it('gives the failed head again before anything behind it, and counts its own attempts', async () => {
    const queue = freshName('q');
    await broker.client.configure(queue, { retryDelay: 0 });
    await broker.client.pushAll(queue, 'p', names(4));
    const seen: unknown[] = [];
    for (let failures = 0; seen.length < 6;) {
      const messages = await pop(queue, { batch: 1 });
      seen.push(...deliveredOf(messages));
      await broker.client.ack(messages, failures++ < 2 ? 'failed' : 'completed');
    }
    assert.deepEqual(seen, [
      ['m0', 1],
      ['m0', 2],
      ['m0', 3],
      ['m1', 1],
      ['m2', 1],
      ['m3', 1],
    ]);
  });

  // S-010
  it('brings what an ack named from its failure on again one by one, each as its second attempt', async () => {
    const queue = freshName('q');
    await broker.client.configure(queue, { retryDelay: 0 });
    await broker.client.pushAll(queue, 'p', names(7));
    const messages = await pop(queue, { batch: 5 });
    const statuses = ['completed', 'completed', 'failed', 'completed', 'completed'];
    const results = await broker.client.ackItems(
      null,
      messages.map((message, i) => ackOf(message, statuses[i])),
    );
    assert.ok(results.every(({ success, dlq }) => success && !dlq));
    for (const name of ['m2', 'm3', 'm4']) {
      const again = await pop(queue);
      assert.deepEqual(deliveredOf(again), [[name, 2]]);
      await broker.client.ack(again);
    }
    assert.deepEqual(deliveredOf(await pop(queue)), [
      ['m5', 1],
      ['m6', 1],
    ]);
  });

  // S-011, S-012
  it('lets a failed message wait a second, then twice as long, and nothing but its lane with it', async () => {
    const queue = freshName('q');
    await broker.client.pushAll(queue, 'p', ['m1', 'm2']);
    await broker.client.ack(await pop(queue, { batch: 1 }), 'failed');
    await broker.client.pushAll(queue, 'other', ['n1']);
    await broker.client.ack(await pop(queue));
    const first = await endsAfter(broker, 1000, pop(queue));
    assert.deepEqual(deliveredOf(first), [['m1', 2]]);
    await broker.client.ack(first, 'failed');
    const { retryCount, retryLimit, deliveryAttempts, heldUntil } = await peek(queue, 'p');
    assert.deepEqual([retryCount, retryLimit, deliveryAttempts], [2, 20, 2]);
    assert.ok(heldUntil !== null);
    assert.deepEqual(deliveredOf(await endsAfter(broker, 2000, pop(queue))), [['m1', 3]]);
  });

  // S-013
  it('charges the next message nothing for the failures of the one before, and goes on behind a dead letter', async () => {
    const queue = freshName('q');
    await broker.client.configure(queue, { retryLimit: 1, retryDelay: 0 });
    await broker.client.pushAll(queue, 'p', ['shaky', 'bad', 'good']);
    const seen: unknown[] = [];
    for (const status of ['failed', 'completed', 'failed', 'failed', 'completed']) {
      const [message] = await pop(queue, { batch: 1 });
      const { dlq } = await broker.client.ackOne(message, status);
      seen.push([message.data, message.deliveryAttempt, dlq]);
    }
    assert.deepEqual(seen, [
      ['shaky', 1, false],
      ['shaky', 2, false],
      ['bad', 1, false],
      ['bad', 2, true],
      ['good', 1, false],
    ]);
    assert.deepEqual(dataOf((await broker.client.deadLetters({ queue })).messages as unknown as Message[]), ['bad']);
  });

  // S-014, S-015
  it('files a message that kills its worker after ten leases, and none of its neighbours', async () => {
    const queue = freshName('q');
    await broker.client.configure(queue, { retryDelay: 0 });
    await broker.client.pushAll(queue, 'p', names(5));
    const done: unknown[] = [];
    let deaths = 0;
    while (done.length < 4) {
      const messages = await pop(queue, { leaseSeconds: 1 });
      if (dataOf(messages).includes('m1')) {
        deaths++;
        assert.ok(deaths <= 11, 'it comes to an end');
        assert.equal(messages.length, deaths === 1 ? 5 : 1);
        assert.equal(messages[0].deliveryAttempt, deaths);
        await clock.advance(1100);
        continue;
      }
      await broker.client.ack(messages);
      done.push(...dataOf(messages));
    }
    assert.deepEqual(done, ['m0', 'm2', 'm3', 'm4']);
    const { messages } = await broker.client.deadLetters({ queue });
    assert.deepEqual(dataOf(messages as unknown as Message[]), ['m1']);
    assert.match(messages[0].errorMessage, /10 leases ended without an ack/);
  });

  it('lets the message of a lost lease wait longer each time, so that a crash loop does not use its leases up', async () => {
    const queue = freshName('q');
    await broker.client.pushAll(queue, 'p', ['m1']);
    await pop(queue, { leaseSeconds: 1 });
    assert.deepEqual(deliveredOf(await endsAfter(broker, 2000, pop(queue, { leaseSeconds: 1 }))), [['m1', 2]]);
    await clock.advance(1500);
    const { lostLeases, heldUntil } = await peek(queue, 'p');
    assert.equal(lostLeases, 2);
    assert.ok(heldUntil !== null);
    assert.deepEqual(deliveredOf(await endsAfter(broker, 1500, pop(queue))), [['m1', 3]]);
  });

  it('charges no other lane for a message that fails all messages of its answers', async () => {
    const queue = freshName('q');
    await broker.client.configure(queue, { retryLimit: 3, retryDelay: 0 });
    const lanes = names(6);
    await broker.client.push(lanes.map((partition) => ({ queue, partition, payload: partition })));
    const done: unknown[] = [];
    for (let pops = 0; done.length < 5; pops++) {
      assert.ok(pops < 30, 'it comes to an end');
      const messages = await pop(queue, { partitions: 8, batch: 100 });
      const hasFailed = dataOf(messages).includes('m2');
      await broker.client.ack(messages, hasFailed ? 'failed' : 'completed');
      if (!hasFailed) done.push(...dataOf(messages));
    }
    assert.deepEqual(done.sort(), ['m0', 'm1', 'm3', 'm4', 'm5']);
    while ((await broker.client.deadLetters({ queue })).total === 0)
      await broker.client.ack(await pop(queue), 'failed');
    assert.deepEqual(dataOf((await broker.client.deadLetters({ queue })).messages as unknown as Message[]), ['m2']);
  });

  it('keeps a suspect of a second queue waiting for one pop, though the first queue always has something', async () => {
    const namespace = freshName('n');
    const [busy, shaky] = [freshName('q'), freshName('q')];
    await broker.client.configure(busy, { priority: 9 }, { namespace });
    await broker.client.configure(shaky, { retryDelay: 0 }, { namespace });
    await broker.client.pushAll(shaky, 'p', ['m1']);
    await broker.client.ack(await pop(shaky), 'failed');
    const seen: unknown[] = [];
    for (let pops = 0; pops < 3; pops++) {
      await broker.client.pushAll(busy, `p${pops}`, [`n${pops}`]);
      const path = `/api/v1/pop?namespace=${namespace}&partitions=8&batch=100&retryPolicy=backoff`;
      const { body } = await broker.client.request<{ messages: Message[] }>('GET', path);
      seen.push(dataOf(body.messages));
    }
    assert.deepEqual(seen, [['n0'], ['m1'], ['n1', 'n2']]);
  });

  it('does not count a delivery of a message that was never begun', async () => {
    const queue = freshName('q');
    await broker.client.configure(queue, { maxDeliveries: 2 });
    await broker.client.pushAll(queue, 'p', ['m1', 'm2']);
    for (const retryPolicy of ['backoff', 'immediate', 'backoff', 'immediate'] as const) {
      const messages = await broker.client.pop(queue, { retryPolicy });
      assert.deepEqual(deliveredOf(messages), [
        ['m1', 1],
        ['m2', 1],
      ]);
      const items = messages.map((message) => ({ ...ackOf(message, 'retry'), unhandled: true }));
      const results = await broker.client.ackItems(null, items);
      assert.ok(results.every(({ success, dlq, leaseReleased }) => success && !dlq && leaseReleased));
    }
    assert.equal((await broker.client.deadLetters({ queue })).total, 0);
  });

  it('takes maxDeliveries in place of the ten leases', async () => {
    const queue = freshName('q');
    await broker.client.configure(queue, { maxDeliveries: 2 });
    await broker.client.pushAll(queue, 'p', ['m1', 'm2']);
    for (const attempt of [1, 2]) {
      assert.deepEqual(deliveredOf(await pop(queue, { batch: 1, leaseSeconds: 1 })), [['m1', attempt]]);
      await clock.advance(4000);
    }
    assert.deepEqual(dataOf(await pop(queue)), ['m2']);
    assert.match((await broker.client.deadLetters({ queue })).messages[0].errorMessage, /maxDeliveries 2/);
  });

  it('refuses acks of a lease that was lost, and charges each message once for the loss', async () => {
    const queue = freshName('q');
    await broker.client.pushAll(queue, 'p', ['m1', 'm2']);
    const late = await pop(queue, { leaseSeconds: 1 });
    const [head] = await endsAfter(broker, 2000, pop(queue));
    for (const status of ['failed', 'completed'] as const) {
      const results = await broker.client.ackItems(
        null,
        late.map((message) => ackOf(message, status)),
      );
      assert.deepEqual(
        results.map(({ success, error }) => [success, error]),
        late.map(() => [false, 'invalid or expired lease']),
      );
    }
    const { retryCount, deliveryAttempts, lostLeases, oneByOneThrough } = await peek(queue, 'p');
    assert.deepEqual([retryCount, deliveryAttempts, lostLeases, oneByOneThrough], [0, 2, 1, 1]);
    assert.equal((await broker.client.ackOne(head)).success, true);
    assert.deepEqual(deliveredOf(await pop(queue)), [['m2', 2]]);
  });

  // S-016
  it('keeps the counts and the wait of a message when the broker is killed', async () => {
    const own = await BrokerProcess.pooled({ clock });
    try {
      await own.client.configure('q', { retryDelay: 3000, retryLimit: 2 });
      await own.client.pushAll('q', 'p', ['m1', 'm2']);
      const options = { retryPolicy: 'backoff', waitMs: 20_000 } as const;
      await own.client.ack(await own.client.pop('q', options), 'failed', 'once');
      await own.killAndRestart();
      const again = await endsAfter(own, 3000, own.client.pop('q', options));
      assert.deepEqual(deliveredOf(again), [['m1', 2]]);
      await own.client.configure('q', { retryDelay: 0 });
      assert.equal((await own.client.ackOne(again[0], 'failed', 'twice')).dlq, false);
      await own.killAndRestart();
      const [last] = await own.client.pop('q', options);
      assert.equal((await own.client.ackOne(last, 'failed', 'thrice')).dlq, true);
      await own.killAndRestart();
      const { messages } = await own.client.deadLetters({ queue: 'q' });
      assert.deepEqual([messages.length, messages[0].errorMessage, messages[0].retryCount], [1, 'thrice', 2]);
      assert.deepEqual(deliveredOf(await own.client.pop('q', options)), [['m2', 2]]);
    } finally {
      await own.dispose();
    }
  });

  // S-017
  it('counts a replayed dead letter from the beginning', async () => {
    const queue = freshName('q');
    await broker.client.configure(queue, { retryLimit: 0 });
    await broker.client.push([{ queue, partition: 'p', payload: 'm1', transactionId: 't1' }]);
    const [message] = await pop(queue);
    assert.equal((await broker.client.ackOne(message, 'failed')).dlq, true);
    await broker.client.configure(queue, { retryLimit: 1, retryDelay: 0 });
    const { id } = (await broker.client.deadLetters({ queue })).messages[0];
    assert.equal((await broker.client.request('POST', `/api/v1/dlq/${id}/replay`)).status, 200);
    const [again] = await pop(queue);
    assert.deepEqual(deliveredOf([again]), [['m1', 1]]);
    assert.equal((await broker.client.ackOne(again, 'failed')).dlq, false);
  });

  it('keeps the text of the result that decided, when several name one message', async () => {
    const queue = freshName('q');
    await broker.client.pushAll(queue, 'p', ['m1']);
    const [message] = await pop(queue);
    await broker.client.ackItems(null, [
      ackOf(message, 'failed', 'timed out'),
      ackOf(message, 'dlq', 'no such customer'),
      ackOf(message, 'failed', 'timed out again'),
    ]);
    assert.equal((await broker.client.deadLetters({ queue })).messages[0].errorMessage, 'no such customer');
  });

  it('is not in force for pops that do not ask for it, and no other word is taken', async () => {
    const queue = freshName('q');
    await broker.client.pushAll(queue, 'p', ['m1', 'm2']);
    for (const attempt of [1, 2]) {
      const messages = await broker.client.pop(queue);
      assert.deepEqual(deliveredOf(messages), [
        ['m1', attempt],
        ['m2', attempt],
      ]);
      await broker.client.ack(messages, 'failed');
    }
    const refused = await broker.client.request('GET', `/api/v1/pop/queue/${queue}?retryPolicy=linear`);
    assert.equal(refused.status, 400);
    assert.match((refused.body as { error: string }).error, /retryPolicy must be immediate or backoff/);
    assert.deepEqual(dataOf(await popNow(queue)), ['m1', 'm2']);
  });

  it('knows what a client set from what the published client sends unasked', async () => {
    const limitAfter = async (...steps: readonly Readonly<Record<string, unknown>>[]): Promise<number | null> => {
      const queue = freshName('q');
      for (const options of steps) await broker.client.configure(queue, options);
      await broker.client.pushAll(queue, 'p', ['m1']);
      await pop(queue);
      return (await peek(queue, 'p')).retryLimit;
    };
    assert.equal(await limitAfter({}), 20);
    assert.equal(await limitAfter({ retryLimit: 3 }), 3);
    assert.equal(await limitAfter({ retryLimit: 3 }, { retryLimit: null }), 20);
    assert.equal(await limitAfter(QUEUE_DEFAULTS), 20);
    assert.equal(await limitAfter({ ...QUEUE_DEFAULTS, retryLimit: 7 }), 7);
    assert.equal(await limitAfter({ ...QUEUE_DEFAULTS, retryLimit: 7 }, QUEUE_DEFAULTS), 20);
    assert.equal(await limitAfter({ retryLimit: 3 }, QUEUE_DEFAULTS), 3);
    assert.equal(await limitAfter({ retryLimit: 3 }, { leaseTime: 10 }), 3);
  });
});
