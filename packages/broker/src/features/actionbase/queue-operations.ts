/** queue/v1 on a shard. */
import { limits } from '@lanemq/protocol';
import { type ScannedEnqueue, scanEnqueueBody } from '../../codec/mod.ts';
import {
  type CommitCommand,
  type CreateEdgeQueueCommand,
  decideCommit,
  decideCreateEdgeQueue,
  decideDeleteEdgeQueue,
  decideEnqueue,
  decidePurge,
  decideSetEdgeQueueActive,
  type EdgeItems,
  type EdgeTableRecord,
  type EnqueueOutcome,
  edgeContextOf,
  edgeQueueLimits,
  listQueueDepths,
  type PollCommand,
  type QueueDepth,
  showEdgeQueue,
  showQueueDepth,
} from '../../core/mod.ts';
import type { ReadReply } from '../../engine/mod.ts';
import { isRefusal } from '../../runtime/loop/operations.ts';
import type { Operation } from '../operation.ts';
import { edgeDiskFull, edgeOperation } from './edge-operation.ts';
import { PollOperation } from './poll-operation.ts';
import type { PolledPage } from './views.ts';

interface QueueName {
  readonly database: string;
  readonly queue: string;
}

export const createQueue = edgeOperation<CreateEdgeQueueCommand, EdgeTableRecord>((context, command) =>
  decideCreateEdgeQueue(context, command),
);

export const getQueue = edgeOperation<QueueName, EdgeTableRecord>((context, { database, queue }) =>
  showEdgeQueue(context, database, queue),
);

export const listQueues = edgeOperation<string, readonly QueueDepth[]>((context, database) =>
  listQueueDepths(context, database),
);

export const queueDepth = edgeOperation<QueueName, QueueDepth>((context, { database, queue }) =>
  showQueueDepth(context, database, queue),
);

export const setQueueActive = edgeOperation<QueueName & { readonly active: boolean }, EdgeTableRecord>(
  (context, { database, queue, active }, { parkedPolls }) => {
    const record = decideSetEdgeQueueActive(context, database, queue, active);
    if (!isRefusal(record)) parkedPolls.wakeTable(record.number);
    return record;
  },
);

export const deleteQueue = edgeOperation<QueueName, object>((context, { database, queue }) =>
  decideDeleteEdgeQueue(context, database, queue),
);

/**
 * Scans the body of an enqueue with the shard's hasher, and passes the result on at once. With `seqMayBeString`, a seq may be
 * a string of digits.
 */
export const scanEnqueue: Operation<
  { readonly body: Uint8Array; readonly seqMayBeString: boolean },
  ScannedEnqueue,
  (scanned: ScannedEnqueue) => void
> = {
  run({ hasher }, { body, seqMayBeString }, take) {
    const { enqueueMessagesMax, valueBytesMax, dedupIdLengthMax } = edgeQueueLimits;
    const bounds = {
      jsonDepthMax: limits.jsonDepthMax,
      messagesMax: enqueueMessagesMax,
      valueBytesMax,
      dedupIdLengthMax,
      seqMayBeString,
    };
    take(scanEnqueueBody(body, bounds, hasher));
  },
};

/** Filled anew for each decision. */
const entropy = new Uint8Array(10);

export const enqueue: Operation<QueueName & { readonly items: EdgeItems }, EnqueueOutcome> = {
  run(session, { database, queue, items }, reply) {
    const tooFast = session.pace.store(reply.caller.tenant, items.count);
    if (tooFast !== null) {
      reply.send(tooFast);
      return;
    }
    session.decide<EnqueueOutcome>(() => {
      if (session.host.isDiskFull()) return edgeDiskFull;
      session.store.random.fill(entropy);
      const outcome = decideEnqueue(edgeContextOf(session.context), database, queue, items, entropy);
      if (!isRefusal(outcome)) session.parkedPolls.wake(outcome.table, outcome.sources);
      return outcome;
    }, reply);
  },
};

export const commit = edgeOperation<CommitCommand, { readonly committed: number }>((context, command) =>
  decideCommit(context, command),
);

export const purge = edgeOperation<QueueName, { readonly purged: number }>((context, { database, queue }) =>
  decidePurge(context, database, queue),
);

/** Returns a function that cancels the poll, for a client that has gone. */
export const poll: Operation<
  { readonly command: PollCommand; readonly waitMs: number },
  PolledPage,
  ReadReply<PolledPage>
> = {
  run(session, { command, waitMs }, reply) {
    const operation = new PollOperation(session, command, waitMs, reply);
    session.submit(operation);
    return () => operation.cancel();
  },
};
