import assert from 'node:assert/strict';
import { it } from 'node:test';
import * as fc from 'fast-check';
import { EphemeralQueue } from '../../../src/runtime/ephemeral/ephemeral-queue.ts';
import type { EphemeralGroup } from '../../../src/runtime/ephemeral/group.ts';
import { MessageMemory } from '../../../src/runtime/ephemeral/message-memory.ts';
import { TwinQueue } from './twin-queue.ts';

const partitions = ['a', 'b', 'c'];
const groups = ['g', 'h'];

const step = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({ do: fc.constant('push' as const), in: fc.nat(2), count: fc.integer({ min: 1, max: 3 }) }),
  },
  {
    weight: 5,
    arbitrary: fc.record({
      do: fc.constant('pop' as const),
      group: fc.nat(1),
      in: fc.integer({ min: -1, max: 2 }),
      batch: fc.integer({ min: 1, max: 4 }),
      isSettled: fc.boolean(),
    }),
  },
  {
    weight: 5,
    arbitrary: fc.record({ do: fc.constant('ack' as const), group: fc.nat(1), which: fc.nat(9), isDone: fc.boolean() }),
  },
  fc.record({ do: fc.constant('wait' as const), ms: fc.integer({ min: 100, max: 3000 }) }),
  fc.record({ do: fc.constant('move' as const) }),
  fc.record({ do: fc.constant('follow' as const), isFollowed: fc.boolean() }),
  fc.record({ do: fc.constant('forget' as const), group: fc.nat(1) }),
);

/** The second message is acked, so it is evicted before the first, which a later group still gets. */
const evictionAfterMove = [
  { maxLength: 2, policy: 'reject', retryLimit: 1, ttlSeconds: 0 },
  [
    { do: 'push', in: 0, count: 1 },
    { do: 'push', in: 1, count: 1 },
    { do: 'follow', isFollowed: true },
    { do: 'pop', group: 0, in: 1, batch: 1, isSettled: true },
    { do: 'forget', group: 0 },
    { do: 'move' },
    { do: 'push', in: 0, count: 1 },
  ],
];

/** Payloads that tell the place of their message in the queue. */
function payloads(count: number, last: number) {
  const bytes = Uint8Array.from({ length: count }, (_, i) => last + 1 + i);
  return { bytes, slices: Array.from({ length: count * 2 }, (_, i) => Math.ceil(i / 2)), count };
}

it('does what a queue does that keeps a note about every message for every group', async () => {
  const options = fc.record({
    maxLength: fc.integer({ min: 2, max: 8 }),
    policy: fc.constantFrom('reject' as const, 'dropOldest' as const),
    retryLimit: fc.integer({ min: 1, max: 2 }),
    ttlSeconds: fc.constantFrom(0, 3),
  });
  await fc.assert(
    fc.property(
      options,
      fc.array(step, { maxLength: 100, size: 'max' }),
      ({ maxLength, policy, retryLimit, ttlSeconds }, steps) => {
        let nowMs = 1_000_000;
        const inForce = { maxBytes: 1000, maxLength, policy, ttlSeconds, leaseSeconds: 1, retryLimit };
        const memory = new MessageMemory();
        let queue = new EphemeralQueue(0, 'q', 'i', inForce, { nowMs, memory });
        const twin = new TwinQueue({ maxLength, policy, retryLimit, leaseMs: 1000, ttlMs: ttlSeconds * 1000 });
        const delivered: number[][] = [[], []];
        for (const each of steps) {
          switch (each.do) {
            case 'push': {
              const sent = payloads(each.count, queue.last);
              const hasRoom = queue.hasRoomFor(partitions[each.in], sent);
              if (hasRoom) queue.push(partitions[each.in], sent, nowMs);
              assert.equal(hasRoom, twin.push(partitions[each.in], each.count, nowMs));
              break;
            }
            case 'pop': {
              const name = groups[each.group];
              const group = queue.groups.get(name) ?? queue.addGroup(name, nowMs);
              const wanted = each.in < 0 ? null : partitions[each.in];
              const partition = wanted === null ? null : queue.partitions.get(wanted);
              const found = partition === undefined ? [] : group.available(partition, queue.messages, each.batch);
              const how = { isSettled: each.isSettled, nowMs };
              const messages = queue.deliver(group, partition ?? null, found, how);
              const expected = twin.pop(name, wanted, each.batch, each.isSettled, nowMs);
              assert.deepEqual(
                messages.map(({ sequence, attempts }) => ({ sequence, attempts })),
                expected,
              );
              assert.ok(
                messages.every(
                  ({ sequence, bytes, start, end }) => end === start + 1 && bytes[start] === sequence % 256,
                ),
              );
              delivered[each.group].push(...expected.map(({ sequence }) => sequence));
              break;
            }
            case 'ack': {
              const sequence = delivered[each.group].at(-1 - each.which) ?? 0;
              const group = queue.groups.get(groups[each.group]) as EphemeralGroup;
              const lease = group?.leaseOf(sequence);
              assert.equal(lease !== undefined, twin.ack(groups[each.group], sequence, each.isDone));
              if (lease === undefined) break;
              if (each.isDone) queue.settle(group, lease.message);
              else queue.giveBack(group, lease);
              break;
            }
            case 'wait':
              nowMs += each.ms;
              queue.passTime(nowMs);
              twin.passTime(nowMs);
              break;
            case 'move': {
              const given = queue;
              queue = new EphemeralQueue(0, 'q', 'i', inForce, { nowMs, memory });
              queue.restore(structuredClone(given.snapshot(nowMs)), nowMs);
              assert.equal(queue.memory, given.memory);
              break;
            }
            case 'follow':
              queue.isFollowed = each.isFollowed;
              twin.follow(each.isFollowed);
              break;
            case 'forget': {
              const group = queue.groups.get(groups[each.group]);
              if (group !== undefined) queue.removeGroup(group);
              twin.removeGroup(groups[each.group]);
            }
          }
          assert.equal(queue.pending, twin.pending);
          assert.deepEqual(queue.drops, twin.drops);
          for (const [name, group] of queue.groups) assert.equal(group.skipped, twin.skipped.get(name));
          const alone = new EphemeralQueue(0, 'q', 'i', inForce, { nowMs, memory }).memory;
          if (queue.messages.size === 0 && queue.groups.size === 0) assert.equal(queue.memory, alone);
        }
      },
    ),
    { numRuns: 500, examples: [evictionAfterMove] },
  );
});
