/** Figures over time in the shapes of consoles: how minutes become buckets, and queues become rows. */

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Times } from '../../../src/answers/mod.ts';
import {
  parkedPopsJson,
  queueLagJson,
  queueOperationsJson,
  workerMetricsJson,
  workloadJson,
} from '../../../src/features/analytics/http-series-json.ts';
import type { QueueSeriesView } from '../../../src/features/analytics/views.ts';
import type { SeriesInterval } from '../../../src/runtime/upkeep/series-table.ts';

const hourMinutes = 29_000_000 - (29_000_000 % 60);
const range = { fromUs: hourMinutes * 60e6, toUs: (hourMinutes + 120) * 60e6, bucketMinutes: 5 };
const replica = { hostname: 'host', workerId: 0 };
const times = new Times({ nowUs: () => 0, timeline: { timeOf: (us) => us, stampFrom: (us) => us } });

function interval(minute: number, figures: Partial<SeriesInterval>): SeriesInterval {
  const none = { pushed: 0, delivered: 0, completed: 0, failed: 0, dead: 0, pending: 0, waitingPops: 0, lagMs: 0 };
  return { ...none, minute: hourMinutes + minute, ...figures };
}

function queue(
  name: string,
  intervals: readonly SeriesInterval[],
  facts: Partial<QueueSeriesView> = {},
): QueueSeriesView {
  const now = { partitions: 3, messages: 5, processing: 1, deadLetters: 0, retainedBytes: 9 };
  const unread = [{ group: 'g', unread: 2 }];
  return { queue: name, namespace: 'shop', task: '', ...now, unread, intervals, ...facts };
}

const queues = [
  queue('a', [
    interval(1, { pushed: 10, delivered: 8, completed: 7, lagMs: 40 }),
    interval(4, { pushed: 20, delivered: 2, waitingPops: 3, lagMs: 90 }),
    interval(6, { completed: 300, failed: 1 }),
    interval(12, {}),
  ]),
  queue('b', [interval(7, { pushed: 5, dead: 2 })], { messages: 2, unread: [], namespace: 'mail' }),
];

describe('figures for consoles', () => {
  it('are summed by bucket and queue; the longest wait and the last gauge count', () => {
    const { series, queues: names } = queueOperationsJson(queues, range);
    assert.deepEqual(names, ['a', 'b']);
    assert.deepEqual(
      series.map((row) => [row.queueName, row.bucket.slice(14, 16), row.pushMessages, row.ackSuccess, row.maxLagMs]),
      [
        ['a', '00', 30, 7, 90],
        ['a', '05', 0, 300, 0],
        ['b', '05', 5, 0, 0],
      ],
    );
    assert.equal(series[1].ackPerSecond, 1);
    assert.deepEqual(
      queueLagJson(queues, range).map(({ queueName, popCount }) => [queueName, popCount]),
      [['a', 10]],
    );
    assert.deepEqual(
      parkedPopsJson(queues, range, replica).series.map(({ parkedCount }) => parkedCount),
      [3],
    );
  });

  it('are summed over all queues, the newest bucket first', () => {
    const { timeSeries, summary, queues: busiest } = workerMetricsJson(queues, range, replica, times);
    assert.deepEqual(
      timeSeries.map(({ pushMessages, dlqCount }) => [pushMessages, dlqCount]),
      [
        [0, 0],
        [5, 2],
        [30, 0],
      ],
    );
    assert.equal(summary.totalPushMessages, 35);
    assert.equal(busiest[0].queueName, 'a');
  });

  it('have a row for each namespace, with a value for each bucket', () => {
    const { buckets, rows } = workloadJson(queues, range, 'namespace');
    assert.equal(buckets.length, 3);
    assert.deepEqual(
      rows.map(({ key, series, now }) => [key, series.push, now.queuesWithoutGroup]),
      [
        ['shop', [30, 0, 0], 0],
        ['mail', [0, 5, 0], 1],
      ],
    );
  });
});
