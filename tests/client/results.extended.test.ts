/** Results and progress, through the SDK, plain HTTP and the command line, on three shards. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, beforeEach, test } from 'node:test';
import { promisify } from 'node:util';
import { LaneClient } from '@lanemq/client';
import { ackOf, freshName } from '../support/broker-client.ts';
import { BrokerProcess, brokerMain } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import '../support/documented-responses.ts';
import { clock } from '../support/manual-clock.ts';
import { answer, ScriptedServer } from '../support/scripted-server.ts';

let [broker, client, logged] = [];
const env = { LANEMQ_ENCRYPTION_KEY: 'ab'.repeat(32) };
const logger = {
  info() {},
  warn: (line) => /is new on/.test(line) || logged.push(line),
  error: (line) => logged.push(line),
};
const connect = (options = {}) => new LaneClient({ url: broker.url, logger, ...options });

before(async () => {
  const args = ['--shards', '3', '--trust-tenant-header', 'true'];
  broker = await BrokerProcess.pooled({ args, env });
  client = connect();
});
beforeEach(() => {
  logged = [];
});
after(async () => {
  await client.close();
  await broker.dispose();
});

/** `jobs` has partitions and transactionIds, as `a/1`. The payload is the transactionId. */
async function newQueue(jobs: string[], options = {}, owner = client) {
  const queue = owner.queue(freshName('jobs')).subscriptionMode('all');
  await queue.configure(options);
  await queue.pushMany(
    jobs.map((job) => job.split('/')).map(([partition, id]) => ({ partition, value: id, transactionId: id })),
  );
  return queue;
}

const statusOf = (queue, job: string) => queue.partition(job.split('/')[0]).status(job.split('/')[1]);
const resultsOf = (queue, jobs: string[]) => Promise.all(jobs.map(async (job) => (await statusOf(queue, job)).result));
const statusPath = (queue, query = '') =>
  `/api/v1/resources/queues/${queue.name}/partitions/a/messages/1/status${query}`;
const post = (path: string, json: object) => broker.client.request('POST', `/api/v1/${path}`, { json });
const rawAck = (acknowledgments: object[], more = {}) => post('ack/batch', { acknowledgments, ...more });
const jobsIn = (partitions: string, length: number) =>
  [...partitions].flatMap((name) => Array.from({ length }, (_, id) => `${name}/${id}`));

test('each message of a spread queue gets its result, from single, batch and merged acks', async () => {
  const jobs = jobsIn('abcdef', 9);
  const queue = await newQueue(jobs, { spread: true });
  const nameOf = ({ partition, data }) => `${partition}/${data}`;
  const all = (group: string) => queue.group(group).batch(99).partitions(9).limit(jobs.length);
  await all('each').keepResults().each().consume(nameOf);
  await all('batch')
    .keepResults()
    .consume((messages) => messages.map(nameOf));
  await all('ignored').each().consume(nameOf);
  for (const group of ['merged', 'listed']) {
    const messages = [];
    while (messages.length < jobs.length) messages.push(...(await queue.group(group).batch(99).partitions(9).pop()));
    if (group === 'listed') await client.ack(messages.map((message) => ({ ...message, _result: nameOf(message) })));
    else await Promise.all(messages.map((message) => client.ack(message, true, { result: nameOf(message) })));
  }
  for (const group of ['each', 'batch', 'merged', 'listed'])
    assert.deepEqual(await resultsOf(queue.group(group), jobs), jobs, group);
  const ignored = await statusOf(queue.group('ignored'), 'a/1');
  assert.deepEqual(
    [ignored.state, 'result' in ignored, 'progress' in ignored, logged],
    ['completed', false, false, []],
  );
});

test('large results are split over requests', async () => {
  const jobs = jobsIn('a', 12);
  const queue = await newQueue(jobs);
  const texts = jobs.map((job) => job.padEnd(65_534, '.'));
  const { results } = await client.ack(
    (await queue.batch(12).pop()).map((message, i) => ({ ...message, _result: texts[i] })),
  );
  assert.deepEqual(
    results.map(({ index, success, resultError }) => [index, success, resultError]),
    jobs.map((_, i) => [i, true, null]),
  );
  assert.deepEqual(await resultsOf(queue, jobs), texts);
});

