import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Reply } from '../../../src/engine/mod.ts';
import { activity, queueSeries, series } from '../../../src/features/analytics/series-operations.ts';
import type { ActivityView, QueueSeriesView } from '../../../src/features/analytics/views.ts';
import type { Operation } from '../../../src/features/operation.ts';
import type { AskedShards } from '../../../src/routing/merge/asked-shards.ts';
import type { SeriesInterval } from '../../../src/runtime/upkeep/series-table.ts';

/** Shards that give these outcomes. */
function answering(outcomes: readonly unknown[]): AskedShards {
  return {
    home: 0,
    of: () => outcomes.map((_, shard) => shard),
    askAll: async () => outcomes,
  } as unknown as AskedShards;
}

function merge<In, Out>(operation: Operation<In, Out>, shards: AskedShards, input: In): Promise<Out> {
  return operation.merge?.(shards, input, {} as Reply<Out>) as Promise<Out>;
}

function interval(minute: number, figures: Partial<SeriesInterval>): SeriesInterval {
  const none = { pushed: 0, delivered: 0, completed: 0, failed: 0, dead: 0, pending: 0, waitingPops: 0, lagMs: 0 };
  return { ...none, minute, ...figures };
}

describe('figures of several shards', () => {
  const parts = [
    [interval(1, { pushed: 3, pending: 2, waitingPops: 1, lagMs: 5 }), interval(3, { dead: 1 })],
    [interval(1, { pushed: 4, pending: 1, waitingPops: 1, lagMs: 9 }), interval(2, { completed: 6 })],
  ];
  const joined = [
    interval(1, { pushed: 7, pending: 3, waitingPops: 1, lagMs: 9 }),
    interval(2, { completed: 6 }),
    interval(3, { dead: 1 }),
  ];

  it('are summed by interval; a pop that waits in all of them counts once', async () => {
    const shards = answering(parts.map((intervals) => ({ intervals, isKept: true })));
    assert.deepEqual(await merge(series, shards, { queue: 'orders', stepSeconds: 60 }), {
      intervals: joined,
      isKept: true,
    });
  });

  it('are summed by queue, and group by group', async () => {
    const now = { partitions: 2, messages: 9, processing: 1, deadLetters: 1, retainedBytes: 50 };
    const queues = parts.map((intervals, shard): { queues: QueueSeriesView[] } => {
      const unread = [
        { group: 'a', unread: shard === 0 ? 5 : 0 },
        { group: 'b', unread: 3 },
      ];
      return { queues: [{ queue: 'orders', namespace: 'shop', task: '', ...now, unread, intervals }] };
    });
    const range = { fromMinute: 0, toMinute: 9, queue: null };
    const [found] = (await merge(queueSeries, answering(queues), range)).queues;
    assert.deepEqual(found.unread, [
      { group: 'a', unread: 5 },
      { group: 'b', unread: 6 },
    ]);
    assert.deepEqual([found.partitions, found.messages, found.intervals], [4, 18, joined]);
  });

  it('hold events back that are newer than what another shard has told, and tell them next time', async () => {
    const event = (atUs: number): ActivityView['events'][number] => {
      return {
        sequence: 1,
        atUs,
        kind: 'pushed',
        queue: 'orders',
        partition: `at-${atUs}`,
        group: null,
        offset: 0,
        count: 1,
      };
    };
    const view = (nowUs: number, times: readonly number[]): ActivityView => {
      return { events: times.map(event), next: 7, leftOut: 1, nowUs };
    };
    const first = await merge(activity, answering([view(100, [20, 90]), view(50, [20, 40])]), {
      queue: null,
      after: 10,
    });
    assert.deepEqual(
      first.events.map(({ atUs, sequence }) => [atUs, sequence]),
      [
        [20, 20],
        [20, 21],
        [40, 40],
      ],
    );
    assert.deepEqual([first.next, first.leftOut], [50, 2]);
    const shards = answering([view(110, [20, 90]), view(120, [20, 40])]);
    const { events } = await merge(activity, shards, { queue: null, after: first.next });
    assert.deepEqual(
      events.map(({ atUs }) => atUs),
      [90],
    );
  });
});
