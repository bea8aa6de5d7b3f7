/** After an erasure, no route returns a copy of what was erased. The reads come from the table of routes. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ackOf, BrokerClient, type Message } from '../support/broker-client.ts';
import { brokerModule } from '../support/broker-module.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { ManualClock } from '../support/manual-clock.ts';

interface Row {
  readonly method: string;
  readonly path: string;
  readonly audit: string;
  readonly isEndless?: boolean;
}

const { routes } = await brokerModule<{ routes: readonly Row[] }>('app/routes.js');

const marker = 'anna-secret';
const partition = 'acme:1';
/** The source, a queue that reads it, one that partitions its messages anew, and one that a transaction links them to. */
const queues = ['source', 'reader', 'regrouped', 'linked'];
/** Each is a group that leaves its first message in another state. */
const groups = ['done', 'dead', 'retrying', 'leased', 'idle'];
const ids = [`${marker}-0`, `${marker}-1`];

const erasures: Record<string, readonly [method: string, path: string, body?: object]> = {
  'a partition is deleted': ['DELETE', `/partitions/${partition}?force=true`],
  'a partition is truncated': ['POST', `/partitions/${partition}/truncate`, { before: ids.length, force: true }],
  'an account is deleted': ['DELETE', '/accounts/acme?force=true'],
  'a queue is deleted': ['DELETE', '?force=true'],
};

interface Place {
  readonly queue: string;
  readonly group: string;
  readonly message: Message;
}

async function post(client: BrokerClient, path: string, json: object): Promise<void> {
  const { status, bytes } = await client.request('POST', `/api/v1/${path}`, { json });
  assert.ok(status < 300 && !bytes.includes('"success":false'), `${path}: ${bytes}`);
}

/** Gives a leased message everything that a consumer can attach to it. */
async function handle(client: BrokerClient, group: string, message: Message): Promise<void> {
  const { leaseId, partitionId, offset, transactionId } = message;
  const text = `${marker} by ${group}`;
  await post(client, `lease/${leaseId}/progress`, { partitionId, offset, progress: text });
  const entries = [{ name: `${marker} step`, kind: 'checkpoint', value: text }];
  await post(client, 'log', { appends: [{ leaseId, partitionId, offset, entries }] });
  await post(client, 'traces', { partitionId, transactionId, traceNames: ['name', marker], data: { text } });
  const fields = {
    done: { result: text },
    dead: { status: 'dlq', error: text },
    retrying: { status: 'failed', error: text },
  }[group];
  if (fields) await post(client, 'ack', { ...ackOf(message), consumerGroup: message.consumerGroup, ...fields });
}

async function plant(client: BrokerClient, spread: boolean): Promise<Place[]> {
  const options = { accountSeparator: ':', leaseTime: 600, forgetAfterSeconds: 3600, spread };
  await client.configure('source', options);
  await client.configure('linked', options);
  await client.configure('reader', { ...options, from: 'source' });
  if (!spread) await client.configure('regrouped', { ...options, from: 'source', partitionBy: 'headers.lane' });
  const headers = { lane: partition, note: marker };
  await client.push(ids.map((id) => ({ queue: 'source', partition, transactionId: id, headers, payload: marker })));
  const links = ids.map((transactionId, offset) => {
    return { type: 'link', queue: 'linked', partition, from: { queue: 'source', partition, offset, transactionId } };
  });
  await post(client, 'transaction', { operations: links });
  const places: Place[] = [];
  for (const queue of queues.filter((name) => !spread || name !== 'regrouped')) {
    for (const state of groups) {
      for (const filter of queue === 'source' ? ['', '&where=headers.note%20exists'] : ['']) {
        const group = filter === '' ? state : `${state}-filtered`;
        const query = `consumerGroup=${group}&subscriptionMode=all&batch=1&retryPolicy=backoff&wait=true${filter}`;
        const { body } = await client.request<{ messages: Message[] }>('GET', `/api/v1/pop/queue/${queue}?${query}`);
        const [message] = body.messages;
        if (state !== 'idle') await handle(client, state, message);
        places.push({ queue, group, message });
      }
    }
  }
  return places;
}

