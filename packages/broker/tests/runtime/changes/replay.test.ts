/** Replays up to a time while messages arrive. */

import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { SeekOutcome } from '../../../src/engine/mod.ts';
import * as groups from '../../../src/features/groups/operations.ts';
import { MessageMachine } from '../message-machine.ts';

it('a replay to a new group ends, although a message arrives while its start is looked up', async () => {
  const machine = new MessageMachine(64 * 1024);
  await machine.start();
  await machine.push([{ id: 'first' }]);
  await machine.pass(1);
  const { stamps } = await machine.push([{ id: 'second' }]);
  await machine.pass(1);
  const replayed = machine.call<SeekOutcome, number>(
    (reply) =>
      machine.shard.run(
        groups.seek,
        {
          group: 'new',
          queue: 'q',
          partition: null,
          target: { kind: 'beginning' },
          until: { stampUs: stamps[0], after: 'resume' },
        },
        reply,
      ),
    ({ messages }) => messages,
  );
  const pushed = machine.push([{ id: 'third' }]);
  assert.equal(await replayed, 1);
  await pushed;
  const delivered: string[] = [];
  for (let pops = 0; pops < 2; pops++) {
    const { leaseStamp, records } = await machine.pop('new');
    delivered.push(...records.map(({ id }) => id));
    await machine.ack(
      'new',
      leaseStamp,
      records.map(({ id }) => ({ id })),
    );
  }
  assert.deepEqual(delivered, ['first', 'third']);
  await machine.check();
  await machine.stop();
});

it('a replayed range that ends inside an append expires like the rest of the append', async () => {
  const machine = new MessageMachine(64 * 1024);
  await machine.start();
  await machine.configure({ ttl: 10 });
  const { stamps } = await machine.push([{ id: 'one' }, { id: 'two' }, { id: 'three' }]);
  const { leaseStamp, records } = await machine.pop('g', 2);
  assert.equal(records.length, 2);
  await machine.ack(
    'g',
    leaseStamp,
    records.map(({ id }) => ({ id })),
  );
  await machine.pass(1);
  const until = { stampUs: stamps[0] + 1, after: 'resume' } as const;
  const replayed = machine.call<SeekOutcome, number>(
    (reply) =>
      machine.shard.run(
        groups.seek,
        { group: 'g', queue: 'q', partition: null, target: { kind: 'beginning' }, until },
        reply,
      ),
    ({ messages }) => messages,
  );
  assert.equal(await replayed, 2);
  await machine.pass(20);
  assert.equal((await machine.pop('g')).records.length, 0);
  await machine.push([{ id: 'four' }]);
  assert.deepEqual(
    (await machine.pop('g')).records.map(({ id }) => id),
    ['four'],
  );
  await machine.check();
  await machine.stop();
});
