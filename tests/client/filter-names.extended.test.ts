/** A filter can name any JSON key and value, in text and as an array, and matches what JavaScript would. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { after, before, test } from 'node:test';
import { promisify } from 'node:util';
import { LaneClient } from '@lanemq/client';
import {
  type FilterCondition,
  type FilterValue,
  filterLimits,
  filterText,
  parseFilter,
  pathOf,
  stringifyJson,
} from '@lanemq/protocol';
import * as fc from 'fast-check';
import { BrokerProcess, brokerMain, sized } from '../support/broker-process.ts';
import { answer, ScriptedServer } from '../support/scripted-server.ts';

let broker: BrokerProcess;
let client: LaneClient;
before(async () => {
  broker = await BrokerProcess.pooled();
  client = new LaneClient({ url: broker.url, logger: null });
});
after(async () => {
  await client.close();
  await broker.dispose();
});

const pieces = [...'.[]"\'`\\ \n\0=,%+&0tné😀\ufeff\ufffd', '\ud800', '["a"]', "['", ' and ', '__proto__', 'length'];
const texts = fc.string({ unit: fc.constantFrom(...pieces), maxLength: 3 });
const values = fc.oneof(
  { arbitrary: texts, weight: 4 },
  fc.double({ noNaN: true, noDefaultInfinity: true }).map((number) => number + 0),
  fc.constantFrom(true, false, null),
);

interface Case {
  readonly path: readonly string[];
  readonly op: '=' | '!=' | '<' | '>=' | 'in' | 'prefix' | 'exists';
  readonly value: FilterValue;
  readonly quote: string;
}

const cases: fc.Arbitrary<Case> = fc
  .record({
    path: fc.oneof(
      { arbitrary: fc.array(texts, { minLength: 1, maxLength: 3 }).map((keys) => ['data', ...keys]), weight: 3 },
      texts.filter((name) => name !== '').map((name) => ['headers', name]),
    ),
    op: fc.constantFrom('=', '!=', '<', '>=', 'in', 'prefix', 'exists'),
    value: values,
    quote: fc.constantFrom("'", '"'),
  })
  .filter(({ op, value }) => !['<', '>='].includes(op) || ['string', 'number'].includes(typeof value))
  .map((each) => (each.op === 'prefix' || each.path[0] === 'headers' ? { ...each, value: String(each.value) } : each));

/** Escapes only what the guide says must be escaped. */
function literal(value: FilterValue, quote: string): string {
  if (typeof value !== 'string') return JSON.stringify(value);
  return quote + value.replace(/\\(?=[\\'"`]|$)/g, '\\\\').replaceAll(quote, quote + quote) + quote;
}

function fieldOf({ path: [root, ...keys], quote }: Case): string {
  const step = (key: string) => `[${quote === '"' ? JSON.stringify(key) : literal(key, quote)}]`;
  return root + keys.map((key) => (/^\w+$/.test(key) ? `.${key}` : step(key))).join('');
}

function spellings(each: Case): [string, FilterCondition[]] {
  const { op, value, quote } = each;
  const field = fieldOf(each);
  if (op === 'exists') return [`${field} exists`, [{ field, op }]];
  if (op === 'in') return [`${field} in (${literal(value, quote)}, 7)`, [{ field, op, value: [value, 7] }]];
  return [`${field}${op === 'prefix' ? ' prefix ' : op}${literal(value, quote)}`, [{ field, op, value }]];
}

interface Sent {
  readonly data?: unknown;
  readonly headers?: Record<string, string>;
}

function found(message: Sent, path: readonly string[]): unknown {
  const child = (at: unknown, key: string) =>
    typeof at === 'object' && at !== null && Object.hasOwn(at, key) ? Reflect.get(at, key) : undefined;
  return path.reduce(child, message);
}

/** Strings are ordered by code point, as their UTF-8 bytes are. */
function sortKey(value: unknown): string | number {
  if (typeof value === 'number') return value;
  return Array.from(String(value), (letter) => letter.codePointAt(0)?.toString(16).padStart(6, '0')).join('');
}

function matches(message: Sent, { path, op, value }: Case): boolean {
  const actual = found(message, path);
  if (actual === undefined || op === 'exists') return actual !== undefined;
  if (op === 'prefix') return typeof actual === 'string' && actual.startsWith(value as string);
  if (op === '<' || op === '>=')
    return typeof actual === typeof value && sortKey(actual) < sortKey(value) === (op === '<');
  return op === 'in' ? actual === value || actual === 7 : (actual === value) === (op === '=');
}

/** The match, and the messages that a misread key or value would select instead. */
function nearMisses({ path, value }: Case): Sent[] {
  const [root, ...keys] = path;
  const garbled = (text: string) => [text.replaceAll('\\', ''), text.replace(/\p{Cs}/gu, '\ufffd'), `${text}x`];
  const paths = [keys, [keys.join('.')], ...[0, 1, 2].map((i) => keys.map((key) => garbled(key)[i]))];
  if (root === 'data') paths.push(keys.join('.').split('.'));
  const nested = (steps: readonly string[], leaf: unknown) =>
    ({ data: 0, [root]: steps.reduceRight((inner, key) => ({ [key]: inner }), leaf) }) as Sent;
  return [
    ...paths.filter((steps) => root === 'data' || steps[0] !== '').map((steps) => nested(steps, value)),
    ...garbled(String(value)).map((other) => nested(keys, other)),
  ];
}

test('text and array give the same conditions, which survive printing and parsing', async () => {
  const property = fc.property(cases, (each) => {
    const [text, array] = spellings(each);
    const parsed = parseFilter(text);
    assert.deepEqual([pathOf(parsed[0].field), parsed[0].value], [each.path, array[0].value]);
    for (const same of [array, parsed, JSON.stringify(parsed), filterText(parsed)])
      assert.deepEqual(parseFilter(same), parsed);
  });
  await fc.assert(property, { seed: 1, numRuns: sized(1000, 200_000) });
});

test('groups and reading queues get the matches, also after a restart', async () => {
  const sample = await fc.sample(cases, { seed: 2, numRuns: sized(40, 1000) });
  const queueOf = (name: string) => client.queue(name).batch(100).partitions(64).wait(false).subscriptionMode('all');
  const forAll = async (run: (each: Case, name: string) => Promise<unknown>) => {
    for (let from = 0; from < sample.length; from += 20)
      await Promise.all(sample.slice(from, from + 20).map((each, i) => run(each, `any-${from + i}`)));
  };
  await forAll(async (each, name) => {
    const [text, array] = spellings(each);
    await queueOf(name).group('g').where(text).pop();
    await queueOf(`${name}-text`).configure({ from: name, where: text });
    await queueOf(`${name}-keyed`).configure({ from: name, where: array, partitionBy: fieldOf(each) });
  });
  await client.close();
  await broker.restart();
  client = new LaneClient({ url: broker.url, logger: null });
  await forAll(async (each, name) => {
    const messages = nearMisses(each);
    await queueOf(name).pushMany(
      messages.map(({ data, headers = {} }, i) => ({ value: data, headers, partition: 'p', transactionId: `${i}` })),
    );
    const expected = messages.flatMap((message, i) => (matches(message, each) ? [i] : []));
    const [text, array] = spellings(each);
    for (const reader of [queueOf(name).group('g').where(array), queueOf(`${name}-text`)]) {
      const got = (await reader.pop()).map(({ transactionId }) => Number(transactionId));
      assert.deepEqual(got, expected, text);
    }
    const keyed = await queueOf(`${name}-keyed`).pop();
    const keys = expected.flatMap((i) => {
      const key = found(messages[i], each.path);
      // A number names the partition as the SDK has written it.
      if (typeof key === 'number') return [`${i} ${stringifyJson(key)}`];
      return typeof key === 'string' && /^\P{Cs}+$/u.test(key) ? [`${i} ${key}`] : [];
    });
    assert.deepEqual(keyed.map((got) => `${got.transactionId} ${got.partition}`).sort(), keys.sort(), text);
    const { route } = await queueOf(`${name}-keyed`).configure({});
    assert.ok(route);
    for (const shown of [route.from[0].where, route.from[0].conditions])
      assert.deepEqual(parseFilter(shown), parseFilter(text));
    assert.deepEqual(pathOf(parseFilter([[route.partitionBy, 'exists']])[0].field), each.path);
  });
});

test('spellings keep their meaning, and mistakes are explained', () => {
  for (const [sent, shown] of [
    [String.raw`data = 'C:\temp'`, String.raw`data = 'C:\\temp'`],
    [`data.labels[ 'app.kind' ].0 = 1`, 'data.labels["app.kind"].0 = 1'],
    ['headers["a.b"] exists', 'headers.a.b exists'],
    ['data["a b"] exists', '`data.a b` exists'],
    ['`data.a["b"]` exists', '`data.a["b"]` exists'],
    [[['data.items[0]', 'exists']], '`data.items[0]` exists'],
  ])
    assert.equal(filterText(parseFilter(sent)), shown);
  // A broker without bracket paths refuses this field, instead of splitting it at its dots.
  assert.equal(parseFilter('data.labels["app.kind"] exists')[0].field, 'data["labels"]["app.kind"]');
  for (const [sent, message] of [
    [String.raw`data = 'C:\'`, /backslash before a quote/],
    ['data.lines[0] = 1', /as in data\.lines\.0/],
    [String.raw`data["C:\dir"] = 1`, /JSON string/],
    [[['data.labels["app.kind"', 'exists']], /quoted key in brackets/],
    [[['data["a"]b', 'exists']], /quoted key in brackets/],
    ['headers["a"]["b"] exists', /headers\.<name>/],
    [`data${'["a"]'.repeat(17)} exists`, /more than 16 steps/],
  ] as const)
    assert.throws(() => parseFilter(sent), { name: 'FilterError', message });
});

test('the longest filters reach the broker from the SDK, HTTP and the command line', async () => {
  const length = filterLimits.characters - "data = ''".length;
  for (const [i, value] of ['я'.repeat(4300), '語'.repeat(length), `\ud800${'語'.repeat(length - 1)}`].entries()) {
    const queue = client.queue(`long-${i}`).wait(false).subscriptionMode('all');
    await queue.partition('p').pushMany([{ value: 'other' }, { value }]);
    const where = `data = '${value}'`;
    for (const reader of [queue.group('a'), queue.partition('p').group('b')])
      assert.equal((await reader.where(where).pop())[0].data, value);
    await queue.group('a').where(where.replace('=', '>')).replaceFilter();
  }
  const where = `data = '${'語'.repeat(length)}'`;
  const query = new URLSearchParams({ where, consumerGroup: 'c', subscriptionMode: 'all' });
  const status = async (path: string, headers = {}) =>
    (await fetch(`${broker.url}${path}?${query}`, { headers })).status;
  assert.equal(await status('/api/v1/pop/queue/long-1'), 200);
  assert.equal(await status('/api/v1/pop/queue/long-1', { 'x-long': 'x'.repeat(17_000) }), 431);
  assert.equal(await status('/health'), 431);
  const args = ['pop', 'long-1', '--url', broker.url, '--group', 'd', '--from', 'all', '--where', where];
  assert.match((await promisify(execFile)(process.execPath, [brokerMain, ...args])).stdout, /語{16000}/);
});

test('a proxy that refuses a long filter is named as the cause', async () => {
  await using proxy = await ScriptedServer.start(({ path }, response) =>
    answer(response, path.includes('where=data') ? 414 : 400, {}),
  );
  await using behind = new LaneClient({ url: proxy.url, logger: null });
  await assert.rejects(behind.queue('q').group('g').where('data = 1').pop(), { status: 414, message: /shorten/ });
});
