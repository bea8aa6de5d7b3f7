/** The dead letters and other rows that are deleted with partitions, and the results of the links to their messages. */
import {
  type DecisionContext,
  discardLetter,
  dutiesOf,
  eraseLinkTraces,
  LinkRelease,
  type PartitionSelection,
  passTime,
  type Queue,
  raiseFormat,
  removeDeadLetters,
} from '../../core/mod.ts';

/** Rows of each kind that one slice deletes. */
const rowsPerSlice = 250;

const kinds = dutiesOf('partitionDeletion').flatMap(({ rows }) => rows ?? []);

export class OwnedRows {
  readonly counts = { deadLetters: 0, timers: 0, keys: 0 };
  #release: { readonly pids: string; readonly links: LinkRelease } | null = null;

  get hasNamedRows(): boolean {
    return kinds.some(({ reportedAs }) => this.counts[reportedAs] > 0);
  }

  count(context: DecisionContext, selection: PartitionSelection): void {
    const { state } = context;
    const { pids } = selection;
    const { counts } = this;
    for (const pid of pids) {
      counts.deadLetters += state.deadLetters.countOfPid(pid);
      for (const pin of state.links.pinsInto(pid)) {
        if (!pids.includes(pin.pid)) counts.deadLetters += state.deadLetters.rowsAt(pin.pid, pin.offset).length;
      }
    }
    for (const rows of kinds) counts[rows.reportedAs] += rows.count(context, selection);
  }

  /** Deletes a bounded number of rows. True if none are left. */
  delete(context: DecisionContext, selection: PartitionSelection): boolean {
    const { state } = context;
    const { pids } = selection;
    let letters = 0;
    for (let i = 0; i < pids.length && letters < rowsPerSlice; i++) {
      for (const letter of state.deadLetters.someOfPid(pids[i], rowsPerSlice)) {
        // The partition goes in a later slice, or stays after a crash.
        discardLetter(context, letter, 'purged');
        letters++;
      }
    }
    this.counts.deadLetters += letters;
    let namedRows = 0;
    let isDone = letters < rowsPerSlice;
    for (const rows of kinds) {
      const deleted = rows.delete(context, selection, rowsPerSlice);
      this.counts[rows.reportedAs] += deleted.count;
      isDone &&= deleted.isDone;
      namedRows += deleted.count;
    }
    if (namedRows > 0 && pids.length === 0 && selection.queue !== undefined && raiseFormat(context)) {
      // Keys need no partition. This leaves the stamp of a deletion, by which recorded responses with their values are withheld.
      passTime(context);
      context.journal.partitionsErased({ queueNumber: selection.queue.number, pids });
    }
    return isDone;
  }

  /** The dead letters of links go too: they would keep the partitions' IDs and error texts, without a payload. */
  releaseLinks(context: DecisionContext, queue: Queue, pids: readonly number[]): ReturnType<LinkRelease['step']> {
    if (pids.length === 0) return 'done';
    if (this.#release?.pids !== pids.join()) {
      this.#release = { pids: pids.join(), links: new LinkRelease(context, queue, pids) };
    }
    const progress = this.#release.links.step(context, (pin) => {
      this.counts.deadLetters += removeDeadLetters(context, pin);
    });
    if (progress === 'done') eraseLinkTraces(context, queue, pids);
    return progress;
  }
}
