/** Why messages of a queue became dead letters: their error texts without what differs from message to message. */

import { foldError } from '@lanemq/protocol';
import type { BrokerState, Queue } from '../../core/mod.ts';
import { openError } from '../../core/mod.ts';
import { type Walk, walkStepRows } from '../../runtime/loop/walk.ts';
import type { LetterCauses } from './views.ts';

/** Causes counted apart; dead letters with further ones count as `other`. Of as many error texts the cause is remembered. */
const causesMax = 10_000;
const usPerDay = 86_400_000_000;
/** Folding this many characters costs as much as a row of a walk. */
const foldedPerRow = 16;

interface Cause {
  count: number;
  readonly example: string;
}

/** @param day number of the day since 1970 */
function dayText(day: number): string {
  return new Date((day * usPerDay) / 1000).toISOString().slice(0, 10);
}

function count<Key>(counts: Map<Key, number>, key: Key): void {
  counts.set(key, (counts.get(key) ?? 0) + 1);
}

export function* readCauses(
  state: BrokerState,
  queue: Queue | undefined,
  limit: number,
  keepStatusCodes = false,
): Walk<LetterCauses | null> {
  if (queue === undefined) return null;
  const byRetryCount = new Map<number, number>();
  const byGroup = new Map<string, number>();
  const byDay = new Map<number, number>();
  const byError = new Map<string, Cause>();
  const causes = new Map<string, Cause>();
  const { rows, total } = yield* state.deadLetters.page({ queueNumber: queue.number, group: null }, 0, limit);
  let looked = 0;
  for (const row of rows) {
    looked++;
    if (looked >= walkStepRows) {
      yield looked;
      looked = 0;
    }
    count(byRetryCount, row.retryCount);
    count(byGroup, row.group);
    count(byDay, Math.floor(state.timeline.timeOf(row.stampUs) / usPerDay));
    const error = openError(state, row.error);
    let cause = byError.get(error);
    if (cause === undefined) {
      looked += Math.ceil(error.length / foldedPerRow);
      let text = foldError(error, keepStatusCodes);
      if (causes.size >= causesMax && !causes.has(text)) text = 'other';
      cause = causes.get(text) ?? { count: 0, example: error };
      causes.set(text, cause);
      if (byError.size < causesMax) byError.set(error, cause);
    }
    cause.count++;
  }
  return {
    total,
    examined: rows.length,
    byRetryCount,
    byGroup,
    byDay: new Map([...byDay].map(([day, letters]) => [dayText(day), letters])),
    oldestUs: rows.at(-1)?.stampUs ?? 0,
    newestUs: rows[0]?.stampUs ?? 0,
    causes: [...causes].map(([text, cause]) => ({ text, ...cause })).sort((a, b) => b.count - a.count),
  };
}
