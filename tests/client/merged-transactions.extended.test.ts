/** Concurrent transactions share requests, and each keeps its own outcome, retries and errors. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { LaneClient } from '@lanemq/client';
import { freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { answer, ScriptedServer } from '../support/scripted-server.ts';

let broker: BrokerProcess;
before(async () => {
  broker = await BrokerProcess.pooled();
});
after(() => broker.dispose());

const [alone, batch] = ['/api/v1/transaction', '/api/v1/transaction/batch'];
const forever = { forever: true } as const;
const upTo = (count: number) => Array.from({ length: count }, (_, n) => n);
const clientOf = (url: string, options = {}) => new LaneClient({ url, logger: null, retryDelayMillis: 1, ...options });
const pathsOf = ({ seen }: FaultyProxy | ScriptedServer) => seen.map(({ path }) => path);

/** The status of each commit, or the reason or code of its error. */
function outcomes(commits: Promise<{ status: string }>[]): Promise<string[]> {
  const ofError = ({ reason, code, outcomeUnknown }) => `${reason ?? code}${outcomeUnknown ? '?' : ''}`;
  return Promise.all(commits.map((commit) => commit.then(({ status }) => status, ofError)));
}

function pushes(client: LaneClient, count: number, value: unknown = 1): Promise<string[]> {
  const queue = client.queue(freshName('merged'));
  return outcomes(upTo(count).map(() => client.transaction().push(queue, value).commit()));
}

test('a rollback or an invalid transaction fails no neighbour, and a lone one needs no batch', async () => {
  using proxy = await FaultyProxy.start(broker.url);
  await using client = clientOf(proxy.url);
  const name = freshName('merged');
  const push = (value: unknown) => client.transaction().push(client.queue(name), value);
  const deep = upTo(2000).reduce((inner) => [inner], []);
  const commits = [
    push('é😀'),
    push(1).kv.check(name, 'k', { expect: 7 }),
    push(2).kv.put(name, 'k', 'x'.repeat(70_000), forever),
    push(deep),
    push(4),
  ].map((transaction) => transaction.commit());
  assert.deepEqual(await outcomes(commits), [
    'committed',
    'kv_precondition',
    'bad_request',
    'bad_request',
    'committed',
  ]);
  await push(5).commit();
  assert.deepEqual(pathsOf(proxy), [batch, alone]);
  const { records } = (await client.queue(name).fetch('Default')).get('Default');
  assert.deepEqual(
    records.map(({ payload }) => payload),
    ['é😀', 4, 5],
  );
});

test('batches stay within the limits on transactions, keys and bytes', async () => {
  using proxy = await FaultyProxy.start(broker.url);
  await using client = clientOf(proxy.url);
  const keys = upTo(100).map(String);
  const reads = upTo(30).map(() => client.transaction().kv.getMany('merged', keys).commit());
  assert.deepEqual(await outcomes(reads), Array(30).fill('committed'));
  assert.deepEqual(await pushes(client, 600), Array(600).fill('committed'));
  assert.deepEqual(await pushes(client, 12, '€'.repeat(80_000)), Array(12).fill('committed'));
  assert.deepEqual([...new Set(pathsOf(proxy))], [batch]);
  proxy.faultOf = ({ bytes }) => (bytes > 1000 ? 413 : 'none');
  assert.deepEqual(await pushes(client, 16), Array(16).fill('committed'));
  assert.deepEqual([...new Set(pathsOf(proxy))], [batch]);
});

test('a later request does not overtake the acks of a partition', async () => {
  using proxy = await FaultyProxy.start(broker.url);
  await using client = clientOf(proxy.url);
  const [source, sink] = [client.queue(freshName('merged')), client.queue(freshName('merged'))];
  await source.pushMany(upTo(300).map((value) => ({ value })));
  const leased = await source.batch(300).pop();
  proxy.faultOf = ({ path }) => (path === batch && proxy.count(batch) === 1 ? delay(200, 'none') : 'none');
  const commits = leased.map((message) => client.transaction().ack(message).push(sink, message.data).commit());
  assert.deepEqual(await outcomes(commits), Array(300).fill('committed'));
  assert.equal(proxy.count(batch), 2);
});

test('the broker refuses a malformed batch whole, and passes on the warnings of its transactions', async () => {
  const post = (body: string) => fetch(broker.url + batch, { method: 'POST', body });
  const list = (count: number, each: object) => JSON.stringify({ transactions: Array(count).fill(each) });
  const read = { kv: [{ op: 'getMany', ns: 'n', keys: upTo(205).map(String) }] };
  for (const [body, message] of [
    ['', /invalid JSON/],
    ['[]', /at least one/],
    ['{"transactions":[]}', /at least one/],
    ['{"transactions":{}}', /not an array/],
    ['{"transactions":[{}],"transactions":[{}]}', /duplicate key/],
    ['{"transactions":[{},{"kv":[}]}', /invalid JSON/],
    [JSON.stringify({ atomic: true, transactions: [read] }), /has no field atomic/],
    [list(257, {}), /more than 256 transactions/],
    [list(5, read), /more than 1024 keys/],
  ] as const) {
    const response = await post(body);
    assert.equal(response.status, 400, body);
    assert.match((await response.json()).error, message);
  }
  const response = await post(JSON.stringify({ transactions: [read, { ...read, kvs: [] }, 7, { kv: [null] }] }));
  assert.deepEqual(
    (await response.json()).responses.map(({ status }) => status),
    [200, 400, 400, 400],
  );
});

