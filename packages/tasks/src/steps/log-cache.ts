/** What this process has read of the logs of waiting jobs, so that a wake-up reads only the new entries. */

export interface CachedLog {
  logId: string | null;
  next: number;
  /** The entries of each page as JSON, since a task may change the values that it gets. */
  readonly pages: string[];
  size: number;
}

const sizeMax = 64 * 1024 * 1024;
const logsMax = 10_000;
/** By message ID, the least recently used first. */
const logs = new Map<string, CachedLog>();
let size = 0;

export const emptyLog = (): CachedLog => ({ logId: null, next: 0, pages: [], size: 0 });

export function takeLog(id: string): CachedLog {
  const log = logs.get(id) ?? emptyLog();
  logs.delete(id);
  size -= log.size;
  return log;
}

export function keepLog(id: string, log: CachedLog): void {
  takeLog(id);
  logs.set(id, log);
  size += log.size;
  for (const oldest of logs.keys()) {
    if (size <= sizeMax && logs.size <= logsMax) return;
    takeLog(oldest);
  }
}
