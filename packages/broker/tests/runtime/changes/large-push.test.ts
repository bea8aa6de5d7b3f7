/** A push that is decided in parts and cannot continue after the first part. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { createHasher, scanPushBody } from '../../../src/codec/mod.ts';
import { type PushItems, type PushOutcome, pushHash, type Refusal } from '../../../src/core/mod.ts';
import { defaultCaller, largePushItems } from '../../../src/engine/mod.ts';
import { LargePush } from '../../../src/runtime/changes/large-push.ts';
import { TurnBudget } from '../../../src/runtime/loop/turn-budget.ts';

const overloaded: Refusal = { ok: false, code: 'overloaded', message: 'no memory', retryAfterSeconds: 1 };

/** The outcome of a push whose items are all new. */
function stored({ count, hashes }: PushItems): PushOutcome {
  assert.equal(hashes.length, count * pushHash.stride);
  const columns = { offsets: new Float64Array(count), pids: new Float64Array(count), stamps: new Float64Array(count) };
  return {
    ok: true,
    count,
    statuses: new Uint8Array(count),
    indexes: new Uint32Array(count),
    messageIds: null,
    dues: null,
    ...columns,
  };
}

it('a large push that gets no memory for its second part is refused, and says that a part of it is stored', async () => {
  const items = Array.from({ length: largePushItems * 2 }, (_, n) => ({ queue: 'q', partition: `p${n}`, payload: n }));
  const scanned = scanPushBody(Buffer.from(JSON.stringify({ items })));
  assert.ok(scanned.ok);
  const turns = { number: 0 };
  let parts = 0;
  const host = {
    hasher: await createHasher(1, 2),
    turnBudget: new TurnBudget(turns, { elapsedUs: () => 0 }),
    refuseWhole: () => null,
    decidePart: (part: PushItems) => {
      parts++;
      return stored(part);
    },
  };
  const answers: (Refusal | null)[] = [];
  const push = new LargePush(host, scanned.items, {
    caller: defaultCaller,
    encode: () => assert.fail('it is not done'),
    send: (failure) => answers.push(failure),
  });
  for (; parts === 0; turns.number++) assert.equal(push.decide(), 'later');
  push.facts.refusal = overloaded;
  assert.equal(push.decide(), 'done');
  push.release(null);
  assert.equal(parts, 1);
  assert.equal(answers[0]?.code, 'overloaded');
  assert.match(
    answers[0]?.message ?? '',
    /are stored; when the push is repeated, those with a transactionId return duplicate/,
  );
});

it('may have more items for partitions of one name in several queues than for one partition', async () => {
  const items = Array.from({ length: 120_000 }, (_, i) => ({ queue: `q${i % 2}`, partition: 'p', payload: 1 }));
  const scanned = scanPushBody(Buffer.from(JSON.stringify({ items })));
  assert.ok(scanned.ok);
  const turns = { number: 0 };
  const host = {
    hasher: await createHasher(1, 2),
    turnBudget: new TurnBudget(turns, { elapsedUs: () => 0 }),
    refuseWhole: () => null,
    decidePart: stored,
  };
  let count = 0;
  const push = new LargePush(host, scanned.items, {
    caller: defaultCaller,
    encode: (outcome) => {
      count = outcome.count;
    },
    send: (failure) => assert.equal(failure, null),
  });
  for (; push.decide() !== 'done'; turns.number++) assert.ok(turns.number < 10_000);
  push.release(null);
  assert.equal(count, items.length);
});