test('a result that cannot be kept is logged, and its job does not run again', async () => {
  const deep = JSON.parse(`${'['.repeat(999)}${']'.repeat(999)}`);
  const values = ['é'.repeat(33_000), Symbol('result'), () => {}, new Map([[1, 2]]), deep, null, false];
  const jobs = jobsIn('a', values.length);
  const queue = await newQueue(jobs);
  await queue
    .each()
    .keepResults()
    .limit(jobs.length)
    .consume(({ data }) => values[data]);
  assert.deepEqual(await resultsOf(queue, jobs), [...Array(6).fill(undefined), false]);
  assert.equal((await statusOf(queue, 'a/0')).state, 'completed');
  const reasons = [/more than 65536 bytes/, /symbol is not JSON/, /function is not JSON/, /Map/, /nested too deeply/];
  assert.equal(logged.length, reasons.length);
  // Only the broker knows the queue's limit, so that reason comes with its response.
  for (const reason of reasons) assert.equal(logged.filter((line) => reason.test(line)).length, 1);
  await queue
    .group('batch')
    .batch(9)
    .keepResults()
    .limit(jobs.length)
    .consume(() => ['one']);
  assert.match(logged.at(-1), /an array with one for each message/);
  assert.throws(() => queue.keepResults({ ttl: '0s' }), { code: 'bad_argument' });
});

test('over HTTP, only the ack that completes a message stores its result', async () => {
  const queue = await newQueue(jobsIn('a', 4), { retryDelay: 0 });
  const acks = (await queue.batch(4).pop()).map((message) => ackOf(message, 'completed'));
  assert.match((await rawAck([{ ...acks[0], result: 1, resultTtlSeconds: 0 }])).body.error, /resultTtlSeconds/);
  const items = [
    { ...acks[0], result: 'x'.repeat(65_535) },
    { ...acks[1], result: 'first' },
    { ...acks[2], status: 'failed' },
    { ...acks[3], result: 3 },
  ];
  assert.match((await rawAck([{ ...items[2], result: 2 }])).body.error, /"result" needs the status completed/);
  const { body } = await rawAck(items);
  assert.deepEqual(
    body.map(({ success, resultError }) => [success, resultError]),
    [
      [true, 'it has more than 65536 bytes'],
      [true, null],
      [true, undefined],
      [true, 'this ack did not complete the message'],
    ],
  );
  assert.equal((await rawAck([{ ...acks[1], result: 'second' }], { answer: 'counts' })).body.resultError, null);
  assert.equal((await rawAck([{ ...acks[3], result: 3 }])).body[0].resultError, 'the ack was refused');
  assert.deepEqual(await resultsOf(queue, jobsIn('a', 4)), [undefined, 'first', undefined, undefined]);
});

test('JSON text keeps its digits, also in `lanemq message`', async () => {
  const queue = await newQueue(['a/1', 'a/2']);
  const text = '{"id": 9007199254740993}';
  await queue
    .each()
    .keepResults({ asText: true })
    .limit(2)
    .consume(async ({ data }, { progress }) => {
      await progress({ percent: 50 });
      return data === '1' ? text : '1},{';
    });
  assert.match(logged.join(), /result of message 2 was not stored/);
  assert.ok((await broker.client.request('GET', statusPath(queue))).bytes.toString().endsWith(`"result":${text}}`));
  const words = [brokerMain, 'message', queue.name, 'a', '1', '--url', broker.url, '-o', 'table'];
  const { stdout } = await promisify(execFile)(process.execPath, words);
  assert.match(stdout, /succeeded; progress: \{"percent":50\}; result: \{"id":9007199254740993\}/);
});

test('a transaction stores a result with its keys, or neither', async () => {
  const queue = await newQueue(['a/1'], { spread: true });
  const [message] = await queue.pop();
  const commit = (expect: number) =>
    client
      .transaction()
      .ack(message, true, { result: expect })
      .kv.of(message)
      .put('n', 'k', 1, { ttl: '1h', expect, required: true })
      .commit();
  await assert.rejects(commit(7), { code: 'rolled_back' });
  assert.equal((await statusOf(queue, 'a/1')).state, 'leased');
  assert.equal((await commit(0)).results[0].resultError, null);
  assert.deepEqual([await resultsOf(queue, ['a/1']), (await client.kv.of(message).get('n', 'k')).value], [[0], 1]);
});

