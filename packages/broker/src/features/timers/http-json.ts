/** Responses about timers, and about the switches of features. */
import type * as Json from '@lanemq/protocol';
import type { Times } from '../../answers/iso-time.ts';
import type { SwitchesRecord } from '../../core/mod.ts';
import type { QueueTimers, TimerAgendaView, TimerPageView, TimerPlace, TimerView } from './views.ts';

export function timerRowJson(timer: TimerView, times: Times): Json.TimerRow {
  const { repeat } = timer;
  return {
    queue: timer.queue,
    timerKey: timer.timerKey,
    partition: timer.partition,
    deliverAt: times.text(timer.deliverUs),
    txn: timer.txn,
    messageId: timer.messageId,
    attempts: timer.attempts,
    lastError: timer.error,
    encrypted: timer.isEncrypted,
    payloadZstd: false,
    producerSub: timer.subject,
    claimed: false,
    createdAt: times.text(timer.createdUs),
    updatedAt: times.text(timer.updatedUs),
    ...(timer.headers === null ? {} : { headers: JSON.parse(timer.headers) as Json.MessageHeaders }),
    ...(repeat === null ? {} : repeatJson(repeat)),
    ...(timer.lastRunUs ? { lastRunAt: times.text(timer.lastRunUs) } : {}),
  };
}

function repeatJson({ everyMs, cron, timeZone, missed }: NonNullable<TimerView['repeat']>): Partial<Json.TimerRow> {
  return everyMs > 0 ? { everyMs, missed } : { cron, timeZone, missed };
}

export function timerPageJson({ rows, nextAfter }: TimerPageView, times: Times): Json.TimerPage {
  return { rows: rows.map((row) => timerRowJson(row, times)), truncated: nextAfter !== null, nextAfter };
}

/** The `after` parameter of the page that follows a place. */
function placeText({ dueUs, scheduledUs, index }: TimerPlace): string {
  return `${dueUs}-${scheduledUs}-${index}`;
}

export function timerAgendaJson({ rows, next }: TimerAgendaView, times: Times): Json.TimerAgenda {
  return { rows: rows.map((row) => timerRowJson(row, times)), next: next === null ? null : placeText(next) };
}

/** Queen MQ's list of all timers. */
export function timersByQueueJson(all: readonly QueueTimers[], times: Times): object {
  const queues = all.map(({ queue, count, rows }) => ({
    queue,
    count,
    rows: rows.map((row) => timerRowJson(row, times)),
    truncated: rows.length < count,
  }));
  return { queues, timers: all.reduce((total, { count }) => total + count, 0), complete: true };
}

export function switchesJson({ kv, timersSchedule, timersFire }: SwitchesRecord): Json.FeatureSwitches {
  return {
    kvEnabled: kv,
    timersScheduleEnabled: timersSchedule,
    timersFireEnabled: timersFire,
    quotaTenants: 0,
    quotaAgeMs: null,
    quotaHot: 0,
  };
}
