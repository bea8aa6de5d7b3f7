/**
 * Every argument and option in the SDK's public types is honoured or refused. Each one in turn is replaced by a value that
 * JSON would change. The call must then send what it sends for the plain equivalent, or fail before its request.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LaneClient, Queen, Stream } from '@lanemq/client';
import { type Alternative, type Member, readPublicMethods, type Union } from '../../scripts/signatures/public-types.ts';

const seed = Number(process.env['LANEMQ_TEST_SEED'] ?? 1);
/** Differs for each call, so that the late requests of earlier ones are left out. Nothing connects to it. */
let url = '';
let calls = 0;
const time = '2031-01-01T00:00:00.000Z';
// Some calls send the time that is left until a deadline.
const [nowMs, elapsedMs] = [Date.now(), Math.ceil(performance.now())];
Date.now = () => nowMs;
performance.now = () => elapsedMs;
const integer = 2 + (seed % 50);
let sent: unknown[] = [];
let warnings: string[] = [];
const logger = { info() {}, error() {}, warn: (...parts: unknown[]) => warnings.push(JSON.stringify(parts)) };
globalThis.fetch = async (
  address,
  { method, headers: { 'idempotency-key': key, 'lanemq-pop-id': _popId, ...headers }, body },
) => {
  // The SDK cancels a failed pop in the background.
  if (address.includes('/pops/')) return Response.json({});
  if (method === 'GET' && key !== undefined) return Response.json({ alive: true });
  const text = typeof body === 'string' ? JSON.stringify(sorted(JSON.parse(body))) : body;
  const request = JSON.stringify([method, address.slice(url.length).split(/[?&]/).sort(), headers, text]);
  if (address.startsWith(`${url}/`))
    sent.push(
      request.replace(/[\da-f]{8}-[\da-f-]{27}|:[\da-f]{12}|\b\d{8,9}\b|[\da-f]{32}|[\w+/]{200,}=*/g, 'varies'),
    );
  return Response.json({ code: 'bad_request', error: 'recorded' }, { status: 400 });
};
const sorted = (value) =>
  value?.constructor === Object ? Object.entries(value).sort().map(sorted) : (value?.map?.(sorted) ?? value);

const windowed = (lane) => Stream.from(lane.queue('q')).windowTumbling({ seconds: 1 });
const scoped = (client) => client.queue('q').partition('p');
const timer = (owner) => owner.timer('q').key('k').delayMs(1).payload(1);
/** By class: how to get an instance. */
const receivers = {
  AccountCalls: (lane) => lane.queue('q').account('a'),
  Admin: (lane) => lane.admin,
  BrokerClient: (lane) => lane,
  CallbackOperation: (lane) => lane.queue('q').create().onError(String),
  ConsumeOperation: (lane) => lane.queue('q').limit(0).consume(String),
  DeadLetterQueue: (lane) => lane.queue('q').dlq(),
  Entities: (lane) => lane.queue('q').entities({ initial: 0, evolve: String }),
  Ephemeral: (lane) => lane.ephemeral,
  JobCalls: (lane) => lane.jobs,
  KeyValue: (lane) => lane.kv,
  LaneClient: (lane) => lane,
  Lock: (lane) => lane.lock('l', { ttl: '1m' }),
  Locks: (lane) => lane.locks,
  NamespaceV1: (lane) => lane.v1('n'),
  PushOperation: (lane) => lane.queue('q').pushMany([]),
  Queen: (_, queen) => queen,
  QueenQueue: (_, queen) => scoped(queen),
  QueenTransaction: (_, queen) => queen.transaction(),
  QueenTransactionQueue: (_, queen) => queen.transaction().queue('q'),
  QueueBuilder: scoped,
  QueueCalls: (lane, _, name) =>
    name.startsWith('account') ? lane.queue('q') : name === 'seek' ? scoped(lane).group('g') : scoped(lane),
  QueueV1: (lane) => lane.v1('n').queue('q'),
  Stream: (lane) => Stream.from(lane.queue('q')),
  TimerBuilder: (_, queen) => timer(queen),
  Timers: (lane) => lane.timers,
  Transaction: (lane) => lane.transaction(),
  TransactionKeys: (lane) => lane.transaction().kv,
  TransactionTimerBuilder: (_, queen) => timer(queen.transaction()),
  TransactionTimers: (lane) => lane.transaction().timers,
  WindowedStream: windowed,
};

