/** What is encrypted stays so, wherever it is copied. The cases come from the kinds of records and the requests of every route. */
import assert from 'node:assert/strict';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { ackOf, BrokerClient, type Message } from '../support/broker-client.ts';
import { brokerModule } from '../support/broker-module.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { variablesOf } from '../support/fuzz/route-fuzzer.ts';
import { bodyOf, fill, scenario } from '../support/fuzz/scenario.ts';
import { ManualClock } from '../support/manual-clock.ts';

const { seals } = await brokerModule<{ seals: Record<string, unknown> }>('runtime/loop/sealed-journal.js');

const marker = 'top-secret-value';
const value = { marker };
const base64 = Buffer.from(JSON.stringify(value)).toString('base64');

async function start(t: TestContext, shards = 1) {
  const env: Record<string, string> = { LANEMQ_ENCRYPTION_KEY: 'ab'.repeat(32), LANEMQ_SHARDS: `${shards}` };
  const clock = new ManualClock();
  const broker = await BrokerProcess.pooled({ clock, env });
  const client = new BrokerClient({});
  t.after(() => {
    client.close();
    return broker.dispose();
  });
  client.connectTo(broker.client.port);
  const restart = async (key: string): Promise<void> => {
    if (key === '') delete env['LANEMQ_ENCRYPTION_KEY'];
    else env['LANEMQ_ENCRYPTION_KEY'] = key.repeat(32);
    if (broker.isRunning) await broker.stop();
    await broker.launch();
    client.connectTo(broker.client.port);
  };
  return { broker, client, clock, restart };
}

/** What surrounds each marker in the data directory. */
async function leaks({ dataFolder }: BrokerProcess): Promise<string[]> {
  const found: string[] = [];
  for (const file of await readdir(dataFolder, { recursive: true, withFileTypes: true })) {
    const bytes = file.isFile() ? await readFile(join(file.parentPath, file.name)).catch(() => null) : null;
    for (let at = bytes?.indexOf(marker) ?? -1; bytes !== null && at >= 0; at = bytes.indexOf(marker, at + 1))
      found.push(bytes.toString('latin1', Math.max(0, at - 100), at + 40).replace(/[^ -~]+/g, '.'));
  }
  return found;
}

/** Sends a request that must succeed, and returns the text of its response. */
async function send(client: BrokerClient, line: string, json?: object, headers = {}): Promise<string> {
  const [method, target] = line.replace(/ (?!\/)/, ' /api/v1/').split(' ');
  const { status, bytes } = await client.request(method, target, { json, headers });
  assert.ok(status < 300 && !bytes.includes('"success":false'), `${line}: ${status} ${bytes}`);
  return bytes.toString();
}

interface Scene {
  send(line: string, json?: object, headers?: object): Promise<string>;
  /** Leased in an encrypted queue, with the marker in its payload. */
  readonly secret: Message;
  /** Leased in a plain queue, like a parent that has gathered an encrypted child. */
  readonly job: Message;
  /** The path of `job`. */
  readonly path: string;
  /** A queue that does not exist yet. */
  readonly other: string;
  readonly clock: ManualClock;
}

/** Copies the marker, and returns the response of a route that shows the copy. */
type Copy = (scene: Scene) => Promise<string>;

const ack = (message: Message, fields: object = {}) => ({ ...ackOf(message), ...fields });
const lease = ({ leaseId, partitionId, offset }: Message) => ({ leaseId, partitionId, offset });
const popAll = (queue: string) => `GET pop/queue/${queue}?consumerGroup=g&subscriptionMode=all&wait=true`;
const put = (ns: unknown) => ({ op: 'put', ns, key: 'k', value, forever: true });

async function deadLetter({ send, secret }: Scene): Promise<string> {
  await send('POST ack', ack(secret, { status: 'dlq' }));
  const { messages } = JSON.parse(await send('GET dlq'));
  return messages.find(({ partitionId }: Message) => partitionId === secret.partitionId).id;
}

async function cycle({ send, secret, other }: Scene, fields: object): Promise<object> {
  const query = { name: other, source_queue: `${other}-secret`, config_hash: 'h' };
  const { query_id } = JSON.parse(await send('POST /streams/v1/queries', query));
  const place = { query_id, partition_id: secret.partitionId };
  const { transactionId, leaseId } = secret;
  const acked = { ack: { transactionId, leaseId, status: 'completed', count: 1 }, consumer_group: '__QUEUE_MODE__' };
  await send('POST /streams/v1/cycle', { ...place, ...acked, ...fields });
  return place;
}

