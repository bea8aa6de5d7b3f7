/** Whatever a write accepts can be read back. Anything else is refused, or named in a warning. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { LaneClient, Queen } from '@lanemq/client';
import { ackOf, freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { isOverTls } from '../support/transport.ts';

interface Write {
  /** Method, path and body, with `extra` in the object under test. */
  readonly send: (queue: string, extra: object) => Promise<Request> | Request;
  readonly read?: (queue: string) => Request;
  /** Optional fields, each with the JSON that shows it in the response to `read`. */
  readonly fields?: readonly (readonly [object, string])[];
}
type Request = readonly [method: string, path: string, json?: object];

const uuid = '0190a0b0-0000-7000-8000-00000000abcd';
const soon = new Date(Date.now() + 3_600_000).toISOString();
const messageFields: Write['fields'] = [
  [{ headers: { k: 'v' } }, '"k":"v"'],
  [{ transactionId: 'mine' }, '"mine"'],
  [{ dueAt: soon }, soon.slice(0, 19)],
];
const peek = (queue: string): Request => ['GET', `resources/queues/${queue}/partitions/p/peek`];
const positions = (queue: string): Request => [
  'POST',
  'consumer-groups/positions',
  { consumerGroup: 'g', entries: [{ queue, partition: 'fresh' }] },
];
const positionFields: Write['fields'] = [
  [{}, '"offset":0'],
  [{ metadata: 'note' }, '"note"'],
  [{ offset: 7 }, '"offset":7'],
  [{ offset: null, metadata: 'note' }, '"note"'],
  [{ subscriptionMode: 'all' }, '"all"'],
];

