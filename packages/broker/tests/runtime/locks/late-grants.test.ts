/** A lock or a claimed key whose TTL has passed before its commit is not reported as granted. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { HttpMachine } from '../../simulation/links/http-machine.ts';

const key = { ns: 'n', key: 'k', value: 1 };

/** Each gets its TTL, and the token of a lock that it holds. */
const claims: Record<string, (ttlSeconds: number, token: number) => [string, string, object]> = {
  acquire: (ttlSeconds) => ['POST', 'locks', { operations: [{ op: 'acquire', name: 'new', ttlSeconds }] }],
  'acquire again': (ttlSeconds) => [
    'POST',
    'locks',
    { operations: [{ op: 'acquire', name: 'held', owner: 'me', ttlSeconds }] },
  ],
  renew: (ttlSeconds, token) => ['POST', 'locks', { operations: [{ op: 'renew', name: 'held', token, ttlSeconds }] }],
  putIfAbsent: (ttlSeconds) => ['POST', 'kv', [{ op: 'putIfAbsent', ...key, ttlSeconds }]],
  'a transaction of only a claim': (ttlSeconds) => [
    'POST',
    'transaction',
    { kv: [{ op: 'putIfAbsent', ...key, ttlSeconds }] },
  ],
  'put with expect': (ttlSeconds) => ['PUT', 'kv/n/k', { value: 1, expect: 0, ttlSeconds }],
};

for (const [name, claim] of Object.entries(claims)) {
  for (const [ttlSeconds, expected] of [
    [1, [503, 'outcome_unknown']],
    [60, [200, undefined]],
  ] as const) {
    it(`${name} with a TTL of ${ttlSeconds} s, whose commit takes 2 s`, async () => {
      const broker = await new HttpMachine().start();
      const operations = [{ op: 'acquire', name: 'held', owner: 'me', ttlSeconds: 600 }];
      const { results } = await broker.call<{ results: { token: number }[] }>('POST', 'locks', { operations });
      broker.disks[0].stallMs = 2000;
      const { status, body } = await broker.send(...claim(ttlSeconds, results[0].token));
      assert.deepEqual([status, body.code], expected);
    });
  }

  it(`${name} is replayed only within its TTL, and then decided anew`, async () => {
    const broker = await new HttpMachine().start();
    const operations = [{ op: 'acquire', name: 'held', owner: 'me', ttlSeconds: 600 }];
    const { results } = await broker.call<{ results: { token: number }[] }>('POST', 'locks', { operations });
    const send = () => broker.send(...claim(10, results[0].token), 'one-key');
    const first = await send();
    await broker.pass(5);
    assert.deepEqual(await send(), first);
    await broker.pass(6);
    assert.equal((await send()).body.code, 'outcome_unknown');
    const anew = await send();
    assert.equal(anew.status, 200);
    assert.notDeepEqual(anew, first);
    assert.deepEqual(await send(), anew);
  });
}

const counter = { op: 'incr', ns: 'n', key: 'count', delta: 1, forever: true };
const push = { type: 'push', items: [{ queue: 'q', payload: 1 }] };

/** Each has a claim with its TTL, and an effect that outlasts it. */
const mixed: Record<string, (ttlSeconds: number) => [string, string, object]> = {
  'a call with a lasting write': (ttlSeconds) => ['POST', 'kv', [{ op: 'putIfAbsent', ...key, ttlSeconds }, counter]],
  'a call with a longer claim': (ttlSeconds) => [
    'POST',
    'kv',
    [
      { op: 'putIfAbsent', ...key, ttlSeconds },
      { op: 'putIfAbsent', ...key, key: 'count', ttlSeconds: 600 },
    ],
  ],
  'a transaction': (ttlSeconds) => [
    'POST',
    'transaction',
    { operations: [push], kv: [{ op: 'putIfAbsent', ...key, ttlSeconds }, counter] },
  ],
};

for (const [name, call] of Object.entries(mixed)) {
  const count = async (broker: HttpMachine) => (await broker.call<{ value: number }>('GET', 'kv/n/count')).value;

  for (const idempotencyKey of [undefined, 'one-key']) {
    it(`${name} says that it has run, but that its claim has expired (key: ${idempotencyKey})`, async () => {
      const broker = await new HttpMachine().start();
      broker.disks[0].stallMs = 2000;
      for (let copies = idempotencyKey ? 3 : 1; copies > 0; copies--) {
        const { status, body } = await broker.send(...call(1), idempotencyKey);
        assert.deepEqual([status, body.code], [409, 'request_expired']);
        assert.match(body.error, /has run, so do not repeat it/);
      }
      assert.equal(await count(broker), 1);
    });
  }

  it(`${name} is replayed only while its claim holds, and never applied again`, async () => {
    const broker = await new HttpMachine().start();
    broker.disks[0].stallMs = 2000;
    const send = () => broker.send(...call(20), 'one-key');
    const first = await send();
    assert.equal(first.status, 200);
    assert.deepEqual(await send(), first);
    await broker.pass(20);
    for (const _ of [1, 2]) assert.equal((await send()).body.code, 'request_expired');
    assert.equal(await count(broker), 1);
  });
}

it('a late transaction that has claimed nothing keeps its response', async () => {
  const broker = await new HttpMachine().start();
  await broker.call('POST', 'kv', [{ op: 'put', ...key, forever: true }]);
  broker.disks[0].stallMs = 2000;
  const kv = [
    { op: 'putIfAbsent', ...key, ttlSeconds: 1, required: false },
    { op: 'put', ...key, key: 'cached', ttlSeconds: 1 },
  ];
  assert.ok((await broker.call<{ success: boolean }>('POST', 'transaction', { operations: [push], kv })).success);
});

it('a call on locks is not replayed once the first of them has expired', async () => {
  const broker = await new HttpMachine().start();
  const operations = [1, 600].map((ttlSeconds) => ({ op: 'acquire', name: `lock-${ttlSeconds}`, ttlSeconds }));
  assert.equal((await broker.send('POST', 'locks', { operations }, 'one-key')).status, 200);
  await broker.pass(2);
  assert.equal((await broker.send('POST', 'locks', { operations }, 'one-key')).body.code, 'request_expired');
});

for (const [name, call] of Object.entries(mixed)) {
  it(`the retry of ${name} whose condition failed is not told that it has run`, async () => {
    const broker = await new HttpMachine().start();
    await broker.call('POST', 'kv', [{ op: 'put', ...key, forever: true }]);
    const send = () => broker.send<{ reason: string }>(...call(5), 'one-key');
    const first = await send();
    assert.equal(first.body.reason, 'kv_precondition');
    await broker.pass(6);
    assert.deepEqual(await send(), first);
  });
}

it('the retry of a claim with a plain put does not undo a later write', async () => {
  const broker = await new HttpMachine().start();
  const status = { op: 'put', ns: 'n', key: 'status' };
  const operations = [
    { op: 'putIfAbsent', ...key, ttlSeconds: 5 },
    { ...status, value: 'running', ttlSeconds: 5 },
  ];
  const send = () => broker.send('POST', 'kv', operations, 'one-key');
  assert.equal((await send()).status, 200);
  await broker.call('POST', 'kv', [{ ...status, value: 'cancelled', forever: true }]);
  await broker.pass(6);
  for (const _ of [1, 2]) await send();
  assert.equal((await broker.call<{ value: string }>('GET', 'kv/n/status')).value, 'cancelled');
});