/** By the kind of record that stores the copy. */
const copies: Record<string, Record<string, Copy>> = {
  block: {
    async 'a dead letter that is replayed to a new queue'(scene) {
      await scene.send(`POST dlq/${await deadLetter(scene)}/replay`, { queue: scene.other });
      return scene.send(popAll(scene.other));
    },
    async 'a dead letter that is redriven to a new queue'(scene) {
      const { send, other } = scene;
      await deadLetter(scene);
      await send('POST dlq/redrive', { queue: `${other}-secret`, destination: { queue: other }, toAllGroups: true });
      return send(popAll(other));
    },
    async 'the output of a stream'(scene) {
      await cycle(scene, { push_items: [{ queue: scene.other, partition: 'p', payload: value }] });
      return scene.send(popAll(scene.other));
    },
    async 'a push with an ack, which a filter then reads'({ send, secret, other }) {
      const filtered = `${popAll(other).replace('&wait=true', '')}&where=data.marker%20exists`;
      await send('POST configure', { queue: other });
      await send(filtered);
      const push = { type: 'push', items: [{ queue: other, payload: value }] };
      await send('POST transaction', { operations: [{ type: 'ack', ...ack(secret) }, push] });
      return send(filtered);
    },
    async 'a timer that fires after encryption was turned off'({ send, other, clock }) {
      await send('POST configure', { queue: other, options: { encryptionEnabled: true } });
      const timer = { op: 'schedule', queue: other, timerKey: 't', txn: 't', payload: base64, delayMs: 1000 };
      await send('POST timers', { operations: [timer] });
      await send('POST configure', { queue: other, options: { encryptionEnabled: false } });
      await clock.advance(1100);
      return send(popAll(other));
    },
  },
  timerScheduled: {
    async 'a timer that is scheduled with an ack'({ send, secret, other }) {
      const timer = { op: 'schedule', queue: other, timerKey: 't', txn: 't', payload: base64, delayMs: 600_000 };
      await send('POST transaction', { operations: [{ type: 'ack', ...ack(secret) }], timers: [timer] });
      return atob(JSON.parse(await send(`GET timers/${other}/t`)).payload);
    },
  },
  deadLetter: {
    async 'the error of a dead letter'({ send, job, other }) {
      await send('POST ack', ack(job, { status: 'dlq', error: marker }));
      return send(`GET dlq?queue=${other}-jobs&error=${marker}`);
    },
  },
  lastError: {
    async 'the error of a retry'({ send, job, path }) {
      await send('POST ack', ack(job, { status: 'failed', error: marker }));
      return JSON.parse(await send(`GET ${path}/status`)).lastError;
    },
  },
  logRun: {
    async 'the result of a child, as a step of its parent'({ send, job, path }) {
      await send('POST log', {
        appends: [{ ...lease(job), entries: [{ name: 'gather', kind: 'checkpoint', value }] }],
      });
      return send(`GET ${path}/log`);
    },
    async 'an event'({ send, path }) {
      await send(`POST ${path}/log`, { entries: [{ name: 'approved', value }] });
      return send(`GET ${path}/log`);
    },
    async 'the history of failures'({ send, job, path }) {
      await send('POST ack', ack(job, { status: 'failed', error: marker }));
      return send(`GET ${path}/log?kind=failure`);
    },
  },
  attempt: {
    async 'the result of a job'({ send, job, path }) {
      await send('POST ack', ack(job, { result: value }));
      return send(`GET ${path}/status`);
    },
  },
  kvWritten: {
    async 'the state of a stream'(scene) {
      const place = await cycle(scene, { state_ops: [{ type: 'upsert', key: 'k', value }] });
      return scene.send('POST /streams/v1/state/get', place);
    },
    async progress({ send, job, path }) {
      const { leaseId, ...place } = lease(job);
      await send(`POST lease/${leaseId}/progress`, { ...place, progress: value });
      return send(`GET ${path}/status`);
    },
    async 'a key of a partition'({ send, other }) {
      const ns = { name: 'n', queue: `${other}-jobs`, partition: 'p' };
      await send('POST kv', { operations: [put(ns)] });
      return send('POST resources/kv/list', { namespace: ns });
    },
    async 'a watched key'({ send, other }) {
      const { next } = JSON.parse(await send('POST kv/watch', { ns: other, prefix: 'k' }));
      await send('POST kv', { operations: [put(other)] });
      return send('POST kv/watch', { ns: other, prefix: 'k', after: next });
    },
  },
  request: {
    async 'the recorded response of a request with an idempotency key'({ send, other }) {
      const long = { ...put(other), value: marker.repeat(30) };
      const body = { operations: [long, { op: 'get', ns: other, key: 'k' }] };
      const call = () => send('POST kv', body, { 'idempotency-key': `"${other}"` });
      const [first, second] = [await call(), await call()];
      assert.equal(second, first);
      return second;
    },
  },
  trace: {
    async 'a trace'({ send, secret: { transactionId, partitionId } }) {
      await send('POST traces', { transactionId, partitionId, data: value });
      return send(`GET traces/${partitionId}/${transactionId}`);
    },
  },
  positionNoted: {
    async 'the metadata of a position'({ send, other }) {
      const lane = { queue: `${other}-jobs`, partition: 'p' };
      await send('POST transaction', { positions: [{ ...lane, consumerGroup: 'g', offset: 1, metadata: marker }] });
      return send('POST consumer-groups/positions', { consumerGroup: 'g', entries: [lane] });
    },
  },
};

