/** The feed over objects in a bucket. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { customers, TierMachine } from '../../runtime/tier/tier-machine.ts';
import { idsIn } from './feed-ids.ts';

const rounds = Array.from({ length: 120 }, (_, offset) => customers.map((name) => `${name}:${offset}`));

function read(machine: TierMachine, queue: string, afterPage?: () => Promise<void>): Promise<string[]> {
  return machine.scheduler.runUntil(idsIn(machine, queue, 95, afterPage));
}

it('reads objects in order, and asks the bucket for nothing on behalf of a queue that has nothing there', async () => {
  const machine = await new TierMachine().filled();
  await machine.pushRounds(['new'], 0, 1, 'small');
  machine.bucket.condition = 'down';
  await machine.restart();
  assert.deepEqual(await read(machine, 'small'), ['new:0']);
  await assert.rejects(read(machine, 'q'), /bucket/);
  machine.bucket.condition = 'up';
  await machine.pass(30);
  assert.deepEqual(await read(machine, 'q'), rounds.flat());
});

it('loses nothing when the bucket fails while the next window is read ahead', async () => {
  const machine = await new TierMachine({}, 0).filled();
  const pass = (ms: number): Promise<void> => new Promise((resolve) => machine.scheduler.after(ms, resolve));
  const outage = async (): Promise<void> => {
    machine.bucket.condition = 'down';
    await pass(1000);
    machine.bucket.condition = 'up';
    await pass(30_000);
  };
  assert.deepEqual(await read(machine, 'q', outage), rounds.flat());
});
