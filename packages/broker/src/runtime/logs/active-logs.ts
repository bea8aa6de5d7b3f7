/**
 * The logs that are being appended to. Their names are in memory, so that an append can tell whether its entry is the
 * first of its name. Once a log is idle, its names are dropped and its small runs merged, so a job that waits or has
 * ended takes about the same memory whatever it has written.
 */

import { limits } from '@lanemq/protocol';
import type { GroupMessage, LogEntry, LogRun, Refusal } from '../../core/mod.ts';
import type { Session } from '../loop/session.ts';
import { failedRead } from '../reads/failed-read.ts';
import { firstRuns, readRuns } from './read-runs.ts';

const merging = {
  /** Fewer runs are not worth writing again. */
  runsMin: 16,
  /** Larger runs stay as they are. */
  runBytesMax: 16 * 1024,
  mergedBytesMax: 256 * 1024,
  /** Read and written in one step. */
  stepBytes: 1024 * 1024,
} as const;

interface ActiveLog {
  readonly message: GroupMessage;
  readonly createdUs: number;
  /** By `keyOf`. A promise: they are being read. A refusal: that has failed. */
  names: Set<string> | Promise<void> | Refusal;
  /** It was appended to since the last `releaseIdle`. */
  isUsed: boolean;
}

interface Merge extends Pick<ActiveLog, 'message' | 'createdUs'> {
  readonly runs: readonly LogRun[];
}

export function keyOf({ kind, name }: Pick<LogEntry, 'kind' | 'name'>): string {
  return kind[0] + name;
}

export class ActiveLogs {
  readonly #session: Session;
  /** By the row of the log, which a later log may get. */
  readonly #logs = new Map<number, ActiveLog>();

  constructor(session: Session) {
    this.#session = session;
  }

  /** The names in a log, to which the caller adds those that it appends. After a promise, ask again. */
  namesOf(row: number): ActiveLog['names'] {
    const { logs } = this.#session.state.jobs;
    let active = this.#logs.get(row);
    if (active?.createdUs !== logs.createdUs[row]) {
      active = this.begin(row, new Set());
      if (logs.namedIn(row) > 0) active.names = this.#load(active, logs.runsOf(row));
    }
    active.isUsed = !('ok' in active.names);
    return active.names;
  }

  /** For a log whose names are all known. */
  begin(row: number, names: Set<string>): ActiveLog {
    const { logs } = this.#session.state.jobs;
    const active = { message: logs.messageOf(row), createdUs: logs.createdUs[row], names, isUsed: true };
    this.#logs.set(row, active);
    return active;
  }

  async #load(active: ActiveLog, runs: readonly LogRun[]): Promise<void> {
    const names = new Set<string>();
    try {
      for (let left = runs; left.length > 0;) {
        const some = firstRuns(left, limits.logPageBytes);
        for (const entry of (await readRuns(this.#session, some)).flat()) names.add(keyOf(entry));
        left = left.slice(some.length);
      }
      active.names = names;
    } catch (error) {
      active.names = failedRead(this.#session, 'the log of a message could not be read', error);
    }
  }

  /** Runs in each pass of housekeeping. `decide` runs its argument as an operation of the shard. */
  async releaseIdle(decide: (work: () => void) => Promise<void>): Promise<void> {
    const { logs } = this.#session.state.jobs;
    let merges: Merge[] = [];
    let bytes = 0;
    for (const [row, active] of [...this.#logs]) {
      if (this.#logs.get(row) !== active || active.names instanceof Promise) continue;
      const isCurrent = this.#rowOf(active) === row;
      const isBusy = active.isUsed || this.#isLeased(active.message);
      active.isUsed = false;
      if (isCurrent && isBusy && !('ok' in active.names)) continue;
      this.#logs.delete(row);
      if (!isCurrent || logs.length[row] < merging.runsMin) continue;
      for (const runs of mergeable(logs.runsOf(row))) {
        merges.push({ message: active.message, createdUs: active.createdUs, runs });
        for (const { length } of runs) bytes += length;
        if (bytes < merging.stepBytes) continue;
        await this.#merge(merges, decide);
        [merges, bytes] = [[], 0];
      }
    }
    if (merges.length > 0) await this.#merge(merges, decide);
  }

  /** −1 = the log is gone. */
  #rowOf({ message, createdUs }: Omit<Merge, 'runs'>): number {
    const { jobs } = this.#session.state;
    const row = jobs.logOf(message);
    return row >= 0 && jobs.logs.createdUs[row] === createdUs ? row : -1;
  }

  #isLeased({ pid, subscription, offset }: GroupMessage): boolean {
    const { state, schedule } = this.#session;
    const { cursors, partitions } = state;
    const slot = state.slotOf(pid);
    const row = slot < 0 ? -1 : cursors.find(partitions.firstCursor[slot], subscription);
    return row >= 0 && cursors.hasLiveLease(row, schedule.nowUs) && cursors.headOf(row) === offset;
  }

  async #merge(merges: readonly Merge[], decide: (work: () => void) => Promise<void>): Promise<void> {
    const session = this.#session;
    const live = merges.filter((merge) => this.#rowOf(merge) >= 0);
    // Runs that cannot be read stay as they are. A reader of the log gets the error.
    const read = await readRuns(
      session,
      live.flatMap(({ runs }) => runs),
    ).catch(() => null);
    if (read === null || session.host.isDiskFull()) return;
    await decide(() => {
      let first = 0;
      for (const merge of live) {
        const { message, runs } = merge;
        const entries = read.slice(first, first + runs.length).flat();
        first += runs.length;
        if (this.#rowOf(merge) >= 0)
          session.context.journal.logRun({ ...message, originPid: 0, from: runs[0].from, entries });
      }
    });
  }
}

/** Groups of neighbouring small runs. */
function mergeable(runs: readonly LogRun[]): LogRun[][] {
  const groups: LogRun[][] = [[]];
  let bytes = 0;
  for (const run of runs) {
    const isSmall = run.length > 0 && run.length < merging.runBytesMax;
    if (!isSmall || bytes >= merging.mergedBytesMax) {
      groups.push([]);
      bytes = 0;
    }
    if (!isSmall) continue;
    groups[groups.length - 1].push(run);
    bytes += run.length;
  }
  return groups.filter(({ length }) => length >= merging.runsMin);
}
