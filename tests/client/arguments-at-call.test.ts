/** A call reads its arguments when it is made, however much later its request is sent or retried. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { LaneClient, Queen } from '@lanemq/client';
import { answer, ScriptedServer } from '../support/scripted-server.ts';

const at = () => new Date('2031-01-01T00:00:00Z');
const message = () => ({ partitionId: '1', partition: 'p', transactionId: 't', offset: 0, leaseId: 'l' });
const options = () => ({ transactionId: 't', headers: { h: 'a' }, dueAt: at() });
const forever = { forever: true };
/** Fails if it sees the object after it was changed. */
const schema = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: async (value) => (value.v === 'a' ? { value } : { issues: [] }),
  },
};

/** `own` marks an argument that is overwritten right after the call. */
const calls = {
  push: (c, own) => c.queue('q', { schema }).push(own({ v: 'a' }), own(options())),
  pushMany: (c, own) => c.queue('q').pushMany(own([{ value: { v: 'a' }, ...options() }])),
  buffer: (c, own) => {
    const queue = c.queue('q').buffer(own({ messageCount: 1, retryDelayMillis: 1 }));
    return queue.push(own({ v: 'a' }), own(options())).then(() => queue.flushBuffer());
  },
  create: (c, own) =>
    c
      .queue('q')
      .config(own({ from: [{ queue: 'a' }] }))
      .create(),
  configure: (c, own) => c.queue('q').configure(own({ from: ['a'], leaseTime: 1 }), own({ mode: 'merge' })),
  delete: (c, own) => c.queue('q').delete(own({ force: false })),
  where: (c, own) =>
    c
      .queue('q')
      .group('g')
      .where('data.v', 'in', own(['a']))
      .wait(false)
      .pop(),
  fetch: (c, own) => c.queue('q').fetch(own(['p']), own({ offsets: { p: 1 } })),
  fetchOffsets: (c, own) => c.queue('q').fetchOffsets(own([{ partition: 'p', timestamp: 1 }])),
  seek: (c, own) =>
    c
      .queue('q')
      .group('g')
      .seek(own({ timestamp: at() })),
  pause: (c, own) => c.queue('q').pause(own({ until: at(), by: 'a' })),
  moveDue: (c, own) => c.queue('q').moveDue('id', own({ delayMs: 1 })),
  replay: (c, own) =>
    c
      .queue('q')
      .dlq()
      .replay('id', own({ queue: 'a' })),
  redrive: (c, own) =>
    c
      .queue('q')
      .dlq()
      .redrive(own({ max: 1, destination: { queue: 'a' } })),
  ack: (c, own) => c.ack(own([message()]), 'failed', own({ error: 'a' })),
  'kv.put': (c, own) =>
    Promise.allSettled([c.kv.delete('n', 'k'), c.kv.put('n', 'k', own({ v: 'a' }), own({ ttlSeconds: 1 }))]),
  'kv.putIfAbsent': (c, own) =>
    c.kv.of(own({ queue: 'q', partition: 'p' })).putIfAbsent('n', 'k', own({ v: 'a' }), forever),
  'kv.getMany': (c, own) => c.kv.getMany('n', own(['a'])),
  'kv.run': (c, own) => c.kv.run(own([{ op: 'put', ns: 'n', key: 'k', value: { v: 'a' }, forever: true }])),
  'kv.watch': (c, own) => c.kv.watch('n', own({ key: 'k' })).next(),
  locks: (c, own) => c.locks.batch(own([{ op: 'get', name: 'a' }])),
  timer: (c, own) => c.timers.schedule(c.queue('q', { schema }), 'k', own({ v: 'a' }), own(options())),
  transaction: (c, own) =>
    c
      .transaction()
      .ack(own([message()]))
      .push(c.queue('q', { schema }), own({ v: 'a' }), own(options()))
      .link(c.queue('q'), own(message()), own({ headers: { h: 'a' } }))
      .kv.put('n', 'k', own({ v: 'a' }), own({ ttlSeconds: 1, expect: 1 }))
      .kv.getMany('n', own(['a']))
      .timers.schedule(c.queue('q', { schema }), 'k', own({ v: 'a' }), own(options()))
      .commit(),
  'ephemeral.push': (c, own) => c.ephemeral.push('q', own([{ v: 'a' }]), own({ partition: 'p' })),
  'ephemeral.configure': (c, own) => c.ephemeral.configure('q', own({ windowBuffer: { ms: 1 } })),
  enqueue: (c, own) =>
    c
      .v1('n')
      .queue('q')
      .enqueue(own([{ key: 'k', seq: 1, value: { v: 'a' } }])),
  setQuota: (c, own) => c.admin.setQuota(own({ tenant: 'a' })),
  'Queen push': (_, own, queen) => queen.queue('q').push(own([{ data: { v: 'a' }, ...options() }])),
  'Queen timer': (_, own, queen) =>
    queen
      .timer('q')
      .key('k')
      .txn('t')
      .delayMs(1)
      .payload(1)
      .headers(own({ h: 'a' }))
      .schedule(),
};

