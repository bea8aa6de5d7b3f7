/**
 * Decides when a snapshot is due, has it built outside of the serving thread, and compares it with the live state. A
 * snapshot is built by a recovery, so each one also tests the recovery.
 */
import type { Store } from '../store/store.ts';

export interface SnapshotHost {
  log(level: 'info' | 'warn' | 'error', text: string): void;
  /** Called when the snapshot and the live state disagree, and it is unknown which of them is wrong. */
  fatal(error: Error): void;
}

/**
 * A snapshot costs what the state is large, and a start what was written since. So the log may grow to a multiple of the last snapshot before
 * the next one is taken, as long as reading it again takes some seconds.
 */
const growthMax = 4;
const replayedBytesMax = 2 * 1024 ** 3;

/** The next snapshot: the state after the entry `sequence`. */
interface Due {
  readonly sequence: number;
  /** Digest of the live state after that entry; null = unknown. */
  readonly digest: number | null;
  isRunning: boolean;
}

export class SnapshotKeeper {
  readonly #store: Store;
  readonly #host: SnapshotHost;
  readonly #logBytes: number;
  #due: Due | null = null;
  /** Log bytes for which the next try waits after one that failed. */
  #waitsFor = 0;
  #stopped = false;
  /** True when a snapshot is wanted, however little log was written. */
  #requested = false;
  taken = 0;

  /** @param logBytes log bytes after which a snapshot is taken. */
  constructor(store: Store, host: SnapshotHost, logBytes: number) {
    this.#store = store;
    this.#host = host;
    this.#logBytes = logBytes;
  }

  /**
   * Makes the next turn take a snapshot, because the reclaimer needs two snapshots behind all sealed segments. When
   * nothing was written since the newest one, the snapshot is taken one entry earlier: so there are two even when no
   * requests come.
   * @param unlessUnderWay true when a snapshot that is being built serves as well
   */
  request(unlessUnderWay = false): void {
    if (unlessUnderWay && this.#due !== null) return;
    this.#requested = true;
  }

  /** Called between two entries: schedules a snapshot of the current state when enough log has been written. */
  consider(): void {
    if (this.#due !== null || this.#stopped) return;
    const { log, segments, state } = this.#store;
    const grown = this.#store.bytesSinceSnapshot();
    if (!this.#requested) {
      if (grown === 0 || grown < Math.max(this.#logBytes, this.#waitsFor)) return;
      if (grown < logAfter(segments.snapshots().newestBytes)) return;
    }
    this.#requested = false;
    const last = log.nextSequence - 1;
    if (grown > 0) this.#due = { sequence: last, digest: state.digest, isRunning: false };
    else if (last - 1 > segments.snapshots().coveredSequence) {
      this.#due = { sequence: last - 1, digest: null, isRunning: false };
    }
    this.durableMoved();
  }

  /** Called when more of the log is durable: a snapshot is built from durable entries only. */
  durableMoved(): void {
    const due = this.#due;
    if (due === null || due.isRunning || this.#stopped || this.#store.log.storedSequence < due.sequence) return;
    due.isRunning = true;
    this.#store.background.buildSnapshot(due.sequence).then(
      (built) => {
        if (this.#stopped) return;
        if (due.digest !== null && built.digest !== due.digest) {
          const facts = `at entry ${due.sequence}: ${built.digest} is not ${due.digest}`;
          this.#host.fatal(new Error(`the snapshot does not agree with the live state ${facts}`));
          return;
        }
        this.#store.snapshotTaken(built);
        this.#waitsFor = 0;
        this.taken++;
        this.#due = null;
      },
      (error: unknown) => {
        if (this.#stopped) return;
        // The log is complete without the snapshot; the next one is tried when as much log has been written again.
        this.#waitsFor = this.#store.bytesSinceSnapshot() * 2;
        this.#due = null;
        this.#host.log('error', `a snapshot could not be taken: ${(error as Error).message}`);
      },
    );
  }

  /** Ignores the result of a snapshot that is being built. */
  stop(): void {
    this.#stopped = true;
  }
}

/** Log bytes after a snapshot of this size until the next one is worth its cost. */
function logAfter(snapshotBytes: number): number {
  return Math.max(snapshotBytes, Math.min(snapshotBytes * growthMax, replayedBytesMax));
}
