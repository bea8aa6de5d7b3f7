/** `lanemq export` and `lanemq import`, as processes. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { after, before, it } from 'node:test';
import { gzipSync } from 'node:zlib';
import { LaneClient } from '@lanemq/client';
import { freshName } from '../support/broker-client.ts';
import { BrokerProcess, brokerMain } from '../support/broker-process.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';

let broker: BrokerProcess;
let client: LaneClient;
let folder: string;
before(async () => {
  broker = await BrokerProcess.start({ args: ['--shards', '2'] });
  client = new LaneClient({ url: broker.url, logger: null });
  folder = await mkdtemp(join(tmpdir(), 'lanemq-history-'));
});
after(async () => {
  await client.close();
  await broker.dispose();
  await rm(folder, { recursive: true });
});

async function lanemq(args, url = broker.url, input: string | Buffer = '') {
  const child = spawn(process.execPath, [brokerMain, ...args, '--url', url], { env: { HOME: folder } });
  child.stdin.end(input);
  const [[code], out, err] = await Promise.all([once(child, 'close'), text(child.stdout), text(child.stderr)]);
  return { code, out, err };
}
async function importFile(queue, content, flags = [], url = broker.url) {
  const path = join(folder, freshName('file'));
  await writeFile(path, content);
  return await lanemq(['import', queue, path, ...flags], url);
}
const recordsOf = async (queue, lane) => (await client.queue(queue).fetch(lane)).get(lane).records;
const payloadsOf = async (queue, lane) => (await recordsOf(queue, lane)).map(({ payload }) => payload);

it('carries partition, key, headers, time and the exact payload to another queue', async () => {
  const [source, copy] = [freshName('orders'), freshName('copy')];
  const payloads = [
    '{"payload": [1.50, 12345678901234567890],"2":"\\u00e9\\"}","1":0,"1":1}',
    '"\u2028"',
    'null',
    '1e400',
  ];
  const order = client.queue(source).partition('注文');
  await order.pushTexts(payloads.map((value, n) => ({ value, transactionId: `e${n}`, headers: { kind: `${n}` } })));
  await order.pushTexts([{ value: '{\r\n"pretty": 1\n}' }, { value: '0', transactionId: 'cancelled' }]);
  await order.cancel('cancelled');
  const rawOf = (out) =>
    out.split('\n', 5).map((line) => line.slice(line.indexOf(',"payload":', line.indexOf('"ts"')) + 11, -1));
  const { out } = await lanemq(['export', source]);
  assert.deepEqual(rawOf(out), [...payloads, '{  "pretty": 1 }']);
  assert.equal(JSON.parse((await importFile(copy, out)).out).stored, 5);
  assert.deepEqual(rawOf((await lanemq(['export', copy])).out), rawOf(out));
  const [[original], [imported]] = await Promise.all([source, copy].map((queue) => recordsOf(queue, '注文')));
  const { kind, 'lanemq-original-time': time } = imported.headers;
  assert.deepEqual([imported.transactionId, kind, time], ['e0', '0', original.ts]);
  const saved = Buffer.from(`\ufeff${out.replaceAll('\n', '\r\n')}\r\n`, 'utf16le');
  assert.equal(JSON.parse((await importFile(copy, saved)).out).stored, 0);
  assert.equal((await lanemq(['export', freshName('missing')])).code, 5);
});

it('stores nothing twice after an interruption, without deduplication and beside other writers', async () => {
  const queue = freshName('orders');
  await client.queue(queue).configure({ spread: true, dedupWindowSeconds: 0 });
  await client.queue(queue).partition('p0').push('earlier');
  const file = Array.from({ length: 9000 }, (_, n) => `p${n % 1500}\t${n}\n`).join('');
  const flags = ['--key-separator', '\\t'];
  using proxy = await FaultyProxy.start(broker.url);
  proxy.faultOf = ({ path }) => (path.endsWith('/push') ? 'drop-response' : 'none');
  const interrupted = await importFile(queue, file, flags, proxy.url);
  assert.match(interrupted.err, /repeat the command with the same file/);
  await client.queue(queue).partition('p1').push('between');
  const { stored } = JSON.parse((await importFile(queue, file, flags)).out);
  assert.ok(stored > 0 && stored < 9000);
  assert.deepEqual(await payloadsOf(queue, 'p0'), ['earlier', 0, 1500, 3000, 4500, 6000, 7500]);
  assert.deepEqual(await payloadsOf(queue, 'p1'), [1, 1501, 3001, 'between', 4501, 6001, 7501]);
  assert.equal((await lanemq(['export', queue])).out.split('\n').length, 9003);
});

it('keeps a record whose key its history has used before, but refuses a key that the queue has from elsewhere', async () => {
  const queue = freshName('orders');
  const lines = [...'abacbda'].map((transactionId, payload) =>
    JSON.stringify({ partition: 'p', transactionId, payload }),
  );
  assert.deepEqual(JSON.parse((await importFile(queue, lines.join('\n'))).out), {
    queue,
    records: 7,
    stored: 7,
    rekeyed: 3,
  });
  assert.deepEqual(await payloadsOf(queue, 'p'), [0, 1, 2, 3, 4, 5, 6]);
  const other = client.queue(freshName('orders'));
  await other.configure({ dedupWindowSeconds: 0 });
  await other.partition('p').push('earlier', { transactionId: 'b' });
  assert.match((await importFile(other.name, lines.join('\n'))).err, /has a record with the key b already/);
  assert.deepEqual(await payloadsOf(other.name, 'p'), ['earlier']);
});

it('counts exactly where repeated keys have parts of a spread push refused', async () => {
  const queue = freshName('orders');
  await client.queue(queue).configure({ spread: true });
  const lines = Array.from({ length: 60 }, (_, payload) =>
    JSON.stringify({ partition: `p${payload % 20}`, transactionId: `${payload === 40 ? 0 : payload}`, payload }),
  );
  const { stored, rekeyed } = JSON.parse((await importFile(queue, lines.join('\n'))).out);
  assert.deepEqual([stored, rekeyed, await payloadsOf(queue, 'p0')], [60, 1, [0, 20, 40]]);
});

it('does not send the rest of a batch again for each repeated key', async () => {
  const queue = freshName('orders');
  const payloads = Array.from({ length: 1000 }, (_, i) => i);
  const file = payloads
    .map((payload) =>
      JSON.stringify({ partition: 'p', transactionId: `${payload < 40 ? payload >> 1 : payload}`, payload }),
    )
    .join('\n');
  using proxy = await FaultyProxy.start(broker.url);
  assert.equal(JSON.parse((await importFile(queue, file, [], proxy.url)).out).rekeyed, 20);
  assert.deepEqual(await payloadsOf(queue, 'p'), payloads);
  assert.ok(proxy.seen.reduce((sum, { bytes }) => sum + bytes, 0) < 20 * file.length);
});

it('refuses a later dump of a lane that it has imported', async () => {
  const [queue, flags] = [freshName('orders'), ['--key-separator', ' ']];
  await importFile(queue, 'p "opened"\n', flags);
  assert.match((await importFile(queue, 'p "opened"\np "paid"\n', flags)).err, /lane p has records from another file/);
  assert.equal((await importFile(queue, 'q "opened"\n', flags)).code, 0);
  assert.deepEqual(await payloadsOf(queue, 'p'), ['opened']);
});

it('stores nothing if a lane refuses a record that is far into the file', async () => {
  const queue = client.queue(freshName('orders'));
  await queue.configure({ dedupWindowSeconds: 0 });
  await queue.partition('p').push('earlier', { transactionId: 'taken' });
  await importFile(queue.name, '{"partition":"imported","payload":1}');
  const start = '{"partition":"p","payload":1}\n'.repeat(4000);
  for (const [last, refusal] of [
    ['{"partition":"p","transactionId":"taken","payload":2}', /has a record with the key taken already/],
    ['{"partition":"imported","payload":2}', /has records from another file/],
  ] as const) {
    assert.match((await importFile(queue.name, start + last)).err, refusal);
    assert.deepEqual(await payloadsOf(queue.name, 'p'), ['earlier']);
  }
});

it('does not bring back truncated records when it is repeated', async () => {
  const queue = freshName('orders');
  const repeat = () => importFile(queue, 'a:1\na:2', ['--key-separator', ':']);
  await repeat();
  await client.queue(queue).partition('a').truncate({ before: 1 });
  assert.equal(JSON.parse((await repeat()).out).stored, 0);
  await client.queue(queue).partition('a').truncate({ before: 2 });
  assert.match((await repeat()).err, /lane a has lost records to truncation/);
  assert.deepEqual(await payloadsOf(queue, 'a'), []);
});

it('reads what Kafka tools print', async () => {
  const queue = freshName('orders');
  await importFile(queue, 'a:{"at":"09:30"}\na:\n', ['--key-separator', ':']);
  await importFile(queue, '{"order":{"id":12345678901234567890}}\n{"order":{"id":"c"}}', [
    '--partition-by',
    'order.id',
  ]);
  assert.deepEqual(await payloadsOf(queue, 'a'), [{ at: '09:30' }, null]);
  assert.deepEqual(await payloadsOf(queue, 'c'), [{ order: { id: 'c' } }]);
  assert.equal((await recordsOf(queue, '12345678901234567890')).length, 1);
  // A tombstone from kcat, `kcat -Z` and the console consumer.
  await importFile(queue, 'b\t\nb\tNULL\nb\tnull\n', ['--key-separator', '\\t']);
  assert.deepEqual(await payloadsOf(queue, 'b'), [null, null, null]);
});

it('names the bad line, and stores nothing', async () => {
  const queue = freshName('orders');
  for (const [content, flags, expected] of [
    ['{"partition":"a","payload":1}\n{"id":"a"}', [], /line 2: partition: .*--partition-by/],
    ['a\t1\n\t2', ['--key-separator', '\t'], /line 2: the record has no key/],
    ['a\t1\nnull\t2', ['--key-separator', '\t'], /line 2: the record has no key.*--partition-by/],
    ['{"partition":"a","payload":1}\n{"partition":"","payload":1}', [], /line 2: the name of the lane/],
    ['a\t1\nb\toops', ['--key-separator', '\t'], /line 2: invalid JSON/],
    ['{"id":"a"}\n{"id":null}', ['--partition-by', 'id'], /line 2: the field id/],
  ]) {
    const { code, err } = await importFile(queue, content, flags);
    assert.match(err, expected);
    assert.equal(code, 2);
  }
  assert.deepEqual(await recordsOf(queue, 'a'), []);
});

it('stores nothing of a file with a name that the broker would refuse in a later batch', async () => {
  const queue = freshName('orders');
  const good = '{"partition":"a","payload":1}\n'.repeat(4001);
  const { err } = await importFile(queue, `${good}{"partition":"\\ud800","payload":1}`);
  assert.match(err, /line 4002: .*unpaired surrogate/);
  assert.deepEqual(await recordsOf(queue, 'a'), []);
});

const jsonLines = (...records) => records.map((record) => JSON.stringify(record)).join('\n');

it('stores records in the order of the file, across partitions and around a repeated key', async () => {
  const queue = freshName('orders');
  const records = [...'abacbbaca'].map((partition, payload) => ({
    partition,
    payload,
    transactionId: `${payload % 6}`,
  }));
  assert.equal(JSON.parse((await importFile(queue, jsonLines(...records))).out).rekeyed, 2);
  const exported = (await lanemq(['export', queue])).out.split('\n').filter(Boolean);
  assert.deepEqual(
    exported.map((line) => JSON.parse(line).payload),
    records.map(({ payload }) => payload),
  );
});

it('keeps the offsets of truncated partitions, and refuses a lane that goes on elsewhere', async () => {
  const queue = client.queue(freshName('orders'));
  await queue.configure({ spread: true, kind: 'history' });
  const file = jsonLines(
    { partition: 'erased', logStartOffset: 7 },
    { partition: 'a', offset: 5, payload: 5 },
    { partition: 'b', offset: 0, payload: 0 },
    { partition: 'a', offset: 6, payload: 6 },
  );
  for (const stored of [3, 0]) assert.equal(JSON.parse((await importFile(queue.name, file)).out).stored, stored);
  const read = [...(await queue.fetch(['erased', 'a', 'b'])).values()];
  assert.deepEqual(
    read.map(({ logStartOffset, records, nextOffset }) => [
      logStartOffset,
      records.map(({ offset }) => offset),
      nextOffset,
    ]),
    [
      [7, [], 7],
      [5, [5, 6], 7],
      [0, [0], 1],
    ],
  );
  assert.match((await lanemq(['export', queue.name])).out, /^{"partition":"erased","logStartOffset":7}$/m);
  const used = client.queue(freshName('orders'));
  await used.partition('a').push('earlier');
  assert.match((await importFile(used.name, file)).err, /lane a goes on at offset 1, and the file at 5.*--renumber/);
  assert.deepEqual(await recordsOf(used.name, 'b'), []);
  await importFile(used.name, file, ['--renumber']);
  assert.deepEqual(await payloadsOf(used.name, 'a'), ['earlier', 5, 6]);
});

it('refuses offsets with a gap or a repeat, unless it is to renumber', async () => {
  const queue = freshName('orders');
  const fileOf = (...offsets) => jsonLines(...offsets.map((offset) => ({ partition: 'a', offset, payload: offset })));
  assert.match((await importFile(queue, fileOf(0, 2))).err, /line 2: lane a has a gap.*--renumber/);
  assert.match((await importFile(queue, fileOf(0, 1, 1))).err, /line 3: lane a repeats an offset/);
  await importFile(queue, fileOf(3, 5, 5), ['--renumber']);
  assert.deepEqual(
    (await recordsOf(queue, 'a')).map(({ offset, payload }) => [offset, payload]),
    [
      [0, 3],
      [1, 5],
      [2, 5],
    ],
  );
});

it('exports the links of a reading queue, also after it has become a plain queue', async () => {
  const [source, reader] = ['source', 'reader'].map((name) => client.queue(freshName(name)));
  const exported = async () =>
    (await lanemq(['export', reader.name])).out.split('\n').flatMap((line) => (line ? JSON.parse(line).payload : []));
  await source.create();
  await reader.configure({ from: [source.name] });
  await source.partition('a').push([1, 2]);
  await source.partition('b').push(4);
  assert.deepEqual((await exported()).sort(), [1, 2, 4]);
  await reader.configure({ from: null });
  await reader.partition('a').push(3);
  assert.deepEqual(await exported(), [1, 2, 3, 4]);
});

it('reads a pipe, and names a format that it does not read', async () => {
  const queue = freshName('orders');
  const piped = (input, ...flags) => lanemq(['import', queue, ...flags], broker.url, input);
  const file = jsonLines({ partition: 'a', payload: 1 });
  for (const [input, flags, expected] of [
    [gzipSync(file), [], /gzip format: pipe it through zcat/],
    [`\n[\n${file}\n]`, ['--partition-by', 'partition'], /a JSON array/],
    ['id,type\n1,paid\n', [], /line 1: .*CSV/],
    ['CreateTime:1700000000000\ta\t{}', [], /pass --key-separator/],
  ] as const)
    assert.match((await piped(input, ...flags)).err, expected);
  assert.equal((await piped(file, '-')).code, 0);
  assert.deepEqual(await payloadsOf(queue, 'a'), [1]);
});

const time = '2023-11-14T22:13:20.000Z';
const shownOf = async (queue, lane) =>
  (await recordsOf(queue, lane)).map(({ payload, headers: { 'lanemq-import': _, ...headers } }) => [payload, headers]);

it('reads the envelopes of kcat -J', async () => {
  const [queue, byField] = [freshName('orders'), freshName('orders')];
  const envelope = {
    topic: 'orders',
    partition: 3,
    offset: 9,
    tstype: 'create',
    ts: 1_700_000_000_000,
    broker: 1,
    key: 'a',
  };
  const first = { ...envelope, headers: ['h', '1', 'h', '2', 'none', null], payload: '{"id":\n"x"}' };
  const avro = { ...envelope, ts: -1, payload: { id: 'y' }, value_schema_id: 4 };
  await importFile(queue, jsonLines(first, { ...envelope, payload: null }, avro));
  const stored = [{ id: 'x' }, { 'lanemq-original-time': time, h: '1, 2', none: '' }];
  assert.deepEqual(await shownOf(queue, 'a'), [stored, [null, { 'lanemq-original-time': time }], [{ id: 'y' }, {}]]);
  await importFile(byField, jsonLines({ ...first, key: null }), ['--partition-by', 'id']);
  assert.deepEqual(await shownOf(byField, 'x'), [stored]);
  const undecoded = jsonLines({ ...envelope, payload: null, payload_error: 'no schema' });
  assert.match((await importFile(queue, undecoded)).err, /line 1: kcat could not decode the record: no schema/);
});

it("reads the console consumer's print options", async () => {
  const [queue, flags] = [freshName('orders'), ['--key-separator', '\\t']];
  const lines = [
    'CreateTime:1700000000000\tPartition:0\tOffset:7\tDelivery:NOT_PRESENT\tEpoch:2\th:1,j:{"a":1,"b":2}\torder:1\t1',
    'NO_TIMESTAMP\tNO_HEADERS\torder:1\tnull',
    'Offset:9\torder:1\t[1,\t2]',
  ];
  await importFile(queue, lines.join('\n'), flags);
  const headers = { 'lanemq-original-time': time, h: '1', j: '{"a":1,"b":2}' };
  assert.deepEqual(await shownOf(queue, 'order:1'), [
    [1, headers],
    [null, {}],
    [[1, 2], {}],
  ]);
  const keyless = 'LogAppendTime:1700000000000\t{"id":"x"}';
  assert.match((await importFile(queue, keyless, flags)).err, /line 1: the record has no key/);
  await importFile(queue, keyless, ['--partition-by', 'id']);
  assert.deepEqual(await shownOf(queue, 'x'), [[{ id: 'x' }, { 'lanemq-original-time': time }]]);
});
