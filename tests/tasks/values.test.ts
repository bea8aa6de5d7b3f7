/** What JSON lacks is restored, or reading it throws. `tests/runtimes` has the values of real libraries. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { after, before, test } from 'node:test';
import { App, type Job, typed } from 'lanemq/tasks';
import { startTestBroker, type TestBroker } from 'lanemq/tasks/testing';
import * as v from 'valibot';

const app = new App({ logger: null });
const queue = app.queue('values');
let broker: TestBroker;
before(async () => {
  broker = await startTestBroker(app);
});
after(() => broker.stop());

/** The value of a step in the first run and in a replay, and the value as a result. */
async function copiesOf<T>(value: T, schema?: never): Promise<T[]> {
  const seen: unknown[] = [];
  const task = queue.task({ name: randomUUID(), retries: 0, output: schema }, async (_, job: Job) => {
    seen.push(await job.step('a', () => value, { schema }));
    await job.sleep('nap', '1h');
    return value;
  });
  const ref = await task.enqueue();
  assert.deepEqual((await broker.drain({ skipSleeps: true })).errors, []);
  return [...seen, await ref.result()] as T[];
}

test('values that JSON lacks are restored, however they are nested', async () => {
  const leaves = [
    2n ** 70n,
    Number.NaN,
    -Infinity,
    [undefined],
    Buffer.from([255]),
    new Uint8Array([251]),
    new ArrayBuffer(1),
    new Float32Array([0.1]),
    new Date(5),
    'x'.repeat(99),
  ];
  const wrappers = [
    (part) => [part, part],
    (part) => ({ ['__proto__']: part }),
    (part) => new Set([part]),
    (part) => new Map([[1n, part]]),
  ];
  const value = { all: wrappers.flatMap((outer) => wrappers.map((inner) => outer(inner(leaves)))), self: {} };
  value.self = value;
  for (const copy of await copiesOf(value, typed())) {
    assert.deepEqual(copy.all, value.all);
    assert.equal(copy.self, copy);
  }
});

test('a getter gives its value or throws, and private fields stay inside the job', async () => {
  class Amount {
    readonly #pin = 'secret';
    cents = 250;
    get pin() {
      return this.#pin;
    }
    get euros() {
      return this.cents / 100;
    }
    get copy() {
      return new Amount();
    }
    get later() {
      return Promise.reject(new Error('unread'));
    }
  }
  const copies = await copiesOf(new Amount());
  for (const copy of copies) {
    assert.deepEqual([copy, copy.euros, copy.copy.cents], [{ cents: 250 }, 2.5, 250]);
    assert.throws(() => copy.copy.euros, /euros was not stored/);
    assert.throws(() => copy.later, /later was not stored/);
  }
  assert.equal(copies[1].pin, 'secret');
  assert.throws(() => copies[2].pin, /pin was not stored/);
  const [, step, result] = await copiesOf(Array.from({ length: 1000 }, () => new Amount()));
  assert.deepEqual([step[999].euros, result[999].cents], [2.5, 250]);
  assert.throws(() => result[999].euros, /euros was not stored/);
});

test('a schema may describe the plain JSON', async () => {
  const schema = v.strictObject({ type: v.literal('Buffer'), data: v.array(v.number()) });
  assert.deepEqual(await copiesOf(Buffer.from([1]), schema), Array(3).fill({ type: 'Buffer', data: [1] }));
});

test('a step does not run again once its schema accepts the value that it had rejected', async () => {
  let calls = 0;
  const task = queue.task({ name: 'rejected', retries: 1 }, (_, job) =>
    job.step('a', () => ++calls, { schema: calls === 0 ? v.string() : v.number() }).catch(() => assert.fail('retry')),
  );
  const ref = await task.enqueue();
  assert.equal((await broker.drain()).retried, 1);
  assert.deepEqual([await ref.result(), calls], [1, 1]);
});

test('errors quote no value, and the hints of a producer reach no prototype', async () => {
  const task = queue.task({ name: 'strict', input: v.object({ n: v.number() }), output: v.number() }, () => 'secret');
  const js = [[['__proto__', 'polluted'], 'getter', 1], [['constructor', 'prototype', 'polluted'], 'getter', 1], 7];
  await app.client.queue('values').push({ task: 'strict', args: { n: 'secret' }, js });
  const ref = await task.enqueue({ n: 1 });
  const { errors } = await broker.drain();
  assert.match(errors[0], /invalid arguments: n: rejected by the task's schema$/m);
  assert.equal((await ref.status()).resultError, 'invalid result: it has another type');
  assert.ok(!('polluted' in {}));
});
