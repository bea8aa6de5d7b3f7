/**
 * A request that changes state is refused for any input that its route does not declare. The cases come from the route
 * table and the OpenAPI document, so they cover a new route, parameter or nested object without a change here.
 */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { queueOptionTable } from '@lanemq/protocol';
import { brokerModule } from '../support/broker-module.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { bodySchemaOf, changingRoutes, keyOf, resolved } from '../support/declared-api.ts';
import { ManualClock } from '../support/manual-clock.ts';

const { TenantClient } = await brokerModule('../tests/http/access/tenant-data.js');
const { exampleOf } = await brokerModule('../tests/http/access/tenant-requests.js');

let broker: BrokerProcess;
let client: InstanceType<typeof TenantClient>;
let ids: object;
before(async () => {
  broker = await BrokerProcess.pooled({ clock: new ManualClock() });
  client = new TenantClient(broker.client.port, 1, 'default-tenant');
  ids = await client.fill();
});
after(() => broker.dispose());

interface Request {
  readonly path: string;
  readonly body?: unknown;
  readonly headers?: Record<string, string>;
}

async function send(method: string, { path, body, headers = {} }: Request): Promise<{ status: number; text: string }> {
  if (method !== 'GET' || body == null) {
    const url = `http://127.0.0.1:${broker.client.port}${path}`;
    const json = body == null ? null : JSON.stringify(body);
    const response = await fetch(url, {
      method,
      body: json,
      headers: { 'content-type': 'application/json', 'lanemq-client': 'test', ...headers },
    });
    return { status: response.status, text: await response.text() };
  }
  const response = await client.call(method, path, body);
  return { status: response.status, text: response.body };
}

const api = async (method: string, path: string, body?: unknown) => client.json(method, `/api/v1/${path}`, body);

async function assertRefused(method: string, path: string, body: unknown, error: RegExp): Promise<void> {
  const { status, text } = await send(method, { path: `/api/v1/${path}`, body });
  assert.equal(status, 400, `${path} ${JSON.stringify(body)}: ${text}`);
  assert.match(text, error);
}

/** Sends each case, and lists those that were not refused with an error that has the name. */
async function accepted(casesOf: (route, example: Request) => Iterable<[name: string, Request]>): Promise<string[]> {
  const findings: string[] = [];
  for (const route of changingRoutes) {
    for (const [name, request] of casesOf(route, exampleOf(route, ids))) {
      const { status, text } = await send(route.method, request);
      // Each transaction of a batch has a status of its own.
      const isRefused = status === 400 || (route.path.endsWith('/transaction/batch') && text.includes('"status":400'));
      if (!isRefused || !text.includes(name))
        findings.push(
          `${route.method} ${request.path} ${JSON.stringify(request.body)}: ${status} ${text.slice(0, 200)}`,
        );
    }
  }
  return findings;
}

function withParameter({ path, body }: Request, name: string, value: string): Request {
  const url = new URL(path, 'http://broker');
  url.searchParams.set(name, value);
  return { path: url.pathname + url.search, body };
}

/** Valid values for fields that their type alone does not describe, or that are optional and yet needed. */
const samples = { ns: 'settings', field: 'data.n' };

/** A value with the required fields of a schema. */
function sampleOf(schema): unknown {
  const { enum: words, anyOf, type, properties = {}, required = [], items } = resolved(schema);
  if (words ?? anyOf) return words?.[0] ?? sampleOf(anyOf[0]);
  const [kind] = [type].flat();
  if (kind === 'array') return [sampleOf(items)];
  if (kind === 'object')
    return Object.fromEntries(required.map((name) => [name, samples[name] ?? sampleOf(properties[name])]));
  return kind === 'string' ? 'orders' : kind === 'boolean' ? false : 1;
}

/** For each object that the schema allows, at any depth: the value with `change` applied to that object. */
function* variantsOf(schema, value, change: (object: object, properties: object) => object[]): Generator<unknown> {
  const { anyOf, properties, items, additionalProperties } = resolved(schema);
  for (const each of anyOf ?? []) yield* variantsOf(each, fits(each, value) ? value : undefined, change);
  if (items) for (const item of variantsOf(items, value?.[0], change)) yield [item];
  if (properties === undefined || additionalProperties) return;
  const object = value ?? sampleOf(schema);
  yield* change(object, properties);
  for (const [name, part] of Object.entries(properties))
    for (const variant of variantsOf(part, object[name], change)) yield { ...object, [name]: variant };
}

