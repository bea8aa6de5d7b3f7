/** Requests that the client sends. */
import assert from 'node:assert/strict';
import os from 'node:os';
import { after, before, test } from 'node:test';
import { LaneClient, LaneError, newTransactionId, QUEUE_DEFAULTS, Queen, type QueenQueue } from '@lanemq/client';
import { answer, ScriptedServer } from '../support/scripted-server.ts';

let server: ScriptedServer;
let client: LaneClient;
/** Sends exactly the requests of `queen-mq`. */
let queen: Queen;

before(async () => {
  server = await ScriptedServer.start((seen, response) => {
    if (seen.path.startsWith('/api/v1/pop')) response.writeHead(204).end();
    else if (seen.path === '/api/v1/push') {
      const { items } = seen.body as { items: unknown[] };
      answer(
        response,
        201,
        items.map((_, index) => ({ index, status: 'queued', offset: index })),
      );
    } else answer(response, 200, {});
  });
  client = new LaneClient({ url: `${server.url}/`, bearerToken: 'secret', headers: { 'x-team': 'billing' } });
  queen = new Queen({ url: server.url, handleSignals: false });
});

after(async () => {
  await server[Symbol.asyncDispose]();
});

function lastSeen() {
  return server.seen[server.seen.length - 1];
}

async function queryOf(configure: (queue: QueenQueue) => QueenQueue): Promise<string> {
  await configure(queen.queue('q').wait(false)).pop();
  return lastSeen().path.split('?')[1];
}

// B-SDK-POP-3
test('what a pop leaves to the broker follows from which of batch and partitions is set', async () => {
  const rest = 'wait=false&timeout=30000';
  assert.equal(await queryOf((queue) => queue), `${rest}&autopilot=true`);
  assert.equal(await queryOf((queue) => queue.batch(0)), `${rest}&autopilot=true`);
  assert.equal(await queryOf((queue) => queue.batch(7)), `batch=7&${rest}&autopilot=true`);
  assert.equal(await queryOf((queue) => queue.partitions(1)), `${rest}&partitions=1&autopilot=true`);
  assert.equal(await queryOf((queue) => queue.batch(7).partitions(1)), `batch=7&${rest}`);
  assert.equal(await queryOf((queue) => queue.batch(7).partitions(3)), `batch=7&${rest}&partitions=3`);
  assert.equal(await queryOf((queue) => queue.autopilot(false)), `batch=1&${rest}`);
  assert.equal(await queryOf((queue) => queue.autopilot(false).partitions(3)), `batch=1&${rest}&partitions=3`);
});

// B-SDK-POP-2, B-SDK-POP-5, B-SDK-POP-6
test('what concerns acking and conflation is sent when it was declared, and autoAck() never', async () => {
  const rest = 'batch=2&wait=false&timeout=30000';
  const pop = (queue: QueenQueue) => queue.batch(2).partitions(1);
  assert.equal(await queryOf((queue) => pop(queue).autoAck(true)), rest);
  assert.equal(await queryOf((queue) => pop(queue).autoAck(false)), rest);
  await pop(queen.queue('q').wait(false)).commitOnDelivery().pop();
  assert.equal(lastSeen().path.split('?')[1], `${rest}&autoAck=true`);
  await pop(queen.queue('q').wait(false)).commitOnDelivery(false).pop();
  assert.equal(lastSeen().path.split('?')[1], rest);
  assert.equal(await queryOf((queue) => pop(queue).conflation().group('g')), `${rest}&consumerGroup=g&conflation=true`);
});

test('where a group starts, the length of the lease and labels go with a pop', async () => {
  const query = await queryOf((queue) =>
    queue.batch(1).partitions(1).leaseSeconds(9).subscriptionMode('all').subscriptionFrom('now'),
  );
  assert.equal(query, 'batch=1&wait=false&timeout=30000&leaseSeconds=9&subscriptionMode=all&subscriptionFrom=now');
  await queen.queue('').namespace('shop').task('mail').wait(false).batch(1).partitions(1).pop();
  assert.equal(lastSeen().path, '/api/v1/pop?batch=1&wait=false&timeout=30000&namespace=shop&task=mail');
});

// B-SDK-POP-1
test('a pop waits by default, also when only its timeout is set', async () => {
  await queen.queue('q').batch(1).partitions(1).timeoutMillis(1500).pop();
  assert.equal(lastSeen().path, '/api/v1/pop/queue/q?batch=1&wait=true&timeout=1500');
});

test('a pop says which program it comes from', async () => {
  await client.queue('q').wait(false).pop();
  const consumer = new URLSearchParams(lastSeen().path.split('?')[1]).get('consumer');
  assert.match(consumer ?? '', new RegExp(`^.+:${process.pid}:[0-9a-f]{8}$`));
});

test("a long host name leaves the program's name within the limit of a consumer's", (t) => {
  t.mock.method(os, 'hostname', () => '機'.repeat(40));
  assert.ok(client.lock('report', { ttl: '1m' }).owner.startsWith(`${'機'.repeat(33)}:${process.pid}:`));
});

test('a pop says how its failures are to be retried, unless it commits on delivery', async () => {
  const queue = client.queue('q').wait(false);
  const policyOf = async (pop: () => Promise<unknown>) => {
    await pop();
    return new URLSearchParams(lastSeen().path.split('?')[1]).get('retryPolicy');
  };
  assert.equal(await policyOf(() => queue.pop()), 'backoff');
  assert.equal(await policyOf(() => queue.retryPolicy('immediate').pop()), 'immediate');
  assert.equal(await policyOf(() => queue.commitOnDelivery().pop()), null);
  assert.equal(await policyOf(() => queen.queue('q').wait(false).pop()), null);
  assert.equal(await policyOf(() => queen.queue('q').wait(false).retryPolicy('backoff').pop()), 'backoff');
});

