/** The dead letters, timers and keys that are deleted with partitions, and the results of the links to their messages. */
import {
  type DecisionContext,
  eraseKeys,
  forEachKeyIn,
  type KeyPrefix,
  LinkRelease,
  type Queue,
  referencedKeys,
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

  count(context: DecisionContext, { pids, keys, forEachTimer }: RowScope): void {
    const { state, nowUs } = context;
    const { counts } = this;
    for (const pid of pids) {
      counts.deadLetters += state.deadLetters.countOfPid(pid);
      for (const pin of state.links.pinsInto(pid)) {
        if (!pids.includes(pin.pid)) counts.deadLetters += state.deadLetters.rowsAt(pin.pid, pin.offset).length;
      }
    }
    forEachTimer(() => {
      counts.timers++;
      return true;
    });
    const places: string[] = [];
    for (const prefix of keys) forEachKeyIn(state, prefix, nowUs, (place) => places.push(place) > 0);
    counts.keys += new Set(places.flatMap((place) => referencedKeys(context, place) ?? place)).size;
  }

  /** Deletes a bounded number of rows. True if none are left. */
  delete(context: DecisionContext, { queue, pids, keys, forEachTimer }: RowScope): boolean {
    const { state, journal, nowUs, tenant } = context;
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
    this.counts.deadLetters += letters;
    this.counts.timers += timerKeys.length;
    this.counts.keys += eraseKeys(context, places);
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
