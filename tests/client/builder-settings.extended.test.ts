/** Every builder setting either changes a final call's requests, is reported, or is listed here as irrelevant to it. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { LaneClient, QueueBuilder, Stream } from '@lanemq/client';
import { answer, ScriptedServer } from '../support/scripted-server.ts';

const settings = {
  namespace: ['shop'],
  task: ['billing'],
  config: [{ leaseTime: 7 }],
  partition: ['alice'],
  group: ['named'],
  where: ['data.n', '=', 1],
  subscriptionMode: ['all'],
  subscriptionFrom: ['now'],
  conflation: [],
  batch: [7],
  partitions: [7],
  autopilot: [false],
  wait: [false],
  timeoutMillis: [7],
  leaseSeconds: [7],
  retryPolicy: ['immediate'],
  commitOnDelivery: [],
  concurrency: [7],
  limit: [7],
  idleMillis: [70_000],
  autoAck: [false],
  renewLease: [false],
  each: [],
  keepPayloadText: [],
  keepResults: [],
  abortOnCancel: [],
  buffer: [],
};

/** Settings of `create()`. A pop of a named queue does not select by label. */
const creating = ['namespace', 'task', 'config'];
const labels = ['namespace', 'task'];
/** How messages are leased and how a new group starts. */
const popping = [
  'subscriptionMode',
  'subscriptionFrom',
  'conflation',
  'batch',
  'partitions',
  'autopilot',
  'wait',
].concat(['timeoutMillis', 'leaseSeconds', 'retryPolicy', 'commitOnDelivery']);
/** How handlers run. They show in no first request, and consume.test.ts checks their effect. */
const handling = [
  'concurrency',
  'limit',
  'idleMillis',
  'autoAck',
  'renewLease',
  'each',
  'keepPayloadText',
  'keepResults',
  'abortOnCancel',
];
const delivery = [...popping, ...handling, 'buffer'];
const notScope = [...creating, ...delivery];
/** Messages are stored for every group, whatever it filters. */
const producing = [...notScope, 'group', 'where'];
const but = (names, ...reported) => names.filter((name) => !reported.includes(name));

const id = { transactionId: 't' };
const delivered = { partitionId: '1', partition: 'p', offset: 0, ...id };
const grouped = (queue) => (queue.source().target.group === null ? queue.group('g') : queue);
const placed = (queue) => (queue.source().target.partition === null ? queue.partition('p') : queue);

