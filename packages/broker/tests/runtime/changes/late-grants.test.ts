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

it('a call with a write that lasts keeps its response, because a retry would repeat that write', async () => {
  const broker = await new HttpMachine().start();
  broker.disks[0].stallMs = 2000;
  const counter = { op: 'incr', ns: 'n', key: 'count', delta: 1, forever: true };
  await broker.call('POST', 'kv', [{ op: 'putIfAbsent', ...key, ttlSeconds: 1 }, counter]);
});