function fits(schema, value): boolean {
  const { properties, items } = resolved(schema);
  if (typeof value !== 'object' || Array.isArray(value) !== (items !== undefined)) return false;
  if (properties === undefined) return true;
  return Object.entries(value).every(
    ([name, each]) => properties[name] && properties[name].enum?.includes(each) !== false,
  );
}

describe('every route that changes state', () => {
  const state = async () => (await client.possessions()).filter((text: string) => !text.startsWith('{"entries"'));
  let possessions: string[];
  before(async () => {
    assert.ok(changingRoutes.length > 80);
    possessions = await state();
  });

  it('refuses a query parameter that it does not declare', async () => {
    const names = ['customer', 'dry', 'dryRun', 'group', 'partition', 'constructor', 'a b'];
    const findings = await accepted((route, example) =>
      names.filter((name) => !route.query.includes(name)).map((name) => [name, withParameter(example, name, 'true')]),
    );
    assert.deepEqual(findings, []);
  });

  it('refuses an empty value of a parameter, except the names in a pop', async () => {
    const findings = await accepted((route, example) =>
      route.query
        .filter((name) => route.method !== 'GET' || !/^(consumerGroup|group|consumer|namespace|task)$/.test(name))
        .map((name) => [name, withParameter(example, name, '')]),
    );
    assert.deepEqual(findings, []);
  });

  it('refuses a value that is not of the declared type', async () => {
    const findings = await accepted((route, example) =>
      route.typed.map((name) => [name, withParameter(example, name, 'maybe')]),
    );
    assert.deepEqual(findings, []);
  });

  it('refuses a conditional header', async () => {
    const findings = await accepted((_, example) =>
      ['If-Match', 'if-none-match', 'If-Unmodified-Since'].map((name) => [
        name,
        { ...example, headers: { [name]: '"1"' } },
      ]),
    );
    assert.deepEqual(findings, []);
  });

  it('refuses an undeclared field in each object of its body', async () => {
    const findings = await accepted((route, example) => {
      const schema = bodySchemaOf(route) ?? { type: 'object', properties: {} };
      const bodies = variantsOf(schema, example.body ?? undefined, (object) => [{ customer: false, ...object }]);
      return bodies.map((body) => ['customer', { ...example, body }]);
    });
    assert.deepEqual(findings, []);
  });

  it('refuses an empty string in a field that selects what an operator changes', async () => {
    // These describe, and select nothing.
    const labels = /^(namespace|task|comment|reason|by|sink_queue|consumer_group|joined_queue|storage)$/;
    const findings = await accepted((route, example) =>
      route.fields
        .filter((name) => route.audit !== 'traffic' && !labels.test(name) && !(name in queueOptionTable))
        .map((name) => ['', { ...example, body: { ...(example.body as object), [name]: '' } }]),
    );
    assert.deepEqual(findings, []);
  });

  it('refuses each queue option beside `options`, or with a value of another type', async () => {
    for (const [name, { default: value }] of Object.entries(queueOptionTable)) {
      await assertRefused('POST', 'configure', { queue: 'orders', options: { [name]: {} } }, new RegExp(name));
      const beside = { queue: 'orders', options: {}, [name]: value ?? 1 };
      await assertRefused('POST', 'configure', beside, new RegExp(name));
    }
  });

  it('has changed nothing', async () => {
    assert.deepEqual(await state(), possessions);
  });
});

async function popOne(queue: string, query = '') {
  await api('POST', 'push', { items: [{ queue, partition: 'p', payload: 1, headers: { a: 'b' } }] });
  const [message] = (await api('GET', `pop/queue/${queue}?subscriptionMode=all${query}`)).messages;
  const { transactionId, partitionId, leaseId } = message;
  const path = `resources/queues/${queue}/partitions/p/messages/${transactionId}/status`;
  const state = async (group = '') => (await api('GET', path + (group && `?group=${group}`))).state;
  return { message, ack: { transactionId, partitionId, leaseId }, state };
}

