/**
 * Gives threads of a process a slow core each: as much time of the processor as a part of a core has. So a machine with few cores shows what many threads could do that have a core
 * each, and the load has the rest. The kernel's cpu controller does it (cgroup v1), which needs root.
 */
import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { threadUsage } from './process-usage.ts';

const controller = '/sys/fs/cgroup/cpu';

/** The threads of a process that have worked most while `work` ran, the busiest first. */
export async function busiestThreads(pid: number, count: number, work: () => Promise<unknown>): Promise<number[]> {
  const before = threadUsage(pid);
  await work();
  return [...threadUsage(pid)]
    .map(([thread, us]) => ({ thread, us: us - (before.get(thread) ?? 0) }))
    .sort((a, b) => b.us - a.us)
    .slice(0, count)
    .map(({ thread }) => thread);
}

/** @param share time that each thread gets, as a part of a core. Returns a function that releases the threads. */
export function slowDown(threads: readonly number[], share: number, periodUs = 20_000): () => void {
  const groups = threads.map((thread) => `${controller}/lanemq-bench-${thread}`);
  for (const [i, group] of groups.entries()) {
    try {
      mkdirSync(group);
      writeFileSync(`${group}/cpu.cfs_period_us`, String(periodUs));
      writeFileSync(`${group}/cpu.cfs_quota_us`, String(Math.round(periodUs * share)));
      writeFileSync(`${group}/tasks`, String(threads[i]));
    } catch (error) {
      throw new Error(`this case slows down threads, which needs root and ${controller} of cgroup v1`, {
        cause: error,
      });
    }
  }
  const release = (group: string, kept?: number): void => {
    for (const thread of readFileSync(`${group}/tasks`, 'latin1').match(/\d+/g) ?? [])
      if (Number(thread) !== kept) writeFileSync(`${controller}/tasks`, thread);
  };
  // A thread that a confined one starts, such as for a snapshot, would use up its share.
  const timer = setInterval(() => {
    for (const [i, group] of groups.entries()) release(group, threads[i]);
  }, 100);
  return () => {
    clearInterval(timer);
    for (const group of groups) {
      release(group);
      rmdirSync(group);
    }
  };
}
