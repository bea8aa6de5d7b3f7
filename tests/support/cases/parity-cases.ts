/** Limits, quotas and replays across the shards of a spread queue. Runs on one broker and on a cluster. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { BrokerProcess } from '../broker-process.ts';
import { until } from '../clock.ts';
import { lanes, ParityTenant } from './parity-tenant.ts';

type Create = (options?: object, quota?: object) => Promise<ParityTenant>;

/** Returns a function that creates a tenant with the spread queue `q`. */
export function tenantsOn(brokers: () => readonly BrokerProcess[]): Create {
  return async (options = {}, quota = undefined) => {
    const tenant = new ParityTenant(brokers());
    if (quota !== undefined) await tenant.setQuota(quota);
    await tenant.configure('q', options);
    return tenant;
  };
}

/** Pushes to all lanes concurrently, and counts those that were accepted. */
export async function accepted(tenant: ParityTenant, otherwise: string): Promise<number> {
  const responses = await Promise.all(lanes.map((lane) => tenant.push('q', [lane])));
  const refused = responses.filter(({ status }) => status >= 300);
  for (const { body } of refused) assert.equal(body.code, otherwise, JSON.stringify(body));
  return lanes.length - refused.length;
}

export function quotaCases(create: Create): void {
  it('maxPartitions bounds the total, whichever shard is the home', async () => {
    for (let home = 0; home < 3; home++) {
      const tenant = await create({}, { maxPartitions: 3 });
      assert.equal(await accepted(tenant, 'quota_exceeded'), 3);
      assert.match((await tenant.push('plain', ['x'])).body.error, /has 3 partitions/);
      assert.equal((await tenant.setQuota({ maxPartitions: 7 })).use.partitions, 3);
      assert.equal(await accepted(tenant, 'quota_exceeded'), 7);
      await tenant.setQuota({ maxPartitions: null });
      assert.equal(await accepted(tenant, ''), 12);
    }
  });

  it('maxPositions bounds the total', async () => {
    const tenant = await create({}, { maxPositions: 9 });
    for (const group of ['a', 'b']) await tenant.pop('q', '', group);
    assert.equal(await accepted(tenant, 'quota_exceeded'), 4);
  });

  it('maxBytes is exceeded by at most one push per shard', async () => {
    const tenant = await create({}, { maxBytes: 20_000 });
    for (const lane of [...lanes, ...lanes, ...lanes]) await tenant.push('q', [lane], 'x'.repeat(1000));
    const { bytes, messages } = (await tenant.ok('GET', 'resources/tenant')).use;
    assert.ok(bytes >= 20_000 && bytes <= 20_000 + (3 * bytes) / messages, `${bytes} bytes`);
    assert.equal(await accepted(tenant, 'storage_quota_exceeded'), 0);
  });

  it('maxTimers and maxKeyBytes bound the total', async () => {
    const tenant = await create({}, { maxTimers: 5, maxKeyBytes: 5000 });
    for (const partition of lanes) {
      const timer = {
        op: 'schedule',
        queue: 'q',
        partition,
        timerKey: 'k',
        txn: 'k',
        delayMs: 1e9,
        payload: btoa('1'),
      };
      const key = {
        op: 'put',
        ns: { name: 'n', queue: 'q', partition },
        key: 'k',
        value: 'x'.repeat(500),
        forever: true,
      };
      for (const [path, operation] of [
        ['timers', timer],
        ['kv', key],
      ] as const) {
        const { status, body } = await tenant.send('POST', path, { operations: [operation] });
        assert.ok(status === 200 || body.code.endsWith('quota_exceeded'), JSON.stringify(body));
      }
    }
    const { timers, keyBytes } = (await tenant.ok('GET', 'resources/tenant')).use;
    assert.equal(timers, 5);
    assert.ok(keyBytes > 3750 && keyBytes <= 5000, `${keyBytes} bytes`);
  });

  it('maxGroups counts the groups of plain queues in every shard', async () => {
    const tenant = await create({}, { maxGroups: 1 });
    await tenant.pop('plain');
    await tenant.push('q', lanes);
    for (const path of ['q', ...lanes.map((lane) => `q/partition/${lane}`)]) {
      const { body } = await tenant.send('GET', `pop/queue/${path}?consumerGroup=b&subscriptionMode=all`);
      assert.equal(body?.code, 'quota_exceeded', path);
    }
    for (const path of ['q', ...lanes.map((lane) => `q/partitions/${lane}`)]) {
      const { body } = await tenant.send('POST', `consumer-groups/b/queues/${path}/seek`, { toEnd: true });
      assert.equal(body.code, 'quota_exceeded', path);
    }
    assert.equal((await tenant.ok('GET', 'resources/tenant')).use.positions, 0);
  });
}