test('after a lost response, each transaction of a batch is sent again and commits once', async () => {
  using proxy = await FaultyProxy.start(broker.url);
  await using client = clientOf(proxy.url);
  const name = freshName('merged');
  proxy.once('drop-response');
  const commits = [1, 2, 3].map(() => client.transaction().kv.incr(name, 'k', 1, forever).commit());
  assert.deepEqual(await outcomes(commits), ['committed', 'committed', 'committed']);
  assert.equal((await client.kv.get(name, 'k')).value, 3);
});

test('without idempotency keys, only transactions that are safe to repeat are sent again', async () => {
  using proxy = await FaultyProxy.start(broker.url);
  proxy.dropsKeys = true;
  await using client = clientOf(proxy.url);
  const name = freshName('merged');
  proxy.faultOf = () => (proxy.seen.length === 1 ? 'drop-response' : 'none');
  const counting = () => client.transaction().kv.incr(name, 'k', 1, forever);
  const commits = [counting().push(client.queue(name), 1), counting(), counting().push(client.queue(name), 2)];
  assert.deepEqual(await outcomes(commits.map((each) => each.commit())), ['duplicate', 'network?', 'duplicate']);
  assert.equal((await client.kv.get(name, 'k')).value, 3);
});

test('each transaction is retried by its own status, and no neighbour waits for it', async () => {
  const errors = {
    full: { status: 429, retryAfterSeconds: 0, body: { code: 'queue_full', error: 'full' } },
    unknown: { status: 503, body: { code: 'outcome_unknown', error: 'unknown' } },
    quota: { status: 403, body: { code: 'quota_exceeded', error: 'quota' } },
    slow: { status: 429, retryAfterSeconds: 600, body: { code: 'queue_full', error: 'full' } },
  };
  const sent: string[] = [];
  const respond = ({ kv: [{ key }] }) => {
    sent.push(key);
    return errors[key] ?? { status: 200, body: { success: true, results: [{ type: 'kv' }] } };
  };
  await using server = await ScriptedServer.start(({ path, body }, response) => {
    if (path === batch) return answer(response, 200, { responses: body.transactions.map(respond) });
    const own = respond(body);
    answer(response, own.status, own.body, { 'retry-after': '0' });
  });
  const parse = (json: string) => JSON.parse(json, (_, value) => (typeof value === 'number' ? BigInt(value) : value));
  await using client = clientOf(server.url, { retry429: { maxAttempts: 3 }, parse });
  const stop = new AbortController();
  const commit = (key: string, signal?: AbortSignal) =>
    client.transaction().kv.incr('n', key, 1, forever).commit({ signal });
  const slow = outcomes([commit('slow', stop.signal)]);
  const others = await outcomes(['full', 'unknown', 'quota', 'fine'].map((key) => commit(key)));
  assert.deepEqual(others, ['queue_full', 'outcome_unknown?', 'quota_exceeded', 'committed']);
  assert.deepEqual(sent, ['slow', 'full', 'unknown', 'quota', 'fine', 'full', 'full']);
  stop.abort();
  assert.deepEqual(await slow, ['aborted']);
});

test('an abort ends only its own transaction', async () => {
  using proxy = await FaultyProxy.start(broker.url);
  await using client = clientOf(proxy.url);
  const queue = client.queue(freshName('merged'));
  const [early, late] = [new AbortController(), new AbortController()];
  proxy.faultOf = () => {
    late.abort();
    return 'none';
  };
  const commits = [early, late, null].map((stop, n) =>
    client.transaction().push(queue, n).commit({ signal: stop?.signal }),
  );
  early.abort();
  assert.deepEqual(await outcomes(commits), ['aborted', 'aborted?', 'committed']);
  assert.equal((await queue.fetch('Default')).get('Default').records.length, 2);
});

for (const status of [403, 404, 405]) {
  test(`transactions travel alone once a batch has got ${status}`, async () => {
    using proxy = await FaultyProxy.start(broker.url);
    await using client = clientOf(proxy.url, { retryAttempts: 1 });
    proxy.faultOf = ({ path }) => (path === batch ? status : 'none');
    for (const _ of upTo(2)) assert.deepEqual(await pushes(client, 3), Array(3).fill('committed'));
    assert.deepEqual(pathsOf(proxy), [batch, ...Array(6).fill(alone)]);
  });
}

test('a batch fails over to the next address', async () => {
  using first = await FaultyProxy.start(broker.url);
  using second = await FaultyProxy.start(broker.url);
  const sent = () => first.count('transaction') + second.count('transaction');
  for (const proxy of [first, second]) proxy.faultOf = ({ path }) => (path === batch && sent() === 1 ? 502 : 'none');
  await using client = new LaneClient({ urls: [first.url, second.url], logger: null });
  assert.deepEqual(await pushes(client, 3), Array(3).fill('committed'));
  await until(async () => first.count(batch) === 1 && second.count(batch) === 1, 'each address has got one batch');
});
