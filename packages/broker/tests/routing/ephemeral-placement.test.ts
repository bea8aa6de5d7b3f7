/** Members join and leave while every message between them is delayed at random, so that their views differ. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { EphemeralPlacement, keyOf } from '../../src/routing/ephemeral-placement.ts';
import { Members } from '../../src/routing/members.ts';

const queues = ['a', 'b', 'c', 'd', 'e', 'f'];
const placeOf = (queue: string) => ({ tenant: 't', shard: 0, queue });

async function run(seed: number): Promise<void> {
  let state = seed;
  const random = (below: number): number => {
    state = (Math.imul(state, 1103515245) + 12345) >>> 0;
    return (state >>> 8) % below;
  };
  /** Time passes in microtasks, so a seed always runs alike. */
  const delay = async (max: number): Promise<void> => {
    for (let left = random(max); left >= 0; left--) await null;
  };
  const remote = async <Result>(work: () => Result | Promise<Result>): Promise<Result> => {
    await delay(60);
    const result = await work();
    await delay(60);
    return result;
  };
  const definition = { number: 1, declaration: '' };
  const nodes = ['x', 'y', 'z', 'w'].map((url) => ({ node: url, url, isSilent: false }));
  const all = nodes.map((self) => {
    const held = new Map<string, number[]>();
    const holder = {
      definition: () => definition,
      held: () => [...held.keys()].map((queue) => ({ tenant: 't', number: 1, queue, isTombstone: false })),
      give: ({ queue }) => {
        const messages = held.get(queue);
        held.delete(queue);
        return messages ? { messages } : null;
      },
      adopt: ({ queue, copies }) => {
        for (const { messages } of copies) held.set(queue, messages);
        return true;
      },
    };
    const members = new Members(self, 1, Number.POSITIVE_INFINITY, () => placement.endClaims());
    const at = (url: string) => all[nodes.findIndex((node) => node.url === url)].placement;
    const placement: EphemeralPlacement = new EphemeralPlacement(members, {
      shards: 1,
      local: async (_, name, input) => holder[name](input),
      definition: () => remote(() => definition),
      take: (url, place) => remote(() => at(url).take(place)),
      offer: (url, place) => remote(() => at(url).offer(place)),
      info: () => undefined,
      warn: assert.fail,
    });
    members.list(nodes.filter((node) => node !== self));
    return { members, placement, held };
  });
  const announce = ({ members }: (typeof all)[number], next: 'ready' | 'leaving') => {
    members.state = next;
    const heartbeat = members.heartbeat();
    const others = all.filter((other) => other.members !== members);
    return Promise.all(others.map((other) => delay(600).then(() => other.members.hear(heartbeat))));
  };
  let isOver = false;
  const write = async (queue: string): Promise<number> => {
    let count = 0;
    for (; !isOver; await delay(40)) {
      const { placement, held } = all[random(all.length)];
      await placement.claim(placeOf(queue));
      if (!placement.isClaimed(keyOf(placeOf(queue)))) continue;
      const messages = held.get(queue) ?? [];
      assert.equal(messages.length, count, `seed ${seed}: ${queue} has a second copy`);
      held.set(queue, [...messages, count++]);
    }
    return count;
  };
  const restart = async (member: (typeof all)[number]): Promise<void> => {
    await announce(member, 'ready');
    for (let round = 0; round < 3; round++) {
      await delay(1500);
      await announce(member, 'leaving');
      while (!(await member.placement.sweep())) await delay(50);
      assert.equal(member.held.size, 0, `seed ${seed}: a member has left with a queue`);
      await announce(member, 'ready');
    }
  };
  const writing = Promise.all(queues.map(write));
  const restarting = Promise.all([announce(all[0], 'ready'), ...all.slice(1).map(restart)]).finally(() => {
    isOver = true;
  });
  const [counts] = await Promise.all([writing, restarting]);
  for (const { placement } of all) while (!(await placement.sweep())) await delay(50);
  for (const [i, queue] of queues.entries()) {
    const owner = all[0].members.ownerOf(keyOf(placeOf(queue)))?.url;
    const lengths = all.map(({ held }) => held.get(queue)?.length ?? 0);
    assert.deepEqual(
      lengths,
      nodes.map(({ url }) => (url === owner ? counts[i] : 0)),
      `seed ${seed}`,
    );
  }
  assert.ok(counts.some((count) => count > 0));
}

it('keeps one copy of each queue, with all its messages', async () => {
  for (let seed = 1; seed <= 5; seed++) await run(seed);
});

it('moves only the queues of a member that fails, and spreads queues evenly', () => {
  const [self, ...others] = [1, 2, 3].map((i) => ({ node: `b${i}`, url: `http://10.0.0.${i}:6632` }));
  const members = new Members(self, 1, 2, () => undefined);
  members.state = 'ready';
  const beat = (node) => members.hear({ ...node, run: 1, number: 1, state: 'ready' });
  for (const node of others) beat(node);
  const owners = () => Array.from({ length: 3000 }, (_, i) => members.ownerOf(`t\nqueue-${i}`)?.node);
  const before = owners();
  for (const name of ['b1', 'b2', 'b3']) assert.ok(before.filter((owner) => owner === name).length > 900);
  for (let tick = 0; tick < 3; tick++) {
    members.tick();
    beat(others[0]);
  }
  assert.ok(owners().every((owner, i) => (before[i] === 'b3' ? owner !== 'b3' : owner === before[i])));
});
