/** Resets and deletions of an ephemeral queue, with real holders. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { TenantNames } from '../../src/core/mod.ts';
import { noQuota } from '../../src/core/state/tenants.ts';
import { EphemeralPlacement, keyOf } from '../../src/routing/ephemeral-placement.ts';
import { Members } from '../../src/routing/members.ts';
import { EphemeralQueues } from '../../src/runtime/ephemeral/ephemeral-queues.ts';
import { ephemeralDefaults } from '../../src/runtime/ephemeral/options.ts';

const place = { tenant: 't', shard: 0, queue: 'q' };

function startCluster() {
  const tenant = { number: 1, name: 't', quota: noQuota, isClosing: false };
  const tenants = { find: () => tenant, of: () => tenant, named: () => tenant, isOpen: (n) => n === tenant.number };
  const state = { tenants, switches: {}, ephemeralQueues: new TenantNames() };
  const time = { us: 1 };
  const clock = { nowUs: () => ++time.us, elapsedUs: () => 0 };
  const logged: string[] = [];
  const timers: (() => void)[] = [];
  const scheduler = { after: (_, task) => timers.push(task) };
  const all = ['x', 'y', 'z'].map((url) => {
    const queues = new EphemeralQueues({ clock, scheduler, state: () => state } as never, ephemeralDefaults);
    const members = new Members({ node: url, url }, 1, 1, () => placement.endClaims());
    const at = (other: string) => all['xyz'.indexOf(other)].placement;
    const placement: EphemeralPlacement = new EphemeralPlacement(members, {
      shards: 1,
      local: async (_, name, input) => queues[name](input),
      definition: async (name) => queues.definition(name),
      take: (other, taken) => at(other).take(taken),
      offer: (other, offered) => at(other).offer(offered),
      info: (text) => logged.push(text),
      warn: assert.fail,
    });
    return { url, queues, members, placement };
  });
  type Member = (typeof all)[number];
  const announce = (member: Member, next: 'ready' | 'leaving'): void => {
    member.members.state = next;
    for (const other of all) if (other !== member) other.members.hear(member.members.heartbeat());
  };
  for (const member of all) announce(member, 'ready');
  const ownerFor = ({ members }: Member): Member => all['xyz'.indexOf(members.ownerOf(keyOf(place))?.url ?? '')];
  const claim = async ({ placement }: Member): Promise<void> => {
    assert.notEqual((await placement.claim(place)) ?? (await placement.claim(place)), null);
  };
  const push = async (member: Member): Promise<void> => {
    await claim(member);
    const payloads = { bytes: Buffer.from('1'), slices: [0, 1], count: 1 };
    assert.equal(member.queues.push({ tenant: tenant.number } as never, 'q', 'p', payloads), null);
  };
  /** Null = there is no such queue. */
  const depth = async (member: Member): Promise<number | null> => {
    await claim(member);
    return member.queues.rows('t').rows[0]?.depth ?? null;
  };
  /** Returns the substitute. A member ends its claims when it notices its pause. */
  const fail = (member: Member): Member => {
    member.placement.endClaims();
    const others = all.filter((other) => other !== member);
    for (const { members } of others) members.fail(member.url);
    return ownerFor(others[0]);
  };
  const pass = (seconds: number): void => {
    time.us += seconds * 1_000_000;
    for (const task of timers.splice(0)) task();
  };
  return { logged, tenant, owner: ownerFor(all[0]), announce, push, depth, fail, pass };
}

for (const kind of ['reset', 'delete'] as const) {
  it(`drops what a failed member returns with after a ${kind}`, async () => {
    const { owner, announce, push, depth, fail } = startCluster();
    await push(owner);
    await fail(owner).placement.change({ ...place, kind });
    announce(owner, 'ready');
    assert.equal(await depth(owner), null);
  });

  it(`keeps only what was pushed to the substitute after a ${kind}`, async () => {
    const { owner, announce, push, depth, fail } = startCluster();
    await push(owner);
    const substitute = fail(owner);
    await push(substitute);
    await substitute.placement.change({ ...place, kind });
    await push(substitute);
    await push(substitute);
    announce(owner, 'ready');
    assert.equal(await depth(owner), 2);
  });
}

it('hands a tombstone over when the substitute stops', async () => {
  const { owner, announce, push, depth, fail } = startCluster();
  await push(owner);
  const substitute = fail(owner);
  await push(substitute);
  await substitute.placement.change({ ...place, kind: 'delete' });
  announce(substitute, 'leaving');
  while (!(await substitute.placement.sweep()));
  assert.deepEqual(substitute.queues.held(), []);
  announce(owner, 'ready');
  assert.equal(await depth(owner), null);
});

it('logs one line for a hand-over', async () => {
  const { logged, owner, announce, push } = startCluster();
  await push(owner);
  announce(owner, 'leaving');
  for (let i = 0; i < 3; i++) await owner.placement.sweep();
  assert.deepEqual(logged, ['handed 1 ephemeral queue over to other members']);
});

it('leaves a tombstone only while a member has failed, and for an hour', async () => {
  const { owner, fail, pass } = startCluster();
  await owner.placement.change({ ...place, kind: 'delete' });
  assert.deepEqual(owner.queues.held(), []);
  const { placement, queues } = fail(owner);
  await placement.change({ ...place, kind: 'delete' });
  pass(3599);
  assert.deepEqual(queues.held(), [{ tenant: 't', number: 1, queue: 'q', isTombstone: true }]);
  pass(2);
  assert.deepEqual(queues.held(), []);
});

it('does not return the queue of a tenant that was deleted and created again', async () => {
  const { tenant, owner, announce, push, depth, fail } = startCluster();
  await push(owner);
  fail(owner);
  tenant.number++;
  announce(owner, 'ready');
  assert.equal(await depth(owner), null);
});

it('resets the queue of a tenant that was deleted and created again', async () => {
  const { tenant, owner, push } = startCluster();
  await push(owner);
  tenant.number++;
  await push(owner);
  assert.deepEqual(await owner.placement.change({ ...place, kind: 'reset' }), { dropped: 1 });
  assert.equal(owner.queues.rows('t').rows[0].depth, 0);
});
