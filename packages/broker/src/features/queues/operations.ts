/** Configures, deletes, lists and measures queues. Where an output may be null, null = the queue does not exist. */

import {
  copyOfPart,
  decideConfigure,
  dependentsOf,
  findQueue,
  hasRepeatingTimer,
  type Queue,
  type Refusal,
} from '../../core/mod.ts';
import type { ConfigureRequest, DeleteQueueOutcome, Reply } from '../../engine/mod.ts';
import type { AskedShards } from '../../routing/merge/asked-shards.ts';
import { existing, groupBy, sum } from '../../routing/merge/combine.ts';
import type { Listed } from '../../routing/merge/listed.ts';
import { gathering, replyInPieces } from '../../routing/merge/listed.ts';
import { kernelCalls, type Output } from '../../routing/operations.ts';
import { requireFeature } from '../../runtime/loop/feature-gate.ts';
import { isRefusal } from '../../runtime/loop/operations.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { utf8Length } from '../../runtime/loop/text.ts';
import type { Walk } from '../../runtime/loop/walk.ts';
import type { Sight } from '../../runtime/reads/sight.ts';
import { queueId, sightOf, stampsOf } from '../../runtime/reads/sight.ts';
import { type ListOperation, type Operation, read } from '../operation.ts';
import { mergeDepths, mergeSummaries, mergeUnread, pageOfPartitions } from './merge.ts';
import { submitDeletion } from './queue-deletion.ts';
import { describeQueue, measureDepth, measureSizes, summarizePage, unreadIn } from './queue-reads.ts';
import type {
  ConfiguredQueue,
  DepthRequest,
  QueueContents,
  QueueDepth,
  QueueDetail,
  QueueList,
  QueuePage,
  QueuePartitions,
  QueueSizes,
  QueueSummary,
} from './views.ts';

const sourcesDenied: Refusal = {
  ok: false,
  code: 'scope_denied',
  message: 'the token lacks a read grant on a source of this reading queue',
};

export const configureQueue: Operation<ConfigureRequest, ConfiguredQueue> = {
  run(session, request, reply) {
    let warnings: string[] = [];
    const { backfills, context, routes, state } = session;
    const { caller } = reply;
    const encode = (queue: Queue): void => {
      const { name, namespace, task, options, setOptions } = queue;
      reply.encode({
        id: queueId(state, queue),
        name,
        namespace,
        task,
        options,
        setOptions,
        warnings,
        ...routes.summary(queue),
      });
    };
    let configured: Queue | undefined;
    const send = (failure: Refusal | null): void => {
      const queue = configured;
      // If the second look fails, the first response still holds.
      const again = {
        caller: { tenant: caller.tenant, ...(caller.scope && { scope: caller.scope }) },
        encode,
        send: () => reply.send(null),
      };
      const look = (): void => session.decide(() => queue as Queue, again);
      if (failure !== null || queue === undefined) reply.send(failure);
      else if (!backfills.wait(queue, look)) look();
    };
    session.decide(
      () => {
        const before = findQueue(context, request.queue)?.route ?? null;
        // A new filter or key would show the caller other messages of the sources.
        const keepsSources = request.reading !== undefined && request.reading.from === undefined;
        const sources = keepsSources ? (before?.sources ?? []) : [];
        if (sources.some(({ queue }) => caller.scope?.grants.allows('read', queue.name) === false))
          return sourcesDenied;
        warnings = [];
        const canExtendReaders = (): boolean => requireFeature(session, 'added-sources');
        const command = { ...request, queueBytes: utf8Length(request.queue), canExtendReaders };
        const queue = decideConfigure(context, command, warnings);
        if (isRefusal(queue)) return queue;
        backfills.start();
        // The shards of a spread queue are configured in turn, and nobody can use it meanwhile.
        if (queue.backfill !== null && queue.spread === 0) configured = queue;
        return queue;
      },
      { caller, encode, send },
    );
  },
};

/** Without `force`, a queue that others read or link to is refused. */
export const deleteQueue: Operation<{ readonly queue: string; readonly force: boolean }, DeleteQueueOutcome> = {
  run: (session, { queue, force }, reply) => submitDeletion(session, queue, force ? 'force' : 'protect', reply),
};

/** Refuses as `deleteQueue` without `force` would, and deletes nothing. */
export const checkDelete: Operation<string, object> = {
  peer: kernelCalls.checkDelete.peer,
  run: (session, queue, reply) => submitDeletion(session, queue, 'check', reply),
};

/** The coordinator deletes a shard's part of a queue with it. */
export const forceDelete: Operation<string, DeleteQueueOutcome> = {
  peer: kernelCalls.deleteQueue.peer,
  run: (session, queue, reply) => submitDeletion(session, queue, 'force', reply),
};

/** The width of a queue; 0 = it is not spread, or does not exist. `separator`: of its accounts. */
export const spreadOf: Operation<string, Output<'spreadOf'>> = {
  peer: kernelCalls.spreadOf.peer,
  run: (session, queue, reply) =>
    session.decide(() => {
      const found = findQueue(session.context, queue);
      const { spread = 0, accountSeparator = '', deletedFilters = [] } = found ?? {};
      return {
        shards: spread,
        ...(found && spread > 0 && { copy: copyOfPart(found) }),
        ...(accountSeparator && { separator: accountSeparator }),
        ...(deletedFilters.length > 0 && { deletedFilters }),
      };
    }, reply),
};