/** The bodies of the routes that read with a POST. Null: it returns nothing of messages. */
function bodiesOf({ queue, group, message }: Place): Record<string, object | null> {
  const lane = { queue, partition };
  return {
    '/api/v1/messages/status': { entries: [ids[0], message.id].map((id) => ({ ...lane, id, group })) },
    '/api/v1/consumer-groups/positions': { consumerGroup: group, entries: [lane] },
    '/api/v1/feed': { from: 'earliest', queues: [queue] },
    '/api/v1/fetch': { entries: [{ ...lane, offset: 0 }] },
    '/api/v1/fetch/offsets': { entries: [{ ...lane, timestamp: 1 }] },
    '/api/v1/partitions/changed': { entries: [{ queue }] },
    '/api/v1/kv/watch': null,
    '/api/v1/resources/kv/list': null,
    '/streams/v1/state/get': null,
    '/streams/v1/state/partitions': null,
    '/api/v1/stats/refresh': null,
    '/api/v1/system/maintenance': null,
    '/api/v1/system/maintenance/pop': null,
    '/api/v1/tokens': null,
    '/graph/v3/databases/*/tables/*/edges/get': null,
  };
}

/** Fills each `*` of a path by the segment before it. */
function targetsOf(path: string, { queue, group, message }: Place): string[] {
  const names: Record<string, string> = { queues: queue, partitions: partition, accounts: 'acme', timers: queue };
  Object.assign(names, { 'consumer-groups': group, 'by-name': 'name' });
  const where = `queue=${queue}&group=${group}`;
  const queries = ['', `group=${group}`, `queue=${queue}`, where, `${where}&partition=${partition}`];
  return [ids[0], message.id].flatMap((id) => {
    const filled = path
      .replace(/v1\/(messages|traces)\/\*\/\*/, `v1/$1/${message.partitionId}/${id}`)
      .replace(/([\w-]+)\/\*+/g, (_, kind) => `${kind}/${kind === 'messages' ? id : (names[kind] ?? 'x')}`);
    return [...queries, `text=${id}`].map((query) => `${filled}?${query}`);
  });
}

/** The routes that return the marker, each with one such response. A response may repeat the ID that it was asked for. */
async function revealing(client: BrokerClient, places: readonly Place[]): Promise<Record<string, string>> {
  const found: Record<string, string> = {};
  const asked = new Set<string>();
  for (const { method, path } of routes.filter(({ audit, isEndless }) => audit === 'reading' && !isEndless)) {
    if (/^\/(openapi|graph|queue)/.test(path)) continue;
    for (const place of places) {
      const json = method === 'GET' ? undefined : bodiesOf(place)[path];
      assert.ok(method === 'GET' || json !== undefined, `${path} needs a body here`);
      for (const target of json === null ? [] : json === undefined ? targetsOf(path, place) : [path]) {
        const request = target + JSON.stringify(json);
        if (asked.has(request)) continue;
        asked.add(request);
        const text = (await client.request(method, target, { json })).bytes.toString();
        if ((request.includes(ids[0]) ? text.replaceAll(ids[0], '') : text).includes(marker))
          found[path] ??= `${request}: ${text.slice(Math.max(0, text.indexOf(marker) - 200)).slice(0, 400)}`;
      }
    }
  }
  return found;
}

for (const [index, [name, [method, path, json]]] of Object.entries(erasures).entries()) {
  const spread = index === 2;
  it(`no route returns a copy after ${name}${spread ? ', in a spread queue' : ''}`, async (t) => {
    const clock = new ManualClock();
    const broker = await BrokerProcess.pooled({ clock, env: { LANEMQ_SHARDS: spread ? '3' : '1' } });
    const client = new BrokerClient({});
    t.after(() => {
      client.close();
      return broker.dispose();
    });
    client.connectTo(broker.client.port);
    const places = await plant(client, spread);
    if (index === 0) {
      const before = Object.keys(await revealing(client, places));
      assert.ok(before.length >= 10, `the search finds the marker in ${before}`);
    }
    const erasure = await client.request(method, `/api/v1/resources/queues/source${path}`, { json });
    assert.equal(erasure.status, 200, `${erasure.bytes}`);
    // A handler that was still running reports a trace and an error that quote its message.
    for (const { message } of places.filter(({ group }) => group.startsWith('leased'))) {
      const { partitionId, transactionId } = message;
      const trace = { partitionId, transactionId, traceNames: ['name'], data: { marker } };
      await client.request('POST', '/api/v1/traces', { json: trace });
      await client.ack([message], 'dlq', marker);
    }
    assert.deepEqual(await revealing(client, places), {});
    await clock.advance(700_000);
    for (const { queue, group } of places.filter(({ queue }) => queue !== 'source'))
      assert.deepEqual(await client.pop(queue, { group }), [], `${group} of ${queue}`);
  });
}
