/** Prepares operations on timers, for timer batches and transactions. What makes timers fire is timer-firing.ts. */
import { cronPitfall, type SentTimerOperation, type SentTimerSchedule } from '../../codec/mod.ts';
import { parseOptions, type Refusal, storedTimerKey, storesTimers, type TimerOperation } from '../../core/mod.ts';
import type { Session } from '../loop/session.ts';
import { asError } from '../reads/failed-read.ts';
import { storageFull } from './storage-refusals.ts';

const usPerMs = 1000;

/** Makes of operations as they were sent those that are decided. `isOwnPush`: as in PushItems. */
export function prepareTimers(
  session: Session,
  operations: readonly SentTimerOperation[],
  isOwnPush: boolean,
): readonly TimerOperation[] | Refusal {
  const ready: TimerOperation[] = [];
  for (const [i, operation] of operations.entries()) {
    if (operation.op === 'cancel') {
      ready.push(operation);
      continue;
    }
    const options = operation.headers === undefined ? null : parseOptions(JSON.parse(operation.headers));
    if (typeof options === 'string')
      return { ok: false, code: 'timers_bad_request', message: `operation ${i}: ${options}` };
    const due = operation.due ?? firstRun(session, operation, i);
    if (typeof due !== 'number') return due;
    const { op, queue, timerKey, partition, txn, repeat, payload, headers, subject = null } = operation;
    const isDueImplied = operation.due === null;
    ready.push({
      op,
      queue,
      timerKey,
      partition,
      txn,
      due,
      isDueImplied,
      repeat,
      payload,
      isOwnPush,
      subject,
      headers,
    });
  }
  return storesTimers(ready) && session.host.isDiskFull() ? storageFull : ready;
}

/** The first run of a repeating timer, as in PushItems. */
function firstRun(session: Session, operation: SentTimerSchedule, index: number): number | Refusal {
  const { repeat } = operation;
  const { context, host, state } = session;
  const refuse = (message: string): Refusal => ({
    ok: false,
    code: 'timers_bad_request',
    message: `operation ${index}: ${message}`,
  });
  if (repeat === null) return refuse('it has no time');
  if (repeat.everyMs > 0) return -(repeat.everyMs * usPerMs + 1);
  const pitfall = cronPitfall(repeat) ?? operation.cronFault ?? null;
  // A worker declares its stored cron jobs again at each start, which a refusal would prevent.
  if (pitfall !== null && !isStored(session, operation)) return refuse(pitfall);
  const nowMs = Math.floor((context.nowUs - state.timeline.aheadUs) / usPerMs);
  try {
    const date = host.calendar.next(repeat.cron, repeat.timeZone, nowMs);
    return date === null ? refuse(`the cron expression ${repeat.cron} has no future run`) : date * usPerMs;
  } catch (error) {
    return refuse(`the cron expression ${repeat.cron} in the time zone ${repeat.timeZone}: ${asError(error).message}`);
  }
}

function isStored({ context, state }: Session, operation: SentTimerSchedule): boolean {
  const key = storedTimerKey(context, operation);
  const row = typeof key === 'string' ? state.timers.find(context.tenant, operation.queue, key) : -1;
  const known = row < 0 ? null : state.timers.notesOf(row).repeat;
  return known?.cron === operation.repeat?.cron && known?.timeZone === operation.repeat?.timeZone;
}
