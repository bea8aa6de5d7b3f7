/**
 * Erases old frames from the files of NATS. A trim frees only whole blocks of up to 8 MiB, in the stream and in its Raft
 * log, and a quiet cluster takes days to fill one. So the leader regularly fills the current block with padding.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { FrameAges } from '../../cluster/trimming.ts';
import type { SharedLogEnds } from '../../platform/ports/mod.ts';

const paddingsPerPeriod = 8;
/** A stream below 32 MiB has blocks of 4 MiB. */
const padding = { bytes: 9.5 * 1024 * 1024, streamShare: 0.3, frameBytes: 120 * 1024, pauseMs: 10 } as const;
/** A fuller stream might not have room. */
const fullShare = 0.6;
/** A padding starts up to five seconds late and takes time to write, and each NATS server applies a trim by itself. */
const marginMs = 10_000;
/** Frames expire up to this much earlier, so that the age, which lags the trims, meets the shortest bound of two minutes. */
const lagMs = 30_000;

export class LogErasure {
  /** Interval of the paddings, and so about the time between the frames of one block; Infinity = erasure is off. */
  readonly stepMs: number;
  readonly ages: FrameAges;
  #paddedMs = Number.NEGATIVE_INFINITY;
  /** No block has an older frame. */
  #oldestMs: number | null = null;
  /**
   * The next value of `#oldestMs`. Nobody pads during an outage, so the first frames after it share a block with much older
   * ones. An estimate therefore counts only once a later trim has passed the padding that a new leader starts with.
   */
  #pending: { readonly firstMs: number; readonly oldestMs: number } | null = null;

  constructor(periodMs: number) {
    this.stepMs = periodMs / paddingsPerPeriod || Number.POSITIVE_INFINITY;
    // At most half of the period, since a restart of all members starts the count anew.
    this.ages = new FrameAges(Math.min(periodMs / 2, Math.max(lagMs, periodMs / 2 - lagMs)));
  }

  /** NATS holds nothing that was written longer ago. */
  get ageSeconds(): number {
    return this.#oldestMs === null ? 0 : Math.max(0, Date.now() - this.#oldestMs) / 1000;
  }

  note({ first, last, firstMs }: SharedLogEnds): void {
    this.ages.note(performance.now(), last);
    if (firstMs === undefined || !Number.isFinite(this.stepMs)) return;
    if (this.#pending !== null && firstMs <= this.#pending.firstMs + marginMs) return;
    const oldestMs = firstMs - (first > 1 ? this.stepMs + marginMs : 0);
    this.#oldestMs = this.#pending?.oldestMs ?? oldestMs;
    this.#pending = { firstMs, oldestMs };
  }

  /** @param append adds a frame with a text that readers ignore; false = this broker does not lead */
  async pad(bytes: number, bytesMax: number, append: (text: string) => boolean): Promise<void> {
    const nowMs = performance.now();
    if (Math.min(nowMs - this.#paddedMs, this.ageSeconds * 1000) < this.stepMs || bytes > bytesMax * fullShare) return;
    this.#paddedMs = nowMs;
    // NATS compresses the entries of its Raft log.
    const text = randomBytes((padding.frameBytes * 3) / 4).toString('base64');
    for (let left = Math.min(padding.bytes, bytesMax * padding.streamShare); left > 0; left -= text.length) {
      if (!append(text)) {
        this.#paddedMs = Number.NEGATIVE_INFINITY;
        return;
      }
      await pause(padding.pauseMs, undefined, { ref: false });
    }
  }
}
