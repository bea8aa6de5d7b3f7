/** What it costs to list the delayed messages of one partition or queue. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { scanPushBody } from '../../../src/codec/mod.ts';
import { listDue } from '../../../src/features/delayed/operations.ts';
import type { DuePage, DuePlace } from '../../../src/features/delayed/views.ts';
import { VirtualMachine } from '../../runtime/virtual-machine.ts';

it('pages through a short partition or queue without visiting the others, and through a long one', async (t) => {
  const machine = new VirtualMachine(2 ** 20);
  await machine.start();
  const itemsOf = (partition: string, length: number, lastMs: number, queue = 'q') =>
    Array.from({ length }, (_, n) => ({ queue, partition, payload: n, delayMs: lastMs - n }));
  const items = [
    ...itemsOf('long', 1500, 60_000),
    ...itemsOf('short', 5, 90_000),
    ...itemsOf('a', 3, 95_000, 'other'),
    ...itemsOf('b', 2, 94_000, 'other'),
  ];
  const scanned = scanPushBody(Buffer.from(JSON.stringify({ items })));
  assert.ok(scanned.ok);
  await machine.call(
    (reply) => machine.shard.push(scanned.items, reply),
    () => null,
  );
  const twoPages = async (partition: string | null, queue = 'q'): Promise<number[]> => {
    const page = (after: DuePlace | null) => {
      const filter = { queue, partition, fromUs: 0, untilUs: Number.POSITIVE_INFINITY, limit: 2, after };
      return machine.call<DuePage, DuePage>(
        (reply) => machine.shard.run(listDue, filter, reply),
        (found) => found,
      );
    };
    const first = await page(null);
    return [...first.rows, ...(await page(first.next)).rows].map(({ offset }) => offset);
  };
  const visits = t.mock.method(machine.shard.session.state.due, 'pidOf');
  assert.deepEqual(await twoPages('short'), [4, 3, 2, 1]);
  assert.ok(visits.mock.callCount() < 20, `${visits.mock.callCount()} visits`);
  visits.mock.resetCalls();
  assert.deepEqual(await twoPages(null, 'other'), [1, 0, 2, 1]);
  assert.ok(visits.mock.callCount() < 20, `${visits.mock.callCount()} visits`);
  assert.deepEqual(await twoPages('long'), [1499, 1498, 1497, 1496]);
  assert.deepEqual(await twoPages(null), [1499, 1498, 1497, 1496]);
});
