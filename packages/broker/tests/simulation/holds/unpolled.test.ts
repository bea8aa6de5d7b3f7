/** What a scaler sees of a queue that no worker has polled yet. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { HttpMachine } from '../links/http-machine.ts';

const five = ['a:1', 'a:2', 'a:3', 'b:1', 'b:2'];
const defaultGroup = '__QUEUE_MODE__';

class Machine extends HttpMachine {
  push(partitions: readonly string[], fields: object = {}): Promise<unknown> {
    const items = partitions.map((partition) => ({ queue: 'q', partition, payload: { n: 1 }, ...fields }));
    return this.call('POST', 'push', { items });
  }

  async samples(series: string, group = defaultGroup): Promise<number[]> {
    const page = await this.call<string>('GET', '/metrics/prometheus');
    const lines = page.split('\n').filter((line) => line.includes(`group="${group}"`));
    return lines
      .filter((line) => new RegExp(`^lanemq_group_${series}`).test(line))
      .map((line) => Number(line.split(' ')[1]));
  }

  /** The sum of deploy/autoscaling.yml; null if there is no series. */
  async demand(group = defaultGroup): Promise<number | null> {
    const samples = await this.samples('lanes.*state="(ready|leased)"', group);
    return samples.length === 0 ? null : samples.reduce((sum, value) => sum + value);
  }

  async waitSeconds(): Promise<number> {
    return Math.round(Math.max(0, ...(await this.samples('wait_seconds'))));
  }

  async restart(): Promise<void> {
    this.cutPower();
    await this.start();
  }
}

for (const [title, shards] of [
  ['one shard', 1],
  ['a spread queue', 3],
] as const) {
  describe(title, () => {
    async function start(t: TestContext, options: object = {}): Promise<Machine> {
      const machine = new Machine(shards);
      machine.sharesLimits = true;
      await machine.start();
      t.after(() => machine.cutPower());
      await machine.configure('q', options);
      return machine;
    }

    it('reports new jobs for the default group, across a restart, until workers have run them', async (t) => {
      const machine = await start(t);
      assert.equal(await machine.demand(), 0);
      await machine.push([...five, 'a:1']);
      assert.equal(await machine.demand(), 5);
      assert.equal(
        (await machine.samples('pending')).reduce((sum, value) => sum + value),
        6,
      );
      assert.deepEqual(await machine.call('GET', 'consumer-groups'), []);
      await machine.restart();
      assert.equal(await machine.demand(), 5);
      for (let left = 6; left > 0;) {
        const jobs = await machine.pop('q', { consumerGroup: defaultGroup });
        await machine.ack(jobs);
        left -= jobs.length;
      }
      assert.equal(await machine.demand(), 0);
    });

    it('counts a delayed job from when it is due', async (t) => {
      const machine = await start(t);
      await machine.push(five, { delayMs: 100_000 });
      await machine.restart();
      await machine.pass(95);
      assert.equal(await machine.demand(), 0);
      await machine.pass(10);
      assert.equal(await machine.demand(), 5);
    });

    it('counts a suspended job again when its wait ends, although no worker polls', async (t) => {
      const machine = await start(t);
      await machine.push(['a:1']);
      const [{ transactionId, partitionId, leaseId }] = await machine.pop('q', { consumerGroup: defaultGroup });
      const suspension = { status: 'retry', suspend: true, delayMs: 100_000 };
      await machine.call('POST', 'ack', { transactionId, partitionId, leaseId, ...suspension });
      await machine.restart();
      assert.equal(await machine.demand(), 0);
      await machine.pass(101);
      assert.equal(await machine.demand(), 1);
    });

    for (const [kind, query] of Object.entries({ named: {}, filtered: { where: 'data.n = 1' } })) {
      it(`reports nothing for the default group once a ${kind} group has polled`, async (t) => {
        const machine = await start(t);
        await machine.push(five);
        assert.equal(await machine.demand(), 5);
        await machine.pop('q', { batch: '1', ...query });
        await machine.pass(1);
        assert.deepEqual([await machine.demand(), await machine.demand('g')], [null, 5]);
        await machine.restart();
        assert.equal(await machine.demand(), null);
      });
    }

    it('keeps counting the other partitions after a pop of one by name', async (t) => {
      const machine = await start(t);
      await machine.push(five);
      await machine.ack(await machine.pop('q/partition/a:1', { consumerGroup: defaultGroup }));
      assert.equal(await machine.demand(), 4);
    });

    it('reports no wait, which would raise an alert for ever on a queue that needs no consumer', async (t) => {
      const machine = await start(t);
      await machine.push(five);
      await machine.pass(20);
      assert.deepEqual([await machine.demand(), await machine.waitSeconds()], [5, 0]);
      await machine.ack(await machine.pop('q'));
      await machine.call('DELETE', 'consumer-groups/g');
      await machine.pass(20);
      assert.deepEqual([await machine.demand(), await machine.waitSeconds()], [5, 0]);
    });

    it('reports no wait beside a group that pops by partition name', async (t) => {
      const machine = await start(t);
      await machine.push(five);
      await machine.ack(await machine.pop('q/partition/a:1'));
      await machine.pass(20);
      assert.equal(await machine.waitSeconds(), 0);
    });

    it('asks for a worker under a limit of the queue or a rate of the accounts', async (t) => {
      for (const limit of [{ maxLeasedPartitions: 1 }, { maxPerSecond: 1 }, { maxPerSecondPerAccount: 1 }]) {
        const machine = await start(t, { accountSeparator: ':', ...limit });
        await machine.push(five);
        const demand = (await machine.demand()) ?? 0;
        assert.ok(demand > 0 && demand <= 2 * shards, `${demand} with ${JSON.stringify(limit)}`);
      }
    });

    it('leaves out what a limit or a pause holds back', async (t) => {
      const machine = await start(t, { accountSeparator: ':', maxLeasedPartitionsPerAccount: 2 });
      await machine.push(five);
      assert.equal(await machine.demand(), 4);
      await machine.call('POST', 'resources/queues/q/accounts/b/pause', {});
      assert.equal(await machine.demand(), 2);
      await machine.call('POST', 'resources/queues/q/pause', {});
      assert.equal(await machine.demand(), 0);
    });
  });
}

it('estimates the demand on thousands of partitions from a sample', { timeout: 30_000 }, async (t) => {
  const machine = await new Machine().start();
  t.after(() => machine.cutPower());
  await machine.configure('q', { accountSeparator: ':' });
  await machine.push(Array.from({ length: 5100 }, (_, i) => `${i}:1`));
  assert.equal(await machine.demand(), 5100);
});

it('leaves the labels to real groups when there are too many series', async (t) => {
  const machine = await new Machine().start();
  t.after(() => machine.cutPower());
  await machine.configure('q');
  for (let i = 0; i < 1000; i++) await machine.pop('polled', { consumerGroup: `g${i}` });
  assert.equal(await machine.demand('g999'), 0);
});
