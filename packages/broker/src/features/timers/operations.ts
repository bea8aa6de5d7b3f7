/** Timers, which are messages that are pushed later, and the switches of features. */

import { limits } from '@lanemq/protocol';
import type { SentTimerOperation } from '../../codec/mod.ts';
import {
  decideSwitches,
  decideTimers,
  findTimer,
  kvPlace,
  type Refusal,
  type SwitchesRecord,
  scopedTimerKey,
  storedTimerKey,
  type TimerName,
  type TimerOutcome,
} from '../../core/mod.ts';
import type { ReadReply, SwitchChange } from '../../engine/mod.ts';
import { groupBy, sum } from '../../routing/merge/combine.ts';
import { kernelCalls } from '../../routing/operations.ts';
import { withholdIfDeleted } from '../../runtime/changes/erased-responses.ts';
import { prepareTimers } from '../../runtime/changes/prepare-timers.ts';
import { decrypted } from '../../runtime/loop/sealed-journal.ts';
import { ValueReadOperation } from '../../runtime/reads/value-read.ts';
import { type Operation, read } from '../operation.ts';
import { CountTimers, ListTimers, timerAgenda, timersByQueue, timerView } from './timer-views.ts';
import type {
  QueueTimers,
  TimerAgendaView,
  TimerPageRequest,
  TimerPageView,
  TimerPeekView,
  TimerPlace,
  TimerView,
} from './views.ts';

/** Does all operations at the same moment, or none. One outcome for each. */
export const runTimers: Operation<readonly SentTimerOperation[], readonly TimerOutcome[]> = {
  run(session, operations, reply) {
    withholdIfDeleted(session, reply.caller, [], operations);
    session.decide<readonly TimerOutcome[]>(() => {
      const prepared = prepareTimers(session, operations, true);
      return 'ok' in prepared ? prepared : decideTimers(session.context, prepared);
    }, reply);
  },
};

/** One timer with its payload; `timer` is null when there is none. */
export const peek: Operation<TimerName, TimerPeekView, ReadReply<TimerPeekView>> = {
  run(session, name, reply) {
    const { context, state } = session;
    const { timers } = state;
    interface Found {
      readonly timer: TimerView | null;
      readonly row: number;
      readonly isSealed: boolean;
    }
    const decide = (): Found | Refusal => {
      const key = storedTimerKey(context, name);
      if (typeof key !== 'string') return key;
      const row = findTimer(context, name, key);
      return { timer: row < 0 ? null : timerView(session, row), row, isSealed: row >= 0 && timers.isEncrypted(row) };
    };
    const placesOf = ({ row }: Found) => (row < 0 ? [] : [timers.payloadOf(row)]);
    const opening: ReadReply<Found & TimerPeekView> = {
      caller: reply.caller,
      reserve: (bytes) => reply.reserve?.(bytes) ?? null,
      encode({ timer, values, isSealed }) {
        if (timer === null || !isSealed || timer.isEncrypted) return reply.encode({ timer, values });
        const clear = decrypted(session.host.cipher, values);
        reply.encode({ timer: { ...timer, isEncrypted: clear === null }, values: clear ?? values });
      },
      send: (failure) => reply.send(failure),
    };
    session.submit(new ValueReadOperation(session, decide, placesOf, opening));
  },
};

/** Timers of a queue in the order of their keys' bytes. */
export const list: Operation<TimerPageRequest, TimerPageView> = {
  peer: read('timers'),
  run: (session, request, reply) => session.submit(new ListTimers(session, request, reply)),
  async merge(shards, request) {
    const pages = await shards.askAll(shards.of(request.queue), list, request);
    if (pages.length === 1) return pages[0];
    const all = pages
      .flatMap(({ rows }) => rows)
      .map((row) => {
        const key = scopedTimerKey(row.timerKey, row.partition);
        // Compares as UTF-8 does.
        return { row, key, order: kvPlace(0, '', key) };
      });
    const page = all.sort((a, b) => (a.order < b.order ? -1 : 1)).slice(0, request.limit);
    const hasMore = all.length > page.length || pages.some(({ nextAfter }) => nextAfter !== null);
    return { rows: page.map(({ row }) => row), nextAfter: hasMore ? page[page.length - 1].key : null };
  },
};

/** Number of timers of a queue whose keys begin with a prefix; '' = all. */
export const count: Operation<{ readonly queue: string; readonly prefix: string }, { readonly count: number }> = {
  peer: read('timerCount'),
  run: (session, { queue, prefix }, reply) => session.submit(new CountTimers(session, queue, prefix, reply)),
  async merge(shards, request) {
    const parts = await shards.askAll(shards.of(request.queue), count, request);
    return { count: sum(parts, (part) => part.count) };
  },
};

/** Timers of all queues in the order of their times. */
export const agenda: Operation<{ readonly limit: number; readonly after: TimerPlace | null }, TimerAgendaView> = {
  peer: read('timerAgenda'),
  run: (session, { limit, after }, reply) =>
    session.decide(() => timerAgenda(session, session.context.tenant, limit, after), reply),
  /** In the merged order, each shard has its own range of indexes, which breaks ties between shards. */
  async merge(shards, { limit, after }) {
    const range = limits.timerOperationsMax;
    const pages = await Promise.all(
      shards.of(null).map(async (shard) => {
        const own = after && { ...after, index: Math.max(-1, Math.min(range, after.index - shard * range)) };
        const { rows, next } = await shards.ask(shard, agenda, { limit, after: own });
        return {
          next,
          rows: rows.map((row) => ({ ...row, place: { ...row.place, index: row.place.index + shard * range } })),
        };
      }),
    );
    const all = pages.flatMap(({ rows }) => rows);
    all.sort(({ place: a }, { place: b }) => a.dueUs - b.dueUs || a.scheduledUs - b.scheduledUs || a.index - b.index);
    const hasMore = all.length > limit || pages.some(({ next }) => next !== null);
    return { rows: all.slice(0, limit), next: hasMore ? all[limit - 1].place : null };
  },
};

export const byQueue: Operation<{ readonly perQueue: number }, { readonly queues: readonly QueueTimers[] }> = {
  peer: read('timersByQueue'),
  run: (session, { perQueue }, reply) => session.decide(() => ({ queues: timersByQueue(session, perQueue) }), reply),
  async merge(shards, request) {
    const parts = (await shards.askAll(shards.of(null), byQueue, request)).flatMap(({ queues }) => queues);
    // Compares as UTF-8 does.
    const order = ({ timerKey }: TimerView): string => kvPlace(0, '', timerKey);
    const queues = Array.from(
      groupBy(parts, ({ queue }) => queue),
      ([queue, same]) => {
        const rows = same.flatMap((part) => part.rows).sort((a, b) => (order(a) < order(b) ? -1 : 1));
        return { queue, count: sum(same, (part) => part.count), rows: rows.slice(0, request.perQueue) };
      },
    );
    return { queues: queues.sort((a, b) => (a.queue < b.queue ? -1 : 1)) };
  },
};

/** Changes the switches of features; what is missing stays. Responds with what holds now. */
export const switchFeatures: Operation<SwitchChange, SwitchesRecord> = {
  peer: kernelCalls.switchFeatures.peer,
  run: (session, change, reply) => session.decide(() => decideSwitches(session.context, change), reply),
};
