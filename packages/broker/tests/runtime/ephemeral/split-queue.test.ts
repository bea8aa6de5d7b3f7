/** One member holds all parts of a queue, and delivers their calls to itself. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { EphemeralDepth, EphemeralOptions } from '@lanemq/protocol';
import { TenantNames } from '../../../src/core/mod.ts';
import { noQuota } from '../../../src/core/state/tenants.ts';
import { type EphemeralFollowRequest, type Following, partName, partOfPartition } from '../../../src/engine/mod.ts';
import { EphemeralQueues } from '../../../src/runtime/ephemeral/ephemeral-queues.ts';
import { ephemeralDefaults } from '../../../src/runtime/ephemeral/options.ts';
import { SimulatedScheduler, settleTurn } from '../../simulation/host/simulated-scheduler.ts';

const caller = { tenant: 1 } as never;

async function filled(count = 60) {
  const tenant = { number: 1, name: 't', quota: { ...noQuota, maxEphemeralQueues: 1 }, isClosing: false };
  const tenants = { find: () => tenant, of: () => tenant, isOpen: () => true };
  const state = { tenants, switches: {}, ephemeralQueues: new TenantNames() };
  const scheduler = new SimulatedScheduler();
  scheduler.soon = (task) => void setImmediate(task);
  let pushes = 0;
  const nowUs = () => scheduler.nowMs * 1000 + pushes;
  const clock = { nowUs, elapsedUs: nowUs };
  const holder = new EphemeralQueues(
    { clock, scheduler, state: () => state, parkRefusal: () => null } as never,
    ephemeralDefaults,
  );
  holder.share([]);
  const carry = async (): Promise<void> => {
    for (;;)
      for (const { id, call } of await holder.posted())
        void holder.servePart(call).then((result) => {
          // A client's next request overtakes the news of its push.
          if (call.name === 'watch') scheduler.after(1, () => holder.delivered({ id, result }));
          else holder.delivered({ id, result });
        });
  };
  void carry();
  const push = async (queue: string, partition: string) => {
    const name = partName(queue, partOfPartition(partition));
    await settleTurn();
    pushes++;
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
    assert.equal(await holder.prepare(caller, request.queue, request), null);
    await new Promise((resolve) => holder.pop(caller, request, resolve));
  };
  for (let i = 0; i < count; i++) assert.equal(await push('q', `room-${i}`), null);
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
  /** Collects the partition of each new message, and each gap. */
  const follow = async () => {
    const seen: string[] = [];
    const request = { queue: 'q', partition: null, from: 'new' } as const;
    await holder.prepare(caller, 'q', request);
    const wake = (): number => {
      const { missed = null, messages = [] } = following.take() ?? {};
      return seen.push(...(missed ? [missed] : []), ...messages.map(({ partition }) => partition));
    };
    const following = holder.follow(caller, request, { wake, end: () => undefined }) as Following;
    await scheduler.advance(5);
    return seen;
  };
  /** Parks pops without a partition, and collects the partitions of their messages. */
  const wait = async (pops: number) => {
    const seen: string[] = [];
    const request = { queue: 'q', partition: null, group: 'g', batch: 1, waitMs: 1000, commitOnDelivery: true };
    await holder.prepare(caller, 'q', request);
    for (let i = 0; i < pops; i++)
      holder.pop(caller, request, (got) => seen.push('ok' in got ? got.code : got.messages[0]?.partition));
    await scheduler.advance(5);
    return seen;
  };
  const configure = (options: EphemeralOptions): void => {
    state.ephemeralQueues.set(1, 'q', { options });
  };
  const depth = async () => (await holder.depth(caller, 'q', null)) as EphemeralDepth;
  return { holder, scheduler, state, push, pop, read, follow, wait, configure, depth };
}

