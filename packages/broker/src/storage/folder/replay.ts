/** Replay of log entries. */
import { entryHeader, readRecord } from '../../codec/mod.ts';
import type { BrokerState, RecordHandlers } from '../../core/mod.ts';
import type { EntryHeader } from '../../platform/ports/mod.ts';

/** Replaying gave another state than the one that wrote the log: a bug, or faulty memory. */
export class StateDiverged extends Error {
  override readonly name = 'StateDiverged';
}

/** Applies log entries to a state, and checks before each entry that the state has the digest it was written with. */
export class Replay {
  readonly state: BrokerState;
  entries = 0;

  constructor(state: BrokerState) {
    this.state = state;
  }

  /** `first` gets each record before it is applied, when everything that a deletion removes is still there. */
  apply(
    header: Pick<EntryHeader, 'address' | 'digest' | 'sequence'>,
    bytes: Uint8Array,
    view: DataView,
    from: number,
    to: number,
    first: Partial<RecordHandlers> | null = null,
  ): void {
    const { state } = this;
    if (header.digest !== state.digest >>> 0) {
      throw new StateDiverged(
        `entry ${header.sequence} was written by a state with digest ${header.digest}, replaying gives ${state.digest >>> 0}`,
      );
    }
    state.recordBase = header.address + entryHeader.bytes - from;
    for (let at = from; at < to;) {
      if (first !== null) readRecord(bytes, view, at, to, first);
      at = readRecord(bytes, view, at, to, state);
    }
    this.entries++;
  }
}
