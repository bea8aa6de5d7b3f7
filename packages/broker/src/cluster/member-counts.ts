import { Histogram } from '../platform/base/histogram.ts';

/** What a broker has done in its cluster since its process started, for monitoring. */
export class MemberCounts {
  /** Time from sending a frame to the answer of the shared log that a majority of its servers has it. */
  readonly appends = new Histogram();
  /** Times that this broker began to decide, by what was before. */
  readonly claims = {
    /** Another broker had stopped or handed over. */
    released: 0,
    /** Another broker was silent for its whole lease. */
    silent: 0,
    /** Another broker was silent for its read lease, and its address refused connections. */
    gone: 0,
    /** This broker had decided before its restart, or none had ever. */
    restarted: 0,
    /** This broker decided, and the shared log had not confirmed a frame. */
    unconfirmed: 0,
  };
  /** Frames that did not count, because another broker decided by then. */
  skippedFrames = 0;
}

export type ClaimReason = keyof MemberCounts['claims'];
