/**
 * Refuses growth of the state before the thread's heap or the memory of the process runs out, early enough that a snapshot and a restart still fit.
 * Warns long before that.
 *
 * A request that adds to the state subtracts from an allowance, and memory is measured only when that is used up, and once a second. Garbage is
 * no reason to refuse: the heap is collected first.
 */
import type { MemoryGate, Refusal } from '../../core/mod.ts';
import type { Memory, SharedHeap } from '../../platform/ports/mod.ts';
import type { LargeQueue, MemoryCause } from './memory-causes.ts';
import { rowBytes, type StateSize } from './state-size.ts';

const miB = 1024 * 1024;
/** Share of the heap limit that live data may take. The rest is for requests, recovery and the collector. */
const heapShare = 0.65;
/** Heap of a thread without any state. */
const idleHeapBytes = 24 * miB;
/** A snapshot is built from a second copy of the state. The heap also doubles between collections. */
const copies = { table: 2, heap: 3 } as const;
/** Shares of a budget. */
const levels = {
  warningEnds: 0.45,
  warning: 0.5,
  relieved: 0.9,
  full: 1,
  consumerReserve: 1.1,
  exhausted: 1.15,
} as const;
/** Growth, as a share of the budget, that justifies another collection at once. */
const collectionStep = 0.05;
/** The same, if only a warning is at stake. */
const warningStep = 0.2;
/** Otherwise the time between forced collections is this multiple of the duration of the last one. */
const collectionSpacing = { afterDeletion: 10, otherwise: 200 } as const;
/** A queue or a kind of state is named when it takes this share of its shard's state. */
const namedShare = 0.05;

export interface GuardedShard {
  size(): StateSize;
  largestKind(): MemoryCause;
  /** Queues that take at least this much, largest first. */
  largeQueues(tableBytes: number): readonly LargeQueue[];
  /** The tenant whose request is being decided. */
  tenant(): number;
  elapsedUs(): number;
  log(level: 'info' | 'warn', text: string): void;
}

/** How long a refused request keeps the pressure reported. */
const refusalShownUs = 60_000_000;

export class MemoryGuard implements MemoryGate {
  /** Why growth is refused; '' = it is not. Public, so it names no queue. */
  detail = '';
  /** Set while much of a budget is used. Public too. */
  warning = '';
  /** The latest of these texts names partitions as the cause. */
  blamesPartitions = false;
  readonly #memory: Memory;
  readonly #shard: GuardedShard;
  readonly #heapBudget: number;
  readonly #heap: SharedHeap;
  /** What all shards need of `stateLimitBytes`. */
  #stateBytes = 0;
  /** This shard's part of that. */
  #ownBytes = 0;
  #isExhausted = false;
  /** Searched at most once between two checks. */
  #queues: readonly LargeQueue[] | null = null;
  #allowance = 0;
  #refused = { heapBytes: 0, tableBytes: 0, atUs: 0 };
  #collected = { atUs: 0, tookUs: 0, heapItems: 0 };

  constructor(memory: Memory, shard: GuardedShard) {
    this.#memory = memory;
    this.#shard = shard;
    this.#heap = memory.heap ?? { liveBytes: Number.POSITIVE_INFINITY, verifiedBytes: 0, shards: () => 1 };
    this.#heapBudget = memory.heapLimitBytes * heapShare;
  }