export function limitCases(create: Create): void {
  it('maxSize bounds the total, and one partition may use all of it', async () => {
    const tenant = await create({ maxSize: 10 });
    assert.equal((await tenant.push('q', new Array(10).fill('hot'))).status, 201);
    assert.equal(await accepted(tenant, 'queue_full'), 0);
    await tenant.ack(await tenant.popAll('q'));
    assert.equal(await accepted(tenant, 'queue_full'), 10);
  });

  it('maxLeasedPartitions bounds the total, and is reported as the reason', async () => {
    const tenant = await create({ maxLeasedPartitions: 1 });
    await tenant.push('q', lanes);
    const leased = (await Promise.all(lanes.map((lane) => tenant.pop(`q/partition/${lane}`)))).flat();
    assert.equal(leased.length, 1);
    assert.deepEqual(await tenant.pop('q'), []);
    assert.deepEqual((await tenant.ok('GET', 'resources/queues/q/depth?group=a')).blockedBy, ['leased_partitions']);
    for (const lane of lanes.filter((each) => each !== leased[0].partition)) {
      assert.match(
        JSON.stringify(await tenant.ok('GET', `why?queue=q&partition=${lane}&group=a`)),
        /maxLeasedPartitions is 1/,
      );
    }
  });

  for (const max of [1, 4]) {
    it(`maxLeasedPartitions ${max} passes freed leases to long polls in other shards`, async () => {
      const tenant = await create({ maxLeasedPartitions: max });
      await tenant.push('q', [...lanes, ...lanes, ...lanes]);
      let held = 0;
      let most = 0;
      const work = async (path: string, times: number): Promise<void> => {
        for (let done = 0; done < times;) {
          const messages = await tenant.pop(path, 'batch=1&wait=true');
          if (messages.length === 0) continue;
          most = Math.max(most, ++held);
          await until(
            async () => (await tenant.ok('GET', 'resources/queues/q/depth')) && most >= max,
            'all leases are taken',
          );
          held--;
          await tenant.ack(messages);
          done++;
        }
      };
      await Promise.all(lanes.map((lane) => work(`q/partition/${lane}`, 1)));
      await Promise.all(lanes.map(() => work('q', 2)));
      assert.equal(most, max);
    });
  }
}

export function groupCases(create: Create): void {
  it('a conflating pop of one partition sets conflation for the whole group', async () => {
    const tenant = await create();
    for (const payload of [1, 2]) await tenant.push('q', lanes, payload);
    const first = await tenant.pop('q/partition/lane-0', 'conflation=true');
    assert.deepEqual(
      [...first, ...(await tenant.popAll('q'))].map(({ data }) => data),
      new Array(12).fill(2),
    );
  });

  it("a group's first pop of one partition says where it stands in the others", async () => {
    const tenant = await create();
    await tenant.push('q', lanes, 1);
    for (const [group, start] of [
      ['all', 'subscriptionMode=all'],
      ['timed', 'subscriptionFrom=2001-01-01T00:00:00Z'],
    ]) {
      await tenant.ok('GET', `pop/queue/q/partition/${lanes[0]}?consumerGroup=${group}&${start}`);
      for (const lane of lanes.slice(1)) {
        await tenant.ok('POST', `consumer-groups/${group}/queues/q/partitions/${lane}/give-up`, { offset: 0 });
      }
      assert.equal((await tenant.ok('GET', `dlq?queue=q&consumerGroup=${group}`)).total, lanes.length - 1);
    }
  });

  it('a pop of a partition that does not exist creates no group', async () => {
    const tenant = await create();
    await tenant.pop('q/partition/none');
    assert.deepEqual(await tenant.ok('GET', 'consumer-groups'), []);
  });

  it('a seek names a missing partition as the cause, also in a shard that has none', async () => {
    const tenant = await create();
    await tenant.push('q', ['only']);
    await tenant.pop('q', 'where=data=2', 'filtered');
    for (const group of ['a', 'filtered']) {
      const seek = (lane: string) => tenant.send('POST', `consumer-groups/${group}/queues/q/partitions/${lane}/seek`);
      for (const lane of lanes) {
        const { status, body } = await seek(lane);
        assert.deepEqual([status, body.error], [404, 'Partition not found'], `${group} in ${lane}`);
      }
      assert.equal((await seek('only')).status, 200);
    }
  });
}

export function replayCases(create: Create): void {
  async function deadLetter(tenant: ParityTenant, queue: string): Promise<void> {
    for (const payload of [1, 2]) {
      await tenant.push(queue, lanes, payload);
      await tenant.ack(await tenant.popAll(queue), 'dlq');
    }
  }

  for (const [from, to] of [
    ['q', 'plain'],
    ['plain', 'q'],
  ]) {
    it(`a redrive from ${from} to ${to} moves every dead letter, in order`, async () => {
      const tenant = await create();
      await deadLetter(tenant, from);
      assert.deepEqual(await tenant.redrive({ queue: from, destination: { queue: to } }), {
        state: 'done',
        moved: 24,
        failed: 0,
      });
      const moved = (await tenant.popAll(to)).map(({ partition, data }) => [partition, data]);
      assert.deepEqual(
        moved,
        lanes.toSorted().flatMap((lane) => [
          [lane, 1],
          [lane, 2],
        ]),
      );
      assert.equal((await tenant.ok('GET', 'dlq')).total, 0);
    });
  }

  it('a replay reaches a partition in another shard, and keeps a dead letter that is refused there', async () => {
    const tenant = await create();
    await tenant.configure('small', { maxSize: 12 });
    await deadLetter(tenant, 'q');
    const statuses: number[] = [];
    for (const { id } of (await tenant.ok('GET', 'dlq')).messages) {
      statuses.push((await tenant.send('POST', `dlq/${id}/replay`, { queue: 'small', partition: 'one' })).status);
    }
    assert.deepEqual(statuses, [...new Array(12).fill(200), ...new Array(12).fill(409)]);
    assert.equal((await tenant.popAll('small')).length, 12);
    assert.equal((await tenant.ok('GET', 'dlq')).total, 12);
  });
}