test('filtered groups and reading queues have their own, and deleting a partition or account erases them', async () => {
  const queue = await newQueue(['a/0', 'a/1', 'b:x/1'], { accountSeparator: ':' });
  const reader = client.queue(freshName('reader'));
  await reader.readFrom(queue, { start: 'all' });
  const groups = { filtered: queue.group('f').where('transactionId', '=', '1'), reader };
  for (const [name, group] of Object.entries(groups)) {
    await group
      .each()
      .keepResults()
      .limit(name === 'reader' ? 3 : 2)
      .consume(async (_, { progress }) => {
        await progress(name);
        return name;
      });
    const { progress, result } = await statusOf(group, 'a/1');
    assert.deepEqual([progress, result], [name, name]);
  }
  assert.equal((await statusOf(queue.group('f'), 'a/0')).state, 'unknown');
  assert.equal((await reader.partition('a').delete()).keys, 4);
  assert.equal((await queue.partition('a').delete({ force: true })).keys, 2);
  assert.equal((await queue.account('b').delete({ force: true })).keys, 4);
  for (const [group, job] of [
    [reader, 'a/1'],
    [groups.filtered, 'a/1'],
    [groups.filtered, 'b:x/1'],
  ]) {
    assert.equal((await statusOf(group, job)).state, 'unknown');
  }
});

test('a result is found by message ID, belongs to one message, and is stored after a redrive but not a cancellation', async () => {
  const queue = await newQueue(['a/1'], { dedupWindowSeconds: 0 });
  const lane = queue.partition('a');
  await client.ack(await lane.pop(), 'dlq');
  await queue.dlq().redrive();
  const [message] = await lane.pop();
  await client.ack(message, true, { result: 'redriven' });
  assert.equal((await lane.status(message.id)).result, 'redriven');
  await lane.push('again', { transactionId: '1' });
  await client.ack(await lane.pop());
  assert.deepEqual(await resultsOf(queue, ['a/1']), [undefined]);
  await lane.push('unwanted', { transactionId: '2' });
  const [unwanted] = await lane.pop();
  await lane.cancel('2');
  assert.equal((await client.ack(unwanted, true, { result: 1 })).resultError, 'the message was cancelled');
});

test('erasing a customer or a queue removes the results in the queues that read it', async () => {
  const erasures = [
    (queue) => queue.partition('a:1').delete({ force: true }),
    (queue) => queue.account('a').delete({ force: true }),
    (queue) => queue.delete({ force: true }),
  ];
  for (const [index, erase] of erasures.entries()) {
    const queue = await newQueue([], { accountSeparator: ':' });
    for (const [partition, id] of [
      ['a:1', '1'],
      ['b:1', '2'],
    ])
      await queue.push(id, { partition, transactionId: id, headers: { team: 'all' } });
    const [same, merged, chained, linked] = ['same', 'merged', 'chained', 'linked'].map((name) =>
      client.queue(freshName(name)).subscriptionMode('all'),
    );
    await same.readFrom(queue, { start: 'all' });
    await merged.readFrom(queue, { start: 'all', partitionBy: 'headers.team' });
    await chained.readFrom(same, { start: 'all' });
    for (const message of await queue.partitions(2).pop())
      await client.transaction().link(linked, message, { partition: 'all' }).commit();
    const readers = [same, same.group('f').where('data', 'exists'), merged, chained, linked];
    const jobs = [];
    for (const reader of readers) {
      await reader
        .each()
        .keepResults()
        .limit(2)
        .consume(async ({ partition, data }, { progress }) => {
          jobs.push({ lane: reader.partition(partition), id: data });
          await progress(1);
          return 'secret';
        });
    }
    const shown = async (id: string) =>
      await Promise.all(
        jobs
          .filter((job) => job.id === id)
          .map(async ({ lane }) => {
            const { result, progress } = await lane.status(id);
            return [result, progress];
          }),
      );
    assert.deepEqual(await shown('1'), Array(5).fill(['secret', 1]));
    assert.equal((await queue.account('a').delete({ dryRun: true })).keys, 10);
    assert.equal((await erase(queue)).keys, [10, 10, undefined][index]);
    assert.deepEqual(await shown('1'), Array(5).fill([undefined, undefined]));
    assert.deepEqual(await shown('2'), Array(5).fill(index === 2 ? [undefined, undefined] : ['secret', 1]));
  }
});