export const listQueues: ListOperation<QueuePage, QueueSummary, QueueList> = {
  peer: read('queues', gathering),
  run: (session, page, reply) =>
    session.queueKinds.whenStored(() =>
      session.walk(() => summarizePage(sightOf(session), page, (row) => reply.rows([row])), reply),
    ),
  merge: replyInPieces(mergeQueues),
};

export async function mergeQueues(shards: AskedShards, page: QueuePage): Promise<Listed<QueueSummary, QueueList>> {
  const list = await shards.ask(shards.home, listQueues, page);
  const only = list.rows.map(({ name }) => name).filter((name) => shards.isSpread(name));
  if (only.length === 0) return list;
  const [, ...others] = shards.of(null);
  const lists = await shards.askAll(others, listQueues, { ...page, limit: only.length, offset: 0, only });
  const parts = groupBy(
    lists.flatMap(({ rows }) => rows),
    ({ name }) => name,
  );
  return { ...list, rows: list.rows.map((row) => mergeSummaries([row, ...(parts.get(row.name) ?? [])])) };
}

export const queueDetail: Operation<QueuePartitions, QueueDetail | null> = {
  peer: read('queue'),
  run: (session, { queue, page }, reply) =>
    walkQueue(session, queue, reply, (sight, stored) => describeQueue(sight, stored, page)),
  async merge(shards, { queue, page }) {
    const { parts, rows, partitionsNext } = await pageOfPartitions(
      shards.of(queue),
      page,
      (part: QueueDetail) => part.partitions,
      (shard, own) => shards.ask(shard, queueDetail, { queue, page: own }),
    );
    return parts.length === 0 ? null : { ...mergeSummaries(parts), partitions: rows, partitionsNext };
  },
};

export const queueDepth: Operation<DepthRequest, QueueDepth | null> = {
  peer: read('depth'),
  run: (session, request, reply) =>
    walkQueue(session, request.queue, reply, (sight, stored) =>
      measureDepth(sight, stampsOf(session), stored, request),
    ),
  async merge(shards, request) {
    const { queue, page } = request;
    const { parts, rows, partitionsNext } = await pageOfPartitions(
      shards.of(queue),
      page,
      (part: QueueDepth) => part.partitions,
      (shard, own) => shards.ask(shard, queueDepth, { ...request, page: own }),
    );
    return parts.length === 0 ? null : { ...mergeDepths(parts), partitions: rows, partitionsNext };
  },
};

export const queueSizes: Operation<QueuePartitions, QueueSizes | null> = {
  peer: read('sizes'),
  run: (session, { queue, page }, reply) =>
    walkQueue(session, queue, reply, ({ state }, stored) => measureSizes(state, stored, page)),
  async merge(shards, { queue, page }) {
    const { parts, rows, partitionsNext } = await pageOfPartitions(
      shards.of(queue),
      page,
      (part: QueueSizes) => part.partitions,
      (shard, own) => shards.ask(shard, queueSizes, { queue, page: own }),
    );
    const retainedBytes = sum(parts, (part) => part.retainedBytes);
    return parts.length === 0 ? null : { queue, retainedBytes, partitions: rows, partitionsNext };
  },
};

const noContents: QueueContents = { partitions: 0, messages: 0, deadLetters: 0, groups: [], readers: [] };

export const queueContents: Operation<string, QueueContents | null> = {
  peer: read('contents'),
  run: (session, name, reply) =>
    session.decide(() => {
      const queue = findQueue(session.context, name);
      if (queue === undefined) return hasRepeatingTimer(session.context, name) ? noContents : null;
      const { slotCount: partitions, retainedRecords: messages, deadLetterCount: deadLetters } = queue;
      return {
        partitions,
        messages,
        deadLetters,
        groups: unreadIn(session.schedule, queue),
        readers: dependentsOf(session.context, queue),
      };
    }, reply),
  async merge(shards, queue) {
    const parts = existing(await shards.askAll(shards.of(queue), queueContents, queue));
    if (parts.length === 0) return null;
    return {
      partitions: sum(parts, ({ partitions }) => partitions),
      messages: sum(parts, ({ messages }) => messages),
      deadLetters: sum(parts, ({ deadLetters }) => deadLetters),
      groups: mergeUnread(parts.map(({ groups: unread }) => ({ unread }))),
      readers: [...new Set(parts.flatMap(({ readers = [] }) => readers))],
    };
  },
};

function walkQueue<Outcome extends object>(
  session: Session,
  name: string,
  reply: Reply<Outcome | null>,
  begin: (sight: Sight, queue: Queue) => Walk<Outcome>,
): void {
  session.walk<Outcome | null>(() => {
    const queue = findQueue(session.context, name);
    return queue === undefined ? nothing() : begin(sightOf(session), queue);
  }, reply);
}

// biome-ignore lint/correctness/useYield: there is nothing to walk over
function* nothing(): Walk<null> {
  return null;
}
