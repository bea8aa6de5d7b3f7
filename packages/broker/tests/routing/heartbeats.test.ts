/** Three members exchange heartbeats on a virtual clock, over links that the test cuts. `b` leads unless stated. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { features } from '../../src/engine/mod.ts';
import { isServing } from '../../src/http/operators/health-route.ts';
import { EphemeralMember } from '../../src/routing/ephemeral-member.ts';
import { Heartbeats, heartbeatMs } from '../../src/routing/heartbeats.ts';
import { ShardOwner } from '../../src/routing/shard-owner.ts';

const urls = ['a', 'b', 'c'];
const stepMs = 50;
/** The lease, and one heartbeat to tell the others. */
const detectionMs = 3000;

/** @param furtherLeaders of the shards after the first */
async function startCluster(furtherLeaders: readonly string[] = []) {
  const clock = { ms: 60_000 };
  const timers = new Set<{ atMs: number; task: () => void }>();
  const after = (ms: number, task: () => void) => {
    const timer = { atMs: clock.ms + ms, task };
    timers.add(timer);
    return () => void timers.delete(timer);
  };
  const pass = async (ms: number, check = (): void => undefined): Promise<void> => {
    for (let left = ms; left > 0; left -= stepMs) {
      clock.ms += stepMs;
      for (const timer of [...timers]) if (timer.atMs <= clock.ms && timers.delete(timer)) timer.task();
      await setImmediate();
      check();
    }
  };
  /** `xy`: x cannot connect to y. */
  const cut = new Set<string>();
  const handOvers: string[] = [];
  const nodeOf = (url: string) => ({ node: url, url });
  const start = (url: string) => {
    const facts = { ...nodeOf(url), epoch: 1, applied: 1, problem: '', replication: 'ok', sharedLog: 'receiving' };
    const nodes = () =>
      [url, ...urls.filter((other) => other !== url)].map((each) => ({
        ...facts,
        ...nodeOf(each),
        features,
        knowsMembers: true,
        mayDecide: true,
        heardMs: 0,
      }));
    const listeners: (() => void)[] = [];
    const view = {
      self: nodeOf(url),
      owner: nodeOf('b'),
      decidesHere: url === 'b',
      nodes,
      facts: () => nodes()[0],
      watch: (listener) => listeners.push(listener),
      isHeld: true,
      hear: () => undefined,
      report: () => ({ nodes: nodes(), removed: [] }),
      learn: () => undefined,
      stepDown: () => undefined,
      handOver: async (to: string) => handOvers.push(to === '' ? url : `${url} to ${to}`),
    };
    const owner = new ShardOwner(0, view as never, 15_000);
    const further = furtherLeaders.map(
      (leader, i) =>
        new ShardOwner(i + 1, { ...view, owner: nodeOf(leader), decidesHere: url === leader } as never, 15_000),
    );
    const owners = [owner, ...further];
    const call = (to, sent, sink) => {
      if (!cut.has(url + to)) void members[to].ephemeral.serve(sent).then(sink.answered);
      return () => undefined;
    };
    const heartbeats = new Heartbeats({
      owners,
      leaseMs: 2500,
      run: 1,
      time: { nowMs: () => clock.ms, after },
      transport: { call },
      failures: { failedUrls: [], failureOf: () => undefined, observe: () => undefined },
    });
    const isReady = (): boolean => {
      const [report, ...others] = heartbeats.readiness.map((each) => each.health({ state: 'healthy' } as never));
      const services = { cluster: { owners, heartbeats }, health: () => ({ report }) };
      return isServing(services as never, others.map((health, i) => ({ health, shard: i + 1 })) as never);
    };
    const ephemeral = new EphemeralMember(heartbeats, {
      local: async () => [] as never,
      definition: async () => null,
      isHealthy: isReady,
      shards: () => (further.some(({ view }) => !view.isHeld) ? [0] : undefined),
      log: () => undefined,
      warnSeldom: assert.fail,
    });
    // The members do not tick at the same moment.
    after(150 * urls.indexOf(url), () => heartbeats.start());
    return { facts, view, listeners, owner, further, ephemeral, isReady };
  };
  const members = Object.fromEntries(urls.map((url) => [url, start(url)]));
  const elect = (leader: string, informed = urls): void => {
    for (const { view, listeners, facts } of informed.map((url) => members[url])) {
      Object.assign(view, { owner: nodeOf(leader), decidesHere: view.self.url === leader });
      facts.sharedLog = 'receiving';
      for (const listener of listeners) listener();
    }
  };
  const sever = (...links: readonly string[]): void => {
    for (const link of links) cut.add(link);
  };
  const heal = (mended: Iterable<string> = cut): void => {
    for (const link of mended) cut.delete(link);
  };
  /** The owners of ephemeral queues in each member's view; `-` for an excluded member. */
  const placements = (): string[] =>
    urls.map((url) => {
      const { ephemeral } = members[url];
      const owners = Array.from({ length: 50 }, (_, i) => ephemeral.members.ownerOf(`t\n${i}`)?.url);
      return ephemeral.isExcluded ? '-' : [...new Set(owners)].sort().join('');
    });
  const ready = (): string => urls.filter((url) => members[url].isReady()).join('');
  await pass(3000);
  assert.deepEqual([ready(), placements()], ['abc', ['abc', 'abc', 'abc']]);
  return { ...members, pass, elect, sever, heal, placements, ready, handOvers };
}