test('a message that runs again after a seek loses the result and progress of its first run', async () => {
  const rewinds = [
    (lane) => lane.seek({ offset: 1 }),
    (lane) => lane.seek({ offset: 1, until: new Date(Date.now() + 1) }),
    (lane) => client.transaction().seek(lane, 1).kv.put('n', lane.name, 1, { ttl: '1m' }).commit(),
  ];
  for (const rewind of rewinds) {
    const queue = (await newQueue(['a/0', 'a/1'])).group('g');
    await queue
      .each()
      .keepResults()
      .limit(2)
      .consume((_, { progress }) => progress(1).then(() => 'first'));
    await rewind(queue.partition('a'));
    await client.ack(await queue.pop());
    const { state, result, progress } = await statusOf(queue, 'a/1');
    assert.deepEqual([state, result, progress], ['completed', undefined, undefined]);
    assert.deepEqual(await resultsOf(queue, ['a/0']), ['first']);
  }
});

test('progress comes only from the lease holder, and ends a wait that asks for it', async () => {
  const queue = await newQueue(['a/1', 'a/2', 'b/1'], { spread: true });
  const [{ leaseId, partitionId }] = await queue.partition('a').batch(1).pop();
  const [other] = await queue.partition('b').pop();
  const report = (fields, lease = leaseId) =>
    post(`lease/${lease}/progress`, { partitionId, offset: 0, progress: 1, ...fields });
  const refused = [
    report({ offset: 1 }),
    report({}, other.leaseId),
    report({}, 'none'),
    report({ progress: 'x'.repeat(8191) }),
    report({ progress: null }),
  ];
  assert.deepEqual(
    (await Promise.all(refused)).map(({ status }) => status),
    [409, 409, 409, 400, 400],
  );
  const seen = [];
  const waited = queue.partition('a').status('1', { wait: true, onProgress: (value) => seen.push(value) });
  for (const progress of [0, 'two']) {
    await report({ progress });
    await until(async () => seen.at(-1) === progress, 'the wait sees the report');
  }
  await client.ack({ leaseId, partitionId, transactionId: '1' }, 'dlq');
  assert.deepEqual([(await waited).state, (await waited).progress, seen], ['dead', 'two', [0, 'two']]);
  assert.equal((await report({})).status, 409);
});

test('with waitIfUnknown, a wait outlasts the time before the push', async (t) => {
  const states = ['unknown', 'unknown', 'pending', 'completed'];
  const server = await ScriptedServer.start((_, response) => {
    const state = states.shift() ?? 'unknown';
    answer(response, 200, { state, final: state !== 'pending' });
  });
  const own = connect({ url: server.url });
  t.after(() => own.close().then(() => server[Symbol.asyncDispose]()));
  const stateOf = async (options) => (await own.queue('q').partition('a').status('1', options)).state;
  assert.equal(await stateOf({ wait: true }), 'unknown');
  assert.equal(await stateOf({ wait: true, waitIfUnknown: true }), 'completed');
  assert.equal(await stateOf({ wait: 1, waitIfUnknown: true }), 'unknown');
  await assert.rejects(stateOf({ waitIfUnknown: true }), { code: 'bad_argument' });
});

test('the SDK sends the first and the last of many reports, and a batch names its message', async () => {
  const queue = await newQueue(['a/1', 'a/2']);
  let first = null;
  await queue
    .batch(2)
    .limit(2)
    .consume(async (messages, { progress }) => {
      await assert.rejects(progress('whose?'), /needs a message of the batch/);
      await progress(0, messages[1]);
      first = await statusOf(queue, 'a/2');
      for (let percent = 1; percent <= 100; percent++) void progress(percent, messages[1]);
    });
  const last = await statusOf(queue, 'a/2');
  assert.deepEqual([first.progress, last.progress, (await statusOf(queue, 'a/1')).progress], [0, 100, undefined]);
  assert.ok(last.progressVersion - first.progressVersion <= 2);
});

