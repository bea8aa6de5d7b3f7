/** Requests whose effect or response is that of Queen MQ 3.0: with `--compat queen`, or in both modes. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { LaneClient, Queen } from '@lanemq/client';
import { ackOf, freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { clock } from '../support/manual-clock.ts';
import '../support/documented-responses.ts';

// biome-ignore lint/suspicious/noExplicitAny: Queen MQ's shapes have no types here
type Json = any;

const strict = { prefer: 'handling=strict' };

function brokerWith(...args: string[]) {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.pooled({ clock, args });
  });
  after(() => broker.dispose());
  const request = (method: string, path: string, json?: object, headers = {}) =>
    broker.client.request<Json>(method, `/api/v1/${path}`, { ...(json && { json }), headers });
  const post = async (path: string, json: object, headers = {}) => (await request('POST', path, json, headers)).body;
  return {
    get process() {
      return broker;
    },
    request,
    post,
    get: async (path: string, headers = {}) => (await request('GET', path, undefined, headers)).body,
    push: (queue: string, partition: string, ...payloads: number[]) =>
      broker.client.pushAll(queue, partition, payloads),
    pop: (queue: string, group: string, batch = 1) => broker.client.pop(queue, { group, mode: 'all', batch }),
    kv: async (ns: string, operation: object) => (await post('kv', [{ ns, key: 'k', ...operation }])).results[0],
  };
}

for (const shards of ['1', '2']) {
  describe(`--compat queen with ${shards} shards`, () => {
    const queen = brokerWith('--compat', 'queen', '--shards', shards);
    const spread = shards === '1' ? {} : { spread: true };
    async function create(options: object = {}, labels: object = {}): Promise<string> {
      const queue = freshName('q');
      assert.ok((await queen.post('configure', { queue, ...labels, options: { ...spread, ...options } })).configured);
      return queue;
    }

    it('counts leased messages as pending, and each partition by its slowest group', async () => {
      const queue = await create();
      const depth = async (query = '', headers = {}) => {
        const body = await queen.get(`resources/queues/${queue}/depth${query}`, headers);
        return [body.group, body.pending, body.processing, body.ready, body.unread, body.partitions.length];
      };
      await queen.push(queue, 'p', 1, 2, 3);
      assert.deepEqual(await depth(), [null, 3, 0, 3, 3, 1]);
      const [first] = await queen.pop(queue, 'g');
      assert.deepEqual(await depth('?group=g'), ['g', 3, 1, 2, 0, 1]);
      assert.deepEqual(await depth('?group=g', strict), ['g', 2, 1, 0, undefined, 1]);
      const counts = { total: 3, pending: 3, processing: 1, completed: 0, deadLetter: 0, unread: 0, failed: null };
      const detail = await queen.get(`resources/queues/${queue}`);
      assert.deepEqual([detail.totals, detail.partitions[0].messages, detail.partitionCount], [counts, counts, 1]);
      assert.deepEqual((await queen.get(`status/queues/${queue}`)).totals.messages, counts);
      const { queues } = await queen.get('resources/queues');
      assert.equal(queues.find(({ name }: Json) => name === queue).messages.pending, 2);
      await using sdk = new LaneClient(queen.process.url);
      assert.equal((await sdk.admin.getQueueDepth(queue, 'g')).pending, 2);
      assert.equal((await sdk.admin.getQueue(queue)).partitions[0].messages, 3);

      await queen.post('ack', { ...ackOf(first), consumerGroup: 'g' });
      await queen.post('ack', { ...ackOf((await queen.pop(queue, 'g', 2))[1]), consumerGroup: 'g' });
      assert.deepEqual(await depth(), [null, 0, 0, 0, 0, 1]);
      await queen.pop(queue, 'slow');
      assert.deepEqual(await depth(), [null, 3, 1, 2, 0, 1]);
    });

    it('counts the messages of a source as the backlog of its reading queue', async () => {
      const namespace = freshName('n');
      const source = await create({}, { namespace });
      const reader = await create({ from: source }, { namespace });
      const before = (await queen.get('resources/overview')).messages;
      await queen.push(source, 'p', 1);
      assert.equal((await queen.get(`resources/queues/${source}/depth`)).pending, 0);
      assert.equal((await queen.get(`resources/partitions?queue=${source}`)).partitions[0].pending, 0);
      assert.equal((await queen.get(`resources/partitions?queue=${reader}`)).partitions[0].unread, 1);
      const { pending, unread } = (await queen.get('resources/overview')).messages;
      assert.deepEqual([pending - before.pending, unread - before.unread], [1, 1]);
    });

    it('fails only the item for a reading queue, except for the SDK', async () => {
      const source = await create();
      const reader = await create({ from: source });
      const items = [reader, source].map((queue) => ({ queue, partition: 'p', payload: 1 }));
      const { status, body } = await queen.request('POST', 'push', { items });
      assert.deepEqual([status, body[0].status, body[1].status], [201, 'error', 'queued']);
      assert.match(body[0].error, /reading queue/);
      await using sdk = new LaneClient(queen.process.url);
      for (const partition of 'abcdef')
        await assert.rejects(async () => await sdk.queue(reader).partition(partition).push({ data: 1 }), {
          code: 'reading_queue',
        });
      assert.equal((await queen.pop(reader, 'g', 9)).length, 1);
    });

    it('resets the labels and sources in the mode replace', async () => {
      const source = await create();
      const queue = await create({ from: source }, { namespace: 'n', task: 't' });
      const replace = { queue, mode: 'replace' };
      assert.equal((await queen.post('configure', replace, strict)).route.from.length, 1);
      const merged = await queen.post('configure', { queue, options: { task: '' } });
      assert.deepEqual([merged.namespace, merged.task], ['n', '']);
      assert.equal((await queen.post('configure', replace)).namespace, '');
      await queen.push(source, 'p', 1);
      assert.deepEqual(await queen.pop(queue, 'g'), []);
    });

    it('drops the filter of a reading queue whose sources are named again without one', async () => {
      const source = await create();
      const queue = await create({ from: source, where: 'data = 1' });
      await queen.post('configure', { queue, options: { from: source } });
      await queen.push(source, 'p', 1, 2);
      assert.equal((await queen.pop(queue, 'g', 9)).length, 2);
    });

    it('refuses a strict push to several partitions of a reading queue', async () => {
      const queue = await create({ from: await create() });
      const items = [...'abcdefgh'].map((partition) => ({ queue, partition, payload: 1 }));
      const { status, body } = await queen.request('POST', 'push', { items }, strict);
      assert.deepEqual([status, body.code], [400, 'reading_queue']);
    });

    it('lists timers by queue', async () => {
      const queue = await create();
      const timer = (timerKey: string) => ({ op: 'schedule', queue, partition: timerKey, timerKey, txn: timerKey });
      for (const key of 'dbca')
        await queen.post('timers', { operations: [{ ...timer(key), delayMs: 3_600_000, payload: 'MQ==' }] });
      const { queues, timers, complete } = await queen.get('timers?perQueue=3');
      const [{ count, rows, truncated }] = queues;
      const keys = rows.map(({ timerKey }: Json) => timerKey).join('');
      assert.deepEqual([timers, complete, count, truncated, keys], [4, true, 4, true, 'abc']);
      assert.equal((await queen.get('timers', strict)).rows.length, 4);
    });

    if (shards !== '1') return;

    it('stores ttl and maxSize without effect, also after a restart, until a strict request sets them', async () => {
      const queue = freshName('inert');
      const options = { ttl: 1, maxSize: 1, minPopWaitTime: 50, priority: 2 };
      const stored = await queen.post('configure', { queue, options });
      assert.deepEqual({ ...stored.options, ...options }, stored.options);
      assert.deepEqual([stored.setOptions, stored.warnings.length], [[], 4]);
      await queen.process.restart();
      await queen.push(queue, 'p', 1, 2);
      await clock.advance(2000);
      assert.equal((await queen.pop(queue, 'g', 9)).length, 2);
      await queen.post('configure', { queue, options: { maxSize: 1 } }, strict);
      assert.equal((await queen.post('configure', { queue, options: { maxSize: 1 } })).warnings, undefined);
      assert.equal((await queen.request('POST', 'push', { items: [{ queue, payload: 3 }] })).status, 429);
    });

    it('keeps the filter of a reading queue for where: null, or refuses it', async () => {
      const source = await create();
      const queue = await create({ from: source, where: 'data = 1' });
      await queen.post('configure', { queue, options: { where: null } });
      await queen.push(source, 'p', 1, 2);
      assert.equal((await queen.pop(queue, 'g', 9)).length, 1);
    });

    it('takes no message of the default group for an empty consumerGroup', async () => {
      const queue = await create();
      await queen.push(queue, 'p', 1);
      await queen.get(`pop/queue/${queue}?consumerGroup=&autoAck=true`);
      assert.equal((await queen.get(`pop/queue/${queue}`))?.messages.length, 1);
    });

    it('retires an ephemeral message only for the exact words of success', async () => {
      for (const status of ['', 'OK']) {
        const queue = freshName('e');
        await queen.post('ephemeral/push', { queue, messages: [{ payload: 1 }] });
        const [{ id }] = (await queen.get(`ephemeral/pop?queue=${queue}`)).messages;
        const { results } = await queen.post('ephemeral/ack', { queue, acks: [{ id, status }] });
        assert.equal(results[0].outcome, 'redelivered', `status "${status}"`);
      }
    });

    it('refuses an ephemeral push that would drop its own messages', async () => {
      const queue = freshName('e');
      await queen.post('ephemeral/configure', { queue, options: { maxLength: 2, policy: 'dropOldest' } });
      const messages = [1, 2, 3].map((payload) => ({ payload }));
      assert.notEqual((await queen.request('POST', 'ephemeral/push', { queue, messages })).status, 201);
    });

    it('tells the Queen class why an item for a reading queue failed', async () => {
      const queue = await create({ from: await create() });
      await using sdk = new Queen(queen.process.url);
      await assert.rejects(async () => await sdk.queue(queue).push([{ data: 1 }]), /reading queue/);
    });

    it("a filter without `from` replaces each source's own filter, or is refused", async () => {
      const [own, plain] = [await create(), await create()];
      const queue = await create({ from: [{ queue: own, where: 'data = 1' }, plain] });
      const { status, body } = await queen.request('POST', 'configure', { queue, options: { where: 'data = 2' } });
      const filters = status === 400 ? [] : body.route.from.map(({ where }: Json) => where);
      assert.deepEqual(filters, status === 400 ? [] : ['data = 2', 'data = 2']);
    });

    it('a null partitionBy changes nothing', async () => {
      const queue = freshName('r');
      const from = await create({ spread: null });
      await queen.post('configure', { queue, options: { from, partitionBy: 'data.customer' } });
      const { route } = await queen.post('configure', { queue, options: { partitionBy: null } });
      assert.equal(route.partitionBy, 'data.customer');
    });

    it('an empty filter ends the filter', async () => {
      for (const where of ['', []]) {
        const queue = await create({ from: await create(), where: 'data = 1' });
        const { status, body } = await queen.request('POST', 'configure', { queue, options: { where } });
        assert.deepEqual([status, body.route?.from[0].where], [200, '']);
      }
    });

    it('starts the error of an item for a reading queue with its code', async () => {
      const queue = await create({ from: await create() });
      const [{ error }] = await queen.post('push', { items: [{ queue, payload: 1 }] });
      assert.match(error, /^reading_queue: /);
    });

    it("refuses retention on a reading queue, even if it equals the source's", async () => {
      const from = await create({ retentionEnabled: true, completedRetentionSeconds: 60 });
      const options = { ...spread, from, retentionEnabled: true };
      const { status, body } = await queen.request('POST', 'configure', { queue: freshName('r'), options });
      assert.deepEqual([status, body.code], [400, 'reading_queue']);
    });

    it('drops only from the pushed partition of an ephemeral queue, or refuses the push', async () => {
      const queue = freshName('e');
      await queen.post('ephemeral/configure', { queue, options: { maxLength: 3, policy: 'dropOldest' } });
      const statuses: number[] = [];
      for (const [payload, partition] of ['quiet', 'busy', 'busy', 'busy', 'third'].entries()) {
        const body = { queue, partition, messages: [{ payload }] };
        statuses.push((await queen.request('POST', 'ephemeral/push', body)).status);
      }
      assert.deepEqual(statuses, [201, 201, 201, 201, 429]);
      const { messages } = await queen.get(`ephemeral/pop?queue=${queue}&batch=9`);
      assert.deepEqual(
        messages.map(({ payload }: Json) => payload),
        [0, 2, 3],
      );
    });

    it('drops no ephemeral message to keep one for a group that pops another partition', async () => {
      const queue = freshName('e');
      await queen.post('ephemeral/configure', { queue, options: { maxLength: 2, policy: 'dropOldest' } });
      const push = async (partition: string) =>
        (await queen.request('POST', 'ephemeral/push', { queue, partition, messages: [{ payload: 1 }] })).status;
      const consume = (name: string) =>
        queen.get(`ephemeral/pop?queue=${queue}&partition=${name}&group=${name}&autoAck=true`);
      for (const name of ['a', 'b']) await consume(name);
      await push('a');
      await consume('a');
      assert.deepEqual([await push('b'), await push('b')], [201, 429]);
    });

    it('lists the locks of all namespaces, page by page', async () => {
      const prefix = freshName('lock');
      const held = ['', 'a', 'b'].flatMap((namespace) => [0, 1].map((n) => ({ namespace, name: prefix + n })));
      for (const lock of held) await queen.post('locks', { operations: [{ op: 'acquire', ...lock, ttlSeconds: 600 }] });
      for (const limit of [1, 2, 3, 9]) {
        const listed: Json[] = [];
        for (let after: string | null = ''; after !== null;) {
          const page = await queen.get(
            `resources/locks?${new URLSearchParams({ prefix, limit, ...(after && { after }) })}`,
          );
          listed.push(...page.locks.map(({ namespace = '', name }: Json) => ({ namespace, name })));
          after = page.nextAfter;
        }
        assert.deepEqual(listed, held, `limit ${limit}`);
      }
    });

    it('stores no key among the locks of a namespace', async () => {
      const { status, body } = await queen.request('PUT', 'kv/queen-locks.cache/k', { value: 1, forever: true });
      assert.deepEqual([status, body.reason], [400, 'kv_bad_namespace']);
    });

    it('refuses retention that a sink should hold back', async () => {
      const queue = await create({ retentionSinkHold: 'lake' });
      const options = { retentionEnabled: true, retentionSeconds: 60 };
      assert.match((await queen.post('configure', { queue, options })).error, /no sink connector/);
    });

    it("shows LaneMQ's own options only when they are set, and takes a queue back", async () => {
      const queue = await create({ maxPerSecond: 5 });
      const detail = await queen.get(`resources/queues/${queue}`);
      assert.deepEqual([detail.options.maxPerSecond, 'spread' in detail.options], [5, false]);
      assert.deepEqual((await queen.post('configure', detail)).options, detail.options);
    });

    it('shows the version and value of every write', async () => {
      const ns = freshName('ns');
      const told = async (operation: object) => {
        const { applied, value, version } = await queen.kv(ns, operation);
        return [applied, value, version];
      };
      assert.deepEqual(await told({ op: 'check', expect: 7 }), [false, null, 0]);
      assert.deepEqual(await told({ op: 'incr', delta: 2, max: 1, forever: true }), [false, 0, 0]);
      const lost = await queen.post('transaction', { kv: [{ op: 'check', ns, key: 'k', expect: 7, required: true }] });
      assert.deepEqual([lost.version, lost.value], [0, null]);
      const value = 'x'.repeat(2000);
      const { version } = await queen.kv(ns, { op: 'put', value, forever: true });
      const key = { 'idempotency-key': ns };
      for (const _ of ['first', 'replayed']) {
        const { results } = await queen.post('kv', [{ op: 'delete', ns, key: 'k' }], key);
        assert.deepEqual([results[0].applied, results[0].value, results[0].version], [true, value, version]);
      }
      assert.equal((await queen.request('DELETE', 'timers/q/absent')).body.txn, null);
    });

    it('counts the first delivery of an ephemeral message as an attempt', async () => {
      const queue = freshName('e');
      const declared = await queen.post('ephemeral/configure', { queue, namespace: 'a', options: { retryLimit: 2 } });
      assert.equal(declared.namespace, 'a');
      await queen.post('ephemeral/push', { queue, messages: [{ payload: 1 }] });
      const seen: string[] = [];
      for (let i = 0; i < 3; i++) {
        for (const { id, attempts } of (await queen.get(`ephemeral/pop?queue=${queue}`)).messages) {
          const { results } = await queen.post('ephemeral/ack', { queue, acks: [{ id, status: 'failed' }] });
          seen.push(`${attempts} ${results[0].outcome}`);
        }
      }
      assert.deepEqual(seen, ['1 redelivered', '2 acked']);
    });
  });
}

describe('in the default mode too', () => {
  const lane = brokerWith();

  it('a lock belongs to its namespace', async () => {
    const lock = async (operation: object) => (await lane.post('locks', [{ name: 'n', ...operation }])).results[0];
    const acquire = (namespace: string, owner: string, waitMs = 0) =>
      lock({ op: 'acquire', namespace, owner, ttlSeconds: 60, waitMs });
    const [a, b, bare] = [await acquire('a', 'x'), await acquire('b', 'y'), await acquire('', 'z')];
    assert.deepEqual(
      [a, b, bare].map(({ guard }) => guard.ns),
      ['queen-locks.a', 'queen-locks.b', 'queen-locks'],
    );
    assert.equal((await lock({ op: 'get', namespace: 'b' })).holders[0].owner, 'y');
    assert.equal((await lane.post('transaction', { kv: [a.guard] })).success, true);
    assert.equal((await acquire('a', 'w')).acquired, false);
    const waiting = acquire('a', 'w', 30_000);
    const renewed = await lock({ ...a, op: 'renew', ttlSeconds: 60 });
    assert.equal((await lock({ ...renewed, op: 'release' })).released, true);
    assert.equal((await waiting).acquired, true);
    const get = (namespace: string) => ({ op: 'get', name: `n${namespace}`, namespace });
    assert.equal((await lane.post('locks', [get('a'), get('b')])).reason, 'locks_mixed_namespaces');
    assert.equal((await lane.post('locks', [get('A')])).reason, 'locks_bad_namespace');
  });

  it('a counter adds decimal fractions exactly', async () => {
    const sums: [start: unknown, delta: number, bounds: object, expected: unknown][] = [
      [2.5, 1, {}, 3.5],
      [0.1, 0.2, { max: 0.3 }, 0.3],
      [0.1, -0.35, {}, -0.25],
      [0.5, -0.5, {}, 0],
      [100, 1e-7, { max: 1e18 }, 100.0000001],
      [0.1, 0.2, { max: 0.29 }, 'limit'],
      [Number.MAX_SAFE_INTEGER, 1, { max: 1e18 }, 'limit'],
      [1e300, 1, {}, 'type'],
      ['1', 1, {}, 'type'],
    ];
    for (const [value, delta, bounds, expected] of sums) {
      await lane.kv('sums', { op: 'put', value, forever: true });
      const result = await lane.kv('sums', { op: 'incr', delta, ...bounds, forever: true });
      assert.equal(result.reason ?? result.value, expected);
    }
  });

  it('a put shows its expiry, and a deletion that expects no key applies', async () => {
    assert.equal((await lane.kv('keys', { op: 'delete', expect: 0, required: true })).applied, true);
    const { expiresAt } = await lane.kv('keys', { op: 'put', value: 1, ttlSeconds: 60 });
    assert.match(expiresAt, /Z$/);
    assert.equal((await lane.kv('keys', { op: 'get' })).expiresAt, expiresAt);
  });

  it('a refused transaction is a rollback, and does not name keys', async () => {
    const { status, body } = await lane.request('POST', 'transaction', { kv: {} });
    assert.deepEqual([status, body.success, body.reason, body.results], [400, false, 'bad_request', []]);
    const kv = [{ op: 'check', ns: 'n', key: 'alice', expect: 1 }];
    const lost = await lane.post('transaction', { kv });
    assert.equal(lost.reason, 'kv_precondition');
    assert.doesNotMatch(lost.error, /alice/);
  });

  it('dead letters are listed by namespace', async () => {
    for (const queue of ['a.dead', 'b.dead']) {
      await lane.push(queue, 'p', 1);
      await lane.post('ack', { ...ackOf((await lane.pop(queue, 'g'))[0], 'dlq'), consumerGroup: 'g' });
    }
    const { messages, total } = await lane.get('dlq?namespace=a');
    assert.deepEqual([total, messages[0].queue, messages[0].isEncrypted], [1, 'a.dead', false]);
    assert.equal((await lane.get('dlq?namespace=a&queue=b.dead')).total, 0);
  });

  it('a conflating group reports conflation=false as a conflict', async () => {
    const conflict = async (query: string) =>
      (await lane.get(`pop/queue/c?consumerGroup=g${query}`)).conflationConflict;
    assert.deepEqual(
      [await conflict('&conflation=true'), await conflict('&conflation=false'), await conflict('')],
      [undefined, true, undefined],
    );
  });
});
