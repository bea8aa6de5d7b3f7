/** One member holds all parts of a queue, and delivers their calls to itself. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { TenantNames } from '../../../src/core/mod.ts';
import { noQuota } from '../../../src/core/state/tenants.ts';
import { type EphemeralFollowRequest, type Following, partName, partOfPartition } from '../../../src/engine/mod.ts';
import { EphemeralQueues } from '../../../src/runtime/ephemeral/ephemeral-queues.ts';
import { ephemeralDefaults } from '../../../src/runtime/ephemeral/options.ts';
import { SimulatedScheduler } from '../../simulation/host/simulated-scheduler.ts';

const caller = { tenant: 1 } as never;

async function filled() {
  const tenant = { number: 1, name: 't', quota: { ...noQuota, maxEphemeralQueues: 1 }, isClosing: false };
  const tenants = { find: () => tenant, of: () => tenant, isOpen: () => true };
  const state = { tenants, switches: {}, ephemeralQueues: new TenantNames() };
  const scheduler = new SimulatedScheduler();
  const clock = { nowUs: () => scheduler.nowMs * 1000, elapsedUs: () => scheduler.nowMs * 1000 };
  const holder = new EphemeralQueues(
    { clock, scheduler, state: () => state, parkRefusal: () => null } as never,
    ephemeralDefaults,
  );
  holder.share([]);
  const carry = async (): Promise<void> => {
    for (;;)
      for (const { id, call } of await holder.posted())
        void holder.servePart(call).then((result) => holder.delivered({ id, result }));
  };
  void carry();
  const push = async (queue: string, partition: string) => {
    const name = partName(queue, partOfPartition(partition));
    const payloads = { bytes: Buffer.from('1'), slices: [0, 1], count: 1 };
    return (
      (await holder.prepare(caller, name, { partition, payloads })) ?? holder.push(caller, name, partition, payloads)
    );
  };
  const pop = async (group: string, partition: string) => {
    const request = {
      queue: partName('q', partOfPartition(partition)),
      partition,
      group,
      batch: 1,
      waitMs: 0,
      commitOnDelivery: true,
    };
    await holder.prepare(caller, request.queue, request);
    await new Promise((resolve) => holder.pop(caller, request, resolve));
  };
  for (let i = 0; i < 60; i++) assert.equal(await push('q', `room-${i}`), null);
  const read = async (from: EphemeralFollowRequest['from']) => {
    const request = { queue: 'q', partition: null, from };
    await holder.prepare(caller, 'q', request);
    const following = holder.follow(caller, request, { wake: () => 0, end: () => undefined }) as Following;
    const { incarnation = '', missed = null, messages = [] } = following.take() ?? {};
    following.stop();
    return {
      missed,
      ids: messages.map((each) => ({ incarnation: each.incarnation ?? incarnation, sequence: each.sequence })),
    };
  };
  return { holder, scheduler, state, push, pop, read };
}

it('keeps a queue and a group in all parts while one part uses them, and then forgets them', async () => {
  const { holder, scheduler, pop } = await filled();
  await pop('idle', 'room-2');
  for (let i = 0; i < 8; i++) {
    await pop('busy', 'room-1');
    await scheduler.advance(100_000);
  }
  assert.deepEqual(Reflect.get(await holder.depth(caller, 'q', null), 'groups'), [
    { group: 'busy', pending: 58, skipped: 0 },
  ]);
  await scheduler.advance(220_000);
  assert.deepEqual(
    [holder.held(), holder.metrics()['ephemeralBytes'], holder.isSplit({ number: 1, queue: 'q' })],
    [[], 0, false],
  );
});

it('counts as one queue, and leaves no part of a refused one', async () => {
  const { holder, push } = await filled();
  const { bytes } = holder.useOf(1);
  for (let i = 0; i < 10; i++) assert.equal((await push('second', `room-${i}`))?.code, 'ephemeral_quota_exceeded');
  assert.deepEqual(holder.useOf(1), { bytes, queues: 1, waiting: 0 });
  assert.equal(holder.metrics()['ephemeralQueues'], 1);
});

it('resumes a follower after any message, and expires copies by their own age', async () => {
  const { scheduler, state, push, read } = await filled();
  state.ephemeralQueues.set(1, 'q', { options: { ttlSeconds: 10 } });
  await scheduler.advance(8000);
  await push('q', 'Default');
  const { ids } = await read('all');
  assert.equal(ids.length, 61);
  for (const [i, id] of ids.entries()) assert.deepEqual(await read(id), { missed: null, ids: ids.slice(i + 1) });
  await scheduler.advance(3000);
  assert.equal((await read('all')).ids.length, 1);
  assert.deepEqual(await read(ids[40]), { missed: 'dropped', ids: [] });
  assert.deepEqual(await read(ids[60]), { missed: null, ids: [] });
});

it('tells a follower that the home was lost, though its last message survived', async () => {
  const { holder, read } = await filled();
  const { ids } = await read('all');
  holder.give({ number: 1, queue: 'q' });
  holder.adopt({ number: 1, queue: 'q', copies: [], isSplitting: true });
  assert.equal((await read(ids[59])).missed, 'restarted');
});

it("refuses no push for a follower's history on another member, which makes room", async () => {
  const [here, there] = [await filled(), await filled()];
  await there.read('all');
  const total = here.holder.useOf(1).bytes + there.holder.useOf(1).bytes;
  for (const { state } of [here, there]) state.tenants.of().quota.maxEphemeralBytes = total;
  const use = there.holder.share([]);
  here.holder.share(use);
  assert.equal(await here.push('q', 'room-1'), null);
  there.holder.share(here.holder.share(use));
  assert.ok(there.holder.useOf(1).bytes <= total);
});