it('each kind of record with a value has a case', () => {
  const kinds = Object.keys(seals).filter((kind) => seals[kind] !== null);
  assert.deepEqual(Object.keys(copies).sort(), ['block', ...kinds].sort());
});

it('a copy outside its encrypted queue is in no file, and reads in clear text', async (t) => {
  const { broker, client, clock } = await start(t);
  const leased = async (queue: string, options: object, payload: unknown): Promise<Message> => {
    await client.configure(queue, { leaseTime: 600, ...options });
    await client.push([{ queue, partition: 'p', transactionId: 'm', payload }]);
    return (await client.pop(queue, { retryPolicy: 'backoff' }))[0];
  };
  for (const [index, [name, copy]] of Object.values(copies)
    .flatMap(Object.entries<Copy>)
    .entries()) {
    await t.test(name, async () => {
      const other = `q${index}`;
      const shown = await copy({
        send: (line, json, headers) => send(client, line, json, headers),
        secret: await leased(`${other}-secret`, { encryptionEnabled: true }, value),
        job: await leased(`${other}-jobs`, { forgetAfterSeconds: 3600 }, 1),
        path: `resources/queues/${other}-jobs/partitions/p/messages/m`,
        other,
        clock,
      });
      assert.ok(shown.includes(marker) && !shown.includes('lanemq:encrypted'), shown);
    });
  }
  assert.deepEqual(await leaks(broker), []);
});

/** The members of request bodies that hold values, as opposed to names and settings. */
const valueMembers = ['payload', 'value', 'result', 'progress', 'error', 'data', 'metadata'];

function withMarkers(name: string, member: unknown): unknown {
  if (!valueMembers.includes(name) || (name === 'value' && member === 'b')) return member;
  if (typeof member === 'string') return name === 'payload' ? base64 : `${member} ${marker}`;
  return typeof member === 'object' ? { ...member, marker } : value;
}

for (const shards of [1, 3]) {
  it(`no route stores or shows a value in the wrong form, with ${shards} shards`, async (t) => {
    const { broker, client } = await start(t, shards);
    const variables = variablesOf(0, shards > 1);
    const faults: string[] = [];
    for (const [index, step] of scenario.entries()) {
      const [method, target] = fill(step.line, variables).split(' ');
      // These wait, and the clock stands still. Edge tables have no encryption.
      if (/pop\/queues|\/events|waitMs=1|^\/(graph|queue)\//.test(target)) continue;
      let bytes = bodyOf(step, variables);
      if (bytes !== undefined && typeof step.body === 'object') {
        const body = JSON.parse(bytes.toString(), withMarkers);
        if (target === '/api/v1/configure' && !('from' in body.options)) body.options.encryptionEnabled = true;
        delete body.waitMs;
        bytes = Buffer.from(JSON.stringify(body));
      }
      const headers = { 'idempotency-key': `"step ${index}"` };
      const response = await client.request(method, target.replace('wait=true', ''), {
        headers,
        ...(bytes && { bytes }),
      });
      const text = response.bytes.toString();
      for (const [name, member] of Object.entries(step.binds ?? {}))
        variables[name] = new RegExp(`"${member}":"?([\\w.:-]{1,200})`).exec(text)?.[1] ?? '1';
      const isRefused = response.status >= 300 && response.status !== step.status;
      if ((isRefused && typeof step.body !== 'function') || text.includes('lanemq:encrypted'))
        faults.push(`${step.line}: ${text}`);
    }
    assert.deepEqual([...faults, ...(await leaks(broker))], []);
  });
}

it("a plain queue's own pushes stay in clear text", async (t) => {
  const { client } = await start(t);
  const items = [{ queue: 'plain', payload: 1 }];
  await client.push(items);
  await send(client, 'POST transaction', { operations: [{ type: 'push', items }] });
  const { messages } = JSON.parse(await send(client, 'GET messages?queue=plain'));
  assert.deepEqual(
    messages.map(({ isEncrypted }: { isEncrypted: boolean }) => isEncrypted),
    [false, false],
  );
});

it('without its key a value is refused but can be deleted, and another key is refused until then', async (t) => {
  const { client, restart } = await start(t);
  await send(client, 'POST kv', { operations: [{ op: 'incr', ns: 'n', key: 'k', delta: 1, forever: true }] });
  await assert.rejects(restart('cd'), /wrong encryption key: .* a key of namespace n /);
  await restart('');
  for (const [path, json] of [
    ['kv', { operations: [{ op: 'get', ns: 'n', key: 'k' }] }],
    ['kv', { operations: [{ op: 'incr', ns: 'n', key: 'k', delta: 1, forever: true }] }],
    ['resources/kv/list', { namespace: 'n' }],
  ] as const) {
    const { status, bytes } = await client.request('POST', `/api/v1/${path}`, { json });
    assert.deepEqual([status, bytes.includes('LANEMQ_ENCRYPTION_KEY')], [409, true], `${bytes}`);
  }
  await send(client, 'DELETE kv/n/k');
  await restart('cd');
});
