/**
 * Notices that the shared log has lost frames: a majority of its servers lost their disks, or was put back to an old backup. Whoever went on there
 * would lose what was answered. So the log is halted: nobody claims behind that frame, and an operator decides which data is true.
 */
import type { Clock } from '../platform/ports/mod.ts';
import { encodeFacts, type Frame, frameKind } from './frame.ts';
import type { ClusterHost, FrameCodec } from './frame-codec.ts';
import { readThrough } from './read-through.ts';

/** Servers that are starting may tell an end that is too early; not for so long. */
const lostMs = 10_000;

export const recoverySteps =
  'To recover, stop all brokers, delete the streams, run lanemq cluster create --data with the newest data directory, and ' +
  'move the other directories aside: see docs/operations/high-availability.md';

export class LogLost extends Error {
  override readonly name = 'LogLost';
}

export class LossWatch {
  readonly #clock: Clock;
  /** Since when the log has ended before this place. */
  #short: { readonly place: number; readonly sinceUs: number } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** True when the log has ended before a place that was read for so long that its frames are lost. */
  isLost(last: number, place: number): boolean {
    if (last >= place) {
      this.#short = null;
      return false;
    }
    const nowUs = this.#clock.elapsedUs();
    // Frames can overtake the response with the end. A log from which more has been read since is not lost.
    if (this.#short?.place !== place) this.#short = { place, sinceUs: nowUs };
    return nowUs - this.#short.sinceUs >= lostMs * 1000;
  }
}

/** Halts a log that ends at `last`, although it was read up to `place`. Resolves with the error that says so. */
export async function haltLog(
  { shared }: Pick<ClusterHost, 'shared'>,
  codec: FrameCodec,
  last: number,
  place: number,
): Promise<LogLost> {
  const facts = `the shared log ends at position ${last}, and this broker has read it up to ${place}`;
  const newest: Frame[] = [];
  if (last > 0) await readThrough(shared, last - 1, last, (_, bytes) => newest.push(codec.decode(bytes)));
  if (newest[0]?.history !== codec.history) return new LogLost(`${facts}: it is the log of another cluster`);
  const reason = `${facts}: it has lost acknowledged writes. ${recoverySteps}`;
  // One such frame is enough: more of them would make the log long enough again.
  if (newest[0].kind !== frameKind.halt) {
    const body = encodeFacts({ reason: `${codec.self.node}: ${reason}` });
    await shared.append(last, codec.encode(frameKind.halt, 0, 0, body)).catch(() => undefined);
  }
  return new LogLost(reason);
}