/** Runs a call, and then the final call of the builder that it returns. */
async function outcomeOf(owner: string, name: string, make: (lane: LaneClient) => unknown[]) {
  url = `http://127.0.0.1:1/${calls++}`;
  const options = { url, logger, handleSignals: false };
  const [lane, queen] = [new LaneClient(options), new Queen(options)];
  sent = [];
  warnings = [];
  try {
    const values = make(lane);
    let result =
      name === 'constructor'
        ? new LaneClient(...values).queue('q')
        : receivers[owner](lane, queen, name)[name](...values);
    if (name === 'config') result = result.create();
    const last = ['commit', 'pop', 'next', 'schedule'].find((each) =>
      each === 'next' ? result?.next : result?.[each]?.length === 0,
    );
    if (last !== undefined) result = result[last]();
    await result;
  } catch (error) {
    if (error.message !== 'recorded') return { sent, refusal: error };
  }
  return { sent: [...new Set(sent)] };
}

function sample(type: Alternative, name: string, lane: LaneClient): unknown {
  if ('literal' in type) return type.literal;
  if (type.kind === 'list') return [sample(usual(type.items), name, lane)];
  if (type.kind === 'handle')
    return type.name === 'AbortSignal' ? new AbortController().signal : scoped(lane).group('g');
  if (type.kind === 'object') {
    const required = type.fields.filter((field) => !field.type.some(({ kind }) => kind === 'undefined'));
    const entries = required.map((field) => [field.name, sample(usual(field.type), field.name, lane)]);
    if (type.values) entries.push(['a', sample(usual(type.values), name, lane)]);
    if (type.name === 'Ackable') entries.push(['transactionId', 't']);
    if (type.name === 'LaneClientOptions') entries.push(['url', url]);
    return Object.fromEntries(entries);
  }
  const text = /^(ttl|delay|every|wait)$/.test(name) ? '9s' : /^(urls?|config)$/.test(name) ? url : time;
  return { string: text, number: integer, bigint: 2n, boolean: true, function: String, Date: new Date(time), any: 1 }[
    type.kind
  ];
}

const usual = (union: Union) => union.find(({ kind }) => kind !== 'undefined' && kind !== 'null') ?? union[0];
const withGetters = (object) =>
  Object.create(
    Object.defineProperties(
      {},
      Object.fromEntries(Object.entries(object).map(([name, value]) => [name, { get: () => value }])),
    ),
  );

interface Case {
  readonly label: string;
  readonly odd: (lane: LaneClient) => unknown;
  /** Absent: the value has no meaning, and must be refused. */
  readonly plain?: (lane: LaneClient) => unknown;
}

