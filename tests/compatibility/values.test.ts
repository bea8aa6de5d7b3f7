/** A generated value that a release accepts arrives unchanged when this build writes it, reads it, or both. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { inspect } from 'node:util';
import type { StandardSchema } from '@lanemq/client';
import fc from 'fast-check';
import { App, type Job, typed } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';
import * as v from 'valibot';
import { BrokerProcess, sized } from '../e2e/broker-process.ts';
import { until } from '../e2e/clock.ts';
import { buildRelease, release07 } from '../install/release-build.ts';
import { releases } from './release-tests.ts';

const current = { App, Worker };
type Sdk = typeof current;

async function sdkOf(release: string): Promise<Sdk> {
  const bundle = release === release07 ? 'packages/broker/dist/bundle/tasks' : 'packages/tasks/dist/bundle';
  const root = await buildRelease(release);
  const load = (name: string) => import(pathToFileURL(join(root, bundle, name)).href);
  return { ...(await load('mod.js')), ...(await load('worker.js')) };
}

const broker = await BrokerProcess.start();
after(() => broker.dispose());

class Row {
  readonly field: unknown;
  constructor(field: unknown) {
    this.field = field;
  }
}

class RowWithGetter extends Row {
  get derived(): unknown {
    return this.field;
  }
}

const keys = fc.oneof(fc.string(), fc.constantFrom('__proto__', 'constructor', 'toJSON', 'js', 'value', 'type', '0'));
const { anyValue } = fc.letrec((tie) => ({
  anyValue: fc.oneof(
    { maxDepth: 3 },
    fc.oneof(
      fc.constantFrom(null, undefined, true, -0, 2 ** 53, 'x'.repeat(99), new URL('https://example.com/')),
      fc.double(),
      fc.string({ unit: 'binary' }),
      fc.date(),
      fc.uint8Array().map((bytes) => Buffer.from(bytes)),
    ),
    fc.array(tie('anyValue'), { maxLength: 3 }),
    // Release 0.7 kept every undefined property of a step's value, except one named `__proto__`. A toJSON can make it undefined too.
    fc
      .dictionary(keys, tie('anyValue'), { maxKeys: 3 })
      .filter((each) => !Object.entries(each).some(([key, part]) => key === '__proto__' && !JSON.stringify(part))),
    tie('anyValue').map((part) => [part, part]),
    tie('anyValue').map((part) => new Row(part)),
    tie('anyValue').map((part) => new RowWithGetter(part)),
    // Release 0.7 garbled a Date, URL or Buffer that toJSON returned: see upgrade.md.
    tie('anyValue')
      .filter((part) => !Object(part).toJSON)
      .map((part) => ({ toJSON: () => part })),
  ),
}));

const places = ['argument', 'event', 'step', 'replay', 'result'] as const;
type Copies = Partial<Record<(typeof places)[number], unknown>>;

/** A `Buffer` is now restored, and still has the `type` and `data` that arrived in 0.7. */
function withPlainBuffers(value: unknown): unknown {
  if (Buffer.isBuffer(value)) return { type: Object(value).type, data: Object(value).data };
  if (Array.isArray(value)) return value.map(withPlainBuffers);
  if (!value || Object.getPrototypeOf(value) !== Object.prototype) return value;
  return Object.fromEntries(Object.entries(value).map(([key, part]) => [key, withPlainBuffers(part)]));
}

function skipRefused(error: { code?: string; name: string }): void {
  if (error.code !== 'bad_payload' && error.name !== 'JobFailed') throw error;
}

/** What arrives of each value in each place. A place that refuses the value is left out. */
async function copiesOf(
  values: unknown[],
  schema: StandardSchema | undefined,
  writer: Sdk,
  reader: Sdk,
): Promise<Copies[]> {
  const copies = values.map((): Copies => ({}));
  const name = randomUUID();
  const [from, to] = [writer, reader].map((sdk) => {
    const app = new sdk.App({ url: broker.url, logger: null });
    const queue = app.queue(name);
    const input = typed<{ n: number }>();
    return {
      app,
      argument: queue.task({ name: 'argument', input: schema, retries: 0 }, ({ n, value }) => {
        copies[n].argument = value;
      }),
      event: queue.task({ name: 'event', input, retries: 0 }, async ({ n }, job: Job) => {
        copies[n].event = await job.waitFor('value', { schema, timeout: '1h' });
      }),
      step: queue.task({ name: 'step', input, retries: 0 }, async ({ n }, job: Job) => {
        const copy = await job.step('value', () => values[n], { schema });
        if (!('step' in copies[n])) copies[n].step = copy;
        await job.waitFor('resume', { timeout: '1h' });
        copies[n].replay = copy;
      }),
      result: queue.task({ name: 'result', input, output: schema, retries: 0 }, ({ n }) => values[n]),
    };
  });
  const forEachValue = async <T>(worker: Worker, work: (n: number) => Promise<T>): Promise<T[]> => {
    await worker.start();
    try {
      return await Promise.all(values.map((_, n) => work(n)));
    } finally {
      await worker.stop();
    }
  };
  try {
    const suspended = await forEachValue(new writer.Worker(from.app), async (n) => {
      const step = await from.step.enqueue({ n });
      const { id } = await from.result.enqueue({ n });
      await to.result
        .job(id)
        .result()
        .then((result) => Object.assign(copies[n], { result }), skipRefused);
      await until(async () => 'step' in copies[n] || (await step.status()).state === 'dead', 'the step has run');
      return step;
    });
    await forEachValue(new reader.Worker(to.app), async (n) => {
      if ('step' in copies[n]) await suspended[n].send('resume').then(() => suspended[n].result());
      await from.argument.enqueue({ n, value: values[n] }).then((ref) => ref.result(), skipRefused);
      const event = await from.event.enqueue({ n });
      await event.send('value', values[n]).then(
        () => event.result(),
        // If toJSON returns undefined, release 0.7 refuses the event with an error of JSON.parse.
        (error) => (writer !== current && error instanceof SyntaxError) || skipRefused(error),
      );
    });
    return copies;
  } finally {
    await Promise.all([from.app.close(), to.app.close()]);
  }
}

const printed = (value: unknown): string => inspect(value, { depth: null, sorted: true });

const schemas = Object.entries({ 'no schema': undefined, 'typed()': typed(), 'a validator': v.any() });

for (const [release, name, schema] of releases.flatMap((each) => schemas.map((row) => [each, ...row] as const))) {
  test(`values with ${name} convert as in ${release}`, async () => {
    const released = await sdkOf(release);
    const comparable = release === release07 ? withPlainBuffers : (value: unknown) => value;
    const values = [{ toJSON: () => undefined }, ...fc.sample(anyValue, sized(50, 300))];
    const expected = await copiesOf(values, schema, released, released);
    for (const place of places)
      assert.ok(
        expected.some((copies) => place in copies),
        `no ${place} was accepted`,
      );
    const pairs = {
      'new to new': [current, current],
      'old to new': [released, current],
      'new to old': [current, released],
    };
    for (const [direction, [writer, reader]] of Object.entries(pairs)) {
      const actual = await copiesOf(values, schema, writer, reader);
      for (const [n, value] of values.entries()) {
        for (const place of places.filter((place) => place in expected[n])) {
          const [old, now] = [expected[n][place], comparable(actual[n][place])];
          // Node 20 takes two invalid dates for different.
          if (printed(old).includes('Invalid Date')) assert.equal(printed(now), printed(old));
          else assert.deepEqual(now, old, inspect({ direction, place, value, old, now }, { depth: null }));
        }
      }
    }
  });
}