describe('a write keeps or reports', { skip: isOverTls }, () => {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.pooled();
  });
  after(() => broker.dispose());

  const request = ([method, path, json]: Request) =>
    broker.client.request(method, path.startsWith('/') ? path : `/api/v1/${path}`, json && { json });
  const post = (path: string, json: object): Request => ['POST', path, json];
  const item = (queue: string, extra: object) => ({ queue, partition: 'p', payload: 1, ...extra });
  const timer = (queue: string, extra: object) => {
    return { op: 'schedule', queue, timerKey: 't', txn: 'x', delayMs: 60_000, payload: 'MQ==', ...extra };
  };
  const key = (ns: string, extra: object) => ({ op: 'put', ns, key: 'k', value: 1, forever: true, ...extra });
  const position = (queue: string, extra: object) =>
    post('transaction', { positions: [{ queue, partition: 'fresh', consumerGroup: 'g', offset: 0, ...extra }] });
  const leased = async (queue: string) => {
    await broker.client.pushAll(queue, 'p', [1]);
    return (await broker.client.pop(queue))[0];
  };
  const timerFields: Write['fields'] = [
    [{ headers: { k: 'v' } }, '"k":"v"'],
    [{ partition: 'mine' }, '"mine"'],
  ];

  const writes: Readonly<Record<string, Write>> = {
    push: { send: (q, x) => post('push', { items: [item(q, x)] }), read: peek, fields: messageFields },
    'push body': { send: (q, x) => post('push', { items: [item(q, {})], ...x }) },
    'transaction push': {
      send: (q, x) => post('transaction', { operations: [{ type: 'push', items: [item(q, x)] }] }),
      read: peek,
      fields: [...messageFields, [{ traceId: uuid }, uuid]],
    },
    'transaction link': {
      send: async (q, x) => {
        const { partitionId, transactionId } = await leased(`${q}-source`);
        const from = { partitionId, transactionId, offset: 0 };
        return post('transaction', { operations: [{ type: 'link', queue: q, partition: 'p', from, ...x }] });
      },
      read: peek,
      fields: messageFields,
    },
    position: { send: position, read: positions, fields: positionFields },
    'position of a filtered group': {
      send: async (q, x) => {
        await request(['GET', `pop/queue/${q}?consumerGroup=g&where=data%3E0`]);
        return position(q, x);
      },
      read: positions,
      fields: positionFields,
    },
    timer: {
      send: (q, x) => post('timers', { operations: [timer(q, x)] }),
      read: (q) => ['GET', `timers/${q}/t`],
      fields: timerFields,
    },
    'transaction timer': {
      send: (q, x) => post('transaction', { timers: [timer(q, x)] }),
      read: (q) => ['GET', `timers/${q}/t`],
      fields: timerFields,
    },
    key: { send: (q, x) => post('kv', { operations: [key(q, x)] }) },
    'key by path': { send: (q, x) => ['PUT', `kv/${q}/k`, { value: 1, forever: true, ...x }] },
    'transaction key': { send: (q, x) => post('transaction', { kv: [key(q, x)] }) },
    lock: {
      send: (q, x) => post('locks', { operations: [{ op: 'acquire', name: q, owner: 'o', ttlSeconds: 5, ...x }] }),
    },
    ack: { send: async (q, x) => post('ack', { ...ackOf(await leased(q)), ...x }) },
    'ack batch': {
      send: async (q, x) => post('ack/batch', { acknowledgments: [ackOf(await leased(q))], ...x }),
      fields: [[{ status: 'failed' }, 'beside the acks']],
    },
    'key body': { send: (q, x) => post('kv', { operations: [key(q, {})], ...x }) },
    'timer body': { send: (q, x) => post('timers', { operations: [timer(q, {})], ...x }) },
    lease: {
      send: async (q, x) => post(`lease/${(await leased(q)).leaseId}/extend`, x),
      fields: [[{ seconds: '30' }, 'unreadable']],
    },
    due: {
      send: async (q, x) => {
        await request(post('push', { items: [item(q, { transactionId: 'later', delayMs: 60_000 })] }));
        return post(`due/queues/${q}/partitions/p/later`, { delayMs: 90_000, ...x });
      },
    },
    trace: { send: (q, x) => post('traces', { transactionId: q, names: ['n'], ...x }) },
    configure: { send: (q, x) => post('configure', { queue: q, options: x }) },
    pause: { send: (q, x) => post(`resources/queues/${q}/pause`, x) },
    'group start': {
      send: async (q, x) => {
        await broker.client.pop(q, { group: q });
        return post(`consumer-groups/${q}/subscription`, { subscriptionTimestamp: soon, ...x });
      },
    },
    redrive: {
      send: (q, x) =>
        post('dlq/redrive', { queue: q, dryRun: true, toAllGroups: true, destination: { queue: q, ...x } }),
    },
    'ephemeral push': {
      send: (q, x) => post('ephemeral/push', { queue: q, messages: [{ payload: 1, ...x }] }),
      read: (q) => ['GET', `ephemeral/pop?queue=${q}`],
      fields: messageFields,
    },
    'ephemeral ack': { send: (q, x) => post('ephemeral/ack', { queue: q, acks: [{ id: 'x', ...x }] }) },
    'ephemeral configure': {
      send: (q, x) => post('ephemeral/configure', { queue: q, ...x }),
      fields: [[{ ttlSeconds: 5 }, 'beside the options']],
    },
    'ephemeral reset': { send: (q, x) => post('ephemeral/reset', { queue: q, ...x }) },
    stream: { send: (q, x) => post('/streams/v1/queries', { name: q, source_queue: q, config_hash: 'h', ...x }) },
    database: { send: (q, x) => post('/graph/v3/databases', { database: q.replace(/\W/g, ''), ...x }) },
  };

  /** What the broker reports about a write, and what then reads back. */
  async function outcomeOf({ send, read }: Write, extra: object): Promise<{ report: string; stored: string }> {
    const queue = freshName('kept');
    await broker.client.configure(queue, {});
    const { status, headers, bytes } = await request(await send(queue, extra));
    const isTold = status >= 400 || /"success":false,.*"error"|"warnings"/.test(String(bytes));
    const report = isTold ? String(bytes) : String(headers['lanemq-warning'] ?? '');
    return { report, stored: read === undefined ? '' : String((await request(read(queue))).bytes) };
  }

  for (const [name, write] of Object.entries(writes)) {
    it(`the fields of: ${name}`, async () => {
      assert.equal((await outcomeOf(write, {})).report, '');
      assert.match((await outcomeOf(write, { mystery: 1 })).report, /mystery/);
      for (const [extra, shown] of write.fields ?? []) {
        const { report, stored } = await outcomeOf(write, extra);
        const isReported = Object.keys(extra).some((field) => report.includes(field));
        assert.ok(stored.includes(shown) || isReported, `${JSON.stringify(extra)}: ${report} ${stored}`);
      }
    });
  }

  it('a position on a new partition, from which the group then reads', async () => {
    const queue = freshName('kept');
    await broker.client.configure(queue, {});
    await request(position(queue, {}));
    await broker.client.pushAll(queue, 'fresh', ['first']);
    const messages = await broker.client.pop(queue, { group: 'g', mode: 'new' });
    assert.deepEqual(
      messages.map(({ data }) => data),
      ['first'],
    );
  });

  it('the options that only durable messages have, in ephemeral.push', async () => {
    const lines: unknown[] = [];
    const note = (line: unknown) => lines.push(line);
    const options = { url: broker.url, handleSignals: false, logger: { info: note, warn: note, error: note } };
    const [client, queen] = [new LaneClient(options), new Queen(options)];
    const queue = freshName('kept');
    const fields = { headers: { k: 'v' }, transactionId: 't', traceId: uuid, delayMs: 5, dueAt: soon };
    for (const [name, value] of Object.entries(fields)) {
      const message = new RegExp(`has no option ${name}`);
      await assert.rejects(client.ephemeral.push(queue, 1, { [name]: value }), { code: 'bad_argument', message });
      await queen.ephemeral.push(queue, { data: 2, [name]: value });
      assert.match(String(lines.pop()), new RegExp(`only data, not ${name}`));
    }
    const { messages } = await client.ephemeral.pop(queue, { batch: 100 });
    assert.deepEqual(
      messages.map(({ payload }) => payload),
      [2, 2, 2, 2, 2],
    );
    await Promise.all([client.close(), queen.close()]);
  });
});