  /** Used share of the tighter budget, at the last measurement. */
  get usedRatio(): number {
    return Number.isFinite(this.#heap.liveBytes) ? this.#ratio(0, 0) : 0;
  }

  get exhausted(): Refusal | null {
    return this.#isExhausted ? this.#refuse(0) : null;
  }

  exhaustedByDeadLetters(count: number): Refusal | null {
    return count * rowBytes.deadLetter * copies.table >= this.#ownBytes * namedShare ? this.exhausted : null;
  }

  admit(heapBytes: number, tableBytes: number, isForConsumer = false): Refusal | null {
    this.#allowance -= heapBytes + tableBytes;
    if (this.#allowance < 0) {
      this.#measure(heapBytes, tableBytes);
      if (this.#ratio(heapBytes, tableBytes) > (isForConsumer ? levels.consumerReserve : levels.full)) {
        this.#refused = { heapBytes, tableBytes, atUs: this.#shard.elapsedUs() };
        return this.#refuse(heapBytes);
      }
      this.#allowance -= heapBytes + tableBytes;
    }
    this.#heap.liveBytes += heapBytes;
    return null;
  }

  /** Notices deletions, and growth that nobody asked for. */
  check(): void {
    this.#queues = null;
    this.#measure(0, 0);
    if (this.usedRatio > levels.full) this.#refuse(0);
    this.#isExhausted = this.#stateBytes > this.#memory.stateLimitBytes * levels.exhausted;
    if (this.detail === '' || this.usedRatio > levels.relieved || this.#wouldRefuseAgain) return;
    this.detail = '';
    this.#shard.log('info', 'memory pressure has ended');
  }

  /** A table that has to grow can block every new partition, although little memory is in use. */
  get #wouldRefuseAgain(): boolean {
    const { heapBytes, tableBytes, atUs } = this.#refused;
    return this.#shard.elapsedUs() - atUs < refusalShownUs && this.#ratio(heapBytes, tableBytes) > levels.full;
  }

  #ratio(heapBytes: number, tableBytes: number): number {
    const stateBytes = this.#stateBytes + copies.heap * heapBytes + copies.table * tableBytes;
    return Math.max((this.#heap.liveBytes + heapBytes) / this.#heapBudget, stateBytes / this.#memory.stateLimitBytes);
  }

  #measure(heapBytes: number, tableBytes: number): void {
    const memory = this.#memory;
    const heap = this.#heap;
    const size = this.#shard.size();
    const usedHeap = memory.heapBytes();
    this.#report(Math.min(heap.liveBytes, usedHeap), size);
    const budget = Math.min(this.#heapBudget, memory.stateLimitBytes / copies.heap);
    const last = this.#collected;
    const nowUs = this.#shard.elapsedUs();
    const isOver = this.#ratio(heapBytes, tableBytes) > levels.full;
    const hasGrown = heap.liveBytes - heap.verifiedBytes > budget * collectionStep;
    // Other shards cannot collect this heap, and would refuse because of its garbage.
    const unverifiedBytes = copies.heap * (heap.liveBytes - Math.max(heap.verifiedBytes, idleHeapBytes));
    const crowdsOthers = unverifiedBytes > (memory.stateLimitBytes - this.#stateBytes) / 2;
    const isSuspect = isOver || this.detail !== '' || usedHeap > this.#heapBudget;
    const hasShrunk = this.detail !== '' && size.heapItems < last.heapItems;
    const isDue = nowUs - last.atUs >= last.tookUs * collectionSpacing[hasShrunk ? 'afterDeletion' : 'otherwise'];
    // Garbage is no reason for a warning either.
    const isNearWarning = this.usedRatio > levels[this.warning === '' ? 'warning' : 'warningEnds'];
    const mayHaveChanged = this.warning === '' ? hasGrown : size.heapItems < last.heapItems * (1 - collectionStep);
    const hasGrownMuch = this.warning === '' && heap.liveBytes - heap.verifiedBytes > budget * warningStep;
    const verifiesWarning = isNearWarning && mayHaveChanged && (isDue || hasGrownMuch);
    if (((isOver || crowdsOthers) && hasGrown) || (isSuspect && isDue) || verifiesWarning) {
      memory.collectGarbage();
      this.#report(memory.heapBytes(), size);
      const atUs = this.#shard.elapsedUs();
      heap.verifiedBytes = heap.liveBytes;
      // Each shard of the thread waits that much longer, so that together they collect no more often than one.
      this.#collected = { atUs, tookUs: (atUs - nowUs) * heap.shards(), heapItems: size.heapItems };
    }
    const isVerified = heap.liveBytes - heap.verifiedBytes <= budget * collectionStep;
    if (isVerified || this.warning !== '') this.#warn();
    // Only a part of what is free, because other shards draw on the same memory.
    this.#allowance = ((levels.full - this.usedRatio) * budget) / 16;
  }

  #report(liveHeap: number, { tableBytes, indexBytes }: StateSize): void {
    this.#heap.liveBytes = liveHeap;
    const ownHeap = Math.max(0, liveHeap - idleHeapBytes) / this.#heap.shards();
    this.#ownBytes = copies.heap * ownHeap + copies.table * tableBytes + indexBytes;
    this.#stateBytes = this.#memory.report(this.#ownBytes);
  }

  #warn(): void {
    const ratio = this.usedRatio;
    if (ratio <= levels[this.warning === '' ? 'warning' : 'warningEnds']) {
      if (this.warning !== '') this.#shard.log('info', 'memory use is normal again');
      this.warning = '';
      return;
    }
    const isNew = this.warning === '';
    // In steps of ten, so that shards with the same cause have the same text.
    const percent = Math.floor(ratio * 10) * 10;
    const { remedy } = this.#budget(ratio === this.#heap.liveBytes / this.#heapBudget);
    this.warning = `memory is filling up: over ${percent}% of the budget is used, and growth is refused at 100%; ${this.#kindAdvice()}, or ${remedy}`;
    if (isNew) this.#shard.log('warn', naming(this.warning, this.#largeQueues()[0]));
  }

  #budget(isHeap: boolean): { what: string; used: number; budget: number; remedy: string } {
    const [what, used, budget, remedy] = isHeap
      ? ['the JavaScript heap', this.#heap.liveBytes, this.#heapBudget, "raise Node's --max-old-space-size"]
      : [
          "the broker's state",
          this.#stateBytes,
          this.#memory.stateLimitBytes,
          'raise the memory limit (see --memory-limit-bytes)',
        ];
    return { what, used, budget, remedy };
  }

  #kindAdvice(): string {
    const { bytes, advice, isPartitions = false } = this.#shard.largestKind();
    // The cause may be in another shard.
    const isLarge = bytes * copies.table >= this.#stateBytes * namedShare;
    this.blamesPartitions = isLarge && isPartitions;
    return isLarge ? advice : 'delete unused queues, groups, keys or dead letters';
  }

  #largeQueues(): readonly LargeQueue[] {
    this.#queues ??= this.#shard.largeQueues((this.#ownBytes * namedShare) / copies.table);
    return this.#queues;
  }

  #refuse(heapBytes: number): Refusal {
    const isHeap = this.#heap.liveBytes + heapBytes > this.#heapBudget;
    const { what, used, budget, remedy } = this.#budget(isHeap);
    const message = `memory pressure: ${what} needs ${Math.round(used / miB)} MiB of a budget of ${Math.round(budget / miB)} MiB, and requests that would exceed it are refused; ${this.#kindAdvice()}, or ${remedy}`;
    // Partitions are not in the heap.
    const queues = isHeap ? [] : this.#largeQueues();
    if (this.detail === '') this.#shard.log('warn', naming(message, queues[0]));
    this.detail = message;
    const own = queues.find(({ tenant }) => tenant === this.#shard.tenant());
    return { ok: false, code: 'memory_pressure', message: naming(message, own) };
  }
}

function naming(message: string, queue: LargeQueue | undefined): string {
  return queue === undefined ? message : `${message}; ${queue.advice}`;
}
