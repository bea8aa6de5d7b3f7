/** Locks and semaphores over HTTP: every operation, every refusal, the line of those who wait, and what a restart leaves. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type {
  KvResults,
  LockAcquireResult,
  LockGetResult,
  LockList,
  LockOperationBody,
  LockReleaseResult,
  LockRenewResult,
  LockResult,
  LockResults,
  TransactionDone,
  TransactionRolledBack,
} from '@lanemq/protocol';
import { type Answer, freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { endsAfter, untilParked } from '../support/long-polls.ts';
import { clock } from '../support/manual-clock.ts';
import '../support/documented-responses.ts';

class LockCalls {
  readonly broker: BrokerProcess;

  constructor(broker: BrokerProcess) {
    this.broker = broker;
  }

  ask<Body>(body: unknown, path = '/api/v1/locks'): Promise<Answer<Body>> {
    return this.broker.client.request<Body>('POST', path, { json: body });
  }

  async run(...operations: readonly Partial<LockOperationBody>[]): Promise<readonly LockResult[]> {
    const { status, body } = await this.ask<LockResults>(operations);
    assert.equal(status, 200, JSON.stringify(body));
    return body.results;
  }

  async acquire(name: string, more: Partial<LockOperationBody> = {}): Promise<LockAcquireResult> {
    return (await this.run({ op: 'acquire', name, ttlSeconds: 30, ...more }))[0] as LockAcquireResult;
  }

  /** Acquires a lock that must be free. */
  async take(name: string, more: Partial<LockOperationBody> = {}): Promise<LockAcquireResult & { acquired: true }> {
    const result = await this.acquire(name, more);
    assert.ok(result.acquired, JSON.stringify(result));
    return result;
  }

  async release(name: string, { slot, token }: { slot: number; token: number }): Promise<LockReleaseResult> {
    return (await this.run({ op: 'release', name, slot, token }))[0] as LockReleaseResult;
  }

  async get(name: string): Promise<LockGetResult> {
    return (await this.run({ op: 'get', name }))[0] as LockGetResult;
  }

  /** Resolves when so many acquires wait. */
  waiting(count: number): Promise<void> {
    return untilParked(this.broker, count);
  }
}

