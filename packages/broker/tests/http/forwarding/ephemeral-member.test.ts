import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { decodeCall, encodeCall } from '../../../src/cluster/transport/peer/call-encoding.ts';
import { features } from '../../../src/engine/mod.ts';
import { EphemeralMember } from '../../../src/http/forwarding/ephemeral-member.ts';
import type { Heartbeat } from '../../../src/routing/members.ts';

const leaseMs = 3000;
const tickMs = 500;

/** A member with one shard, ready unless `isAnswered` is false. Its peer `y` sends heartbeats, and holds no queues. */
async function startMember(t: TestContext, isAnswered = true) {
  t.mock.timers.enable({ apis: ['setInterval'] });
  const facts = { epoch: 1, replication: 'ok', features, knowsMembers: true };
  const view = { self: { node: 'x', url: 'x' }, nodes: () => [facts], facts: () => facts };
  const clock = { ms: 60_000 };
  const logged: string[] = [];
  const services = {
    time: { nowMs: () => clock.ms, after: () => undefined },
    health: () => ({ report: { state: 'healthy' } }),
    router: { transports: [{ call: (_context, _call, sink) => sink.answered({ result: [] }) }] },
    options: { log: ({ text }) => logged.push(text) },
    tellSeldom: assert.fail,
  };
  const cluster = { options: { view, leaseMs }, owners: [{ shard: 0, view }] };
  const from = { node: 'y', url: 'y', run: 1, number: 1, state: 'ready' };
  const network = { isAnswered, sent: [] as string[] };
  const send = ({ url, body }, { replied, lost }) => {
    const { argument } = decodeCall(body) as { argument: { from: Heartbeat } };
    network.sent.push(`${argument.from.state} to ${url}`);
    if (url === 'y' && network.isAnswered) replied(200, [], [encodeCall({ result: from })]);
    else lost(new Error('reset'), true);
  };
  const member = new EphemeralMember(services as never, cluster as never, { send } as never);
  const announced = async (): Promise<string> =>
    ((await member.serve({ name: 'heartbeat', argument: { from, use: null } })) as Heartbeat).state;
  const tick = async (): Promise<string> => {
    clock.ms += tickMs;
    t.mock.timers.tick(tickMs);
    await setImmediate();
    return announced();
  };
  member.start();
  await announced();
  assert.equal(await tick(), isAnswered ? 'ready' : 'standby');
  return { member, logged, facts, clock, network, announced, tick };
}

it('takes no queues after its start until every live member has answered', async (t) => {
  const { network, tick } = await startMember(t, false);
  for (let i = 0; i < 10; i++) assert.equal(await tick(), 'standby');
  network.isAnswered = true;
  assert.equal(await tick(), 'ready');
});

it('takes no queues after a long pause until every live member has answered again', async (t) => {
  const { network, clock, tick } = await startMember(t);
  clock.ms += 2 * leaseMs;
  network.isAnswered = false;
  for (let i = 0; i < 10; i++) assert.equal(await tick(), 'standby');
  network.isAnswered = true;
  assert.equal(await tick(), 'ready');
});

it('tells members that seem gone that it is leaving', async (t) => {
  const { member, network } = await startMember(t);
  member.members.hear({ node: 'z', url: 'z', run: 1, number: 1, state: 'gone' });
  network.sent.length = 0;
  await member.leave();
  assert.deepEqual(network.sent, ['leaving to y', 'leaving to z', 'gone to y']);
});

it('takes no queues after a long pause until it replicates again', async (t) => {
  const { facts, clock, announced, tick } = await startMember(t);
  clock.ms += 2 * leaseMs;
  // It has yet to find out that it is no longer the leader.
  assert.deepEqual([await announced(), await tick()], ['standby', 'standby']);
  facts.replication = 'stalled';
  for (let i = 0; i < 10; i++) assert.equal(await tick(), 'standby');
  facts.replication = 'ok';
  assert.equal(await tick(), 'ready');
});

it('logs the failure of a member, unless it has stopped cleanly', async (t) => {
  const { member, logged } = await startMember(t);
  member.members.hear({ node: 'z', url: 'z', run: 1, number: 1, state: 'gone' });
  for (const url of ['y', 'y', 'z']) member.members.fail(url);
  assert.deepEqual(logged, [
    'y is not responding: its ephemeral queues start empty if they are used before it returns',
  ]);
});

it('keeps its queues through a pause that is shorter than the lease', async (t) => {
  const { clock, announced, tick } = await startMember(t);
  clock.ms += leaseMs / 2;
  assert.deepEqual([await announced(), await tick()], ['ready', 'ready']);
});
