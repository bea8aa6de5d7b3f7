/**
 * What a stream keeps of one key, as the broker stores it. Its names are short, because there may be a million of them.
 *
 * The clock of a key says up to which moment no more events are expected. There are three kinds:
 *
 *   without eventTime   an event happens when the broker stores its message. Messages of one partition come in this order, so the
 *                       newest one is the clock. With `keyBy` or a join a key gets messages of many partitions, which are read at
 *                       different speeds: then the clock is the time up to which the group has settled everything
 *   with eventTime      the latest event of the key, less the allowed lateness
 *   the same, `keyBy`   the latest event that was stored before the time up to which the group has settled everything
 */
export interface KeyState {
  /** Open windows, or the messages that wait for their counterpart. */
  w?: unknown[];
  /** With eventTime: the clock, milliseconds since 1970. */
  t?: number;
  /** With eventTime and keyBy: events that do not count for the clock yet: when they were stored, and what the clock will be. */
  s?: [storedMs: number, clockMs: number][];
  /** With eventTime: when the newest message was stored. */
  n?: number;
  /** Number of the partition, when the key is one. */
  i?: string;
  /** 1: an alarm will look at the key. */
  a?: 1;
  /** With eventTime: the time of a distant alarm. Windows that open meanwhile may need an earlier one. */
  z?: number;
  /** With eventTime: since when all events of the key have been dated in the future. */
  f?: number;
  /** State of a gate. */
  g?: object;
}

/** Most events of a key that wait to count for its clock. The last two are joined when there are more: the clock is late then. */
const pendingMax = 8;

/** An event dated further ahead of the broker's clock is suspect. */
export const skewMsMax = 3_600_000;
/** After only suspect events for this long, they are taken as the key's real clock. */
const suspectMsMax = 3_600_000;

export interface ClockRules {
  /** False: events happen when they are stored. */
  readonly isEventTime: boolean;
  readonly latenessMs: number;
  /** True: messages of several partitions have the same key. */
  readonly isShared: boolean;
}

/** Notes an event. Returns the clock behind it. `throughMs`: time up to which the group has settled everything. */
export function advance(
  state: KeyState,
  { isEventTime, latenessMs, isShared }: ClockRules,
  eventMs: number,
  storedMs: number,
  throughMs: number,
): number {
  if (!isEventTime) return isShared ? throughMs : storedMs;
  const clockMs = eventMs - latenessMs;
  state.n = Math.max(state.n ?? storedMs, storedMs);
  if (!admitTime(state, clockMs, storedMs, throughMs)) return settledClock(state, throughMs);
  if (!isShared) {
    state.t = Math.max(state.t ?? clockMs, clockMs);
    return state.t;
  }
  state.s ??= [];
  const last = state.s[state.s.length - 1];
  if (last === undefined || clockMs > last[1]) {
    if (state.s.length < pendingMax) state.s.push([storedMs, clockMs]);
    else state.s[pendingMax - 1] = [Math.max(last?.[0] ?? 0, storedMs), clockMs];
  }
  return settledClock(state, throughMs);
}

/** False for an outlier from the future, which must not move the clock. A plausible event resets a clock that ran ahead. */
function admitTime(state: KeyState, clockMs: number, storedMs: number, throughMs: number): boolean {
  const latestMs = state.s?.at(-1)?.[1] ?? state.t ?? clockMs;
  if (clockMs > Math.max(storedMs, latestMs) + skewMsMax) {
    state.f ??= storedMs;
    return storedMs - state.f >= suspectMsMax;
  }
  if (state.f !== undefined) delete state.f;
  // Not `storedMs` alone: with keyBy, a lagging partition brings messages that were stored long ago.
  const plausibleMs = Math.max(state.n ?? storedMs, throughMs) + skewMsMax;
  if (latestMs > plausibleMs && clockMs <= Math.min(plausibleMs, latestMs - skewMsMax)) {
    delete state.s;
    if ((state.t ?? 0) > plausibleMs) delete state.t;
  }
  return true;
}

/** The clock of a key with eventTime and keyBy. */
function settledClock(state: KeyState, throughMs: number): number {
  while (state.s !== undefined && state.s.length > 0 && state.s[0][0] < throughMs) {
    const [, clockMs] = state.s.shift() as [number, number];
    state.t = Math.max(state.t ?? clockMs, clockMs);
  }
  if (state.s?.length === 0) delete state.s;
  return state.t ?? Number.NEGATIVE_INFINITY;
}

/**
 * The clock of a key to which nothing has come for a while. `quietMs`: after this time without a message a key with eventTime has
 * ended, and its windows close when they are over by the time of day.
 */
export function quietClock(state: KeyState, rules: ClockRules, throughMs: number, quietMs: number): number {
  if (!rules.isEventTime) return throughMs;
  const clockMs = settledClock(state, throughMs);
  const isQuiet = (state.n ?? 0) + Math.max(quietMs, rules.latenessMs) <= throughMs;
  return isQuiet ? Math.max(clockMs, throughMs - rules.latenessMs) : clockMs;
}