/** By call: how to make it, and the settings that may leave its requests unchanged without a report. */
const calls = {
  create: [(q) => q.create(), [...delivery, 'group']],
  configure: [(q) => q.configure({ priority: 1 }), [...delivery, 'group']],
  delete: [(q) => q.delete(), notScope],
  readFrom: [(q, client) => q.readFrom(client.queue('source')), [...delivery, 'group']],
  'source of readFrom': [(q, client) => client.queue('reader').readFrom(q), but(notScope, 'limit')],
  replaceFilter: [(q) => grouped(q).where('data.m', '=', 2).replaceFilter(), notScope],
  push: [(q) => q.push(1, id).then(() => q.flushBuffer()), but(producing, 'config')],
  pushMany: [(q) => q.pushMany([{ value: 1, ...id }]).then(() => q.flushBuffer()), but(producing, 'config')],
  pushTexts: [(q) => q.pushTexts([{ value: '1', ...id }]).then(() => q.flushBuffer()), but(producing, 'config')],
  flushBuffer: [(q) => q.flushBuffer(), [...producing, 'partition']],
  pop: [(q) => q.pop(), [...labels, ...but(handling, 'limit'), 'buffer']],
  popResult: [(q) => q.popResult(), [...labels, ...but(handling, 'limit'), 'buffer']],
  consume: [(q) => q.consume(() => {}), [...labels, ...handling, 'buffer']],
  messages: [(q) => q.messages().next(), [...labels, ...but(handling, 'concurrency', 'keepResults'), 'buffer']],
  // These two name their partition themselves, and need no group.
  fetch: [(q) => q.fetch('p'), [...notScope, 'partition', 'group']],
  follow: [(q) => q.follow('p').next(), [...notScope, 'partition', 'group']],
  entities: [(q) => q.entities({ initial: 0, evolve: Math.max }).load('p'), [...but(notScope, 'buffer'), 'group']],
  fetchOffsets: [(q) => q.fetchOffsets([{ timestamp: 0 }]), [...notScope, 'group']],
  changedSince: [(q) => q.changedSince(), [...notScope, 'group']],
  dlq: [(q) => q.dlq().get(), but(notScope, 'limit')],
  'dlq replay': [(q) => q.dlq().replay('id'), [...notScope, 'where']],
  'dlq purge': [(q) => q.dlq().purge(), but(notScope, 'limit')],
  'dlq countPurge': [(q) => q.dlq().countPurge(), but(notScope, 'limit')],
  'dlq redrive': [(q) => q.dlq().redrive(), but(notScope, 'limit')],
  'dlq countRedrive': [(q) => q.dlq().countRedrive(), but(notScope, 'limit')],
  seek: [(q) => grouped(q).seek({ toEnd: true }), notScope],
  pause: [(q) => q.pause(), notScope],
  resume: [(q) => q.resume(), notScope],
  due: [(q) => q.due(), [...but(notScope, 'limit'), 'group']],
  moveDue: [(q) => q.moveDue('id', { delayMs: 1 }), [...notScope, 'where']],
  cancelDue: [(q) => q.cancelDue('id'), notScope],
  'partition delete': [(q) => placed(q).delete(), notScope],
  cancel: [(q) => placed(q).cancel('id'), notScope],
  rateLimit: [(q) => placed(q).rateLimit(1), notScope],
  truncate: [(q) => placed(q).truncate({ before: 0 }), notScope],
  status: [(q) => placed(q).status('id'), notScope],
  account: [(q) => q.account('a').delete(), notScope],
  accounts: [(q) => q.accounts(), notScope],
  'transaction push': [(q, client) => client.transaction().push(q, 1, id).commit(), producing],
  'transaction link': [(q, client) => client.transaction().link(q, delivered).commit(), producing],
  'transaction seek': [
    (q, client) =>
      client
        .transaction()
        .seek(placed(grouped(q)), 1)
        .commit(),
    [...notScope, 'where'],
  ],
  'transaction timers cancel': [(q, client) => client.transaction().timers.cancel(q, 'k').commit(), producing],
  'timers schedule': [(q, client) => client.timers.schedule(q, 'k', 1, { delayMs: 1, ...id }), producing],
  'timers cancel': [(q, client) => client.timers.cancel(q, 'k'), producing],
  'timers get': [(q, client) => client.timers.get(q, 'k'), producing],
  'timers count': [(q, client) => client.timers.count(q), producing],
  // The client selects the partition: see scope.extended.test.ts.
  'timers list': [(q, client) => client.timers.list(q).next(), [...producing, 'partition']],
  'Stream.from': [
    async (q) =>
      (
        await Stream.from(q)
          .foreach(() => {})
          .run({ queryId: 's' })
      ).ended,
    [
      ...creating,
      'autopilot',
      'wait',
      'timeoutMillis',
      'renewLease',
      'each',
      'buffer',
      'concurrency',
      'keepPayloadText',
    ],
  ],
};

let server: ScriptedServer;
before(async () => {
  server = await ScriptedServer.start(({ method, path }, response) => {
    if (method === 'GET' && path.includes('/consumer-groups/')) answer(response, 200, { q: {} });
    else if (path === '/streams/v1/queries') answer(response, 200, { success: true, query_id: '1' });
    else answer(response, 400, { code: 'bad_request', error: 'recorded' });
  });
});
after(() => server[Symbol.asyncDispose]());

async function observe(call, setting?: string) {
  const warnings: string[] = [];
  await using client = new LaneClient({ url: server.url, logger: null });
  const queue = client.queue('q');
  server.seen.length = 0;
  try {
    await call(setting === undefined ? queue : queue[setting](...settings[setting]), client);
  } catch (error) {
    if (error.code === 'bad_argument') warnings.push(error.message);
    else assert.equal(error.message, 'recorded');
  }
  const requests = server.seen
    .filter(({ method, path }) => method !== 'GET' || !/\/consumer-groups\/|partitionsLimit/.test(path))
    .map(({ method, path, body }) => JSON.stringify([method, path, body]));
  return { requests: [...new Set(requests)].join('\n'), warnings };
}

test('the table has every method of the builder', () => {
  const internal = [
    'constructor',
    'entry',
    'groupPlace',
    'positionCheck',
    'source',
    'pushed',
    'changed',
    'checkScope',
    'runJob',
  ];
  const methods = [QueueBuilder.prototype, Object.getPrototypeOf(QueueBuilder.prototype)].flatMap(
    Object.getOwnPropertyNames,
  );
  assert.deepEqual(
    methods.filter((name) => !(name in settings || name in calls || internal.includes(name))),
    [],
  );
});

for (const [name, [call, irrelevant]] of Object.entries(calls)) {
  test(`${name} drops no setting silently`, async () => {
    const plain = await observe(call);
    assert.deepEqual(plain.warnings, []);
    const dropped: string[] = [];
    for (const setting of Object.keys(settings)) {
      const { requests, warnings } = await observe(call, setting);
      if (requests === plain.requests && warnings.length === 0 && !irrelevant.includes(setting)) dropped.push(setting);
    }
    assert.deepEqual(dropped, []);
  });
}
