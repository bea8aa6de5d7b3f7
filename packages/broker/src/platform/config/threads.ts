/**
 * Which thread runs which shard. Each thread compiles the broker's code, collects garbage and wakes up by itself, so there
 * are no more threads than cores. The main thread, number 0, runs only the first shard, because it also sends the member's heartbeats.
 */
import { availableParallelism } from 'node:os';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';

/** Threads inherit it, so that they agree even if the CPU limit of the process changes. */
const cores = (getEnvironmentData('lanemq.cores') ?? availableParallelism()) as number;
setEnvironmentData('lanemq.cores', cores);

/** Threads that run shards, including the main thread. */
export function threadCount(shards: number): number {
  return Math.min(shards, Math.max(2, cores));
}

/**
 * The shards of each thread. A thread has the number of its first shard. Each round starts one thread later, so that a
 * broker which leads every third shard does not have them all on a third of its threads.
 */
export function shardsByThread(shards: number): number[][] {
  const workers = threadCount(shards) - 1;
  const threads = Array.from({ length: workers }, (): number[] => []);
  for (let i = 0; i < shards - 1; i++) threads[(i + Math.floor(i / workers)) % workers].push(i + 1);
  return [[0], ...threads];
}