describe('locks', () => {
  let broker: BrokerProcess;
  let locks: LockCalls;
  before(async () => {
    broker = await BrokerProcess.pooled({ clock });
    locks = new LockCalls(broker);
  });
  after(() => broker.dispose());

  // B-LCK-1
  it('have one holder, whom everybody can see', async () => {
    const name = freshName('lock');
    const { index, op, slot, token, owner } = await locks.take(name, { owner: 'anna' });
    assert.deepEqual([index, op, slot, owner], [0, 'acquire', 0, 'anna']);
    const refused = await locks.acquire(name, { owner: 'ben' });
    const holders = [{ slot: 0, owner: 'anna' }];
    assert.deepEqual(refused, { index: 0, op: 'acquire', name, acquired: false, reason: 'held', holders });
    const { held, holders: seen } = await locks.get(name);
    assert.deepEqual([held, seen.length, seen[0].owner, seen[0].token], [true, 1, 'anna', token]);
    assert.equal(Date.parse(seen[0].expiresAt ?? '') - Date.parse(seen[0].renewedAt), 30_000);
    assert.deepEqual(await locks.get('free'), { index: 0, op: 'get', name: 'free', held: false, holders: [] });
  });

  // B-LCK-2
  it('are keys with a version', async () => {
    const name = freshName('lock');
    const { token, guard } = await locks.take(name, { owner: 'anna' });
    const key = `${name}#0`;
    assert.deepEqual(guard, { op: 'check', ns: 'queen-locks', key, expect: token, required: true });
    const { body } = await locks.ask<KvResults>([{ op: 'get', ns: 'queen-locks', key }], '/api/v1/kv');
    const [row] = body.results;
    assert.ok(row.op === 'get' && row.version === token);
    assert.equal((row.value as { owner: string }).owner, 'anna');
  });

  // B-LCK-3, B-LCK-5
  it('end after their time, and the transactions of the last holder with them', async () => {
    const name = freshName('lock');
    const commit = async (guard: unknown, transactionId: string) => {
      const items = [{ queue: name, payload: 1, transactionId }];
      const request = { operations: [{ type: 'push', items }], kv: [guard] };
      return (await locks.ask<TransactionDone | TransactionRolledBack>(request, '/api/v1/transaction')).body;
    };
    const first = await locks.take(name, { ttlSeconds: 1 });
    assert.equal((await commit(first.guard, 'a')).success, true);
    await clock.advance(1100);
    const second = await locks.take(name);
    assert.ok(second.token > first.token);
    const late = await commit(first.guard, 'b');
    assert.ok(!late.success && late.reason === 'kv_precondition' && late.kvReason === 'version', JSON.stringify(late));
    assert.equal((await commit(second.guard, 'c')).success, true);
    const messages = await broker.client.pop(name, { batch: 10 });
    assert.deepEqual(
      messages.map(({ transactionId }) => transactionId),
      ['a', 'c'],
    );
  });

  // B-LCK-4
  it('give tokens that never fall, whatever was released, deleted or expired in between', async () => {
    const name = freshName('lock');
    const first = await locks.take(name, { ttlSeconds: 1 });
    assert.deepEqual(await locks.release(name, first), { index: 0, op: 'release', name, released: true, slot: 0 });
    const again = await locks.release(name, first);
    assert.deepEqual([again.released, 'reason' in again && again.reason], [false, 'lost']);
    const second = await locks.take(name);
    await locks.ask([{ op: 'delete', ns: 'queen-locks', key: `${name}#0` }], '/api/v1/kv');
    const third = await locks.take(name);
    assert.ok(first.token < second.token && second.token < third.token);
  });

  it('are renewed with a new token; the same owner may do it with an old one', async () => {
    const name = freshName('lock');
    const { token } = await locks.take(name, { owner: 'anna' });
    const renew = async (more: Partial<LockOperationBody>) =>
      (await locks.run({ op: 'renew', name, ttlSeconds: 60, token, ...more }))[0] as LockRenewResult;
    const renewed = await renew({});
    assert.ok(renewed.renewed && renewed.token > token && renewed.guard.expect === renewed.token);
    const stale = await renew({});
    assert.deepEqual(stale, {
      ...{ index: 0, op: 'renew', name, renewed: false },
      ...{ reason: 'lost', slot: 0, holders: [{ slot: 0, owner: 'anna' }] },
    });
    assert.equal((await renew({ owner: 'ben' })).renewed, false);
    const carried = await renew({ owner: 'anna' });
    assert.ok(carried.renewed && carried.token > renewed.token);
    const [{ since, renewedAt }] = (await locks.get(name)).holders;
    assert.ok(since < renewedAt);
    const again = await locks.take(name, { owner: 'anna' });
    assert.ok(again.already === true && again.token === carried.token);
  });

  // B-LCK-7
  it('with several slots have so many holders', async () => {
    const name = freshName('semaphore');
    const results = await Promise.all(Array.from({ length: 12 }, () => locks.acquire(name, { limit: 3 })));
    const granted = results.flatMap((result) => (result.acquired ? [result] : []));
    assert.deepEqual(granted.map(({ slot }) => slot).sort(), [0, 1, 2]);
    assert.equal((await locks.get(name)).holders.length, 3);
    const waiting = locks.take(name, { limit: 3, waitMs: 20_000 });
    await locks.waiting(1);
    await locks.release(name, granted[1]);
    assert.equal((await waiting).slot, granted[1].slot);
  });

  it('go to those who wait in the order in which they came, and nobody overtakes them', async () => {
    const name = freshName('lock');
    let held = await locks.take(name);
    const served: string[] = [];
    const waits: Promise<unknown>[] = [];
    for (const [i, owner] of ['anna', 'ben', 'cora', 'dora'].entries()) {
      waits.push(
        locks.take(name, { owner, waitMs: 20_000 }).then((result) => {
          served.push(owner);
          held = result;
        }),
      );
      await locks.waiting(i + 1);
    }
    for (let left = 3; left >= 0; left--) {
      // Sent together, and decided one after the other: the second finds the lock held, or awaited.
      const [released, plain] = await Promise.all([locks.release(name, held), locks.acquire(name, { owner: 'eve' })]);
      assert.deepEqual([released.released, plain.acquired], [true, false]);
      await waits[3 - left];
    }
    assert.deepEqual(served, ['anna', 'ben', 'cora', 'dora']);
  });

  it('go to the first who waits as soon as their time is over', async () => {
    const name = freshName('lock');
    await locks.take(name, { ttlSeconds: 1 });
    assert.ok((await endsAfter(broker, 1000, locks.take(name, { waitMs: 20_000 }))).acquired);
  });

  it('go to the first who waits when somebody deletes their key', async () => {
    const name = freshName('lock');
    await locks.take(name);
    const waiting = locks.take(name, { waitMs: 20_000 });
    await locks.waiting(1);
    await locks.ask([{ op: 'delete', ns: 'queen-locks', key: `${name}#0` }], '/api/v1/kv');
    assert.ok((await waiting).acquired);
  });

  it('are not given to a client that has gone', async () => {
    const name = freshName('lock');
    const held = await locks.take(name);
    const gone = new AbortController();
    const body = JSON.stringify([{ op: 'acquire', name, ttlSeconds: 30, owner: 'gone', waitMs: 20_000 }]);
    const request = fetch(`${broker.url}/api/v1/locks`, { method: 'POST', body, signal: gone.signal });
    await locks.waiting(1);
    const waiting = locks.take(name, { owner: 'here', waitMs: 20_000 });
    await locks.waiting(2);
    gone.abort();
    await assert.rejects(request);
    await locks.waiting(1);
    await locks.release(name, held);
    assert.equal((await waiting).owner, 'here');
  });

  it('are refused when the wait is over; who asks again at once keeps the place', async () => {
    const name = freshName('lock');
    const held = await locks.take(name);
    assert.equal((await endsAfter(broker, 200, locks.acquire(name, { owner: 'first', waitMs: 200 }))).acquired, false);
    const second = locks.acquire(name, { owner: 'second', waitMs: 2000 });
    await locks.waiting(1);
    const first = locks.take(name, { owner: 'first', waitMs: 20_000 });
    await locks.waiting(2);
    await locks.release(name, held);
    assert.equal((await first).owner, 'first');
    assert.equal((await endsAfter(broker, 2000, second)).acquired, false);
  });

  it('have one place for each owner, whose last request counts', async () => {
    const name = freshName('lock');
    const held = await locks.take(name);
    const first = locks.acquire(name, { owner: 'anna', waitMs: 20_000 });
    await locks.waiting(1);
    const ben = locks.take(name, { owner: 'ben', waitMs: 20_000 });
    await locks.waiting(2);
    const second = locks.take(name, { owner: 'anna', waitMs: 20_000 });
    assert.equal((await first).acquired, false);
    await locks.release(name, held);
    await locks.release(name, await second);
    assert.equal((await ben).owner, 'ben');
  });

  it('are listed with their holders, by name and in pages', async () => {
    const [anna, ben] = [
      await locks.take('list-a', { owner: 'anna' }),
      await locks.take('list-b', { owner: 'ben', limit: 2 }),
    ];
    const second = await locks.take('list-b', { owner: 'carl', limit: 2 });
    const list = async (query: string): Promise<LockList> =>
      (await locks.broker.client.request<LockList>('GET', `/api/v1/resources/locks?${query}`)).body;
    const rows = ({ locks: held }: LockList) => held.map(({ name, slot, owner, token }) => [name, slot, owner, token]);
    const whole = await list('prefix=list-');
    assert.deepEqual(rows(whole), [
      ['list-a', 0, 'anna', anna.token],
      ['list-b', 0, 'ben', ben.token],
      ['list-b', 1, 'carl', second.token],
    ]);
    const { name, ...holder } = whole.locks[0];
    assert.deepEqual(holder, (await locks.get(name)).holders[0]);
    const first = await list('prefix=list-&limit=2');
    const next = await list(`prefix=list-&limit=2&after=${encodeURIComponent(first.nextAfter ?? '')}`);
    assert.deepEqual([...rows(first), ...rows(next)], rows(whole));
    assert.equal(next.nextAfter, null);
    await locks.release('list-a', anna);
    assert.deepEqual(rows(await list('prefix=list-a')), []);
  });

  it('refuse what they cannot do, and say why', async () => {
    const acquire = { op: 'acquire', name: 'a', ttlSeconds: 1 };
    const cases: readonly [reason: string, body: unknown][] = [
      ['locks_bad_body', { op: 'get' }],
      ['locks_bad_body', [7]],
      ['locks_bad_body', [{ op: 'get', name: 'a', ttl: 5 }]],
      ['locks_unknown_op', [{ op: 'steal', name: 'a' }]],
      ['locks_bad_name', [{ op: 'get' }]],
      ['locks_bad_name', [{ ...acquire, name: 'a#1' }]],
      ['locks_bad_name', [{ ...acquire, name: 'é'.repeat(129) }]],
      ['locks_ttl_required', [{ op: 'acquire', name: 'a' }]],
      ['locks_bad_ttl', [{ ...acquire, ttlSeconds: 0 }]],
      ['locks_bad_owner', [{ ...acquire, owner: '' }]],
      ['locks_token_required', [{ op: 'release', name: 'a' }]],
      ['locks_bad_token', [{ op: 'release', name: 'a', token: -1 }]],
      ['locks_bad_slot', [{ op: 'release', name: 'a', token: 1, slot: 1024 }]],
      ['locks_bad_limit', [{ ...acquire, limit: 1025 }]],
      ['locks_bad_wait', [{ ...acquire, waitMs: -1 }]],
      [
        'locks_bad_wait',
        [
          { ...acquire, waitMs: 1 },
          { op: 'get', name: 'b' },
        ],
      ],
      ['locks_too_many_ops', Array.from({ length: 65 }, (_, i) => ({ op: 'get', name: `a${i}` }))],
      ['locks_too_many_keys', Array.from({ length: 5 }, (_, i) => ({ op: 'get', name: `a${i}` }))],
      ['locks_duplicate_in_call', [acquire, { op: 'get', name: 'a' }]],
      ['locks_tenant_not_an_input', [{ ...acquire, tenant: 1 }]],
    ];
    for (const [reason, body] of cases) {
      const refused = await locks.ask<{ error: string; reason: string; detail: string }>(body);
      const { error, reason: said, detail } = refused.body;
      assert.deepEqual([refused.status, error, said], [400, 'locks_bad_request', reason], detail);
      assert.ok(detail.length > 10);
    }
    assert.equal((await locks.get('a')).held, false);
  });

  it('are held over kills, and those who wait are told when the broker stops', async () => {
    const own = await BrokerProcess.pooled({ clock });
    const calls = new LockCalls(own);
    try {
      const held = await calls.take('a', { owner: 'anna' });
      await own.kill();
      await own.launch();
      assert.equal((await calls.get('a')).holders[0].token, held.token);
      const waiting = calls.acquire('a', { owner: 'ben', waitMs: 60_000 });
      await calls.waiting(1);
      await own.stop();
      assert.equal((await waiting).acquired, false);
      await own.launch();
      assert.ok((await calls.release('a', held)).released);
      assert.ok((await calls.take('a')).token > held.token);
    } finally {
      await own.dispose();
    }
  });
});
