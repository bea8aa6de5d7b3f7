/** `Memory` on V8. */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';
import type { Memory, SharedHeap } from '../ports/mod.ts';
import { afterTicks, onTicks } from './ticker.ts';

/** The sum of all reports. Threads inherit it from the one that starts them. */
const totalKey = 'lanemq.stateBytes';
const total =
  (getEnvironmentData(totalKey) as BigInt64Array | undefined) ?? new BigInt64Array(new SharedArrayBuffer(8));
setEnvironmentData(totalKey, total);

/** V8's own limit includes the young generation, which holds no lasting data and does not shrink with --max-old-space-size. */
function oldSpaceBytes(): number {
  const flags = [process.env['NODE_OPTIONS'], ...process.execArgv].join(' ');
  const mebibytes = Number([...flags.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1]);
  const limit = getHeapStatistics().heap_size_limit;
  return mebibytes > 0 ? Math.min(limit, mebibytes * 2 ** 20) : limit * 0.9;
}

let collect: ((options?: { type: 'minor' }) => void) | undefined;

/** Of the calling thread. */
export function collectGarbage(generations: 'all' | 'young' = 'all'): void {
  if (collect === undefined) {
    setFlagsFromString('--expose-gc');
    collect = runInNewContext('gc') as () => void;
  }
  if (generations === 'all') collect();
  else collect({ type: 'minor' });
}

const bufferGrowthMax = 12 * 1024 * 1024;
/** Between two looks at the buffers, while they grow and while they do not. */
const bufferLookMs = { busy: 20, idle: 1000 } as const;

/**
 * Collects the calling thread's young generation whenever its buffers have grown. A thread that mostly moves bytes allocates few
 * objects, so V8 would rather mark the whole heap for every 30 MB of buffers, which costs thirty times as much.
 */
export function collectBuffersEarly(): void {
  let lowBytes = Number.POSITIVE_INFINITY;
  let lastBytes = 0;
  const look = (afterMs: number): void => {
    const bytes = getHeapStatistics().external_memory;
    const isBusy = Math.abs(bytes - lastBytes) > bufferGrowthMax / 16;
    const isDue = bytes - lowBytes > bufferGrowthMax;
    if (isDue) collectGarbage('young');
    lowBytes = isDue ? bytes : Math.min(lowBytes, bytes);
    lastBytes = bytes;
    const nextMs = isBusy ? Math.max(bufferLookMs.busy, afterMs / 4) : Math.min(bufferLookMs.idle, afterMs * 2);
    if (nextMs === bufferLookMs.idle) afterTicks(nextMs, () => look(nextMs));
    else setTimeout(look, nextMs, nextMs).unref();
  };
  look(bufferLookMs.idle);
}

/** Under a lower memory limit, the extra garbage could exhaust it. */
const limitBytesMin = 2 * 1024 ** 3;

/**
 * Lets the buffers of every thread grow by a tenth before its heap is marked. V8 14.6 counts their growth against the limit of the
 * heap, which is small, so a busy broker would mark it twice a second. Later versions have no such flag, and always count them apart.
 *
 * @param limitBytes the memory that the process may use
 */
export function letBuffersGrow(limitBytes: number): void {
  if (limitBytes < limitBytesMin || !process.versions.v8.startsWith('14.6.')) return;
  setFlagsFromString('--external-memory-max-growing-factor=1.1');
  setFlagsFromString('--external-memory-accounted-in-global-limit');
}

const heap: SharedHeap = { liveBytes: Number.POSITIVE_INFINITY, verifiedBytes: 0, shards: () => 1 };

/** For a thread with several shards. */
export function shareHeapAmong(shards: () => number): void {
  heap.shards = () => Math.max(1, shards());
}

export class SystemMemory implements Memory {
  readonly heap = heap;
  readonly heapLimitBytes = oldSpaceBytes();
  readonly #limitBytes: () => number;
  readonly #isShared: boolean;
  #reported = 0n;

  /** @param isShared false: the limit is for this shard alone */
  constructor(stateLimitBytes: () => number, isShared: boolean) {
    this.#limitBytes = stateLimitBytes;
    this.#isShared = isShared;
  }

  get stateLimitBytes(): number {
    return this.#limitBytes();
  }

  heapBytes(): number {
    return getHeapStatistics().used_heap_size;
  }

  collectGarbage(): void {
    collectGarbage();
  }

  report(bytes: number): number {
    if (!this.#isShared) return bytes;
    const change = BigInt(Math.round(bytes)) - this.#reported;
    this.#reported += change;
    return Number(Atomics.add(total, 0, change) + change);
  }

  poll(check: () => boolean): void {
    // The state that was just loaded is not in the estimate.
    heap.liveBytes = this.heapBytes();
    const cancel = onTicks(1000, () => {
      if (!check()) cancel();
    });
  }
}
