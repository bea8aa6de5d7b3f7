/** The dead letters, timers and keys that are deleted with partitions. */
import {
  type DecisionContext,
  forEachKeyIn,
  type KeyPrefix,
  LinkRelease,
  namesOfPlace,
  type Queue,
  removeDeadLetters,
} from '../../core/mod.ts';

/** Rows of each kind that one slice deletes. */
const rowsPerSlice = 250;

export interface RowScope {
  readonly queue: string;
  readonly pids: readonly number[];
  readonly keys: readonly KeyPrefix[];
  /** Visits the rows of timers until `visit` returns false. */
  forEachTimer(visit: (row: number) => boolean): void;
}

export class OwnedRows {
  readonly counts = { deadLetters: 0, timers: 0, keys: 0 };
  #release: { readonly pids: string; readonly links: LinkRelease } | null = null;

  count({ state, nowUs }: DecisionContext, { pids, keys, forEachTimer }: RowScope): void {
    const { counts } = this;
    for (const pid of pids) {
      counts.deadLetters += state.deadLetters.countOfPid(pid);
      for (const pin of state.links.pinsInto(pid)) {
        if (!pids.includes(pin.pid)) counts.deadLetters += state.deadLetters.rowsAt(pin.pid, pin.offset).length;
      }
    }
    const counting = (kind: 'timers' | 'keys') => (): boolean => {
      counts[kind]++;
      return true;
    };
    forEachTimer(counting('timers'));
    for (const prefix of keys) forEachKeyIn(state, prefix, nowUs, counting('keys'));
  }

  /** Deletes a bounded number of rows. True if none are left. */
  delete({ state, journal, nowUs, tenant }: DecisionContext, { queue, pids, keys, forEachTimer }: RowScope): boolean {
    let letters = 0;
    for (let i = 0; i < pids.length && letters < rowsPerSlice; i++) {
      for (const { stampUs, index, pid } of state.deadLetters.someOfPid(pids[i], rowsPerSlice)) {
        journal.deadLetterRemoved({ stampUs, index, pid });
        letters++;
      }
    }
    const timerKeys: string[] = [];
    forEachTimer((row) => timerKeys.push(state.timers.keyOf(row)) < rowsPerSlice);
    if (timerKeys.length > 0) journal.timersEnded({ tenant, queue, timerKeys, fired: false });
    const places: string[] = [];
    keys.every((prefix) => forEachKeyIn(state, prefix, nowUs, (place) => places.push(place) < rowsPerSlice));
    for (const place of places) {
      const version = state.kv.nextVersion;
      journal.kvWritten({ ...namesOfPlace(place), version, stampUs: nowUs, value: null, expiresUs: 0 });
    }
    this.counts.deadLetters += letters;
    this.counts.timers += timerKeys.length;
    this.counts.keys += places.length;
    return Math.max(letters, timerKeys.length, places.length) < rowsPerSlice;
  }

  /** The dead letters of links go too: they would keep the partitions' IDs and error texts, without a payload. */
  releaseLinks(context: DecisionContext, queue: Queue, pids: readonly number[]): ReturnType<LinkRelease['step']> {
    if (pids.length === 0) return 'done';
    if (this.#release?.pids !== pids.join()) {
      this.#release = { pids: pids.join(), links: new LinkRelease(context, queue, pids) };
    }
    return this.#release.links.step(context, (pin) => {
      this.counts.deadLetters += removeDeadLetters(context, pin);
    });
  }
}
