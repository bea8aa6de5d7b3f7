import type { Loop } from './load.ts';

/** A client may get a response from a new leader before the leader has logged its election. */
const observationLagMs = 500;

export interface Pause {
  /** The longest time in which a loop had no success. */
  readonly ms: number;
  readonly loop: string;
  readonly atMs: number;
  /** The longest such time, counted from the last election in it, and until a leader lost its log. */
  readonly withLeaderMs: number;
}

interface Election {
  readonly atMs: number;
  /** Since when the shard's previous leader had been without its log; `atMs` if it has not said so. */
  readonly lostAtMs: number;
}

/** @param logs one for each broker @param originMs the time that results count from */
export function electionsIn(logs: readonly string[], originMs: number): Election[] {
  const pattern =
    /^(\S+) \w+ (shard \d+: )?(this broker is the leader from|the shared log (is responding again|did not confirm))/gm;
  const events = logs.flatMap((log, broker) =>
    [...log.matchAll(pattern)].map(([line, time, shard]) => ({
      broker,
      shard,
      line,
      atMs: Date.parse(time) - originMs,
    })),
  );
  const leaders = new Map<string, { broker: number; lostAtMs?: number }>();
  const elections: Election[] = [];
  for (const { broker, shard, line, atMs } of events.sort((a, b) => a.atMs - b.atMs)) {
    const leader = leaders.get(shard);
    if (!line.endsWith('did not confirm')) {
      elections.push({ atMs, lostAtMs: leader?.lostAtMs ?? atMs });
      leaders.set(shard, { broker });
    } else if (leader?.broker === broker) leader.lostAtMs ??= atMs;
  }
  return elections;
}

export function longestPause(loops: readonly Loop[], sinceMs: number, elections: readonly Election[]): Pause {
  let longest = { ms: 0, loop: '', atMs: 0 };
  let withLeaderMs = 0;
  for (const { name, successes } of loops) {
    let atMs = sinceMs;
    for (const endMs of successes.filter((ms) => ms > sinceMs)) {
      if (endMs - atMs > longest.ms) longest = { ms: endMs - atMs, loop: name, atMs };
      const isPast = (election: Election): boolean => election.atMs < endMs + observationLagMs;
      const fromMs = Math.max(atMs, ...elections.filter(isPast).map((election) => election.atMs));
      // A consumer that has waited for a shard without a leader may go on in another one before the election.
      const untilMs = Math.min(
        endMs,
        ...elections.filter((election) => !isPast(election)).map(({ lostAtMs }) => lostAtMs),
      );
      withLeaderMs = Math.max(withLeaderMs, untilMs - fromMs);
      atMs = endMs;
    }
  }
  return { ...longest, withLeaderMs };
}
