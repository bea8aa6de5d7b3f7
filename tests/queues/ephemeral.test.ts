/** Ephemeral queues over HTTP: the contract's rules, the bounds, and what followers see. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type {
  EphemeralAcked,
  EphemeralAckOutcome,
  EphemeralDepth,
  EphemeralMessage,
  EphemeralPopped,
  EphemeralQueueList,
  EphemeralQueueRow,
  TenantRow,
} from '@lanemq/protocol';
import { type Answer, freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { EventReader } from '../support/event-reader.ts';
import { assertParked, endsAfter } from '../support/long-polls.ts';
import { clock } from '../support/manual-clock.ts';
import '../support/documented-responses.ts';

const root = '/api/v1/ephemeral';

class EphemeralClient {
  readonly broker: BrokerProcess;
  readonly tenant: string | null;

  constructor(broker: BrokerProcess, tenant: string | null = null) {
    this.broker = broker;
    this.tenant = tenant;
  }

  // biome-ignore lint/suspicious/noExplicitAny: the tests look at fields of many answers
  send<Body = any>(method: string, path: string, json?: unknown): Promise<Answer<Body>> {
    const headers: Record<string, string> = this.tenant === null ? {} : { 'x-queen-tenant': this.tenant };
    const options = json === undefined ? { headers } : { headers, json: json as object };
    return this.broker.client.request<Body>(method, `${root}${path}`, options);
  }

  push(queue: string, payloads: readonly unknown[], partition?: string): Promise<Answer<{ code: string }>> {
    return this.send('POST', '/push', { queue, partition, messages: payloads.map((payload) => ({ payload })) });
  }

  async pop(queue: string, query = ''): Promise<readonly EphemeralMessage[]> {
    const { status, body } = await this.send<EphemeralPopped>('GET', `/pop?queue=${encodeURIComponent(queue)}${query}`);
    assert.equal(status, 200, JSON.stringify(body));
    assert.equal(body.queue, queue);
    return body.messages;
  }

  async ack(queue: string, acks: readonly object[], group?: string): Promise<EphemeralAckOutcome[]> {
    const { status, body } = await this.send<EphemeralAcked>('POST', '/ack', { queue, group, acks });
    assert.equal(status, 200, JSON.stringify(body));
    return body.results.map(({ outcome }) => outcome);
  }

  async configure(queue: string, options: object): Promise<void> {
    const { status, body } = await this.send('POST', '/configure', { queue, options });
    assert.deepEqual([status, body], [201, { queue, options, declared: true }]);
  }

  async row(queue: string): Promise<EphemeralQueueRow | undefined> {
    const { body } = await this.send<EphemeralQueueList>('GET', '/queues');
    assert.equal(body.count, body.queues.length);
    return body.queues.find((each) => each.queue === queue);
  }
}

const payloadsOf = (messages: readonly EphemeralMessage[]) => messages.map(({ payload }) => payload);

describe('an ephemeral queue', () => {
  let broker: BrokerProcess;
  let client: EphemeralClient;
  before(async () => {
    broker = await BrokerProcess.pooled({ clock, args: ['--trust-tenant-header', 'true'] });
    client = new EphemeralClient(broker);
  });
  after(() => broker.dispose());

  it('gives messages in the order of their partition, as the bytes that were sent, and writes nothing to disk', async () => {
    const queue = freshName('ephemeral');
    // The first request of a tenant makes it known.
    assert.deepEqual(await client.pop(queue), []);
    const { entries } = await broker.client.metrics();
    const raw = `{"queue":${JSON.stringify(queue)},"partition":"ü 3","messages":[{"payload":{"big":12345678901234567890, "a":\n1}}]}`;
    const { status, body } = await broker.client.request('POST', `${root}/push`, { bytes: raw });
    assert.deepEqual([status, body], [201, { pushed: 1 }]);
    await client.push(queue, [2, null], 'ü 3');
    await client.push(queue, ['other']);
    const { bytes } = await client.send('GET', `/pop?queue=${queue}&partition=${encodeURIComponent('ü 3')}&batch=9`);
    assert.match(
      bytes.toString(),
      /"partition":"ü 3","attempts":0,"payload":\{"big":12345678901234567890, "a":\n1\}\}/,
    );
    assert.deepEqual(payloadsOf((JSON.parse(bytes.toString()) as EphemeralPopped).messages).slice(1), [2, null]);
    assert.deepEqual(payloadsOf(await client.pop(queue, '&batch=9')), ['other']);
    assert.deepEqual(await client.pop(queue), []);
    assert.deepEqual((await client.push(queue, [])).body, { pushed: 0 });
    assert.equal((await broker.client.metrics())['entries'], entries);
  });

  it('gives every group every message, and each consumer of a group others', async () => {
    const queue = freshName('ephemeral');
    await client.push(queue, [1, 2, 3]);
    const [first, second] = await Promise.all([
      client.pop(queue, '&group=workers&batch=2'),
      client.pop(queue, '&group=workers&batch=2'),
    ]);
    assert.deepEqual([...payloadsOf(first), ...payloadsOf(second)].sort(), [1, 2, 3]);
    assert.deepEqual(payloadsOf(await client.pop(queue, '&group=tail&batch=9&commitOnDelivery=true')), [1, 2, 3]);
    assert.equal((await client.row(queue))?.depth, 3);
    assert.deepEqual(await client.ack(queue, [...first, ...second], 'workers'), ['acked', 'acked', 'acked']);
    assert.deepEqual(
      await client.ack(queue, first, 'workers'),
      first.map(() => 'unknown'),
    );
    assert.equal((await client.row(queue))?.depth, 0);
    await client.push(queue, [4]);
    const { body } = await client.send<EphemeralDepth>('GET', `/queues/${queue}/depth?group=tail`);
    assert.deepEqual([body.group, body.pending, body.groups], ['tail', 1, [{ group: 'tail', pending: 1, skipped: 0 }]]);
  });

  it('answers a waiting pop with the next message, and with nothing when its time is over', async () => {
    const queue = freshName('ephemeral');
    const waiting = client.pop(queue, '&wait=true&timeout=30000&partition=a');
    const other = client.pop(queue, '&wait=true&timeout=300&partition=b');
    await until(async () => (await broker.client.metrics())['ephemeralParkedPops'] === 2, 'both wait');
    await client.push(queue, ['now'], 'a');
    assert.deepEqual(payloadsOf(await waiting), ['now']);
    assert.deepEqual(await endsAfter(broker, 300, other), []);
  });

  it('lets a waiting pop fill its batch for a moment, if the queue says so', async () => {
    const queue = freshName('ephemeral');
    await client.configure(queue, { windowBuffer: { ms: 400, count: 3 } });
    const waiting = client.pop(queue, '&wait=true&timeout=30000&batch=10');
    await assertParked(broker, waiting);
    await client.push(queue, [1]);
    await client.push(queue, [2]);
    assert.deepEqual(payloadsOf(await endsAfter(broker, 400, waiting)), [1, 2]);
    const full = client.pop(queue, '&wait=true&timeout=30000&batch=10&group=g');
    await assertParked(broker, full);
    await client.push(queue, [3, 4, 5]);
    const result = await full;
    assert.ok(result.length >= 3, 'it does not linger once enough is there');
  });

  it('gives a message again at once after a failure, later after its lease, and drops it after its last retry', async () => {
    const queue = freshName('ephemeral');
    await client.configure(queue, { leaseSeconds: 1, retryLimit: 2 });
    await client.push(queue, ['a', 'b']);
    const [first] = await client.pop(queue);
    assert.deepEqual(await client.ack(queue, [{ id: first.id, status: 'failed', error: 'no' }]), ['redelivered']);
    const again = await client.pop(queue, '&batch=2');
    assert.deepEqual(
      again.map(({ id, attempts }) => [id === first.id, attempts]),
      [
        [true, 1],
        [false, 0],
      ],
    );
    const waiting = client.pop(queue, '&wait=true&timeout=10000&batch=2');
    await assertParked(broker, waiting);
    await clock.advance(1300);
    const [last] = await waiting;
    assert.deepEqual([last.id, last.attempts], [first.id, 2]);
    assert.deepEqual(await client.ack(queue, [{ id: first.id, status: 'retry' }]), ['redelivered']);
    assert.deepEqual((await client.row(queue))?.drops, { bounds: 0, ttl: 0, retry: 1 });
    await clock.advance(1300);
    await client.pop(queue, '&wait=true&timeout=5000');
    assert.deepEqual(payloadsOf(await client.pop(queue)), []);
  });

  it('refuses what does not fit, as a whole; or drops the oldest, and says how many', async () => {
    const [full, feed] = [freshName('ephemeral'), freshName('ephemeral')];
    await client.configure(full, { maxLength: 3 });
    assert.equal((await client.push(full, [1, 2])).status, 201);
    const refused = await client.push(full, [3, 4]);
    assert.deepEqual([refused.status, refused.body.code, refused.headers['retry-after']], [429, 'queue_full', '1']);
    assert.equal((await client.push(full, [3])).status, 201);
    assert.deepEqual(payloadsOf(await client.pop(full, '&batch=9&autoAck=true')), [1, 2, 3]);
    assert.equal((await client.push(full, [4, 5, 6])).status, 201);

    await client.configure(feed, { maxLength: 3, maxBytes: 100, policy: 'dropOldest' });
    assert.equal((await client.push(feed, [1, 2, 3, 4, 5])).status, 201);
    assert.deepEqual(payloadsOf(await client.pop(feed, '&batch=1&group=g')), [3]);
    await client.push(feed, ['x'.repeat(98)]);
    const { body } = await client.send<EphemeralDepth>('GET', `/queues/${feed}/depth`);
    assert.deepEqual(body.groups, [{ group: 'g', pending: 1, skipped: 2 }]);
    assert.equal((await client.row(feed))?.drops.bounds, 5);
    assert.equal((await client.push(feed, ['x'.repeat(99)])).body.code, 'payload_too_large');
  });

  it('refuses for good a push that would not fit into the empty queue', async () => {
    const queue = freshName('ephemeral');
    await client.configure(queue, { maxLength: 3, maxBytes: 100 });
    for (const [payloads, cause] of [
      [[1, 2, 3, 4], /has 4 messages.* maxLength is 3/],
      [['x'.repeat(50), 'x'.repeat(50)], /has 104 bytes.* maxBytes is 100/],
    ] as const) {
      const { status, body, headers } = await client.push(queue, [...payloads]);
      assert.deepEqual([status, body.code, headers['retry-after']], [413, 'payload_too_large', undefined]);
      assert.match(body.error, cause);
    }
  });

  it('forgets messages that are too old, consumed or not', async () => {
    const queue = freshName('ephemeral');
    await client.configure(queue, { ttlSeconds: 1 });
    await client.push(queue, [1, 2]);
    await client.pop(queue);
    await clock.advance(1300);
    assert.equal((await client.row(queue))?.depth, 0);
    assert.equal((await client.row(queue))?.drops.ttl, 2);
    assert.equal((await broker.client.metrics())['ephemeralDroppedForAge'], 2);
  });

  it('refuses bad names, counts and options, and says what is right', async () => {
    const long = 'ä'.repeat(257);
    const messages = [{ payload: 1 }];
    const many = Array.from({ length: 10_001 }, () => ({ payload: 1 }));
    for (const [method, path, body, error] of [
      ['POST', '/push', { queue: long, messages }, /queue must be a string of 1 to 512 bytes/],
      ['POST', '/push', { queue: 'a\nb', messages }, /control characters/],
      ['POST', '/push', { queue: 'q', partition: '', messages }, /partition must be/],
      ['POST', '/push', { queue: 'q' }, /messages must be an array/],
      ['POST', '/push', { queue: 'q', messages: [{}] }, /messages\[0\] has no "payload"/],
      ['POST', '/push', { queue: 'q', messages: many }, /more than 10000 messages/],
      ['POST', '/push', [], /not an object/],
      ['GET', '/pop', undefined, /queue must be/],
      ['GET', '/pop?queue=q&wait=maybe', undefined, /wait must be true or false/],
      ['GET', `/pop?queue=q&group=${'g'.repeat(513)}`, undefined, /group must be/],
      ['POST', '/ack', { queue: 'q', acks: [{}] }, /acks\[0\] has no id/],
      ['POST', '/ack', { queue: 'q', acks: [{ id: 'x', status: true }] }, /completed, failed, retry/],
      ['POST', '/configure', { queue: 'q', options: { ttl: 5 } }, /ttl.* expected one of maxBytes/],
      ['POST', '/configure', { queue: 'q', options: { maxLength: 1.5 } }, /maxLength must be a whole number/],
      ['POST', '/configure', { queue: 'q', options: { leaseSeconds: 0 } }, /1 to 86400/],
      ['POST', '/configure', { queue: 'q', options: { policy: 'drop' } }, /reject or dropOldest/],
      ['POST', '/configure', { queue: 'q', options: { windowBuffer: { ms: 1 } } }, /windowBuffer\.count/],
      ['GET', '/queues/q/events?form=all', undefined, /form/],
      ['GET', '/queues/q/events?from=1', undefined, /new or all/],
    ] as const) {
      const answer = await client.send(method, path, body);
      assert.deepEqual([answer.status, answer.body.code], [400, 'ephemeral_bad_request'], `${method} ${path}`);
      assert.match(answer.body.error, error);
    }
    const missing = await client.send('GET', '/queues/nobody/depth');
    assert.deepEqual([missing.status, missing.body.code], [404, 'ephemeral_queue_not_found']);
    assert.deepEqual(await client.ack('nobody', [{ id: 'no id' }]), ['unknown']);
  });

  it('is reset, deleted, and switched off by an operator', async () => {
    const queue = freshName('ephemeral');
    await client.configure(queue, { maxLength: 50 });
    await client.push(queue, [1, 2]);
    const popped = await client.pop(queue);
    assert.deepEqual((await client.send('POST', '/reset', { queue })).body, { queue, dropped: 2 });
    assert.deepEqual(await client.ack(queue, popped), ['stale']);
    assert.equal((await client.row(queue))?.options.maxLength, 50);
    const remove = async () => (await client.send('DELETE', `/queue/${queue}`)).body;
    assert.deepEqual(await remove(), { queue, deleted: true, declared: true });
    assert.deepEqual(await remove(), { queue, deleted: false, declared: false });
    assert.deepEqual((await client.send('POST', '/reset', { queue })).body, { queue, dropped: 0 });

    const path = '/api/v1/system/ephemeral';
    const off = await broker.operator.request('POST', path, { json: { enabled: false } });
    assert.deepEqual(off.body, { ephemeralEnabled: false, mirrored: true });
    const refused = await client.push(queue, [1]);
    assert.deepEqual([refused.status, refused.body.code], [503, 'ephemeral_disabled']);
    assert.ok(Number(refused.headers['retry-after']) > 0);
    await broker.operator.request('POST', path, { json: { enabled: true } });
    assert.deepEqual((await broker.operator.request('GET', path)).body, { ephemeralEnabled: true });
    assert.equal((await client.push(queue, [1])).status, 201);
  });

  it('keeps its options over a kill, and nothing else', async () => {
    const [declared, implicit] = [freshName('ephemeral'), freshName('ephemeral')];
    await client.configure(declared, { policy: 'dropOldest', maxLength: 7 });
    await client.push(declared, [1]);
    await client.push(implicit, [1]);
    const popped = await client.pop(declared);
    await broker.killAndRestart();
    const row = await client.row(declared);
    assert.deepEqual([row?.tier, row?.depth, row?.options.maxLength], ['declared', 0, 7]);
    assert.equal(await client.row(implicit), undefined);
    assert.deepEqual(await client.ack(declared, popped), ['stale']);
  });

  it('belongs to its tenant, whose quotas hold', async () => {
    const tenants = [1, 2, 3].map((n) => `7e7a2700-0000-4000-8000-0000000000e${n}`);
    const [first, second, third] = tenants.map((tenant) => new EphemeralClient(broker, tenant));
    await first.push('inbox', ['secret']);
    assert.deepEqual(await second.pop('inbox'), []);
    assert.deepEqual(payloadsOf(await first.pop('inbox')), ['secret']);
    const quota = (tenant: string, quotas: object) =>
      broker.operator.request('POST', '/api/v1/resources/quota', { json: { kind: 'ephemeral', tenant, ...quotas } });
    await quota(tenants[0], { maxBytes: 50_000, maxQueues: 2 });
    assert.equal((await first.push('inbox', ['x'.repeat(60_000)])).body.code, 'ephemeral_quota_exceeded');
    await first.push('second', [1]);
    assert.equal((await first.push('third', [1])).body.code, 'ephemeral_quota_exceeded');
    await quota(tenants[1], { maxMessagesPerSecond: 10 });
    assert.equal((await second.push('inbox', Array(50).fill(1))).status, 201);
    const fast = await second.push('inbox', [1]);
    assert.deepEqual([fast.status, fast.body.code], [429, 'rate_limited']);
    await quota(tenants[2], { enabled: false });
    assert.equal((await third.push('inbox', [1])).body.code, 'feature_gated');
    await quota(tenants[2], { enabled: true });
    assert.equal((await third.push('inbox', [1])).status, 201);
    const path = `/api/v1/resources/tenant?tenant=${tenants[0]}`;
    const { use } = (await broker.operator.request<TenantRow>('GET', path)).body;
    assert.equal(use.ephemeralQueues, 2);
    assert.ok(use.ephemeralBytes > 0);
  });

  it('is forgotten when nobody uses it, and so are groups', async () => {
    const tidy = await BrokerProcess.pooled({ clock, args: ['--ephemeral-idle-seconds', '1'] });
    try {
      const own = new EphemeralClient(tidy);
      await own.configure('kept', {});
      await own.push('kept', [1]);
      await own.push('unused', [1]);
      await own.pop('kept', '&group=g&commitOnDelivery=true');
      await clock.advance(11_000);
      assert.equal(await own.row('unused'), undefined);
      assert.equal((await own.row('kept'))?.groups, 0);
    } finally {
      await tidy.dispose();
    }
  });
});

describe('a follower', () => {
  let broker: BrokerProcess;
  let client: EphemeralClient;
  before(async () => {
    broker = await BrokerProcess.pooled({ clock, args: ['--stop-grace-ms', '60000'] });
    client = new EphemeralClient(broker);
  });
  after(() => broker.dispose());

  const follow = (queue: string, query = '', lastId?: string) =>
    EventReader.open(
      broker,
      `${root}/queues/${queue}/events${query}`,
      lastId === undefined ? {} : { 'last-event-id': lastId },
    );
  const dataOf = (events: readonly { readonly data: unknown }[]) =>
    events.map(({ data }) => (data as { payload?: unknown }).payload ?? data);

  it('gets what is pushed, beside groups, and goes on behind its last event', async () => {
    const queue = freshName('ephemeral');
    await client.push(queue, ['before']);
    const reader = await follow(queue);
    const whole = await follow(queue, '?from=all');
    const partition = await follow(queue, '?partition=b');
    await client.push(queue, ['a'], 'a');
    await client.push(queue, [{ b: '\n' }], 'b');
    assert.deepEqual(dataOf(await reader.next(2)), ['a', { b: '\n' }]);
    assert.deepEqual(dataOf(await whole.next(3)), ['before', 'a', { b: '\n' }]);
    assert.deepEqual((await partition.next(1))[0].data, { partition: 'b', payload: { b: '\n' } });
    reader.close();
    // A group that settles them takes them away from nobody who follows.
    await client.push(queue, ['away', 'away, too']);
    assert.equal((await client.pop(queue, '&batch=9&commitOnDelivery=true')).length, 5);
    const again = await follow(queue, '', reader.lastId);
    await client.push(queue, ['back']);
    assert.deepEqual(dataOf(await again.next(3)), ['away', 'away, too', 'back']);
    assert.equal((await client.row(queue))?.followers, 3);
    for (const each of [again, whole, partition]) each.close();
    await until(async () => (await client.row(queue))?.followers === 0, 'they are gone');
  });

  it('never fills the queue, and hears what it missed', async () => {
    const queue = freshName('ephemeral');
    await client.configure(queue, { maxLength: 5 });
    const reader = await follow(queue);
    for (let i = 0; i < 20; i++) assert.equal((await client.push(queue, [i])).status, 201);
    assert.equal((await reader.next(20)).length, 20);
    const lastId = reader.lastId;
    reader.close();
    for (let i = 20; i < 30; i++) assert.equal((await client.push(queue, [i])).status, 201);
    const late = await follow(queue, '', lastId);
    assert.deepEqual(dataOf(await late.next(6)), [{ reason: 'dropped' }, 25, 26, 27, 28, 29]);
    late.close();
    await broker.killAndRestart();
    await client.push(queue, ['anew']);
    const restarted = await follow(queue, '', late.lastId);
    assert.deepEqual(dataOf(await restarted.next(2)), [{ reason: 'restarted' }, 'anew']);
    restarted.close();
  });

  it('of a lane reads by offset, without a lease, and hears what retention has removed', async () => {
    const queue = freshName('ephemeral');
    const lane = (query: string, lastId?: string) =>
      EventReader.open(
        broker,
        `/api/v1/resources/queues/${queue}/partitions/p/events${query}`,
        lastId === undefined ? {} : { 'last-event-id': lastId },
      );
    await assert.rejects(lane(''), /404/);
    await broker.client.pushAll(queue, 'p', ['a', 'b', 'c']);
    const all = await lane('?from=all');
    const later = await lane('');
    const second = await lane('?from=1');
    await broker.client.pushAll(queue, 'p', [{ d: 1 }]);
    const events = await all.next(4);
    assert.deepEqual(dataOf(events), ['a', 'b', 'c', { d: 1 }]);
    assert.deepEqual(
      events.map(({ id }) => id),
      ['0', '1', '2', '3'],
    );
    assert.deepEqual(dataOf(await later.next(1)), [{ d: 1 }]);
    assert.deepEqual(dataOf(await second.next(1)), ['b']);
    const resumed = await lane('', '2');
    assert.deepEqual(dataOf(await resumed.next(1)), [{ d: 1 }]);
    assert.equal((await broker.client.metrics())['leases'], 0);
    assert.equal((await broker.client.request('DELETE', `/api/v1/resources/queues/${queue}`)).status, 200);
    await all.ended();
    await broker.client.pushAll(queue, 'p', ['new']);
    const another = await lane('', '3');
    assert.deepEqual(dataOf(await another.next(2)), [{ reason: 'restarted' }, 'new']);
    for (const each of [later, second, resumed, another]) each.close();
  });

  it('ends when the broker stops, at once', async () => {
    const queue = freshName('ephemeral');
    await broker.client.pushAll(queue, 'p', [1]);
    const readers = [
      await follow(queue),
      await EventReader.open(broker, `/api/v1/resources/queues/${queue}/partitions/p/events`),
    ];
    await broker.stop();
    for (const reader of readers) {
      await reader.ended();
      assert.equal(reader.wasCut, false, 'the stream was ended, not cut after the grace period');
    }
    await broker.launch();
  });
});
