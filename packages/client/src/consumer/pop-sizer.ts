/** Sizes the pops of a consumer from the speed of its handler and the depth of the partitions that it receives. */
import { limits } from '@lanemq/protocol';

/** Handler time that one pop should bring for one slot. */
export const batchMillis = 1000;
const batchMax = 500;
/** Work fetched ahead of the slots, to hide the round trip of a pop. Slower handlers get no prefetch. */
const prefetchMillis = 50;
const prefetchPerSlotMax = 16;
const prefetchPartitionsMax = 256;
const prefetchMessagesMax = 2000;
/** Weight of a new sample in the moving averages. */
const weight = 1 / 8;

export class PopSizer {
  /** Most partitions worth asking for: the broker fills a batch from as few partitions as it can. */
  width: number = limits.popPartitionsMax;
  /** Average handler time and messages per partition of a pop; null until measured. */
  #average: { millis: number; messages: number } | null = null;

  /** Messages that one slot handles in about a second. */
  get batch(): number {
    if (this.#average === null) return 1;
    const { millis, messages } = this.#average;
    return Math.max(1, Math.min(batchMax, Math.floor((batchMillis * messages) / millis)));
  }

  /** Partitions to hold beyond those that are being handled. */
  prefetch(slots: number): number {
    if (this.#average === null) return 0;
    const { millis, messages } = this.#average;
    const perSlot = Math.min(prefetchPerSlotMax, Math.floor(prefetchMillis / millis));
    return Math.min(slots * perSlot, prefetchPartitionsMax, Math.floor(prefetchMessagesMax / messages));
  }

  handled(messages: number, millis: number): void {
    if (messages === 0) return;
    this.#average ??= { millis, messages };
    this.#average.millis += (millis - this.#average.millis) * weight;
    this.#average.messages += (messages - this.#average.messages) * weight;
  }

  /** Records a pop that reached one of its limits. */
  filled(partitions: number, asked: number): void {
    this.width = partitions < asked ? partitions : Math.min(limits.popPartitionsMax, this.width * 2);
  }

  /** Forgets the measured speed, after fetched work had to be returned. */
  reset(): void {
    this.#average = null;
  }
}
