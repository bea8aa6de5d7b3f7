/**
 * The part of the engine that is about queues and groups, for tenants with queues in several shards: each line says how the answers of the shards
 * are put together. What is about a single partition goes to its shard, see http/forwarding/targets.ts.
 */

import { limits } from '@lanemq/protocol';
import type { Engine, FigureEngine, PartitionPage, RowsReply, TenantEngine, Views } from '../../engine/mod.ts';
import type { AskedShards } from './asked-shards.ts';
import { joinActivity, joinLiveness, joinQueueSeries, joinSeries, mergeBacklogs } from './figures.ts';
import { type Listed, replyInPieces } from './listed.ts';
import {
  findMessage,
  joinContents,
  joinDepth,
  joinMessages,
  joinOverview,
  joinQueue,
  joinQueues,
  joinSizes,
  joinStatus,
  joinTraceNames,
  joinTraces,
  recordTrace,
} from './queues.ts';
import { joinAudit, showTenant } from './tenants.ts';

export interface QueueEngine extends Pick<Engine, 'queueDetail'> {
  readonly views: Omit<Views, 'peek' | 'tracesOf'>;
  readonly figures: FigureEngine;
  readonly tenants: Pick<TenantEngine, 'auditEntries' | 'show'>;
}

function answerRows<Row, End>(shards: AskedShards, reply: RowsReply<Row, End>, list: Promise<Listed<Row, End>>): void {
  shards.answer(reply, replyInPieces(() => list)(shards, null, reply));
}

const firstPartitions: PartitionPage = { limit: limits.partitionsPageDefault, after: 0 };

export function spreadEngine(shards: AskedShards): QueueEngine {
  const answer = shards.answer.bind(shards);
  return {
    queueDetail: (queue, reply, page = firstPartitions) => answer(reply, joinQueue(shards, queue, page)),
    views: {
      listQueues: (page, reply) => answerRows(shards, reply, joinQueues(shards, page)),
      queueDepth: (queue, group, page, reply) => answer(reply, joinDepth(shards, queue, group, page)),
      queueSizes: (queue, page, reply) => answer(reply, joinSizes(shards, queue, page)),
      queueContents: (queue, reply) => answer(reply, joinContents(shards, queue)),
      overview: (reply) => answer(reply, joinOverview(shards)),
      status: (filter, reply) => answer(reply, joinStatus(shards, filter)),
      messages: (filter, reply) => answer(reply, joinMessages(shards, filter)),
      message: (partition, name, reply) => answer(reply, findMessage(shards, partition, name)),
      recordTrace: (trace, reply) => answer(reply, recordTrace(shards, trace)),
      tracesNamed: (name, page, reply) => answer(reply, joinTraces(shards, name, page)),
      traceNames: (page, reply) => answer(reply, joinTraceNames(shards, page)),
    },
    figures: {
      series: (queue, stepSeconds, reply) => answer(reply, joinSeries(shards, queue, stepSeconds)),
      queues: (range, reply) => answer(reply, joinQueueSeries(shards, range)),
      backlogs: (request, reply) => answer(reply, mergeBacklogs(shards, request)),
      liveness: (request, reply) => answer(reply, joinLiveness(shards, request)),
      activity: (request, reply) => answer(reply, joinActivity(shards, request)),
    },
    tenants: {
      show: (_, reply) => answer(reply, showTenant(shards)),
      auditEntries: (request, reply) => answer(reply, joinAudit(shards, request)),
    },
  };
}
