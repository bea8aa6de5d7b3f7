/**
 * Deletes a partition. Dead letters, timers and keys go first, a bounded number per turn. The slice that finds none
 * left removes the partition itself, so nothing that was added meanwhile stays behind.
 */
import type { PartitionDeletion } from '@lanemq/protocol';
import {
  controlsRefusal,
  type DecisionContext,
  dependentsOf,
  findQueue,
  forEachKeyIn,
  hasReadersRefusal,
  type KeyPrefix,
  LinkRelease,
  listStreams,
  type NeedsLoad,
  namesOfPlace,
  needsLoad,
  type Queue,
  type Refusal,
  removeDeadLetters,
  scopedKeys,
  sdkStreamState,
  streamState,
} from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import { slotOfName } from '../../runtime/changes/names.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { SlicedOperation, type Unfinished, unfinished } from '../../runtime/loop/sliced-operation.ts';
import { overrideOf } from './rate.ts';
import type { DeletionRequest } from './views.ts';

/** Rows of each kind that one slice deletes. */
const rowsPerSlice = 250;

export class Deletion extends SlicedOperation<PartitionDeletion> {
  readonly #session: Session;
  readonly #request: DeletionRequest;
  readonly #counts = { deadLetters: 0, timers: 0, keys: 0 };
  #release: { readonly pid: number; readonly links: LinkRelease } | null = null;

  constructor(session: Session, request: DeletionRequest, reply: Reply<PartitionDeletion>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#request = request;
  }

  protected slice(): PartitionDeletion | Refusal | NeedsLoad | Unfinished {
    const session = this.#session;
    const { context, state } = session;
    const { queue: name, partition, dryRun, force } = this.#request;
    const queue = findQueue(context, name);
    const slot = queue === undefined ? -1 : slotOfName(session, queue, partition);
    const hidden = queue?.filtered.map((each) => slotOfName(session, each, partition)) ?? [];
    const pids = [...hidden, slot].filter((each) => each >= 0).map((each) => state.partitions.pid[each]);
    const readers = queue === undefined || slot < 0 ? [] : dependentsOf(context, queue);
    const override = queue && overrideOf(session, queue, partition);
    const hasOverride = override !== undefined && override.perSecond !== null;
    const messages = slot < 0 ? 0 : state.partitions.nextOffset[slot] - state.partitions.logStart[slot];
    const prefixes = queue === undefined ? [] : keyPrefixes(context, queue, partition, pids);
    if (dryRun) this.#count(pids, prefixes);
    else {
      // Once rows are gone, a refusal would be untrue.
      const refusal = this.changed ? null : (controlsRefusal(context) ?? hasReadersRefusal(name, force ? [] : readers));
      if (refusal !== null) return refusal;
      if (this.#deleteRows(pids, prefixes) >= rowsPerSlice) {
        this.changed = true;
        return unfinished;
      }
      const released = queue === undefined || slot < 0 ? 'done' : this.#releaseLinks(queue, state.partitions.pid[slot]);
      if (released !== 'done') {
        this.changed = true;
        return released === 'more' ? unfinished : needsLoad;
      }
      if (hasOverride) context.journal.partitionRate({ ...override, perSecond: null });
      for (const pid of pids) context.journal.partitionDeleted({ pid });
      if (queue !== undefined && slot >= 0) session.parkedFetches.partitionRemoved(queue, partition);
    }
    const counts = this.#counts;
    const existed = pids.length > 0 || hasOverride || counts.timers + counts.keys > 0;
    const names = readers.map((each) => ({ queue: each }));
    return { queue: name, partition, dryRun, existed, messages, ...counts, readers: names };
  }

  #count(pids: readonly number[], prefixes: readonly KeyPrefix[]): void {
    const { state, nowUs, tenant } = this.#session.context;
    const counts = this.#counts;
    for (const pid of pids) {
      counts.deadLetters += state.deadLetters.countOfPid(pid);
      for (const pin of state.links.pinsInto(pid)) {
        if (!pids.includes(pin.pid)) counts.deadLetters += state.deadLetters.rowsAt(pin.pid, pin.offset).length;
      }
    }
    state.timers.forEachOfPartition(tenant, this.#request.queue, this.#request.partition, () => ++counts.timers > 0);
    for (const prefix of prefixes) forEachKeyIn(state, prefix, nowUs, () => ++counts.keys > 0);
  }

  /** The dead letters of links go too: they would keep the partition's IDs and error texts, without a payload. */
  #releaseLinks(queue: Queue, pid: number): ReturnType<LinkRelease['step']> {
    const { context } = this.#session;
    if (this.#release?.pid !== pid) this.#release = { pid, links: new LinkRelease(context, queue, pid) };
    return this.#release.links.step(context, (pin) => {
      this.#counts.deadLetters += removeDeadLetters(context, pin);
    });
  }

  /** Returns the largest number of rows of one kind. */
  #deleteRows(pids: readonly number[], prefixes: readonly KeyPrefix[]): number {
    const { state, journal, nowUs, tenant } = this.#session.context;
    const { queue, partition } = this.#request;
    const letters = pids.flatMap((pid) => state.deadLetters.someOfPid(pid, rowsPerSlice));
    for (const { stampUs, index, pid } of letters) journal.deadLetterRemoved({ stampUs, index, pid });
    const { timers } = state;
    const timerKeys: string[] = [];
    timers.forEachOfPartition(tenant, queue, partition, (row) => timerKeys.push(timers.keyOf(row)) < rowsPerSlice);
    if (timerKeys.length > 0) journal.timersEnded({ tenant, queue, timerKeys, fired: false });
    const places: string[] = [];
    prefixes.every((prefix) => forEachKeyIn(state, prefix, nowUs, (place) => places.push(place) < rowsPerSlice));
    for (const place of places) {
      const version = state.kv.nextVersion;
      journal.kvWritten({ ...namesOfPlace(place), version, stampUs: nowUs, value: null, expiresUs: 0 });
    }
    this.#counts.deadLetters += letters.length;
    this.#counts.timers += timerKeys.length;
    this.#counts.keys += places.length;
    return Math.max(letters.length, timerKeys.length, places.length);
  }
}

function keyPrefixes(context: DecisionContext, queue: Queue, partition: string, pids: readonly number[]): KeyPrefix[] {
  const ofSdk = sdkStreamState(queue, partition, listStreams(context, '', Number.POSITIVE_INFINITY));
  return [scopedKeys(queue, partition), ...pids.map((pid) => streamState(queue, pid)), ...ofSdk];
}
