/** Replays a log without opening it for writing: for `lanemq verify`, and for tests that compare states. */
import type { Hasher } from '../../codec/mod.ts';
import { BrokerState } from '../../core/mod.ts';
import type { Disk, EntryHeader } from '../../platform/ports/mod.ts';
import { listSegments } from '../segments/segment-list.ts';
import { openOldestSnapshot } from '../snapshot-file.ts';
import { Replay } from './replay.ts';
import { loadSnapshot } from './snapshots.ts';

/**
 * Applies a log, as `verifyLog` visits it, to a state: to an empty one when the log is complete from its beginning,
 * else to the state of the oldest whole snapshot.
 */
export class StateReplay {
  readonly state: BrokerState;
  readonly #replay: Replay;
  /** Sequence of the last entry that the initial state includes. */
  readonly #throughSequence: number;

  constructor(state: BrokerState = new BrokerState(), throughSequence = 0) {
    this.state = state;
    this.#replay = new Replay(state);
    this.#throughSequence = throughSequence;
  }

  /** A replay for the log of a folder as it is now. */
  static async over(disk: Disk, hasher: Hasher): Promise<StateReplay> {
    const segments = await listSegments(disk, hasher, () => undefined);
    const packed = segments.findLast(({ pack }) => pack !== null);
    if (packed === undefined) return new StateReplay();
    const snapshot = await openOldestSnapshot(disk, hasher, packed.roomEnd);
    if (snapshot === undefined) return new StateReplay();
    return new StateReplay(await loadSnapshot(snapshot, 1024), snapshot.meta.sequence);
  }

  visit(header: EntryHeader, bytes: Uint8Array, view: DataView, from: number, to: number): void {
    if (header.sequence <= this.#throughSequence) return;
    this.#replay.apply(header, bytes, view, from, to);
  }
}