for (const sharedLog of [undefined, 'unreachable']) {
  it(`members stay ready and hold requests through a failover${sharedLog ? ' with a NATS election' : ''}`, async () => {
    const { a, b, c, pass, elect, sever } = await startCluster();
    const holds = (): void => {
      for (const { isReady, owner } of [a, c]) assert.deepEqual([isReady(), owner.holdMs], [true, 15_000]);
    };
    sever('ab', 'ba', 'bc', 'cb');
    b.view.decidesHere = false;
    await pass(1000, holds);
    for (const { facts } of [a, c]) facts.sharedLog = sharedLog;
    await pass(9000, holds);
    assert.equal(a.owner.node, null);
    elect('c', ['a', 'c']);
    await pass(1000, holds);
    assert.equal(a.owner.node.url, 'c');
  });
}

it('the last running member holds requests until it takes over', async () => {
  const { a, pass, sever } = await startCluster();
  sever('ab', 'ba', 'ac', 'ca');
  a.facts.sharedLog = undefined;
  await pass(5000, () => assert.equal(a.owner.holdMs, 15_000));
});

const cutOffCases = {
  'from the other members': { links: ['bc', 'cb', 'ac', 'ca'], sharedLog: 'receiving' },
  'from the other members and NATS': { links: ['bc', 'cb', 'ac', 'ca'], sharedLog: 'unreachable' },
  'from the leader and NATS': { links: ['bc', 'cb'], sharedLog: 'unreachable' },
  'from the leader, which still reaches it': { links: ['cb'], sharedLog: 'receiving' },
};
for (const [name, { links, sharedLog }] of Object.entries(cutOffCases)) {
  it(`a follower that is cut off ${name} refuses requests until the leader responds`, async () => {
    const { c, pass, sever, heal, ready, placements, handOvers } = await startCluster();
    sever(...links);
    c.facts.sharedLog = sharedLog;
    await pass(detectionMs);
    assert.deepEqual([ready(), c.owner.holdMs, placements(), handOvers], ['ab', 0, ['ab', 'ab', '-'], []]);
    heal();
    c.facts.sharedLog = 'receiving';
    await pass(2 * detectionMs);
    assert.deepEqual([ready(), c.owner.holdMs, placements()], ['abc', 15_000, ['abc', 'abc', 'abc']]);
  });
}

for (const links of [
  ['ab', 'cb'],
  ['ab', 'ba', 'bc', 'cb'],
]) {
  it(`a leader hands over once when the links ${links} are cut`, async () => {
    const { pass, sever, handOvers } = await startCluster();
    sever(...links);
    await pass(detectionMs + heartbeatMs);
    assert.deepEqual(handOvers, ['b']);
    await pass(20_000);
    assert.deepEqual(handOvers, ['b']);
  });
}

for (const [links, expectedReady, expectedHandOvers] of [
  ['bc cb', 'a', ['b to a']],
  ['bc', 'ac', ['b to a']],
  ['cb', 'ab', []],
  ['ac ca', 'b', []],
] as const) {
  it(`with three shards and the links ${links} cut, the ready members and the coordinator reach every leader`, async () => {
    const { pass, sever, heal, ready, handOvers } = await startCluster(['a', 'c']);
    sever(...links.split(' '));
    await pass(detectionMs + heartbeatMs);
    assert.deepEqual([ready(), handOvers], [expectedReady, expectedHandOvers]);
    heal();
    await pass(2 * detectionMs);
    assert.deepEqual([ready(), handOvers], ['abc', expectedHandOvers]);
  });
}

