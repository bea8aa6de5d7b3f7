import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { features } from '../../src/engine/mod.ts';
import { EphemeralMember } from '../../src/routing/ephemeral-member.ts';
import { Heartbeats } from '../../src/routing/heartbeats.ts';
import type { Heartbeat } from '../../src/routing/members.ts';
import { ShardOwner } from '../../src/routing/shard-owner.ts';

const leaseMs = 3000;
const tickMs = 500;

/** A member with one shard, ready unless `isAnswered` is false. Its peer `y` sends heartbeats, and holds no queues. */
async function startMember(isAnswered = true) {
  const self = { node: 'x', url: 'x' };
  const facts = { ...self, epoch: 1, replication: 'ok', features, knowsMembers: true };
  const view = {
    self,
    owner: self,
    isHeld: true,
    decidesHere: true,
    nodes: () => [facts],
    facts: () => facts,
    watch: () => null,
  };
  const clock = { ms: 60_000 };
  const logged: string[] = [];
  let nextTick: () => void;
  const after = (ms: number, task: () => void) => {
    if (ms === tickMs) nextTick = task;
    return () => undefined;
  };
  const from = { node: 'y', url: 'y', run: 1, number: 1, state: 'ready', partProtocol: 2 };
  const network = { isAnswered, sent: [] as string[] };
  const call = (url, { argument }, sink) => {
    network.sent.push(`${argument.from.state} to ${url}`);
    if (url === 'y' && network.isAnswered) sink.answered(from);
    else sink.failed('unknown', 'reset');
  };
  const heartbeats = new Heartbeats({
    owners: [new ShardOwner(0, view as never, 15_000)],
    leaseMs,
    run: 1,
    time: { nowMs: () => clock.ms, after },
    transport: { call },
  } as never);
  const member = new EphemeralMember(heartbeats, {
    local: async () => [] as never,
    definition: async () => null,
    isHealthy: () => true,
    log: (_, text) => logged.push(text),
    warnSeldom: assert.fail,
  });
  const announced = async (): Promise<string> =>
    ((await member.serve({ name: 'heartbeat', argument: { from, use: null } })) as Heartbeat).state;
  const tick = async (): Promise<string> => {
    clock.ms += tickMs;
    nextTick();
    await setImmediate();
    return announced();
  };
  heartbeats.start();
  await announced();
  assert.equal(await tick(), isAnswered ? 'ready' : 'standby');
  return { member, logged, facts, clock, network, announced, tick };
}

it('takes no queues after its start until every live member has answered', async () => {
  const { network, tick } = await startMember(false);
  for (let i = 0; i < 10; i++) assert.equal(await tick(), 'standby');
  network.isAnswered = true;
  assert.equal(await tick(), 'ready');
});

it('takes no queues after a long pause until every live member has answered again', async () => {
  const { network, clock, tick } = await startMember();
  clock.ms += 2 * leaseMs;
  network.isAnswered = false;
  for (let i = 0; i < 10; i++) assert.equal(await tick(), 'standby');
  network.isAnswered = true;
  assert.equal(await tick(), 'ready');
});

it('tells members that seem gone that it is leaving', async () => {
  const { member, network } = await startMember();
  member.members.hear({ node: 'z', url: 'z', run: 1, number: 1, state: 'gone' });
  network.sent.length = 0;
  await member.leave();
  assert.deepEqual(network.sent, ['leaving to y', 'leaving to z', 'gone to y']);
});

it('takes no queues after a long pause until it replicates again', async () => {
  const { facts, clock, announced, tick } = await startMember();
  clock.ms += 2 * leaseMs;
  // It has yet to find out that it is no longer the leader.
  assert.deepEqual([await announced(), await tick()], ['standby', 'standby']);
  facts.replication = 'stalled';
  for (let i = 0; i < 10; i++) assert.equal(await tick(), 'standby');
  facts.replication = 'ok';
  assert.equal(await tick(), 'ready');
});

it('logs the failure of a member, unless it has stopped cleanly', async () => {
  const { member, logged } = await startMember();
  member.members.hear({ node: 'z', url: 'z', run: 1, number: 1, state: 'gone' });
  for (const url of ['y', 'y', 'z']) member.members.fail(url);
  assert.deepEqual(logged, [
    'y is not responding: its ephemeral queues start empty if they are used before it returns',
  ]);
});

it('keeps its queues through a pause that is shorter than the lease', async () => {
  const { clock, announced, tick } = await startMember();
  clock.ms += leaseMs / 2;
  assert.deepEqual([await announced(), await tick()], ['ready', 'ready']);
});
