/** Timers in the lines of transcripts: operations from words, and outcomes and records as text. */
import type {
  RecordHandlers,
  StoredTimer,
  TimerNotes,
  TimerOperation,
  TimerOutcome,
  TimerRepeat,
} from '../../src/core/mod.ts';

const decoder = new TextDecoder();
const encoder = new TextEncoder();

/**
 * schedule QUEUE/KEY [delay=MS] [date=MS] [txn=ID] [partition=P] [every=MS] [cron=EXPRESSION] [missed=skip|once|all] [payload=JSON],
 * or cancel QUEUE/KEY [txn=ID]. `date` counts from `startUs`, in the time of the machine.
 */
export function timerOperation([op, place, ...words]: string[], startUs: number): TimerOperation {
  const [queue, timerKey] = place.split('/');
  const option = (name: string): string | null =>
    words.find((word) => word.startsWith(`${name}=`))?.slice(name.length + 1) ?? null;
  if (op === 'cancel') return { op, queue, timerKey, txn: option('txn') };
  const date = option('date');
  const due = date === null ? -1 - Number(option('delay') ?? option('every')) * 1000 : startUs + Number(date) * 1000;
  const [every, cron] = [option('every'), option('cron')];
  const repeat: TimerRepeat | null =
    every === null && cron === null
      ? null
      : {
          everyMs: Number(every ?? 0),
          cron: cron ?? '',
          timeZone: cron === null ? '' : 'UTC',
          missed: (option('missed') ?? 'once') as TimerRepeat['missed'],
        };
  return {
    op: 'schedule',
    queue,
    timerKey,
    partition: option('partition') ?? 'p',
    txn: option('txn') ?? timerKey,
    due,
    repeat,
    payload: encoder.encode(option('payload') ?? '1'),
    isOwnPush: true,
  };
}

/** Seconds from `startUs` on. */
function secondsText(stampUs: number, startUs: number): string {
  return `${Math.round((stampUs - startUs) / 100_000) / 10}s`;
}

export function timerText({ queue, timerKey, status, txn, dueUs }: TimerOutcome, startUs: number): string {
  const time = dueUs === 0 ? '' : `, for ${secondsText(dueUs, startUs)}`;
  return `${queue}/${timerKey}: ${status}, ${txn ?? 'no id'}${time}`;
}

function notesText({ repeat, attempts, error }: TimerNotes): string {
  const tries = attempts === 0 ? '' : `, ${attempts} failed: ${error}`;
  return `${repeat === null ? '' : ', repeats'}${tries}`;
}

/** Handlers that write the records of timers to `lines`. */
export function timerRecorder(lines: string[], startUs: number): Partial<RecordHandlers> {
  return {
    timerScheduled: (timer: StoredTimer) => {
      const { bytes, queueStart, keyStart, partitionStart, dueUs, isDate, notes } = timer;
      const text = (start: number, end: number): string => decoder.decode(bytes.subarray(start, end));
      const name = `${text(queueStart, keyStart)}/${text(keyStart, partitionStart)}`;
      const kind = `${isDate ? ' date' : ''}${notes === null ? '' : notesText(notes)}`;
      lines.push(`timer ${name}: ${secondsText(dueUs, startUs)}${kind}`);
    },
    timersEnded: ({ queue, timerKeys, fired }) =>
      void lines.push(`timers ${fired ? 'fired' : 'cancelled'}: ${queue}/${timerKeys.join(',')}`),
    timerWaits: ({ queue, timerKey, dueUs, notes }) =>
      void lines.push(`timer ${queue}/${timerKey} waits: ${secondsText(dueUs, startUs)}${notesText(notes)}`),
    switched: (switches) => void lines.push(`switched ${JSON.stringify(switches)}`),
  };
}
