/** Reads messages without leasing them, and records and reads traces. */

import { limits } from '@lanemq/protocol';
import type { Refusal, TraceCommand, TraceOutcome, TraceRecord } from '../../core/mod.ts';
import { decideTrace, shardOf } from '../../core/mod.ts';
import type { PageOf, PartitionRef } from '../../engine/mod.ts';
import { groupBy, sum } from '../../routing/merge/combine.ts';
import { pageOfAll } from '../../routing/merge/sorted-rows.ts';
import type { RecordView } from '../../runtime/reads/record-view.ts';
import { sightOf } from '../../runtime/reads/sight.ts';
import { type Operation, once, read } from '../operation.ts';
import { addressOf, findErasedLink, findIn, readMessage, readMessages, readPeek } from './message-reads.ts';
import { readThen } from './stepped-read.ts';
import { pageOfNames, pageOfTraces } from './trace-views.ts';
import type {
  MessageDetail,
  MessageFilter,
  MessagePage,
  PeekRequest,
  PeekView,
  TraceNamePage,
  TraceNameRow,
  TracePage,
} from './views.ts';

export const listMessages: Operation<MessageFilter, MessagePage> = {
  peer: read('messages'),
  run: readMessages,
  async merge(shards, filter) {
    const newestFirst = ({ createdAtUs }: MessagePage['rows'][number]): number => -createdAtUs;
    const { rows, pages } = await pageOfAll(shards.matching(filter), filter, newestFirst, (shard, page) =>
      shards.ask(shard, listMessages, { ...filter, ...page }),
    );
    const total = sum(pages, (page) => page.total);
    // A search ends when one message behind the page is found.
    const wanted = filter.offset + filter.limit + 1;
    return {
      rows,
      total: Math.min(total, wanted),
      totalIsExact: total <= wanted && pages.every(({ totalIsExact }) => totalIsExact),
      mode: {
        hasQueueMode: pages.some(({ mode }) => mode.hasQueueMode),
        busGroupsCount: Math.max(...pages.map(({ mode }) => mode.busGroupsCount)),
      },
    };
  },
};

/** `name` is the transactionId. Null: the partition does not exist, or holds no such message. */
export const findMessage: Operation<{ readonly partition: PartitionRef; readonly name: string }, MessageDetail | null> =
  {
    peer: read('message'),
    run: (session, { partition, name }, reply) => readMessage(session, partition, name, reply),
    async merge(shards, request) {
      const shard = shardOf(request.partition.pid);
      return shards.of(null).includes(shard) ? shards.ask(shard, findMessage, request) : null;
    },
  };

/** Null: the partition does not exist. */
export const peek: Operation<PeekRequest, PeekView | null> = { run: readPeek };

const traceStorageFull: Refusal = {
  ok: false,
  code: 'storage_full',
  message: 'storage is full on at least one node: traces are refused until space is free again',
  retryAfterSeconds: 1,
};

/** A trace is stored in the shard of its partition. */
export const recordTrace: Operation<TraceCommand, TraceOutcome> = {
  peer: once('recordTrace'),
  run(session, trace, reply) {
    const { context, host, state } = session;
    const slot = trace.pid === 0 ? -1 : state.slotOf(trace.pid);
    const hasLinks = slot >= 0 && state.queueOfSlot(slot).origins.length > 0;
    const decide = (record: RecordView | null): void => {
      const origin = record?.origin ?? (record !== null && hasLinks ? null : undefined);
      session.decide(
        () => (host.isDiskFull() ? traceStorageFull : decideTrace(context, trace, record?.offset, origin)),
        reply,
      );
    };
    const mayBeErased = hasLinks || (slot >= 0 && state.truncatedBefore.has(trace.pid));
    // A queue forgets an origin that is deleted, but keeps its links to it.
    const address = (mayBeErased || state.links.isUsed) && addressOf({ state }, slot);
    if (!address) return decide(null);
    const find = async (): Promise<RecordView | null> =>
      (mayBeErased ? await findIn(session, address, trace.transactionId) : null) ??
      findErasedLink(session, address, trace.transactionId);
    readThen(session, 'a message', reply, find, decide);
  },
  merge(shards, trace) {
    const shard = shardOf(trace.pid);
    const isKnown = trace.pid > 0 && shards.of(null).includes(shard);
    return shards.ask(isKnown ? shard : shards.home, recordTrace, trace);
  },
};

/** Traces of one message, newest first. `partition` null = no partition has the requested name any more. */
export const tracesOf: Operation<
  { readonly partition: PartitionRef | null; readonly name: string; readonly page: PageOf },
  TracePage
> = {
  run(session, { partition, name, page }, reply) {
    const matches = ({ pid, transactionId, messageId }: TraceRecord): boolean =>
      (transactionId === name || messageId === name) && pid === (partition?.pid ?? -1);
    session.walk(() => pageOfTraces(sightOf(session), matches, page), reply);
  },
};

export const tracesNamed: Operation<{ readonly name: string; readonly page: PageOf }, TracePage> = {
  peer: read('tracesNamed'),
  run: (session, { name, page }, reply) =>
    session.walk(() => pageOfTraces(sightOf(session), ({ names }) => names.includes(name), page), reply),
  async merge(shards, { name, page }) {
    const newestFirst = ({ createdAtUs }: TracePage['rows'][number]): number => -createdAtUs;
    const { rows, pages } = await pageOfAll(shards.of(null), page, newestFirst, (shard, own) =>
      shards.ask(shard, tracesNamed, { name, page: own }),
    );
    return { rows, total: sum(pages, ({ total }) => total) };
  },
};

export const traceNames: Operation<PageOf, TraceNamePage> = {
  peer: read('traceNames'),
  run: (session, page, reply) => session.walk(() => pageOfNames(sightOf(session), page), reply),
  async merge(shards, { limit, offset }) {
    const all = { limit: limits.traceNamesCountedMax, offset: 0 };
    const parts = await shards.askAll(shards.of(null), traceNames, all);
    const names = groupBy(
      parts.flatMap(({ rows }) => rows),
      ({ name }) => name,
    );
    const rows = Array.from(
      names,
      ([name, same]): TraceNameRow => ({
        name,
        traces: sum(same, ({ traces }) => traces),
        messages: sum(same, ({ messages }) => messages),
        lastSeenUs: Math.max(...same.map(({ lastSeenUs }) => lastSeenUs)),
      }),
    ).sort((a, b) => b.lastSeenUs - a.lastSeenUs);
    return { rows: rows.slice(offset, offset + limit), total: rows.length };
  },
};
