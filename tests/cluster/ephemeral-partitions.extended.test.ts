/** One ephemeral queue over three members, which are upgraded from the latest release first. Needs the git history. */
import assert from 'node:assert/strict';
import { after, before, describe, it, type TestContext } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { brokerMain, soakTest } from '../support/broker-process.ts';
import { eventually, passed } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { buildRelease, latestRelease, mainOf } from '../support/release-build.ts';
import { tenantHeaders } from '../support/tested-shards.ts';

const patienceMs = 120_000;
const partitions = Array.from({ length: 60 }, (_, i) => `room-${i}`);
const upTo = (count: number): number[] => [...Array(count).keys()];
type Received = { readonly id: string; readonly partition: string; readonly payload: unknown };
const sorted = (messages: readonly Received[]): number[] =>
  messages.map(({ payload }) => Number(payload)).sort((a, b) => a - b);

describe('an ephemeral queue with 60 partitions', { skip: withoutNats }, () => {
  let cluster: BrokerCluster;
  let client: LaneClient;
  let ephemeral: LaneClient['ephemeral'];
  let turn = 0;

  before(async () => {
    cluster = await BrokerCluster.start({ nats: 1, main: mainOf(await buildRelease(latestRelease)) });
    const urls = cluster.brokers.map(({ url }) => url);
    client = new LaneClient({ urls, headers: tenantHeaders, logger: null, handleSignals: false });
    ({ ephemeral } = client);
    let count = 0;
    const isHashing = async () => {
      await ephemeral.push(`probe-${count++}`, 1);
      return (await metric('ephemeralQueues')).every((held) => held > 0);
    };
    await eventually(isHashing, patienceMs, 'each member holds queues');
  });

  after(async () => {
    await client?.close();
    await cluster?.dispose();
  });

  const metric = (name: string) =>
    Promise.all(cluster.brokers.map(async (broker) => Number((await broker.client.metrics())[name])));
  const post = (path: string, json: object, headers = {}) =>
    cluster.brokers[turn++ % 3].client.request('POST', `/api/v1/ephemeral/${path}`, { json, headers });
  const tryPush = async (queue: string, partition: string, headers = {}) =>
    (await post('push', { messages: [{ payload: 1 }], partition, queue }, headers)).status;
  const fill = async (queue: string): Promise<void> => {
    for (const [i, partition] of partitions.entries()) await ephemeral.push(queue, i, { partition });
  };
  const drain = async (queue: string, options = {}) =>
    (await ephemeral.pop(queue, { batch: 10_000, commitOnDelivery: true, ...options })).messages;
  const rowOf = async (queue: string) => (await ephemeral.queues()).queues.filter((row) => row.queue.startsWith(queue));

  function follow(t: TestContext, queue: string, options = {}) {
    const seen = { messages: [] as Received[], faults: [] as unknown[] };
    const stop = new AbortController();
    t.after(() => stop.abort());
    const onMissed = (why: unknown) => seen.faults.push(why);
    const read = async () => {
      for await (const message of ephemeral.follow(queue, { from: 'all', signal: stop.signal, onMissed, ...options }))
        seen.messages.push(message);
    };
    read().catch(onMissed);
    return seen;
  }

  /** Pushes until all three members store some. */
  async function spread(): Promise<void> {
    const isSpread = async () => {
      const earlier = await metric('ephemeralPushed');
      await fill('spread');
      await ephemeral.delete('spread');
      return (await metric('ephemeralPushed')).every((count, i) => count > earlier[i]);
    };
    await eventually(isSpread, patienceMs, 'each member owns partitions');
  }

  // A second member that served a partition would begin a copy that replaces the first, so messages and leases would be missing.
  for (const [queue, declare] of [
    ['upgrade', it],
    ['restart', soakTest],
  ] as const) {
    declare(`keeps messages, order, leases and followers through a rolling ${queue}`, {}, async (t) => {
      await ephemeral.configure(queue, { leaseSeconds: 3600 });
      for (const partition of partitions) await ephemeral.push(queue, 0, { partition });
      const { messages: leased } = await ephemeral.pop(queue, { batch: 100 });
      const ofAll = follow(t, queue);
      const ofOne = follow(t, queue, { partition: 'room-4' });
      const consumed: Received[] = [];
      let last = 0;
      let isWriting = true;
      t.after(() => {
        isWriting = false;
      });
      const write = async () => {
        while (isWriting) {
          last++;
          for (const partition of partitions)
            await Promise.all([ephemeral.push(queue, last, { partition }), passed(15)]);
        }
      };
      const consume = async () => {
        while (isWriting) consumed.push(...(await drain(queue, { group: 'live', wait: true, timeout: 500 })));
      };
      const restart = async () => {
        for (const broker of cluster.brokers) {
          broker.main = brokerMain;
          await broker.restart();
          await cluster.ready();
        }
        await spread();
        isWriting = false;
      };
      await Promise.all([write(), consume(), restart()]);
      consumed.push(...(await drain(queue, { group: 'live' })));
      const kept = [...leased, ...(await drain(queue))];
      // The SDK repeats a push whose connection was cut.
      const numbers = (messages: readonly Received[], name: string) => [
        ...new Set(messages.filter(({ partition }) => partition === name).map(({ payload }) => payload)),
      ];
      const haveAll = async () =>
        numbers(ofOne.messages, 'room-4').includes(last) &&
        partitions.every((name) => numbers(ofAll.messages, name).includes(last));
      await eventually(haveAll, patienceMs, 'the followers have caught up');
      for (const [who, messages] of Object.entries({ kept, consumed, followed: ofAll.messages })) {
        for (const name of partitions) assert.deepEqual(numbers(messages, name), upTo(last + 1), `${who} ${name}`);
        assert.equal(messages.length, kept.length, who);
      }
      assert.deepEqual(numbers(ofOne.messages, 'room-4'), upTo(last + 1));
      assert.deepEqual([...ofAll.faults, ...ofOne.faults], []);
      const { results } = await ephemeral.ack(queue, leased);
      assert.deepEqual(
        results,
        leased.map(({ id }) => ({ id, outcome: 'acked' })),
      );
      assert.equal((await ephemeral.depth(queue)).pending, 0);
    });
  }

  it('wakes a pop without a partition for a push to any member, a nack, and an expired lease', async () => {
    await ephemeral.configure('woken', { leaseSeconds: 3600 });
    const wait = async (cause: () => Promise<unknown>) => {
      const waiting = ephemeral.pop('woken', { wait: true, timeout: 300_000 });
      await eventually(async () => (await metric('ephemeralParkedPops')).includes(1), patienceMs, 'the pop waits');
      await cause();
      return (await waiting).messages[0];
    };
    for (const partition of partitions.slice(0, 8)) {
      const first = await wait(() => ephemeral.push('woken', 1, { partition }));
      const again = await wait(() => ephemeral.ack('woken', first, { status: 'retry' }));
      assert.deepEqual(again, { id: first.id, partition, attempts: 1, payload: 1 });
      await ephemeral.ack('woken', again);
    }
    await ephemeral.configure('woken', { leaseSeconds: 1 });
    await wait(() => ephemeral.push('woken', 2, { partition: 'room-4' }));
    assert.equal((await drain('woken', { wait: true, timeout: 300_000 }))[0].attempts, 1);
  });

  it('fills a window from all members, and shares messages among concurrent pops', async () => {
    await ephemeral.configure('window', { windowBuffer: { ms: 60_000, count: 60 } });
    const [messages] = await Promise.all([drain('window', { wait: true, timeout: 300_000 }), fill('window')]);
    assert.deepEqual(sorted(messages), upTo(60));
    await fill('window');
    assert.deepEqual(sorted((await Promise.all(upTo(12).map(() => drain('window', { batch: 5 })))).flat()), upTo(60));
  });

  it('has one depth, row and set of groups, and is reset and deleted whole', async () => {
    await drain('whole', { partition: 'room-4', group: 'early' });
    await fill('whole');
    const { messages } = await ephemeral.pop('whole', { batch: 100, group: 'late' });
    for (const _ of upTo(2)) {
      const acks = messages.map(({ id }) => ({ id }));
      const { body } = await post('ack', { queue: 'whole', group: 'late', acks }, { 'idempotency-key': 'ack' });
      assert.deepEqual(
        body.results.map(({ outcome }) => outcome),
        Array(60).fill('acked'),
      );
    }
    const depth = await ephemeral.depth('whole');
    assert.deepEqual([depth.pending, depth.partitionsPending, depth.bytes], [60, 60, 110]);
    assert.deepEqual(
      depth.groups.map(({ group, pending }) => `${group} ${pending}`),
      ['early 60', 'late 0'],
    );
    assert.deepEqual(
      (await rowOf('whole')).map((row) => [row.depth, row.partitions, row.groups]),
      [[60, 60, 2]],
    );
    assert.equal((await ephemeral.reset('whole')).dropped, 60);
    const audit = await cluster.brokers[0].client.request('GET', '/api/v1/audit?limit=1');
    assert.match(JSON.stringify(audit.body), /"ephemeralMessages":-60/);
    assert.deepEqual((await ephemeral.depth('whole')).groups, []);
    assert.ok((await ephemeral.ack('whole', messages)).results.every(({ outcome }) => outcome === 'stale'));
    await fill('whole');
    assert.equal((await ephemeral.delete('whole')).deleted, true);
    await assert.rejects(ephemeral.depth('whole'), { code: 'ephemeral_queue_not_found' });
    assert.deepEqual(await rowOf('whole'), []);
  });

  for (const bound of ['maxLength', 'maxBytes']) {
    it(`applies ${bound} to all partitions together, and lets one use all of it`, async () => {
      await fill(bound);
      await ephemeral.configure(bound, { [bound]: 20 });
      for (const names of [partitions, Array(60).fill('room-4')]) {
        await drain(bound);
        for (const [i, name] of names.slice(0, 26).entries())
          assert.equal(await tryPush(bound, name), i < 20 ? 201 : 429);
      }
      await drain(bound, { batch: 1 });
      for (const _ of upTo(2)) assert.equal(await tryPush(bound, 'room-2', { 'idempotency-key': bound }), 201);
      await drain(bound);
      await Promise.all(partitions.map((name) => tryPush(bound, name)));
      const { length } = await drain(bound);
      assert.ok(length >= 20 && length <= 40, `${length}`);
    });
  }

  it('drops the oldest messages of the whole queue', async () => {
    await ephemeral.configure('newest', { maxLength: 20, policy: 'dropOldest' });
    await fill('newest');
    // The clocks of the members differ a little.
    await passed(100);
    for (const i of upTo(20)) await ephemeral.push('newest', 100 + i, { partition: 'room-4' });
    assert.deepEqual(sorted(await drain('newest')), upTo(120).slice(100));
    assert.equal((await rowOf('newest'))[0].drops.bounds, 60);
  });

  it('makes room for a follower, which goes on after a reset', async (t) => {
    await ephemeral.configure('followed', { maxLength: 70 });
    await fill('followed');
    const seen = follow(t, 'followed');
    const has = (count: number) =>
      eventually(async () => seen.messages.length >= count, patienceMs, 'the follower has all');
    await has(60);
    await fill('followed');
    await has(120);
    assert.equal((await ephemeral.depth('followed')).pending, 70);
    await ephemeral.reset('followed');
    await fill('followed');
    await has(180);
    assert.deepEqual([sorted(seen.messages), seen.faults], [upTo(60).flatMap((i) => [i, i, i]), []]);
  });

  it('gives a follower the IDs that pops get', async (t) => {
    await fill('ids');
    const seen = follow(t, 'ids');
    await eventually(async () => seen.messages.length === 60, patienceMs, 'the follower has all');
    const ids = (messages: readonly Received[]) => new Map(messages.map(({ payload, id }) => [payload, id]));
    assert.deepEqual(ids(seen.messages), ids(await drain('ids')));
  });

  it('lets no client address a part', async () => {
    assert.equal(await tryPush('named\t1', 'room-4'), 400);
    for (const value of ['1', '%22named%5Ct1%22', '%'])
      assert.equal(await tryPush('named', 'Default', { 'lanemq-ephemeral-queue': value }), 201);
    assert.equal((await drain('named', { partition: 'Default' })).length, 3);
  });

  it('is reached by the SDK without forwarding after two requests for a partition', async (t) => {
    const relayed: boolean[] = [];
    const send = fetch;
    const watched: typeof fetch = async (url, init) => {
      const response = await send(url, init);
      if (String(url).includes('/ephemeral/')) relayed.push(response.headers.has('lanemq-relayed'));
      return response;
    };
    t.mock.method(globalThis, 'fetch', watched);
    const some = partitions.slice(0, 20);
    for (const partition of [...some, ...some]) await ephemeral.push('direct', 1, { partition });
    assert.ok(relayed.splice(0).includes(true));
    for (const partition of some)
      await ephemeral.ack('direct', (await ephemeral.pop('direct', { partition })).messages);
    assert.deepEqual(relayed, Array(40).fill(false));
  });

  soakTest('replies, resets and deletes while a member is rolled back and upgraded again', async () => {
    let isOver = false;
    const some = partitions.slice(0, 8);
    const reply = async (queue: string) => {
      for (let i = 0; !isOver; i++) {
        const partition = partitions[i % 60];
        const waiting = drain(queue, { wait: true, timeout: 60_000, ...(i % 2 ? { partition } : {}) });
        await Promise.all([ephemeral.push(queue, i, { partition }), passed(30)]);
        assert.deepEqual(sorted(await waiting), [i], queue);
      }
    };
    const clear = async (kind: 'reset' | 'delete') => {
      for (; !isOver; await passed(30)) {
        for (const partition of some) await ephemeral.push(kind, 1, { partition });
        assert.equal((await ephemeral.depth(kind)).partitionsPending, some.length, kind);
        await ephemeral[kind](kind);
        assert.deepEqual(await drain(kind), [], kind);
      }
    };
    const restart = async () => {
      for (const main of [mainOf(await buildRelease(latestRelease)), brokerMain]) {
        cluster.brokers[1].main = main;
        await cluster.brokers[1].restart();
        await cluster.ready();
        await passed(3000);
      }
      await spread();
    };
    await fill('resting');
    const restarted = restart().finally(() => {
      isOver = true;
    });
    await Promise.all([restarted, clear('reset'), clear('delete'), ...upTo(3).map((i) => reply(`reply-${i}`))]);
    assert.deepEqual(sorted(await drain('resting')), upTo(60));
  });

  it('loses about a third in a crash', async () => {
    const leader = await cluster.owner();
    const victim = cluster.brokers.findIndex((broker) => broker !== leader);
    const lost = new Map<string, number>();
    for (const queue of upTo(6).map((i) => `crash-${i}`)) {
      const earlier = await metric('ephemeralPushed');
      await fill(queue);
      lost.set(queue, (await metric('ephemeralPushed'))[victim] - earlier[victim]);
    }
    await cluster.brokers[victim].kill();
    for (const [queue, count] of lost) {
      assert.ok(count >= 12 && count <= 28, `${count}`);
      assert.equal((await drain(queue)).length, 60 - count);
    }
  });
});

