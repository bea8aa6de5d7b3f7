/** A value arrives equal, or its call fails. The values are an instance of every class that the runtime has. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { App, JobFailed, Retry, RetryLater } from 'lanemq/tasks';
import { startTestBroker } from 'lanemq/tasks/testing';

const app = new App({ logger: null });
const queue = app.queue('values');
const seen = new Map<string, unknown>();
const values = new Map<string, () => unknown>();
const make = (name: string) => values.get(name)();
const see = (place: string, value: unknown) => void seen.set(place, value);

const ways = {
  argument: queue.task({ name: 'argument', retries: 0 }, ({ name, value }) => see(`argument ${name}`, value)),
  step: queue.task({ name: 'step', retries: 0 }, async ({ name }, job) => {
    see(`step ${name}`, (await job.step('make', () => ({ value: make(name) }))).value);
  }),
  result: queue.task({ name: 'result', retries: 0 }, ({ name }) => ({ value: make(name) })),
};
const broker = await startTestBroker(app);
after(() => broker.stop());

/** They open a port or a connection, read the clock, or print a warning. */
const active = /^(Broadcast|Message|WebSocket|EventSource|Worker|Storage|Navigator|Quota|Performance|Buffer)/;
const argumentLists = [
  [[['a', 1]]],
  [[1, 2]],
  ['http://127.0.0.1/'],
  [{ hours: 1 }],
  [2027, 1, 2],
  [1n],
  [() => {}],
  [],
];
for (const [prefix, owner] of Object.entries({ '': globalThis, 'Temporal.': Temporal, 'Intl.': Intl })) {
  for (const name of Object.getOwnPropertyNames(owner).filter((each) => /^[A-Z]/.test(each) && !active.test(each))) {
    const build = (list: unknown[]) => () => new owner[name](...list);
    const builder = argumentLists.map(build).find((each) => {
      try {
        return each();
      } catch {
        return false;
      }
    });
    if (builder) values.set(prefix + name, builder);
  }
}
const others = {
  nan: Number.NaN,
  infinity: -Infinity,
  small: 1n,
  large: 2n ** 64n,
  symbol: Symbol('s'),
  hole: Array(1),
};
for (const [name, value] of Object.entries(others)) values.set(name, () => value);

/** A value with `toJSON` says itself what it is in JSON. Of an error, a step keeps the name and the message. */
function isEqual(arrived: unknown, sent: unknown): boolean {
  if (sent instanceof Error) return arrived instanceof Error && `${arrived}` === `${sent}`;
  if (typeof Object(sent).toJSON === 'function' && isDeepStrictEqual(arrived, Object(sent).toJSON())) return true;
  return isDeepStrictEqual(arrived, Array.isArray(sent) ? [...sent] : sent);
}

/** An instance of a class arrives as its own fields, and reading what its class has computed throws. */
function isOwnFields(arrived: unknown, sent: unknown): boolean {
  return Object.prototype.toString.call(sent) === '[object Object]' && isDeepStrictEqual(arrived, { ...Object(sent) });
}

test('an instance of every built-in class arrives equal or is refused, as an argument, a step and a result', async () => {
  assert.ok(['Map', 'Date', 'URL', 'RegExp', 'Temporal.Duration', 'Int16Array'].every((name) => values.has(name)));
  const results = new Map();
  for (const name of values.keys()) {
    await ways.argument.enqueue({ name, value: make(name) }).catch((error) => assert.equal(error.code, 'bad_payload'));
    await ways.step.enqueue({ name });
    results.set(name, await ways.result.enqueue({ name }));
  }
  await broker.drain();
  for (const [name, ref] of results) {
    await ref
      .result()
      .then((result) => see(`result ${name}`, result.value))
      .catch((error) => assert.ok(error instanceof JobFailed || /was not stored/.test(error.message), error));
  }
  assert.ok(['argument Object', 'step Map', 'result Set'].every((place) => seen.has(place)));
  const changed = [...seen].filter(([place, arrived]) => {
    const sent = make(place.split(' ')[1]);
    return !isEqual(arrived, sent) && !isOwnFields(arrived, sent);
  });
  assert.deepEqual(changed, []);
});

test('raw JSON arrives as the value that it spells, unless a double would round it', async () => {
  const spelt = { '19.99': 19.99, '1.50e3': 1500, '9007199254740993': 9007199254740993n, '"a"': 'a', null: null };
  for (const name of Object.keys(spelt)) {
    await ways.argument.enqueue({ name, value: [JSON.rawJSON(name)] });
  }
  await broker.drain();
  for (const [name, value] of Object.entries(spelt)) assert.deepEqual(seen.get(`argument ${name}`), [value]);
  for (const text of ['0.10000000000000000001', '1e999', '1e-999'])
    await assert.rejects(ways.argument.enqueue({ name: '', value: JSON.rawJSON(text) }), /Pass it as a string/);
});

test('a delay can be an ISO string or a value of Temporal', async () => {
  const inAnHour = Temporal.Now.instant().add({ hours: 1 });
  const zoned = inAnHour.toZonedDateTimeISO('Asia/Tokyo');
  const date = new Date(inAnHour.epochMilliseconds);
  for (const delay of [
    'PT1H',
    Temporal.Duration.from({ minutes: 60 }),
    inAnHour,
    zoned,
    `${zoned}`,
    date.toISOString(),
  ]) {
    const { nextDeliveryAt } = await (await ways.step.enqueue({ name: 'nan' }, { delay })).status();
    assert.equal(Math.round((new Date(nextDeliveryAt).getTime() - date.getTime()) / 1_800_000) || 0, 0, `${delay}`);
  }
  const past = await ways.step.enqueue({ name: 'nan' }, { delay: Temporal.Duration.from('-PT1H') });
  assert.equal((await past.status()).phase, 'queued');
  for (const delay of ['2027-03-04T09:00', 'P1M', 'P', Temporal.Now.plainDateTimeISO(), new Date(Number.NaN), '120'])
    await assert.rejects(ways.step.enqueue({ name: 'nan' }, { delay }), /delay must be/, `${delay}`);
});

test('RetryLater and Retry take a date, and both forms of Retry-After', () => {
  const date = new Date(Date.now() + 3_600_000);
  for (const Class of [RetryLater, Retry]) {
    for (const delay of [date, date.toUTCString(), date.toISOString(), '3600', 'PT1H', Temporal.Duration.from('PT1H')])
      assert.equal(Math.round(new Class(delay).delayMs / 1_800_000), 2, `${delay}`);
    assert.equal(new Class(new Date(Date.now() - 5000)).delayMs, 0);
    assert.throws(() => new Class(String(Math.round(Date.now() / 1000))), /timestamp/);
    assert.throws(() => new Class('soon'), /a number of milliseconds/);
  }
});

test('a number is the same key as its digits', async () => {
  const ids = [];
  for (const key of [42, '42', 42n, 43]) ids.push((await ways.step.enqueue({ name: 'nan' }, { key })).id);
  assert.deepEqual([new Set(ids.slice(0, 3)).size, new Set(ids).size], [1, 2]);
});
