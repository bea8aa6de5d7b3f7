/** What a watcher sees of the lanes of a broker in virtual time. */

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as operations from '../../../src/features/analytics/operations.ts';
import type { ActivityView } from '../../../src/features/analytics/views.ts';
import { MessageMachine } from '../../runtime/message-machine.ts';

async function started(): Promise<MessageMachine> {
  const machine = new MessageMachine(65_536);
  await machine.start();
  return machine;
}

function watch(machine: MessageMachine, after = 0, queue: string | null = null): Promise<ActivityView> {
  return machine.call<ActivityView, ActivityView>(
    (reply) => machine.shard.run(operations.activity, { queue, after }, reply),
    (view) => view,
  );
}

describe('activity', () => {
  it('has pushes, leases and settlements since the last look, and nothing of before the first', async () => {
    const machine = await started();
    await machine.configure({ retryLimit: 3 });
    await machine.push([{ id: 'before' }]);
    const { events, next } = await watch(machine);
    assert.deepEqual(events, []);
    await machine.push([{ id: 'a' }, { id: 'b' }]);
    const first = await machine.pop('g', 1);
    await machine.ack('g', first.leaseStamp, [{ id: 'before', status: 'failed' }]);
    const again = await machine.pop('g', 1);
    await machine.ack('g', again.leaseStamp, [{ id: 'before' }]);
    const last = await machine.pop('g', 1);
    await machine.pass(1);
    await machine.ack('g', last.leaseStamp, [{ id: 'a', status: 'dlq' }]);
    const seen = await watch(machine, next);
    assert.deepEqual(
      seen.events.map(({ kind, group, offset, count }) => [kind, group, offset, count]),
      [
        ['pushed', null, 1, 2],
        ['leased', 'g', 0, 1],
        ['failed', 'g', 0, 1],
        ['leased', 'g', 0, 1],
        ['completed', 'g', 0, 1],
        ['dead', 'g', 1, 1],
      ],
    );
    assert.equal(seen.leftOut, 1);
    assert.deepEqual((await watch(machine, seen.next)).events, []);
    await machine.stop();
  });

  it('is recorded for ten seconds after a look, and of one queue if that is asked for', async () => {
    const machine = await started();
    await watch(machine, 0, 'q');
    await machine.push([{ id: 'a' }, { id: 'b', queue: 'other' }]);
    assert.deepEqual(
      (await watch(machine, 0, 'q')).events.map(({ queue }) => queue),
      ['q'],
    );
    await machine.pass(11);
    await machine.push([{ id: 'c' }]);
    assert.equal(machine.shard.session.schedule.watcher, null);
    await machine.stop();
  });
});