describe('a declared field in the wrong place', () => {
  it('is refused in an ack, which then completes nothing', async () => {
    const { ack, state } = await popOne('misplaced');
    await assertRefused('POST', 'ack/batch', { status: 'failed', acknowledgments: [ack] }, /status is beside/);
    await assertRefused('POST', 'ack', { ...ack, delayMs: 1000 }, /delayMs.* needs the status/);
    await assertRefused('POST', 'ack', { ...ack, status: 'failed', result: 1 }, /result.* needs the status/);
    await assertRefused('POST', 'ack', { ...ack, status: false }, /status/);
    await assertRefused('POST', 'ack', { ...ack, status: 'retry', suspend: 'true' }, /suspend/);
    const acknowledgments = [{ ...ack, consumerGroup: 'a' }];
    await assertRefused('POST', 'ack/batch', { consumerGroup: 'b', acknowledgments }, /several consumer groups/);
    assert.equal(await state(), 'leased');
  });

  it('is refused in an operation', async () => {
    const key = { ns: 'settings', key: 'k' };
    const items = [{ queue: 'q', payload: 1 }];
    for (const [path, body, name] of [
      ['kv', [{ op: 'delete', ...key, value: 1 }], /no field value/],
      ['kv', [{ op: 'put', ...key, value: 1, forever: true, max: 5 }], /no field max/],
      ['locks', [{ op: 'acquire', name: 'n', ttlSeconds: 1, slot: 1 }], /no field slot/],
      ['timers', [{ op: 'cancel', queue: 'q', timerKey: 'k', delayMs: 1 }], /no field delayMs/],
      ['timers', [{ op: 'cancel', queue: 'q', timerKey: 'k', partition: 42 }], /partition/],
      ['transaction', { operations: [{ type: 'push', partition: 'p', items }] }, /partition is beside/],
      ['../../streams/v1/cycle', { query_id: 'q', partition_id: '1', ack: { leaseId: 'l', status: [] } }, /status/],
      ['push', { items: [{ ...items[0], expectedVersion: 1 }] }, /expectedVersion/],
    ] as const)
      await assertRefused('POST', path, body, name);
  });
});

it('an option that is clear by itself needs no second one', async () => {
  const configure = async (queue: string, options: object) => {
    const request = { path: '/api/v1/configure', body: { queue, options }, headers: { prefer: 'handling=strict' } };
    const { text } = await send('POST', request);
    return JSON.parse(text).options ?? text;
  };
  for (const name of ['retentionSeconds', 'completedRetentionSeconds'])
    assert.equal((await configure(name, { [name]: 60 })).retentionEnabled, true);
  for (const name of ['deadLetterQueue', 'dlqAfterMaxRetries']) {
    const { deadLetterQueue, dlqAfterMaxRetries } = await configure(name, { [name]: false });
    assert.deepEqual([deadLetterQueue, dlqAfterMaxRetries], [false, false]);
  }
  assert.equal(
    (await configure('suspended', { retentionSeconds: 60, retentionEnabled: false })).retentionEnabled,
    false,
  );
  assert.match(await configure('suspended', { completedRetentionSeconds: 9 }), /set retentionEnabled to true/);
});

it('a cron step that is longer than its field is refused, unless the timer is stored', async () => {
  const timer = (cron: string) => [{ op: 'schedule', queue: 'cron', timerKey: 'k', payload: 'MQ==', cron }];
  for (const cron of ['*/90 * * * *', '0 */36 * * *', '0 0 */45 * *', '0 0 * * */14', '*/120 * * * * *'])
    await assertRefused('POST', 'timers', timer(cron), /longer than its field/);
  // The stored form of the second one, as a worker declares it again at each start.
  await api('POST', 'timers', timer('*/60 * * * *'));
  await api('POST', 'timers', timer('*/90 * * * *'));
});

describe('as in Queen MQ', () => {
  it('only its words for success complete a message', async () => {
    for (const route of ['ack', 'transaction']) {
      for (const status of ['completed', 'Success', 'acked', 'ok', '', 'release', 'done', 'failed']) {
        const { ack, state } = await popOne(`${route}-${status}`);
        await api(
          'POST',
          route,
          route === 'ack' ? { ...ack, status } : { operations: [{ type: 'ack', ...ack, status }] },
        );
        assert.equal(await state(), /release|done|failed/.test(status) ? 'retrying' : 'completed', status);
      }
    }
  });

  it('subscriptionFrom may have a space, and an invalid start creates no group', async () => {
    await api('POST', 'push', { items: [{ queue: 'started', payload: 1 }] });
    for (const start of ['From=1h', 'From=yesterday', 'From=1700000000000', 'Mode=newest'])
      await assertRefused('GET', `pop/queue/started?consumerGroup=g0&subscription${start}`, undefined, /must be/);
    const times = [
      '2020-01-01%2000:00:00',
      '2020-01-01+00:00',
      '2020-01-01+00:00:00.5+02:00',
      '2020-01-01T00:00+02:00',
    ];
    for (const [index, time] of times.entries()) {
      const { messages } = await api('GET', `pop/queue/started?consumerGroup=g${index}&subscriptionFrom=${time}`);
      assert.equal(messages.length, 1, time);
    }
  });

  it('a lease is extended by a fraction of a second, and not by a string', async () => {
    const { ack } = await popOne('extended', '&leaseSeconds=5');
    const expiry = async (seconds: number) =>
      Date.parse((await api('POST', `lease/${ack.leaseId}/extend`, { seconds })).newExpiresAt);
    const first = await expiry(90);
    assert.equal(Math.round(((await expiry(90.5)) - first) / 100), 5);
    await assertRefused('POST', `lease/${ack.leaseId}/extend`, { seconds: '90' }, /seconds must be a number/);
  });

  it('the extras of its clients are accepted, and so is a field that is null', async () => {
    const traceId = '0194e3a6-2222-7000-8000-000000000002';
    await api('POST', 'push', { items: [{ queue: 'extras', payload: 1, traceId, unset: null }] });
    const pop = 'pop/queue/extras?namespace=shop&task=&consumerGroup=&subscriptionMode=from_beginning';
    assert.equal((await api('GET', pop)).messages.length, 1);
    assert.equal((await api('DELETE', 'resources/queues/extras', {})).deleted, true);
  });
});

