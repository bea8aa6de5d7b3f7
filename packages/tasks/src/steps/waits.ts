/** Finds out whether a sleep or a wait for an event is over. A duration is read only in the run that stores it. */
import type { StandardSchema } from '@lanemq/client';
import { entryName, reopenedEventName } from '@lanemq/protocol';
import { EventTimeout } from '../tasks/errors.ts';
import { unmarked } from '../values/hints.ts';
import { read } from '../values/json.ts';
import type { JobLog } from './job-log.ts';
import { decoded } from './stored-values.ts';

/** A wait that is not over. */
export interface Wait {
  readonly kind: 'sleep' | 'event' | 'children';
  readonly name: string;
  /** By the broker's clock. */
  readonly endMs: number;
  readonly untilEvents?: number;
}

export interface Over {
  /** By the broker's clock. */
  readonly endedMs: number;
  value(): unknown;
}

const listedMax = 10;
const listBytesMax = 4000;

const isOver = (log: JobLog, name: string, endMs: number): boolean =>
  log.nowMs >= endMs || (log.get(entryName('ended', name)) ?? log.get(entryName('skipped', name))) !== undefined;

async function endOf(log: JobLog, key: string, time: () => object): Promise<number> {
  const { at, value } = log.get(key) ?? (await log.store(key, time()));
  return Object(value).until ?? Date.parse(at) + Object(value).ms;
}

export async function checkSleep(log: JobLog, name: string, time: () => object): Promise<Wait | Over> {
  const endMs = await endOf(log, entryName('sleep', name), time);
  return isOver(log, name, endMs) ? { endedMs: endMs, value: () => undefined } : { kind: 'sleep', name, endMs };
}

export async function checkEvent(
  log: JobLog,
  name: string,
  time: () => object,
  schema: StandardSchema | undefined,
): Promise<Wait | Over> {
  // An event that arrives from now on makes the broker end the suspension at once.
  const untilEvents = log.events + 1;
  let event = log.get(name, 'event');
  if (!event?.outside) {
    const endMs = await endOf(log, entryName('wait', name), time);
    if (event === undefined && !isOver(log, name, endMs)) return { kind: 'event', name, endMs, untilEvents };
    // The timeout takes the event's name, so the broker decides which of them came first.
    event = await log.store(name, null, 'event');
    const value = (): Promise<never> => Promise.reject(new EventTimeout(`the event ${name} did not come in time`));
    if (!event.outside) return { endedMs: endMs, value };
  }
  const { at, value } = event;
  return { endedMs: Date.parse(at), value: () => eventValue(log, name, value, schema, 1) };
}

/** An event that does not fit reopens its name, so that a corrected one can replace it. */
async function eventValue(
  log: JobLog,
  name: string,
  sent: unknown,
  schema: StandardSchema | undefined,
  round: number,
): Promise<unknown> {
  const reopened = reopenedEventName(name, round);
  let next = log.get(reopened, 'event');
  if (!next?.outside) {
    const value = await decoded(`the event ${name}`, read(unmarked(sent), schema, name)).catch(async (error) => {
      if (log.get(entryName('ended', name)) === undefined) await log.store(reopened, null);
      throw error;
    });
    // A corrected schema accepts it, so the name is closed again.
    if (log.get(reopened) !== undefined) next = await log.store(reopened, null, 'event');
    if (!next?.outside) return value;
  }
  return await eventValue(log, name, next.value, schema, round + 1);
}

/** The first waits, as the job's status shows them. */
export function listWaits(log: JobLog, waits: readonly Wait[]): object[] {
  const listed = waits.slice(0, listedMax).map(({ kind, name, endMs }) => {
    // A gather wakes before its timeout, to look at its children.
    const plan = kind === 'children' ? log.get(entryName('gather', name)) : undefined;
    const until = new Date(plan ? Date.parse(plan.at) + Object(plan.value).ms : endMs).toJSON();
    return { kind, name, ...(until && { until }) };
  });
  while (Buffer.byteLength(JSON.stringify(listed)) > listBytesMax) listed.pop();
  return listed;
}