function overwrite(object): void {
  if (object instanceof Date) object.setTime(0);
  for (const [key, value] of Object.entries(object)) {
    if (typeof value === 'object') overwrite(value);
    else object[key] = typeof value === 'boolean' ? !value : value + value;
  }
}

let server: ScriptedServer;
before(async () => {
  // Each request is refused once, so that it is retried, and then for good.
  server = await ScriptedServer.start(({ path }, response) => {
    // A failed pop is cancelled in the background.
    if (path.startsWith('/api/v1/pops/')) {
      server.seen.pop();
      return answer(response, 200, {});
    }
    const isFirst = server.seen.length % 2 === 1;
    answer(response, isFirst ? 503 : 400, { code: isFirst ? 'retry' : 'bad_request', error: 'no' });
  });
});
after(() => server[Symbol.asyncDispose]());

async function requestsOf(call, overwrites: boolean) {
  const config = { url: server.url, logger: null, retryDelayMillis: 0, bearerToken: async () => 'token' };
  await using client = new LaneClient(config);
  await using queen = new Queen(config);
  const owned: object[] = [];
  server.seen.length = 0;
  const own = (argument) => owned[owned.push(argument) - 1];
  const result = call(client, own, queen);
  if (overwrites) owned.forEach(overwrite);
  await result.catch((error) => assert.equal(error.message, 'no'));
  return server.seen.map(({ path, body }) => ({ path, body }));
}

for (const [name, call] of Object.entries(calls)) {
  test(name, async () => {
    const expected = await requestsOf(call, false);
    assert.ok(expected.length >= 2, 'the request was retried');
    assert.deepEqual(await requestsOf(call, true), expected);
  });
}

test('an argument that JSON cannot express is refused at once', async () => {
  await using client = new LaneClient({ url: server.url, logger: null });
  await assert.rejects(client.admin.setQuota({ maxQueues: 1n }), { code: 'bad_argument', message: /BigInt/ });
});

test('a schema checks the payload as consumers will read it', async () => {
  await using client = new LaneClient({ url: server.url, logger: null });
  const validate = (value) => (value.at instanceof Date ? { value } : { issues: [{ message: 'expected a Date' }] });
  const queue = client.queue('q', { schema: { '~standard': { version: 1, vendor: 'test', validate } } });
  await assert.rejects(queue.push({ at: at() }), { code: 'bad_payload' });
  await assert.rejects(queue.pushMany([{ value: { at: at() } }]), { code: 'bad_payload' });
  await assert.rejects(queue.buffer().push({ at: at() }), { code: 'bad_payload' });
  const scheduling = client.transaction().timers.schedule(queue, 'k', { at: at() }, { delayMs: 1 });
  await assert.rejects(scheduling.commit(), { code: 'bad_payload' });
  await assert.rejects(client.transaction().push(queue, { at: at() }).commit(), { code: 'bad_payload' });
  await assert.rejects(client.timers.schedule(queue, 'k', { at: at() }, { delayMs: 1 }), { code: 'bad_payload' });
});