test('the last report precedes an ack that the handler sends itself', async () => {
  const acks = {
    ack: (message) => client.ack(message),
    dlq: (message) => client.ack(message, 'dlq'),
    transaction: (message) => client.transaction().ack(message).commit(),
  };
  const jobs = Object.keys(acks).map((name) => `${name}/1`);
  const queue = await newQueue(jobs);
  await queue
    .each()
    .limit(jobs.length)
    .consume(async (message, { progress }) => {
      void progress(1);
      void progress(100);
      await acks[message.partition](message);
    });
  for (const job of jobs) assert.equal((await statusOf(queue, job)).progress, 100, job);
});

test('over the quota of keys, the ack succeeds without its result', async (t) => {
  const name = '5f0c9a52-7f0e-4c62-9a60-3d1c7a2f6b11';
  const tenant = connect({ headers: { 'x-queen-tenant': name } });
  t.after(() => tenant.close());
  const queue = await newQueue(['a/1'], {}, tenant);
  await client.admin.setQuota({ tenant: name, maxKeyBytes: 1000 });
  await queue
    .each()
    .keepResults()
    .limit(1)
    .consume(async (_, { progress }) => {
      await progress('x'.repeat(1000));
      return 'x'.repeat(1000);
    });
  const { state, result } = await statusOf(queue, 'a/1');
  assert.deepEqual([state, result], ['completed', undefined]);
  assert.match(logged.join('\n'), /progress was not stored: .*quota.*\n.*result of message 1 was not stored: .*quota/);
});

test('those of a broker with a key are in no file, survive a kill, and need the key', async () => {
  const queues = { plain: await newQueue(['a/1']), secret: await newQueue(['a/1'], { encryptionEnabled: true }) };
  for (const [name, queue] of Object.entries(queues)) {
    await queue
      .each()
      .keepResults()
      .limit(1)
      .consume(async (_, { progress }) => {
        await progress(`${name}-progress`);
        return `${name}-result é`;
      });
  }
  await client.close();
  await broker.kill();
  const found = new Set();
  for (const entry of await readdir(broker.dataFolder, { recursive: true, withFileTypes: true })) {
    const bytes = entry.isFile() ? await readFile(join(entry.parentPath, entry.name)) : Buffer.of();
    for (const text of ['plain-result', 'secret-result', 'secret-progress', queues.plain.name])
      if (bytes.includes(text)) found.add(text);
  }
  assert.deepEqual([...found], [queues.plain.name]);
  await broker.launch();
  client = connect();
  const { progress, result } = await statusOf(client.queue(queues.secret.name), 'a/1');
  assert.deepEqual([progress, result], ['secret-progress', 'secret-result é']);
  assert.equal((await statusOf(client.queue(queues.plain.name), 'a/1')).result, 'plain-result é');
  await client.close();
  await broker.kill();
  delete env.LANEMQ_ENCRYPTION_KEY;
  await broker.launch();
  client = connect();
  for (const { name } of Object.values(queues))
    await assert.rejects(statusOf(client.queue(name), 'a/1'), { code: 'encryption_key_missing' });
});

test('a result outlives its message and its idle partition, until its own lifetime ends', async (t) => {
  const timed = await BrokerProcess.pooled({ clock });
  const own = connect({ url: timed.url });
  t.after(() => own.close().then(() => timed.dispose()));
  const queue = await newQueue(
    ['a/1', 'a/2'],
    { completedRetentionSeconds: 1, retentionEnabled: true, dedupWindowSeconds: 1, partitionIdleSeconds: 60 },
    own,
  );
  for (const resultTtl of ['30d', '30s'])
    await own.ack(await queue.batch(1).pop(), true, { result: 'kept', resultTtl });
  const isCleanedUp = async () => (await timed.client.queueDetail(queue.name)).partitions.length === 0;
  await clock.advanceUntil(60_000, isCleanedUp, 'the partition is cleaned up');
  const { state, offset, result } = await statusOf(queue, 'a/1');
  assert.deepEqual([state, offset, result], ['completed', null, 'kept']);
  assert.equal((await statusOf(queue, 'a/2')).state, 'unknown');
});

