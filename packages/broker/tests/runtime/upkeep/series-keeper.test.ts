/** Figures over time of a broker in virtual time: what they count, and that they survive restarts and damage. */

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as analytics from '../../../src/features/analytics/operations.ts';
import type { SeriesView } from '../../../src/features/analytics/views.ts';
import type { SeriesInterval } from '../../../src/runtime/upkeep/series-table.ts';
import { SeriesTable, seriesFileBytes } from '../../../src/runtime/upkeep/series-table.ts';
import { FolderSeries } from '../../../src/storage/folder/series-file.ts';
import { SimulatedDisk } from '../../simulation/host/simulated-disk.ts';
import { MessageMachine } from '../message-machine.ts';

const noFigures = { pushed: 0, delivered: 0, completed: 0, failed: 0, dead: 0, pending: 0, waitingPops: 0, lagMs: 0 };

async function started(disk: SimulatedDisk): Promise<MessageMachine> {
  const machine = new MessageMachine(65_536, { series: new FolderSeries(disk) });
  await machine.start();
  return machine;
}

function series(machine: MessageMachine, queue: string | null, stepSeconds: 60 | 900 = 60): Promise<SeriesView | null> {
  return machine.call<SeriesView | null, SeriesView | null>(
    (reply) => machine.shard.run(analytics.series, { queue, stepSeconds }, reply),
    (view) => view,
  );
}

function sumOf(view: SeriesView | null, name: keyof SeriesInterval): number {
  return view?.intervals.reduce((sum, interval) => sum + interval[name], 0) ?? Number.NaN;
}

describe('series', () => {
  it('count per minute and per quarter what happened to the messages of a queue', async () => {
    const machine = await started(new SimulatedDisk());
    await machine.push([{ id: 'a' }, { id: 'b' }, { id: 'c' }]);
    await machine.pass(2);
    const { leaseStamp } = await machine.pop('g', 2);
    await machine.ack('g', leaseStamp, [{ id: 'a' }, { id: 'b', status: 'dlq' }]);
    await machine.pass(61);
    await machine.push([{ id: 'd', queue: 'other' }]);
    await machine.pass(60);
    const view = await series(machine, 'q');
    assert.equal(view?.isKept, true);
    const [first, second] = view?.intervals ?? [];
    const { minute, lagMs } = first;
    assert.deepEqual(first, {
      ...noFigures,
      minute,
      lagMs,
      pushed: 3,
      delivered: 2,
      completed: 1,
      dead: 1,
      pending: 1,
    });
    assert.ok(lagMs >= 2000 && lagMs < 3000);
    assert.deepEqual(second, { ...noFigures, minute: minute + 1, pending: 1 });
    assert.equal(sumOf(await series(machine, null), 'pushed'), 4);
    await machine.pass(900);
    assert.equal(sumOf(await series(machine, 'q', 900), 'pushed'), 3);
    assert.equal(await series(machine, 'unknown'), null);
    await machine.stop();
  });

  it('survive a restart, and count no message of the log again', async () => {
    const machine = await started(new SimulatedDisk());
    await machine.push([{ id: 'a' }]);
    await machine.pass(61);
    await machine.restart();
    await machine.pass(120);
    assert.equal(sumOf(await series(machine, 'q'), 'pushed'), 1);
    await machine.stop();
  });

  it('begin anew when the file is damaged, and lose only the minute that is', () => {
    const hash = (bytes: Uint8Array, start: number, end: number): number =>
      bytes.subarray(start, end).reduce((sum, byte) => (Math.imul(sum, 31) + byte) >>> 0, 7);
    const table = new SeriesTable(hash);
    const file = new Uint8Array(seriesFileBytes);
    for (const minute of [1000, 1001]) {
      table.set(table.rowFor(5, minute), minute, { ...noFigures, pushed: minute });
      for (const { bytes, position } of table.changed(minute)) file.set(bytes, position);
    }
    const read = (changed: (bytes: Uint8Array) => void): number[] | null => {
      const bytes = file.slice();
      changed(bytes);
      const again = new SeriesTable(hash);
      if (!again.load(bytes)) return null;
      return again.read(again.rowOf(5), 60, 0, 1002).map(({ pushed }) => pushed);
    };
    assert.deepEqual(
      read(() => undefined),
      [1000, 1001],
    );
    const [, { position }] = [...table.changed(1001)];
    assert.deepEqual(
      read((bytes) => bytes.fill(1, position + 100, position + 110)),
      [1000],
    );
    assert.equal(
      read((bytes) => bytes.fill(1, 20, 30)),
      null,
    );
    assert.equal(new SeriesTable(hash).load(file.subarray(1)), false);
  });

  it('give the row of a queue without messages for three days to another, without its figures', () => {
    const table = new SeriesTable(() => 0);
    for (let queue = 0; queue < 200; queue++) {
      const row = table.rowFor(queue, 5000);
      assert.ok(row > 0);
      table.set(row, 5000, { ...noFigures, pushed: 1 });
    }
    assert.equal(table.rowFor(200, 5001), -1);
    const later = 5000 + 3 * 24 * 60 + 1;
    table.rowFor(1, 5002);
    const row = table.rowFor(200, later);
    assert.equal(table.rowOf(0), -1);
    assert.ok(table.rowOf(1) > 0);
    assert.deepEqual(
      table.read(row, 900, 0, later).map(({ pushed }) => pushed),
      [0],
    );
  });
});
