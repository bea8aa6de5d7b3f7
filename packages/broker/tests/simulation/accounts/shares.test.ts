/** Shares, weights and priorities of accounts, with workers in virtual time. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Delivery } from '../links/http-machine.ts';
import { AccountsMachine, tally } from './accounts-machine.ts';

/** Runs workers whose jobs take `data.n` seconds, and returns each account's seconds and most leases. */
async function work(
  machine: AccountsMachine,
  slots: number,
  seconds: number,
  everySecond?: (second: number) => unknown,
) {
  const [time, peak]: Record<string, number>[] = [{}, {}];
  let running: { message: Delivery; end: number }[] = [];
  for (let second = 0; second < seconds; second++) {
    await everySecond?.(second);
    while (running.length < slots) {
      const popped = await machine.pop('q', { partitions: `${slots - running.length}` });
      if (popped.length === 0) break;
      running.push(...popped.map((message) => ({ message, end: second + message.data.n })));
    }
    for (const [account, count] of Object.entries(tally(running.map(({ message }) => message)))) {
      time[account] = (time[account] ?? 0) + count;
      peak[account] = Math.max(peak[account] ?? 0, count);
    }
    await machine.pass(1);
    const done = running.filter(({ end }) => end <= second + 1 || second === seconds - 1);
    if (done.length > 0) await machine.ack(done.map(({ message }) => message));
    running = running.filter((job) => !done.includes(job));
  }
  return { time, peak };
}

function assertWithin(value: number, min: number, max: number): void {
  assert.ok(value >= min && value <= max, `${value} is not from ${min} to ${max}`);
}

it('a flood delays no other account, also for a new group and after a restart', async (t) => {
  const machine = await AccountsMachine.with(t);
  await machine.fill('flood', 500);
  for (const account of 'abcde') await machine.fill(account, 1);
  for (const consumerGroup of ['g', 'h']) {
    const popped: Delivery[] = [];
    // A pop leaves out what it must read from disk.
    while (popped.length < 8)
      popped.push(...(await machine.pop('q', { consumerGroup, partitions: `${8 - popped.length}` })));
    assert.deepEqual(tally(popped), { flood: 3, a: 1, b: 1, c: 1, d: 1, e: 1 });
    await machine.restart();
  }
});

it('within an account, the partition that has been ready longest goes first', async (t) => {
  const machine = await AccountsMachine.with(t);
  await machine.pop('q');
  await machine.fill('a', 3);
  await machine.ack(await machine.pop('q'), () => 'retry');
  assert.deepEqual(
    (await machine.popAll()).map(({ partition }) => partition),
    ['a:1', 'a:2', 'a:0'],
  );
});

it('accounts with short and long jobs get equal worker time, and report it', async (t) => {
  const machine = await AccountsMachine.with(t);
  await machine.fill('long', 100, 30);
  await machine.fill('short', 1000, 1);
  const { time } = await work(machine, 5, 240);
  assertWithin(time.short / (5 * 240), 0.4, 0.6);
  for (const account of ['long', 'short']) {
    assertWithin((await machine.row(account)).workerSeconds / time[account], 0.99, 1.01);
  }
});

for (const slots of [1, 20]) {
  it(`weights 1 and 3 divide ${slots} slots`, async (t) => {
    const machine = await AccountsMachine.with(t);
    await machine.set('paid', { weight: 3 });
    for (const account of ['free', 'paid']) await machine.fill(account, slots * 50, 2);
    const { time } = await work(machine, slots, slots === 1 ? 120 : 40);
    assertWithin(time.paid / time.free, 2.7, 3.3);
  });
}

it('a higher priority gets its limit, and the others the remaining slots', async (t) => {
  const machine = await AccountsMachine.with(t);
  await machine.set('urgent', { priority: 1, maxLeasedPartitions: 5 });
  for (const account of ['a', 'b', 'urgent']) await machine.fill(account, 200, 2);
  const { time, peak } = await work(machine, 20, 20);
  assert.deepEqual([peak.urgent, time.urgent, time.a + time.b], [5, 5 * 20, 15 * 20]);
  await machine.set('urgent', { maxLeasedPartitions: null });
  assert.deepEqual((await work(machine, 20, 4)).time, { urgent: 80 });
});

it('an account alone uses every worker, and an idle one earns no credit', async (t) => {
  const machine = await AccountsMachine.with(t);
  await machine.fill('idle', 1);
  await machine.fill('busy', 400);
  assert.deepEqual((await work(machine, 4, 60)).time, { idle: 1, busy: 239 });
  await machine.fill('idle', 100);
  assertWithin((await work(machine, 4, 20)).time.idle, 38, 44);
});

it('a stream of new accounts does not starve an old one', async (t) => {
  const machine = await AccountsMachine.with(t);
  await machine.fill('old', 100);
  await work(machine, 1, 5);
  const { time } = await work(machine, 1, 60, (second) => machine.fill(`new${second}`, 1));
  assert.ok(time.old >= 5, `${time.old}`);
});

/** Like `work`, but with a long poll for the free slots. Returns the starts of each account in the last two thirds. */
async function startsWithin(machine: AccountsMachine, slots: number, seconds: number): Promise<Record<string, number>> {
  const [beginUs, started] = [machine.nowUs, [] as Delivery[]];
  let running: { message: Delivery; endUs: number }[] = [];
  while (machine.nowUs < beginUs + seconds * 1e6) {
    if (running.length === slots)
      await machine.pass((Math.min(...running.map(({ endUs }) => endUs)) - machine.nowUs + 1) / 1e6);
    const done = running.filter(({ endUs }) => endUs <= machine.nowUs);
    if (done.length > 0) await machine.ack(done.map(({ message }) => message));
    running = running.filter((job) => !done.includes(job));
    const messages = await machine.pop('q', { wait: 'true', partitions: `${slots - running.length}` });
    running.push(...messages.map((message) => ({ message, endUs: machine.nowUs + message.data.n * 1e6 })));
    if (machine.nowUs > beginUs + (seconds * 1e6) / 3) started.push(...messages);
  }
  return tally(started);
}

for (const [maxPerSecond, slots, jobSeconds, weight] of [
  [20, 50, 2, 1],
  [20, 50, 2, 3],
  [1, 100, 60, 1],
]) {
  it(`jobs of ${jobSeconds} s with the weight ${weight} get their share of ${maxPerSecond} starts a second`, async (t) => {
    const machine = await AccountsMachine.with(t, { maxPerSecond });
    await machine.set('slow', { weight });
    await machine.fill('flood', 400, 0.005);
    await machine.fill('slow', 400, jobSeconds);
    const { slow, flood } = await startsWithin(machine, slots, 300 / maxPerSecond);
    assertWithin(slow / flood / weight, 0.8, 1.2);
  });
}

it('long jobs that fill the slots do not reduce another account to their own pace', async (t) => {
  const machine = await AccountsMachine.with(t, { maxPerSecond: 20 });
  await machine.fill('flood', 1000, 0.005);
  await machine.fill('slow', 400, 7);
  const { slow, flood } = await startsWithin(machine, 10, 42);
  assert.ok(slow >= 20 && flood >= 5 * slow, `${flood} and ${slow} starts`);
});
