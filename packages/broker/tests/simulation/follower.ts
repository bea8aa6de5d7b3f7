/**
 * A broker's folder to which nobody pushes: it takes the entries that another broker decided, as brokers will that share a log.
 * Its segments have sizes of their own, and it is restarted, takes snapshots and packs segments when it likes.
 */
import assert from 'node:assert/strict';
import { createHasher, readRecords } from '../../src/codec/mod.ts';
import type { Background, LogAddress } from '../../src/platform/ports/mod.ts';
import { SystemClock } from '../../src/platform/system/system-clock.ts';
import type { Store } from '../../src/runtime/mod.ts';
import { StoreAccess } from '../../src/runtime/store/store-access.ts';
import { Reclaimer } from '../../src/runtime/upkeep/reclaimer.ts';
import { openDataFolder } from '../../src/storage/folder/open-folder.ts';
import { buildSnapshot } from '../../src/storage/folder/snapshots.ts';
import { writePack } from '../../src/storage/packs/write-pack.ts';
import { readSegment } from '../../src/storage/segments/log-reader.ts';
import { buildSidecar } from '../../src/storage/sidecars/sidecar-build.ts';
import type { SimulatedDisk } from './host/simulated-disk.ts';
import { SimulatedRandom } from './host/simulated-random.ts';
import type { SimulatedScheduler } from './host/simulated-scheduler.ts';

/** The shared part of an entry, taken apart. */
export interface SharedEntry {
  readonly sequence: number;
  readonly stampUs: number;
  readonly digest: number;
  readonly recordCount: number;
  readonly records: Uint8Array;
}

const rowsAtFirst = 4;

export class Follower {
  readonly disk: SimulatedDisk;
  readonly #scheduler: SimulatedScheduler;
  readonly #segmentBytes: number;
  /** What a planted bug makes of the address of a record. */
  readonly #misplace: (address: LogAddress, store: Store) => LogAddress;
  #store: Store | null = null;

  constructor(
    disk: SimulatedDisk,
    scheduler: SimulatedScheduler,
    segmentBytes: number,
    misplace: (address: LogAddress, store: Store) => LogAddress = (address) => address,
  ) {
    this.disk = disk;
    this.#scheduler = scheduler;
    this.#segmentBytes = segmentBytes;
    this.#misplace = misplace;
  }

  get store(): Store {
    assert.ok(this.#store, 'the follower runs');
    return this.#store;
  }

  async open(): Promise<void> {
    const { disk } = this;
    const opened = openDataFolder({
      disk,
      scheduler: this.#scheduler,
      clock: new SystemClock({
        wallUs: () => 1_600_000_000_000_000,
        monotonicUs: () => this.#scheduler.nowMs * 1000,
        uptimeUs: () => this.#scheduler.nowMs * 1000,
        boot: () => 'another machine',
      }),
      random: new SimulatedRandom(2),
      background: this.#background(),
      logOptions: { segmentBytes: this.#segmentBytes, slabBytes: 4096, tailBytes: 4096, coldBytes: 0 },
      rowsAtFirst,
      log: (level, text) => assert.notEqual(level, 'error', text),
    });
    this.#store = await this.#scheduler.runUntil(opened);
  }

  async restart(): Promise<void> {
    await this.#scheduler.runUntil(this.store.close());
    await this.open();
  }

  /** Writes an entry into the log and applies it; the state must be the one that decided it. */
  apply({ sequence, stampUs, digest, recordCount, records }: SharedEntry): void {
    const { log, state, index } = this.store;
    const { draft } = log;
    assert.equal(log.nextSequence, sequence);
    assert.equal(state.digest >>> 0, digest >>> 0, `the digest before entry ${sequence}`);
    draft.require(records.length);
    const at = draft.position;
    draft.bytes.set(records, at);
    draft.position += records.length;
    state.recordBase = this.#misplace(draft.base + at, this.store) - at;
    readRecords(draft.bytes, draft.view, at, draft.position, state);
    readRecords(draft.bytes, draft.view, at, draft.position, {
      block: (pid, _firstOffset, _stampUs, _count, _length, bytes, view, blockAt) => {
        const slot = state.partitions.findPid(pid);
        if (slot >= 0) index.addBlock(slot, bytes, view, blockAt, draft.base + blockAt);
      },
    });
    log.seal({ stampUs, digest, recordCount });
  }

  async settle(): Promise<void> {
    const { log } = this.store;
    while (log.durableSequence < log.nextSequence - 1) await this.#scheduler.advance(1);
  }

  /** Takes a snapshot of what it holds. */
  async snapshot(): Promise<void> {
    await this.settle();
    const { log, background, snapshotTaken, state } = this.store;
    const built = await this.#scheduler.runUntil(background.buildSnapshot(log.durableSequence));
    assert.equal(built.digest >>> 0, state.digest >>> 0);
    snapshotTaken(built);
  }

  /** Packs what can be packed, as housekeeping does. Returns how many segments were. */
  async pack(): Promise<number> {
    const { store } = this;
    const soon = (): Promise<void> => new Promise((resolve) => this.#scheduler.soon(resolve));
    const host = {
      store,
      access: new StoreAccess(store, this.#scheduler),
      requestSnapshot: () => undefined,
      roomToCopy: async () => Number.POSITIVE_INFINITY,
      clock: { nowUs: () => store.state.lastStampUs },
      noteDamage: (error: Error) => assert.fail(error),
      log: () => undefined,
    };
    const reclaimer = new Reclaimer(
      host,
      { decide: async (work) => work(), pause: soon, wait: soon, isStopped: () => false },
      { packAfterUs: 0, eraseWithinUs: 0 },
      null,
    );
    await this.#scheduler.runUntil(reclaimer.pass());
    return reclaimer.counts.reclaimedSegments;
  }

  #background(): Background {
    const { disk } = this;
    return {
      buildSegmentIndex: async (base, end) => {
        const hasher = await createHasher(0, 0);
        await buildSidecar(disk, hasher, (from, visit) => readSegment(disk, hasher, from, visit), base, end);
      },
      buildSnapshot: (through) => buildSnapshot(disk, through, () => undefined, rowsAtFirst),
      writePack: (job) => writePack(disk, job, async () => undefined),
      cancel: async () => undefined,
      close: async () => undefined,
    };
  }
}
