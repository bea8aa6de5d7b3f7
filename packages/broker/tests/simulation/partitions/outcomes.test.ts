/** Status tells a job that a handler completed from every other end, and keeps it for `forgetAfterSeconds`. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type * as Json from '@lanemq/protocol';
import { JobMachine, messagePath } from './job-machine.ts';

const dlq = { status: 'dlq', error: 'no' };
const redrive = async (machine: JobMachine, toAllGroups = false) => {
  await machine.call('POST', 'dlq/redrive', { queue: 'q', consumerGroup: 'g', toAllGroups });
  await machine.pass(0.1);
};

/** Each leaves the messages a, b and c with these outcomes. */
const cases: Record<string, [options: object, outcomes: string, play: (machine: JobMachine) => Promise<unknown>]> = {
  expiry: [
    { ttl: 5 },
    'succeeded expired succeeded',
    async (machine) => {
      await machine.push('a b');
      await machine.run();
      await machine.pass(6);
      await machine.push('c');
      await machine.run();
    },
  ],
  conflation: [
    {},
    'conflated conflated succeeded',
    (machine) => machine.push('a b c').then(() => machine.run({}, { conflation: 'true' })),
  ],
  'conflation with autoAck': [
    {},
    'conflated conflated succeeded',
    async (machine) => {
      await machine.pop('q', { conflation: 'true' });
      await machine.push('a b c');
      await machine.take({ autoAck: 'true' });
    },
  ],
  'autoAck of a batch with a cancelled message in its middle': [
    {},
    'succeeded cancelled succeeded',
    async (machine) => {
      await machine.pop('q');
      await machine.push('a b c');
      await machine.sendEvent('a', 'early');
      await machine.call('DELETE', messagePath('b'));
      assert.equal((await machine.take({ autoAck: 'true', batch: '3' })).hasLog, true);
    },
  ],
  'a seek': [
    {},
    'succeeded skipped succeeded',
    async (machine) => {
      await machine.push('a b c');
      await machine.run();
      await machine.seek(2);
      await machine.run();
    },
  ],
  'a seek of a new group, and back': [
    {},
    'skipped succeeded succeeded',
    async (machine) => {
      await machine.push('a b c');
      await machine.seek(2);
      await machine.run();
      await machine.seek(1);
      await machine.run();
      await machine.run();
    },
  ],
  'a late start, and a redrive': [
    {},
    'skipped succeeded succeeded',
    async (machine) => {
      await machine.push('a');
      await machine.take({ subscriptionMode: 'new' });
      await machine.push('b c');
      await machine.run(dlq);
      await machine.run();
      await redrive(machine);
      await machine.run();
    },
  ],
  'a queue without dead letters': [
    { retryLimit: 0, deadLetterQueue: false, dlqAfterMaxRetries: false },
    'succeeded dropped pending',
    async (machine) => {
      await machine.push('a b c');
      await machine.run();
      await machine.run({ status: 'failed' });
    },
  ],
  'the last lost lease without dead letters': [
    { maxDeliveries: 1, deadLetterQueue: false, dlqAfterMaxRetries: false },
    'dropped succeeded pending',
    async (machine) => {
      await machine.push('a b c');
      await machine.take({ leaseSeconds: '1' });
      await machine.pass(2);
      await machine.run();
    },
  ],
  'a purge, a replay and a dead letter': [
    {},
    'purged replayed failed',
    async (machine) => {
      await machine.push('a b c');
      await machine.run(dlq);
      await machine.call('DELETE', 'dlq?queue=q');
      await machine.run(dlq);
      await redrive(machine, true);
      await machine.run(dlq);
    },
  ],
  'a cancellation after a seek': [
    {},
    'succeeded skipped cancelled',
    async (machine) => {
      await machine.push('a b c');
      await machine.run();
      await machine.seek(2);
      for (const id of ['a', 'b', 'c']) await machine.call('DELETE', messagePath(id));
    },
  ],
};

for (const shards of [1, 3]) {
  describe(`on ${shards} shards`, () => {
    for (const [name, [options, outcomes, play]] of Object.entries(cases)) {
      it(`outcomes after ${name}`, async (t) => {
        const machine = await JobMachine.with(t, shards, options);
        await play(machine);
        assert.equal(await machine.outcomes('a b c other'), `${outcomes} unknown`);
        await machine.restart();
        assert.equal(await machine.outcomes('a b c'), outcomes);
      });
    }
  });
}

it('a wait that retention ends tells that the message expired', async (t) => {
  const machine = await JobMachine.with(t, 1, { maxWaitTimeSeconds: 3 });
  await machine.push('a b');
  await machine.run();
  const { state, outcome } = await machine.status('b', '&waitMs=60000');
  assert.deepEqual([state, outcome], ['unknown', 'expired']);
});

it('the last error survives a restart, and ends with its message', async (t) => {
  const machine = await JobMachine.with(t, 1, { retrySchedule: [1000] });
  await machine.push('a b');
  await machine.run({ status: 'failed', error: 'the bank is down' });
  await machine.restart();
  assert.equal((await machine.status('a')).lastError, 'the bank is down');
  const why = await machine.call<Json.Why>('GET', 'why?queue=q&partition=p');
  assert.match(why.groups[0].text, /the bank is down/);
  await machine.pass(2);
  await machine.run();
  await machine.take();
  assert.equal((await machine.status('b')).lastError, null);
});

describe('forgetAfterSeconds counts from the end of a job', () => {
  /** Keeps the lane busy. */
  async function work(machine: JobMachine, seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second += 10) {
      await machine.push(`later-${machine.nowUs}`);
      await machine.run();
      await machine.pass(10);
    }
  }

  it('that waited in a busy lane, across restarts', async (t) => {
    const machine = await JobMachine.with(t, 1, { forgetAfterSeconds: 100 });
    await machine.push('a');
    await machine.pass(500);
    await machine.run();
    for (const expected of ['succeeded', 'succeeded', 'succeeded', 'unknown']) {
      await work(machine, 30);
      await machine.restart();
      assert.equal(await machine.outcomes('a'), expected);
    }
  });

  it('that ran for hours, before a restart', async (t) => {
    const machine = await JobMachine.with(t, 1, { forgetAfterSeconds: 600, leaseTime: 10_000 });
    await machine.push('a');
    const job = await machine.take();
    await machine.pass(5000);
    await machine.settle(job);
    await machine.restart();
    await machine.pass(500);
    assert.equal(await machine.outcomes('a'), 'succeeded');
    await machine.pass(110);
    assert.equal(await machine.outcomes('a'), 'unknown');
  });

  it('that was redriven after retention had passed it', async (t) => {
    const machine = await JobMachine.with(t, 1, { forgetAfterSeconds: 100 });
    await machine.push('a');
    await machine.run(dlq);
    await work(machine, 300);
    await redrive(machine);
    await machine.run();
    await machine.pass(90);
    await machine.restart();
    assert.deepEqual([await machine.outcomes('a'), await machine.names('a')], ['succeeded', 'failure']);
    await machine.pass(20);
    assert.equal(await machine.outcomes('a'), 'unknown');
    assert.equal(machine.store.state.jobs.logs.size, 0);
  });
});