function* casesOf(union: Union, name: string, accepted = union): Generator<Case> {
  const has = (kind: string) => accepted.some((each) => each.kind === kind);
  const pair = (label: string, odd: unknown, plain: unknown) => ({ label, odd: () => odd, plain: () => plain });
  if (has('any')) return;
  const meaningless = [Number.NaN, -Infinity, new Date(Number.NaN), Promise.resolve(), Symbol()];
  if (!has('Infinity')) meaningless.push(Infinity);
  if (!has('object') && !has('Error')) meaningless.push(new Map([['a', 'b']]));
  if (!has('list')) meaningless.push(new Set(['a']));
  for (const value of meaningless) yield { label: ` = ${String(value)}`, odd: () => value };
  if (has('Error')) yield pair(' = Error', new Error('why'), 'why');
  if (has('string') && !has('Date')) yield pair(' = Date', new Date(time), time);
  if (has('string') && !has('number') && !has('boolean')) yield pair(' = integer', integer, String(integer));
  if (has('boolean') && !has('string')) yield pair(" = 'false'", 'false', false);
  for (const type of union) {
    const plain = (lane) => sample(type, name, lane);
    const within = (step: string, { label, odd, plain: inner }: Case, put) => ({
      label: step + label,
      odd: (lane) => put(odd(lane), lane),
      plain: inner && ((lane) => put(inner(lane), lane)),
    });
    if (type.kind === 'list') {
      yield { label: ' = Set', odd: (lane) => new Set(plain(lane)), plain };
      const items = accepted.flatMap((each) => (each.kind === 'list' ? each.items : []));
      for (const each of casesOf(type.items, name, items)) yield within('[0]', each, (value) => [value]);
    } else if (type.kind === 'object') {
      yield { label: ' = Map', odd: (lane) => new Map(Object.entries(plain(lane))), plain };
      for (const field of [...type.fields, ...(type.values ? [{ name: 'a', type: type.values }] : [])]) {
        const put = (value, lane) => ({ ...plain(lane), [field.name]: value });
        const full = (lane) => put(sample(usual(field.type), field.name, lane), lane);
        yield { label: `.${field.name} = getter`, odd: (lane) => withGetters(full(lane)), plain: full };
        for (const each of casesOf(field.type, field.name)) yield within(`.${field.name}`, each, put);
      }
    }
  }
}

const publicMethods = Object.entries(readPublicMethods());

for (const [owner, methods] of publicMethods) {
  test(`${owner} honours or refuses every argument`, async () => {
    assert.ok(owner in receivers, 'add the class to the receivers');
    const misread: string[] = [];
    for (const { name, overloads } of methods) {
      for (const parameters of overloads) {
        for (const [at, parameter] of parameters.entries()) {
          const accepted = overloads.flatMap((each) => each[at]?.type ?? []);
          for (const { label, odd, plain } of casesOf(parameter.type, parameter.name, accepted)) {
            // With this option, requests bypass `fetch`.
            if (plain !== undefined && label.startsWith('.hostHeader')) continue;
            const run = (make) =>
              outcomeOf(owner, name, (lane) =>
                parameters.map((each) => (each === parameter ? make(lane) : sample(usual(each.type), each.name, lane))),
              );
            const { sent: got, refusal } = await run(odd);
            const expected = plain === undefined ? { sent: [], refusal: true } : await run(plain);
            const isNamed =
              plain !== undefined || (refusal?.code === 'bad_argument' && refusal.message.includes(' must be '));
            if (!isNamed || !refusal !== !expected.refusal || String(got) !== String(expected.sent))
              misread.push(`${name}: ${parameter.name}${label}`);
          }
        }
      }
    }
    assert.deepEqual(misread, [], `seed ${seed}`);
  });
}

/** Calls each method with and without each extra field of each object. Lists those that were not sent, refused or warned of. */
async function droppedFields(extrasOf: (fields: readonly Member[]) => readonly Member[]): Promise<string[]> {
  const dropped = new Set<string>();
  const signatures = publicMethods.flatMap(([owner, methods]) =>
    methods.flatMap(({ name, overloads }) => overloads.map((parameters) => ({ owner, name, parameters }))),
  );
  for (const { owner, name, parameters } of signatures.filter((each) => each.name !== 'constructor')) {
    for (const parameter of parameters) {
      for (const type of parameter.type.filter((each) => each.kind === 'object')) {
        const run = (extra: (lane: LaneClient) => object) =>
          outcomeOf(owner, name, (lane) =>
            parameters.map((each) =>
              each === parameter
                ? { ...sample(type, each.name, lane), ...extra(lane) }
                : sample(usual(each.type), each.name, lane),
            ),
          );
        const plain = await run(() => ({}));
        if (plain.sent.length === 0) continue;
        for (const field of extrasOf(type.fields)) {
          const values = field.type.filter(({ kind }) => !/^(undefined|null|function|handle)$/.test(kind));
          let isNoticed = values.length === 0;
          for (const value of values) {
            const got = await run((lane) => ({ [field.name]: sample(value, field.name, lane) }));
            isNoticed ||= String(got.sent) !== String(plain.sent) || warnings.some((text) => text.includes(field.name));
          }
          if (!isNoticed) dropped.add(`${owner}.${name}: ${parameter.name}.${field.name}`);
        }
      }
    }
  }
  // These take a whole object that an earlier call returned, or one of the application.
  const takesRecord = /: (messages?|items|slot)\.|^(Admin\.getDeadLetterText|Locks\.renew|QueueV1\.commit):/;
  return [...dropped].filter((each) => !takesRecord.test(each));
}

