/** The overview, the status pages and the largest backlogs. Time series are in series-operations.ts. */

import { limits } from '@lanemq/protocol';
import type { AskedShards } from '../../routing/merge/asked-shards.ts';
import { groupBy, sum } from '../../routing/merge/combine.ts';
import type { MinuteSample } from '../../runtime/loop/minute-samples.ts';
import { sightOf } from '../../runtime/reads/sight.ts';
import { type Operation, read } from '../operation.ts';
import { summaryAudience } from '../queues/message-counts.ts';
import { listQueues, mergeQueues } from '../queues/operations.ts';
import type { QueueSummary } from '../queues/views.ts';
import { BacklogRead } from './backlog-read.ts';
import { OverviewSums, readStatus, statusQueuesMax, sumQueues, topErrorsShown } from './status-reads.ts';
import type { BacklogRequest, BacklogView, OverviewView, StatusFilter, StatusView } from './views.ts';
import { byBacklog } from './views.ts';

export { activity, liveness, queueSeries, series } from './series-operations.ts';

/** The input is true for Queen MQ's counts. */
export const overview: Operation<boolean, OverviewView> = {
  run: (session, asQueen, reply) => session.walk(() => sumQueues(sightOf(session), () => true, asQueen), reply),
  async merge(shards, asQueen) {
    const sums = new OverviewSums(asQueen);
    await eachQueue(shards, (queue) => sums.add(queue, summaryAudience(queue)));
    return sums.view(shards.engine.nowUs());
  },
};

/** Texts asked of each shard for every one that is shown: the most frequent ones of all may be less frequent in some shards. */
const errorsAsked = 200;

export const status: Operation<StatusFilter, StatusView> = {
  peer: read('status'),
  run: (session, filter, reply) => session.walk(() => readStatus(session, filter), reply),
  async merge(shards, filter) {
    const { queue: name, namespace, task } = filter;
    const parts = await shards.askAll(shards.of(name), status, { ...filter, errorsMax: errorsAsked });
    const sums = new OverviewSums();
    const queues: QueueSummary[] = [];
    await eachQueue(shards, (queue) => {
      const isWanted =
        (name === null || queue.name === name) &&
        (namespace === null || queue.namespace === namespace) &&
        (task === null || queue.task === task);
      sums.add(queue, summaryAudience(queue), isWanted);
      if (isWanted && queue.messages.total > 0 && queues.length < statusQueuesMax) queues.push(queue);
    });
    const errors = groupBy(
      parts.flatMap(({ topErrors }) => topErrors),
      ({ error }) => error,
    );
    const counted = Array.from(errors, ([error, same]) => ({ error, count: sum(same, ({ count }) => count) }));
    return {
      isWhole: parts[0].isWhole,
      samples: mergeSamples(parts),
      overview: sums.view(shards.engine.nowUs()),
      leasedPartitions: sum(parts, ({ leasedPartitions }) => leasedPartitions),
      leasedRecords: sum(parts, ({ leasedRecords }) => leasedRecords),
      deadLetterPartitions: sum(parts, ({ deadLetterPartitions }) => deadLetterPartitions),
      topErrors: counted.sort((a, b) => b.count - a.count).slice(0, topErrorsShown),
      queues: queues.sort((a, b) => (a.name < b.name ? -1 : 1)),
      sinceUs: parts[0].sinceUs,
      pushed: sum(parts, ({ pushed }) => pushed),
      delivered: sum(parts, ({ delivered }) => delivered),
      acked: sum(parts, ({ acked }) => acked),
    };
  },
};

/** The partitions with the most unacked messages. */
export const backlogs: Operation<BacklogRequest, BacklogView> = {
  peer: read('backlogs'),
  run: (session, request, reply) => session.submit(new BacklogRead(session, request, reply)),
  async merge(shards, request) {
    const parts = await shards.askAll(shards.of(request.queue), backlogs, request);
    const partitions = parts.flatMap((part) => part.partitions).sort(byBacklog);
    return { partitions: partitions.slice(0, request.limit), walked: sum(parts, ({ walked }) => walked) };
  },
};

/** Visits all queues of the tenant, the oldest first. */
async function eachQueue(shards: AskedShards, visit: (queue: QueueSummary) => void): Promise<void> {
  const limit = limits.queuesPageMax;
  const { end } = await shards.ask(shards.home, listQueues, { limit: 1, offset: 0, counted: false });
  // Pages come newest first: the last one is read first.
  for (let offset = Math.floor(end.total / limit) * limit; offset >= 0; offset -= limit) {
    const { rows } = await mergeQueues(shards, { limit, offset, counted: true });
    for (const queue of rows.toReversed()) visit(queue);
  }
}

function mergeSamples(parts: readonly StatusView[]): MinuteSample[] {
  const minutes = groupBy(
    parts.flatMap(({ samples }) => samples),
    ({ atUs }) => atUs,
  );
  return Array.from(minutes, ([atUs, same]) => ({
    atUs,
    pushed: sum(same, ({ pushed }) => pushed),
    delivered: sum(same, ({ delivered }) => delivered),
    acked: sum(same, ({ acked }) => acked),
    deadLettered: sum(same, ({ deadLettered }) => deadLettered),
  })).sort((a, b) => b.atUs - a.atUs);
}