test('create sends what was configured and nothing else; for programs of queen-mq the defaults, too', async () => {
  await client.queue('q').config({ leaseTime: 30 }).create();
  assert.deepEqual((lastSeen().body as { options: object }).options, { leaseTime: 30 });
  await queen.queue('q').config({ leaseTime: 30 }).create();
  assert.deepEqual((lastSeen().body as { options: object }).options, { ...QUEUE_DEFAULTS, leaseTime: 30 });
});

test('names are percent-encoded, whatever they hold', async () => {
  await queen.queue('a/b c').partition('ü?#%').group('g&h').wait(false).batch(1).partitions(1).pop();
  const path = '/api/v1/pop/queue/a%2Fb%20c/partition/%C3%BC%3F%23%25';
  assert.equal(lastSeen().path, `${path}?batch=1&wait=false&timeout=30000&consumerGroup=g%26h`);
});

test('names that fetch would take out of the path are refused before anything is sent', async () => {
  const sentBefore = server.seen.length;
  for (const name of ['', '.', '..', '\ud800']) {
    const refused = (error: unknown) => error instanceof LaneError && error.code === 'bad_argument';
    await assert.rejects(client.queue(name).delete(), refused);
  }
  assert.equal(server.seen.length, sentBefore);
});

type WireItem = { queue: string; partition: string; transactionId: string; payload: unknown };

test('what is pushed is the payload, whatever keys it has, as it was at that moment', async () => {
  const values = [7, null, [1, 2], { data: { a: 1 } }, { payload: 0, data: 1, transactionId: 'mine' }];
  for (const value of values) {
    await client.queue('q').push(value);
    const { items } = lastSeen().body as { items: WireItem[] };
    assert.deepEqual([items.length, items[0].payload], [1, value]);
    assert.notEqual(items[0].transactionId, 'mine');
  }
  const changing = { n: 1 };
  const pushed = client
    .queue('q')
    .push(changing, { partition: 'p', transactionId: 't', headers: { a: 'b' }, delayMs: 5 });
  changing.n = 2;
  await pushed;
  const item = { queue: 'q', partition: 'p', transactionId: 't', headers: { a: 'b' }, delayMs: 5, payload: { n: 1 } };
  assert.deepEqual(lastSeen().body, { items: [item] });
});

test('for programs of queen-mq a value is the payload unless it has a payload or data key', async () => {
  await queen.queue('q').push([7, null, { a: 1 }, { data: null }, { payload: 0, data: 1, transactionId: 'mine' }]);
  const { items } = lastSeen().body as { items: WireItem[] };
  assert.deepEqual(
    items.map((item) => item.payload),
    [7, null, { a: 1 }, null, 1],
  );
  assert.ok(items.every((item) => item.queue === 'q' && item.partition === 'Default'));
  assert.equal(items[4].transactionId, 'mine');
  const minted = items.slice(0, 4).map((item) => item.transactionId);
  assert.equal(new Set(minted).size, 4);
});

test('a payload that JSON cannot say is refused before anything is sent', async () => {
  const sentBefore = server.seen.length;
  const circular: { self?: unknown } = {};
  circular.self = circular;
  for (const value of [undefined, () => {}, circular]) {
    await assert.rejects(client.queue('q').push(value), { code: 'bad_argument' });
    await assert.rejects(client.queue('q').buffer().push(value), { code: 'bad_argument' });
  }
  await assert.rejects(client.queue('q').push(1, { traceId: 'no UUID' }), { code: 'bad_argument' });
  assert.equal(server.seen.length, sentBefore);
});

test('an empty push sends nothing', async () => {
  const sentBefore = server.seen.length;
  assert.deepEqual(await client.queue('q').pushMany([]), []);
  assert.equal(server.seen.length, sentBefore);
});

test('the token and the headers go with every request, the JSON type with a body', async () => {
  await client.queue('q').push(1);
  assert.equal(lastSeen().headers.authorization, 'Bearer secret');
  assert.equal(lastSeen().headers['x-team'], 'billing');
  assert.equal(lastSeen().headers['content-type'], 'application/json');
});

test('options out of their bounds are refused when the client is made', () => {
  for (const options of [
    { url: 'localhost:6632' },
    { url: server.url, timeoutMillis: 0 },
    { url: server.url, retryAttempts: Number.NaN },
  ]) {
    assert.throws(
      () => new LaneClient(options),
      (error) => error instanceof LaneError && error.code === 'bad_argument',
    );
  }
});

test('minted transactionIds are UUIDs of version 7, all different', () => {
  const ids = Array.from({ length: 5000 }, newTransactionId);
  assert.equal(new Set(ids).size, ids.length);
  for (const id of ids) assert.match(id, /^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
  const ageMs = Date.now() - Number.parseInt(ids[0].replace('-', '').slice(0, 12), 16);
  assert.ok(ageMs >= 0 && ageMs < 60_000);
});

test('a replay that is to end sends its times as text', async () => {
  const from = new Date('2026-01-30T00:00:00Z');
  const seek = client.queue('q').group('g').seek({ timestamp: from, until: '2026-01-31T00:00:00Z', afterwards: 'end' });
  await seek;
  const body = { timestamp: '2026-01-30T00:00:00.000Z', until: '2026-01-31T00:00:00Z', afterwards: 'end' };
  assert.deepEqual(lastSeen().body, body);
});
