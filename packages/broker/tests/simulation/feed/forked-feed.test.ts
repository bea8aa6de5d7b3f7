/** The feed after a repair and after a restore. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type * as Json from '@lanemq/protocol';
import { HttpMachine } from '../links/http-machine.ts';

function push(machine: HttpMachine, queue: string, partition: string, id: string): Promise<unknown> {
  const payload = `payload of ${id} ${'x'.repeat(3000)}`;
  return machine.call('POST', 'push', { items: [{ queue, partition, transactionId: id, payload }] });
}

/** A placeholder is given as its partition and offset. */
async function idsIn(machine: HttpMachine, body: Json.FeedBody): Promise<string[]> {
  const ids: string[] = [];
  for (let page: Json.FeedResponse | undefined; !page?.caughtUp;) {
    page = await machine.call<Json.FeedResponse>('POST', 'feed', { ...body, from: page?.cursor ?? 'earliest' });
    for (const { cancelled, partition, offset, transactionId } of page.entries)
      ids.push(cancelled ? `${partition}:${offset}` : transactionId);
  }
  return ids;
}

it('has every message that a repair has kept, although a placeholder is newer than the files after it', async () => {
  const machine = await new HttpMachine().start();
  const busy = Array.from({ length: 20 }, (_, i) => `busy${i}`);
  await push(machine, 'rare', 'a', 'first');
  await push(machine, 'rare', 'a', 'lost');
  for (const id of busy) await push(machine, 'busy', 'b', id);
  await machine.pass(0.01);
  await push(machine, 'rare', 'a', 'last');
  assert.equal((await machine.damageAndRepair('payload of lost', () => 0)).length, 1);
  await machine.fork();
  for (const maxRecords of [1, 1000]) {
    assert.deepEqual(await idsIn(machine, { maxRecords }), ['first', ...busy, 'a:1', 'last']);
    assert.deepEqual(await idsIn(machine, { maxRecords, queues: ['busy'] }), busy);
  }
  await machine.call('POST', 'resources/queues/rare/partitions/a/truncate', { before: 2 });
  assert.deepEqual(await idsIn(machine, {}), [...busy, 'last']);
  machine.cutPower();
});

it('reports what retention removes after a restore to a cursor that is newer than the backup', async () => {
  const machine = await new HttpMachine().start();
  await machine.configure('slow', { retentionEnabled: true, retentionSeconds: 30 });
  await machine.configure('brief', { retentionEnabled: true, retentionSeconds: 2 });
  for (const id of ['read', 'unread']) await push(machine, 'slow', 'a', id);
  const backups = machine.disks.map((disk) => disk.copy());
  await machine.pass(1);
  await push(machine, 'brief', 'a', 'expired');
  await machine.pass(5);
  const read = (from: string) =>
    machine.call<Json.FeedResponse>('POST', 'feed', { queues: ['slow'], maxRecords: 1, from });
  const { cursor } = await read('earliest');
  await machine.fork(backups);
  await machine.pass(35);
  const page = await read(cursor);
  assert.deepEqual([page.entries, page.missed], [[], ['slow']]);
  assert.equal((await read(page.cursor)).missed, undefined);
  machine.cutPower();
});

it('reports an event of a history that a repair has lost, and shows no placeholder for it', async () => {
  const machine = await new HttpMachine().start();
  await machine.configure('wallets', { kind: 'history' });
  for (const id of ['first', 'lost', ...'abcdefghij']) await push(machine, 'wallets', 'a', id);
  assert.equal((await machine.damageAndRepair('payload of lost', () => 0)).length, 1);
  await machine.fork();
  const page = await machine.call<Json.FeedResponse>('POST', 'feed', { from: 'earliest' });
  assert.deepEqual(
    [page.entries.map(({ transactionId }) => transactionId), page.missed],
    [['first', ...'abcdefghij'], ['wallets']],
  );
  machine.cutPower();
});