it('keeps a queue and a group in all parts while one part uses them, and then forgets them', async () => {
  const { holder, scheduler, pop } = await filled();
  await pop('idle', 'room-2');
  for (let i = 0; i < 8; i++) {
    await pop('busy', 'room-4');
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
  assert.equal(await here.push('q', 'room-4'), null);
  there.holder.share(here.holder.share(use));
  assert.ok(there.holder.useOf(1).bytes <= total);
});

it('drops nothing for a follower after the bounds of a rejecting queue were lowered', async () => {
  const { push, pop, follow, configure, depth } = await filled();
  await pop('g', 'empty');
  for (let i = 0; i < 20; i++) await push('q', 'Default');
  configure({ maxLength: 10 });
  await follow();
  assert.equal((await depth()).pending, 80);
});

const burst = ['Default', 'room-4', 'room-2', null].flatMap((name) =>
  Array.from({ length: 12 }, (_, i) => name ?? `room-${i}`),
);

for (const maxLength of [1, 10]) {
  for (const policy of ['dropOldest', 'reject'] as const) {
    for (const reader of ['follow', 'wait'] as const) {
      it(`gives each message to those who ${reader}, with ${policy} at ${maxLength}`, async () => {
        const queue = await filled(0);
        queue.configure({ maxLength, policy });
        if (policy === 'dropOldest') await queue.pop('g', 'room-4');
        const seen = await queue[reader](burst.length);
        for (const partition of burst) assert.equal(await queue.push('q', partition), null);
        await queue.scheduler.advance(5);
        await settleTurn();
        assert.deepEqual(seen.sort(), [...burst].sort());
        assert.equal((await queue.depth()).pending, reader === 'follow' ? maxLength : 0);
      });
    }
  }
}

it('delivers the last message before a deletion to those who wait', async () => {
  const { holder, scheduler, push, pop, follow, wait } = await filled(0);
  await pop('g', 'room-4');
  const seen = [await follow(), await wait(1)];
  await push('q', 'room-4');
  await holder.clear({ number: 1, queue: 'q', isDeleted: true });
  await scheduler.advance(5);
  assert.deepEqual(seen, [['room-4'], ['room-4']]);
});

it("drops the oldest messages of any part at the tenant's quota, and refuses a push if there are too few", async () => {
  const { holder, scheduler, state, push, pop, configure, depth } = await filled(0);
  const { quota } = state.tenants.of();
  quota.maxEphemeralBytes = 100_000;
  configure({ policy: 'dropOldest' });
  for (let i = 0; i < 200; i++) assert.equal(await push('q', 'Default'), null);
  await scheduler.advance(1);
  await pop('g', 'room-4');
  for (let i = 0; i < 20; i++) {
    assert.equal(await push('q', 'room-4'), null);
    await scheduler.advance(1);
  }
  assert.equal((await depth()).partitions.find(({ partition }) => partition === 'room-4')?.pending, 20);
  assert.ok(holder.useOf(1).bytes <= quota.maxEphemeralBytes);
  await holder.clear({ number: 1, queue: 'q', isDeleted: false });
  quota.maxEphemeralBytes = holder.useOf(1).bytes;
  assert.equal((await push('q', 'room-4'))?.code, 'ephemeral_quota_exceeded');
});

it('redelivers before it delivers older messages of other parts', async () => {
  const { holder, scheduler, wait } = await filled(5);
  const queue = partName('q', partOfPartition('room-4'));
  const request = { queue, partition: 'room-4', group: 'g', batch: 1, waitMs: 0, commitOnDelivery: false };
  await holder.prepare(caller, queue, request);
  await new Promise((resolve) => holder.pop(caller, request, resolve));
  await scheduler.advance(31_000);
  assert.deepEqual(await wait(1), ['room-4']);
});

it('drops an older copy before a message of the home', async () => {
  const { push, follow, configure, depth } = await filled(1);
  configure({ maxLength: 2 });
  await push('q', 'Default');
  await follow();
  await push('q', 'room-4');
  assert.deepEqual(
    (await depth()).partitions.map(({ partition }) => partition),
    ['Default', 'room-4'],
  );
});