it('with --compat queen, a busy partition evicts no message of another member', { skip: withoutNats }, async (t) => {
  const cluster = await BrokerCluster.start({ nats: 1, args: ['--compat', 'queen'] });
  t.after(() => cluster.dispose());
  const { client } = cluster.brokers[0];
  const post = (path: string, json: object) => client.request('POST', `/api/v1/ephemeral/${path}`, { json });
  const push = (queue: string, partition: string) => post('push', { queue, partition, messages: [{ payload: 1 }] });
  const isSpread = async () => {
    for (const partition of partitions) await push('probe', partition);
    const metrics = await Promise.all(cluster.brokers.map((broker) => broker.client.metrics()));
    return metrics.every(({ ephemeralPushed }) => Number(ephemeralPushed) > 0);
  };
  await eventually(isSpread, patienceMs, 'each member owns partitions');
  await post('configure', { queue: 'q', options: { maxLength: 20, policy: 'dropOldest' } });
  const quiet = partitions.slice(0, 10);
  for (const partition of quiet) assert.equal((await push('q', partition)).status, 201);
  for (const _ of upTo(40)) assert.equal((await push('q', 'busy')).status, 201);
  for (const partition of quiet) {
    const { body } = await client.request('GET', `/api/v1/ephemeral/pop?queue=q&partition=${partition}`);
    assert.equal(body.messages.length, 1, partition);
  }
});