test('every option changes the request, or is refused or warned of', async () => {
  const dropped = await droppedFields((fields) =>
    fields.filter(({ type }) => type.some(({ kind }) => kind === 'undefined')),
  );
  const expected = [
    // These take effect in a later request than the first, which is refused here.
    /\.(buffer|keepResults):|^QueueV1\.(ensure|consume):|^Stream\.run:|fetch: options\.once|^Entities\.execute:/,
    // The samples name another partition than the one that is fetched.
    /fetch: options\.(offsets|after)/,
    // Only a retry has a delivery to count.
    /\.(unhandled|deferred)$/,
    // It decides whether a second request follows.
    /feed: options\.follow/,
  ];
  assert.deepEqual(
    dropped.filter((each) => !expected.some((pattern) => pattern.test(each))),
    [],
  );
});

test('no call drops a filter that it does not have', async () => {
  const filters: Member[] = ['account', 'partition', 'where'].map((name) => ({ name, type: [{ kind: 'string' }] }));
  const dropped = await droppedFields((fields) =>
    filters.filter(({ name }) => !fields.some((field) => field.name === name)),
  );
  assert.deepEqual(dropped, []);
});

test('a payload with a collection is refused, as are an envelope with NaN and the deletion of a partition by Queen', async () => {
  for (const [owner, name, ...values] of [
    ['QueueBuilder', 'push', { seen: [new Set([1])] }],
    ['KeyValue', 'put', 'n', 'k', new Map([[1, 2]]), { forever: true }],
    ['KeyValue', 'put', 'n', 'k', 1, { forever: false }],
    ['QueueV1', 'enqueue', { key: 'k', seq: 1, value: new Map([[1, 2]]) }],
    ['QueenQueue', 'push', { data: 1, delayMs: Number.NaN }],
    ['QueenQueue', 'delete'],
  ]) {
    const { sent: got, refusal } = await outcomeOf(owner, name, () => values);
    assert.deepEqual([refusal?.code, got], ['bad_argument', []], name);
  }
});

test("the arguments that Queen MQ's client accepts reach the broker", async () => {
  for (const owner of ['QueueBuilder', 'QueenQueue']) {
    const first = async (name, ...values) => String((await outcomeOf(owner, name, () => values)).sent);
    assert.match(await first('fetch', [7], { offsets: new Map([[7, 41]]) }), /offset\\",41.*partition\\",\\"7/);
    assert.match(await first('partition', 0), /partition\/0/);
    assert.equal(await first('changedSince', null), await first('changedSince'));
  }
  const headers = new Headers({ 'x-tenant': 'acme' });
  assert.match(String((await outcomeOf('', 'constructor', () => [{ url, headers }])).sent), /"x-tenant":"acme"/);
});

test("a proxy's 413 is named as such", async (t) => {
  t.mock.method(globalThis, 'fetch', async () => new Response('<html>413</html>', { status: 413 }));
  const { refusal } = await outcomeOf('QueueBuilder', 'push', () => [1]);
  assert.match(refusal.message, /^a proxy refused the request as too large/);
});

test("LaneClient leaves Queen MQ's prefix out of the message of a rollback", async (t) => {
  const body = { success: false, reason: 'rejected_ack', error: 'QTXN the lease is invalid', results: [] };
  t.mock.method(globalThis, 'fetch', async () => Response.json(body));
  const { refusal } = await outcomeOf('TransactionKeys', 'get', () => ['n', 'k']);
  assert.deepEqual([refusal.message, refusal.result.error], ['the lease is invalid', body.error]);
});