it('when the only member that reaches all leaders fails, the leader of the first shard gets the others', async () => {
  const { pass, sever, handOvers } = await startCluster(['b', 'c']);
  sever('bc', 'cb');
  await pass(2 * detectionMs);
  assert.deepEqual(handOvers, ['b to a']);
  sever('ab', 'ba', 'ac', 'ca');
  await pass(detectionMs + heartbeatMs);
  assert.deepEqual(handOvers, ['b to a', 'c to b']);
});

it('a member without a majority keeps its shard while the first one has no leader at work', async () => {
  const { c, pass, sever, handOvers } = await startCluster(['b', 'c']);
  sever('ac', 'ca');
  await pass(2 * detectionMs);
  sever('bc', 'cb');
  c.facts.sharedLog = 'unreachable';
  await pass(2 * detectionMs);
  assert.deepEqual(handOvers, []);
});

it('a leader that was cut off refuses requests while it opens its data after the hand-over', async () => {
  const { b, pass, sever, elect, ready } = await startCluster();
  sever('ab', 'ba', 'bc', 'cb');
  await pass(detectionMs + heartbeatMs);
  b.view.decidesHere = false;
  b.facts.sharedLog = undefined;
  elect('a', ['a', 'c']);
  await pass(2000);
  assert.deepEqual([ready(), b.owner.holdMs], ['ac', 0]);
});

it('a returning member never costs another one its ephemeral queues, in whichever order its links recover', async () => {
  for (const order of ['ab ba ac ca', 'ab ba ca ac', 'ca ab ba ac', 'ac ab ba ca', 'ba ca ab ac']) {
    const { c, pass, sever, heal, placements } = await startCluster();
    const keepsQueues = (): void => assert.equal(c.ephemeral.members.state, 'ready', order);
    sever(...order.split(' '));
    await pass(2 * detectionMs, keepsQueues);
    for (const link of order.split(' ')) {
      heal([link]);
      await pass(detectionMs, keepsQueues);
    }
    await pass(detectionMs, keepsQueues);
    assert.deepEqual(placements(), ['abc', 'abc', 'abc']);
  }
});

it('members that hold ephemeral queues agree on their owners, whichever links are cut', async () => {
  const links = ['ab', 'ba', 'ac', 'ca', 'bc', 'cb'];
  for (let bits = 1; bits < 2 ** links.length; bits++) {
    const { pass, sever, heal, placements } = await startCluster();
    const severed = links.filter((_, i) => bits & (1 << i));
    sever(...severed);
    await pass(2 * detectionMs);
    const settled = placements();
    const holders = urls.filter((_, i) => settled[i] !== '-');
    const context = `${severed}: ${settled}`;
    assert.ok(holders.includes('b'), context);
    assert.deepEqual(new Set(settled.filter((view) => view !== '-')), new Set([holders.join('')]), context);
    assert.ok(!severed.some((link) => holders.includes(link[0]) && holders.includes(link[1])), context);
    await pass(detectionMs, () => assert.deepEqual(placements(), settled, context));
    heal();
    await pass(2 * detectionMs);
    assert.deepEqual(placements(), ['abc', 'abc', 'abc'], context);
  }
});

it('a shard whose holders are all down costs a member without it its readiness only while that is cut off itself', async () => {
  const { c, pass, sever, heal, ready } = await startCluster(['a']);
  Object.assign(c.further[0].view, { isHeld: false, owner: null });
  Object.assign(c.facts, { replicas: { version: 1, held: [], complete: [] } });
  await pass(detectionMs);
  assert.equal(c.further[0].node?.url, 'a');
  sever('ca', 'ac', 'cb', 'bc');
  await pass(2 * detectionMs);
  assert.deepEqual([c.isReady(), c.further[0].holdMs], [false, 0]);
  sever('ab', 'ba');
  heal(['cb', 'bc']);
  await pass(4 * detectionMs);
  assert.deepEqual([ready().includes('c'), c.further[0].holdMs], [true, 15_000]);
});
