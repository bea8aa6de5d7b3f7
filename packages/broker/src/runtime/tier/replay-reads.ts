/** Plans the reads of a pop from the bucket within its group's window: see core/readiness/replay-window.ts. */
import type { MissingRow, Schedule } from '../../core/mod.ts';
import type { TierStore } from './tier-store.ts';

/** Resolves with the rows to read now, each cut at the end of the window. The others are deferred. */
export async function withinWindow(
  tier: TierStore,
  schedule: Schedule,
  rows: readonly MissingRow[],
): Promise<MissingRow[]> {
  const admitted: MissingRow[] = [];
  for (const missing of rows) {
    const { pid, offset, count } = missing;
    let run = missing.seekUs > 0 ? null : await tier.findRun(pid, offset);
    const window = run === null ? undefined : schedule.replayWindowOf(missing.row, tier.endOfWindow);
    const endBase = window === undefined || run === null ? Number.POSITIVE_INFINITY : window.admit(missing, run.base);
    if (endBase === null) {
      schedule.rowDeferred(missing.row);
      continue;
    }
    let endOffset = offset + count;
    while (run !== null && run.endOffset < endOffset && endBase < Number.POSITIVE_INFINITY) {
      const from = run.endOffset;
      run = await tier.findRun(pid, from);
      if (run !== null && run.base >= endBase) endOffset = from;
    }
    admitted.push({ ...missing, count: endOffset - offset });
  }
  return admitted;
}
