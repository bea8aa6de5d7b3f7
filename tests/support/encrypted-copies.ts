/** The ways in which a value of an encrypted queue is copied, and the search for it on disk. */
import assert from 'node:assert/strict';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ackOf, type BrokerClient, type Message } from './broker-client.ts';
import type { BrokerProcess } from './broker-process.ts';

export const marker = 'top-secret-value';
export const value = { marker };
export const base64 = Buffer.from(JSON.stringify(value)).toString('base64');

/** What surrounds each marker in the data directory. */
export async function leaks({ dataFolder }: BrokerProcess): Promise<string[]> {
  const found: string[] = [];
  for (const file of await readdir(dataFolder, { recursive: true, withFileTypes: true })) {
    const bytes = file.isFile() ? await readFile(join(file.parentPath, file.name)).catch(() => null) : null;
    for (let at = bytes?.indexOf(marker) ?? -1; bytes !== null && at >= 0; at = bytes.indexOf(marker, at + 1))
      found.push(bytes.toString('latin1', Math.max(0, at - 100), at + 40).replace(/[^ -~]+/g, '.'));
  }
  return found;
}

/** Sends a request that must succeed, and returns the text of its response. */
export async function send(client: BrokerClient, line: string, json?: object, headers = {}): Promise<string> {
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
  pass(ms: number): Promise<unknown>;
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
export const copies: Record<string, Record<string, Copy>> = {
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
    async 'a timer that fires after encryption was turned off'({ send, other, pass }) {
      await send('POST configure', { queue: other, options: { encryptionEnabled: true } });
      const timer = { op: 'schedule', queue: other, timerKey: 't', txn: 't', payload: base64, delayMs: 1000 };
      await send('POST timers', { operations: [timer] });
      await send('POST configure', { queue: other, options: { encryptionEnabled: false } });
      await pass(1100);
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

export const allCopies = Object.values(copies).flatMap(Object.entries<Copy>);

export async function sceneOf(client: BrokerClient, other: string, pass: Scene['pass']): Promise<Scene> {
  const leased = async (queue: string, options: object, payload: unknown): Promise<Message> => {
    await client.configure(queue, { leaseTime: 600, ...options });
    await client.push([{ queue, partition: 'p', transactionId: 'm', payload }]);
    return (await client.pop(queue, { retryPolicy: 'backoff' }))[0];
  };
  return {
    send: (line, json, headers) => send(client, line, json, headers),
    secret: await leased(`${other}-secret`, { encryptionEnabled: true }, value),
    job: await leased(`${other}-jobs`, { forgetAfterSeconds: 3600 }, 1),
    path: `resources/queues/${other}-jobs/partitions/p/messages/m`,
    other,
    pass,
  };
}

export function assertShown(response: string): void {
  assert.ok(response.includes(marker) && !response.includes('lanemq:encrypted'), response);
}

export interface StoredCopy {
  readonly name: string;
  /** Repeats the request that showed the copy. A pop is repeated by a new group. */
  assertKept(client: BrokerClient, isRelease?: boolean): Promise<void>;
}

/** Makes each copy, in real time. */
export async function storeCopies(client: BrokerClient, prefix: string): Promise<StoredCopy[]> {
  const stored: StoredCopy[] = [];
  let reads = 0;
  for (const [index, [name, copy]] of allCopies.entries()) {
    const scene = await sceneOf(client, `${prefix}${index}`, async () => {});
    let last: Parameters<Scene['send']>;
    const noting: Scene['send'] = (...request) => {
      last = request;
      return scene.send(...request);
    };
    assertShown(await copy({ ...scene, send: noting }));
    const [line, json, headers] = last;
    // The history of changes ends with its leader.
    const read = line === 'POST kv/watch' ? ([`GET kv/${scene.other}/k`] as const) : null;
    const assertKept = async (reader: BrokerClient, isRelease = false): Promise<void> => {
      const own = line.replace('consumerGroup=g&', `consumerGroup=g${reads++}&`);
      const text = await (read ? send(reader, ...read) : send(reader, own, json, headers));
      const timer = line.startsWith('GET timers') ? JSON.parse(text) : null;
      // Release 0.10 decrypts a timer only when it fires.
      if (!(timer?.encrypted && isRelease)) assertShown(timer ? atob(timer.payload) : text);
    };
    stored.push({ name, assertKept });
  }
  return stored;
}