describe('`[]`, as which PHP encodes an empty object,', () => {
  it("extends a lease and replays a dead letter, as Queen MQ's client does it", async () => {
    const { ack } = await popOne('php');
    assert.equal((await api('POST', `lease/${ack.leaseId}/extend`, [])).success, true);
    await api('POST', 'ack', { ...ack, status: 'dlq' });
    assert.equal((await api('POST', `messages/${ack.partitionId}/${ack.transactionId}/retry`, [])).success, true);
    assert.equal((await api('GET', 'dlq?queue=php')).total, 0);
  });

  it('counts as no body, except in a deletion, where it may list what to delete', async () => {
    for (const route of changingRoutes.filter((each) => each.method !== 'GET' && bodySchemaOf(each) === undefined)) {
      const path = route.path.replaceAll(/\*+/g, 'unknown');
      const { text } = await send(route.method, { path, body: [] });
      assert.equal(/takes no body/.test(text), route.method === 'DELETE', `${keyOf(route)}: ${text}`);
    }
    await assertRefused('POST', 'resources/queues/orders/jobs/cancel', [], /object/);
  });
});

describe('a returned object', () => {
  it('acks the message that it is, in the group that it names', async () => {
    const bodies = {
      ack: (message: object) => message,
      'ack/batch': (message: object) => ({ acknowledgments: [message] }),
      transaction: (message: object) => ({ operations: [{ ...message, type: 'ack' }] }),
    };
    for (const [index, [path, bodyOf]] of Object.entries(bodies).entries()) {
      const { message, state } = await popOne(`returned-${index}`, '&consumerGroup=g');
      await api('POST', path, bodyOf(message));
      assert.equal(await state('g'), 'completed', path);
    }
  });

  it('releases the lock that it grants', async () => {
    const [grant] = (await api('POST', 'locks', [{ op: 'acquire', name: 'returned', ttlSeconds: 60 }])).results;
    assert.equal((await api('POST', 'locks', [{ ...grant, op: 'release' }])).results[0].released, true);
  });

  it('configures the queue that it describes, unless it selects a part of it', async () => {
    const queue = 'described';
    await api('POST', 'push', { items: ['a', 'b'].map((partition) => ({ queue, partition, payload: 1 })) });
    const details = await api('GET', `resources/queues/${queue}`);
    const row = (await api('GET', 'resources/queues')).queues.find(({ name }) => name === queue);
    for (const [index, object] of [details, row, await api('POST', 'configure', { queue })].entries()) {
      const options = { ...object.options, leaseTime: 7 + index };
      assert.equal((await api('POST', 'configure', { ...object, options })).options.leaseTime, 7 + index);
    }
    await assertRefused('POST', 'configure', { ...details, partitions: details.partitions.slice(1) }, /partitions/);
    await assertRefused('POST', 'configure', { queue, partitions: 8 }, /partitions/);
    await assertRefused('DELETE', `resources/queues/${queue}`, details, /takes no body/);
  });
});

it('a purge and a redrive stay within each of their filters', async () => {
  const outside = { from: '2200-01-01T00:00:00Z', to: '2000-01-01T00:00:00Z', dryRun: true };
  const { query } = changingRoutes.find((route) => keyOf(route) === 'DELETE /api/v1/dlq');
  for (const name of query) {
    const filter = { queue: 'orders', [name]: outside[name] ?? 'other' };
    await client.call('DELETE', `/api/v1/dlq?${new URLSearchParams(filter)}`);
    await client.call('POST', '/api/v1/dlq/redrive', filter);
  }
  assert.equal((await api('GET', 'dlq?queue=orders')).total, 1);
});
