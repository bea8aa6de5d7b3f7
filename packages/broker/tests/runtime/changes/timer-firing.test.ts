/** Timers of several tenants that are due at the same time. */

import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { SentTimerOperation } from '../../../src/codec/mod.ts';
import type { Caller, SwitchChange } from '../../../src/engine/mod.ts';
import { runTimers, switchFeatures } from '../../../src/features/timers/operations.ts';
import { VirtualMachine } from '../virtual-machine.ts';

const noAnswer = (): void => undefined;

async function callerOf(machine: VirtualMachine, name: string): Promise<Caller> {
  await machine.call<object, void>((reply) => machine.shard.tenants.create(name, reply), noAnswer);
  const caller = machine.shard.tenants.callerOf(name);
  assert.ok(caller !== undefined);
  return caller;
}

/** Schedules timers that are due a second later. */
async function schedule(machine: VirtualMachine, caller: Caller, count: number): Promise<void> {
  for (let from = 0; from < count; from += 250) {
    const operations = Array.from({ length: Math.min(250, count - from) }, (_, i): SentTimerOperation => {
      const name = { queue: 'reminders', timerKey: `t${from + i}`, partition: 'p', txn: null };
      return { op: 'schedule', ...name, due: -1 - 1_000_000, repeat: null, payload: Buffer.from('1') };
    });
    await machine.call((reply) => machine.shard.run(runTimers, operations, reply), noAnswer, caller);
  }
}

it('a backlog of due timers delays its owner, and no other tenant', async () => {
  const machine = new VirtualMachine(1024 * 1024);
  await machine.start();
  const fires = (change: SwitchChange): Promise<void> =>
    machine.call((reply) => machine.shard.run(switchFeatures, change, reply), noAnswer);
  const [busy, calm] = [await callerOf(machine, 'busy'), await callerOf(machine, 'calm')];
  await fires({ timersFire: false });
  await schedule(machine, busy, 5000);
  await schedule(machine, calm, 3);
  await machine.scheduler.advance(2000);

  const { state } = machine.store;
  const fired: { readonly tenant: number; readonly timers: number }[] = [];
  const timersEnded = state.timersEnded.bind(state);
  state.timersEnded = (record) => {
    timersEnded(record);
    fired.push({ tenant: record.tenant, timers: record.timerKeys.length });
  };
  await fires({ timersFire: true });
  await machine.scheduler.advance(10_000);

  const timersOf = (part: typeof fired, { tenant }: Caller): number =>
    part.reduce((sum, each) => sum + (each.tenant === tenant ? each.timers : 0), 0);
  assert.deepEqual([timersOf(fired, busy), timersOf(fired, calm)], [5000, 3]);
  const before = fired.slice(
    0,
    fired.findIndex(({ tenant }) => tenant === calm.tenant),
  );
  assert.ok(timersOf(before, busy) <= 1000, `${timersOf(before, busy)} timers of the other tenant came first`);
  await machine.check();
  await machine.stop();
});
