/**
 * The one poller of the page. Views name what they show with `useLive`; everything that is on the page is read every two
 * seconds, or more rarely if it costs the broker more, and nothing while the page is hidden.
 */
import { LaneError, type OperatorClient } from '@lanemq/client/operator';
import { type ReadonlySignal, type Signal, signal } from '@preact/signals';
import { useLayoutEffect } from 'preact/hooks';
import { broker, tokenWanted } from './broker.ts';

const tickMillis = 2000;
/** Answers that no view shows any more and that are kept, so that going back shows something at once. */
const keptMax = 40;

/** An answer of the broker that is read again and again. */
export interface Live<Value> {
  /** The last answer; undefined: there was none yet. */
  readonly value: ReadonlySignal<Value | undefined>;
  /** Text of the last failure; null: the last read succeeded. */
  readonly failure: ReadonlySignal<string | null>;
}

interface Source {
  read: (client: OperatorClient) => Promise<unknown>;
  everyMillis: number;
  readonly value: Signal<unknown>;
  readonly failure: Signal<string | null>;
  viewers: number;
  dueAt: number;
  /** The latest read, while it is under way. */
  reading: Promise<void> | null;
  /** The last read failed for a reason that is not in the request. */
  isUnavailable: boolean;
}

const sources = new Map<string, Source>();

/** Time of the last answer, in milliseconds; null: there was none yet. */
export const answeredAt = signal<number | null>(null);
/** False while the broker does not answer at all. */
export const isReached = signal(true);
/** Why something that is shown could not be read; null: everything could. */
export const outage = signal<string | null>(null);
/** Counts the times that the page has been read again after a change by its user. */
export const refreshes = signal(0);

function findOutage(): void {
  const failed = [...sources.values()].find(({ viewers, isUnavailable }) => viewers > 0 && isUnavailable);
  outage.value = failed?.failure.peek() ?? null;
}

/** Reads after the read that is under way, whose answer may be older than a change. */
function readSource(source: Source): Promise<void> {
  const reading: Promise<void> = (source.reading?.then(() => readNow(source)) ?? readNow(source)).then(() => {
    if (source.reading === reading) source.reading = null;
  });
  source.reading = reading;
  return reading;
}

async function readNow(source: Source): Promise<void> {
  const client = broker.value;
  try {
    const value = await source.read(client);
    if (client !== broker.value) return;
    source.value.value = value;
    source.failure.value = null;
    source.isUnavailable = false;
    answeredAt.value = Date.now();
    isReached.value = true;
  } catch (error) {
    if (client !== broker.value) return;
    const { status, message } =
      error instanceof LaneError ? error : { status: null, message: String(Object(error).message ?? error) };
    if (status === 401) tokenWanted.value = message;
    if (status !== null && (status === 0 || status >= 502)) isReached.value = false;
    if (status === 404) source.value.value = undefined;
    source.failure.value = message;
    source.isUnavailable = status !== null && (status === 0 || status === 429 || status >= 500);
  } finally {
    source.dueAt = performance.now() + (source.isUnavailable ? tickMillis : source.everyMillis) - tickMillis / 2;
    findOutage();
  }
}

function tick(): void {
  if (document.hidden || tokenWanted.value !== null) return;
  const now = performance.now();
  for (const source of sources.values())
    if (source.viewers > 0 && source.reading === null && source.dueAt <= now) void readSource(source);
}

setInterval(tick, tickMillis);
document.addEventListener('visibilitychange', tick);

/** Reads everything that is shown again at once. Called after each change that somebody made. */
export async function refresh(): Promise<void> {
  // What is kept for going back may show what the change has deleted.
  for (const source of sources.values()) if (source.viewers === 0) source.value.value = undefined;
  await Promise.all([...sources.values()].filter(({ viewers }) => viewers > 0).map(readSource));
  refreshes.value = refreshes.peek() + 1;
}

/**
 * What `read` answers, read every two seconds while a view shows it. `key` names the question: the same key gives the same
 * answer to all who ask.
 */
export function useLive<Value>(
  key: string,
  read: (client: OperatorClient) => Promise<Value>,
  everyMillis = tickMillis,
): Live<Value> {
  let source = sources.get(key);
  if (source === undefined) {
    source = {
      read,
      everyMillis,
      value: signal(),
      failure: signal(null),
      viewers: 0,
      dueAt: 0,
      reading: null,
      isUnavailable: false,
    };
    sources.set(key, source);
  }
  source.read = read;
  const shown = source;
  // Not after the next picture: the request can be under way while the view is drawn.
  useLayoutEffect(() => {
    shown.viewers += 1;
    sources.set(key, shown);
    if (shown.viewers === 1) void readSource(shown);
    return () => {
      shown.viewers -= 1;
      forgetOld();
      findOutage();
    };
  }, [shown]);
  return shown as Live<unknown> as Live<Value>;
}

function forgetOld(): void {
  for (const [key, { viewers }] of sources) {
    if (sources.size <= keptMax) return;
    if (viewers === 0) sources.delete(key);
  }
}

broker.subscribe(() => {
  // Another caller may see other things.
  for (const source of sources.values()) source.value.value = undefined;
  void refresh();
});