test('a reused transactionId never shows the result of the earlier message, also after retention', async (t) => {
  const timed = await BrokerProcess.pooled({ clock });
  const own = connect({ url: timed.url });
  t.after(() => own.close().then(() => timed.dispose()));
  const queue = await newQueue([], { dedupWindowSeconds: 0 }, own);
  const reader = own.queue(freshName('reader')).subscriptionMode('all');
  await reader.readFrom(queue);
  const groups = [queue, queue.group('f').where('data', 'exists'), reader];
  const again = { transactionId: 'job' };
  const finish = (message) => own.ack(message, true, { result: 'first' });
  /** By partition: how the second message arrives, and the first ones are acked. */
  const orders = {
    after: async (lane, firsts) => {
      await Promise.all(firsts.map(finish));
      await lane.push(2, again);
    },
    before: async (lane, firsts) => {
      await lane.push(2, again);
      await Promise.all(firsts.map(finish));
    },
    together: async (lane, [first, ...others]) => {
      await Promise.all(others.map(finish));
      const transaction = own.transaction().ack(first, true, { result: 'first' }).push(lane, 2, again);
      await transaction.kv.put('n', 'k', 1, { ttl: '1m' }).commit();
    },
  };
  for (const [partition, run] of Object.entries(orders)) {
    const lane = queue.partition(partition);
    await lane.push(1, again);
    const firsts = await Promise.all(
      groups.map(async (group) => (await group.partition(partition).wait(true).pop())[0]),
    );
    await run(lane, firsts);
    for (const group of groups) assert.equal((await group.partition(partition).status(firsts[0].id)).result, 'first');
    await lane.cancel('job');
  }
  await queue.configure({ maxWaitTimeSeconds: 1 });
  const statuses = () =>
    Promise.all(groups.flatMap((group) => Object.keys(orders).map((name) => statusOf(group, `${name}/job`))));
  await clock.advanceUntil(10_000, async () => (await statuses()).every(({ offset }) => offset === null), 'retention');
  assert.deepEqual(
    (await statuses()).map(({ state, result }) => [state, result]),
    Array(9).fill(['unknown', undefined]),
  );
});

test('a reader stores results after a restart, when their messages are on disk only, and erasure finds them after another', async (t) => {
  const restarted = await BrokerProcess.pooled();
  let own = connect({ url: restarted.url });
  const restart = async () => {
    await own.close();
    await restarted.killAndRestart();
    own = connect({ url: restarted.url });
  };
  t.after(() => own.close().then(() => restarted.dispose()));
  const jobs = jobsIn('a', 3);
  const queue = await newQueue(jobs, {}, own);
  const reader = own.queue(freshName('reader'));
  await reader.readFrom(queue, { start: 'all' });
  const messages = await reader.batch(2).wait(true).pop();
  await restart();
  await own.ack(messages[0], true, { result: 'acked' });
  await own.transaction().ack(messages[1], true, { result: 'committed' }).commit();
  assert.deepEqual(await resultsOf(own.queue(reader.name), jobs), ['acked', 'committed', undefined]);
  await restart();
  assert.equal((await own.queue(queue.name).partition('a').delete({ force: true })).keys, 2);
  assert.deepEqual(await resultsOf(own.queue(reader.name), jobs), [undefined, undefined, undefined]);
});

test('an ack names one of two messages that have the same transactionId', async () => {
  const queue = await newQueue(['a/1'], { dedupWindowSeconds: 0 });
  const lane = queue.partition('a');
  await lane.push('again', { transactionId: '1' });
  const [first, second] = await queue.batch(2).pop();
  for (const result of ['first', 'repeated']) await client.ack(first, true, { result });
  assert.deepEqual([(await lane.status(first.id)).result, (await lane.status(second.id)).state], ['first', 'leased']);
});
