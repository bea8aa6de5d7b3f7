/**
 * Three folders that hold the same entries: that of the broker that decides, with small segments, which is restarted, killed and
 * packed again and again; one with large segments that only applies; one in between that applies, restarts and packs at times of its
 * own. Whatever differs between them must not show in the state: the digest is the same at every entry, and a snapshot is the same
 * file, byte for byte. What is kept reads the same in all of them.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { LogAddress } from '../../src/platform/ports/mod.ts';
import type { Store } from '../../src/runtime/mod.ts';
import { StoreAccess } from '../../src/runtime/store/store-access.ts';
import { buildSnapshot, hashState } from '../../src/storage/folder/snapshots.ts';
import { EdgeMachine } from '../runtime/edge-machine.ts';
import { Follower, type SharedEntry } from './follower.ts';
import type { SimulatedDisk } from './host/simulated-disk.ts';
import { SimulatedRandom } from './host/simulated-random.ts';
import type { SimulatedScheduler } from './host/simulated-scheduler.ts';

/** The broker that decides, and what it sealed. */
class Owner extends EdgeMachine {
  sealed: SharedEntry[] = [];

  constructor() {
    super(16_384, { store: (store) => this.#listen(store) });
  }

  /** Entries that are on disk and were not taken yet. */
  take(): SharedEntry[] {
    const { durableSequence } = this.store.log;
    const durable = this.sealed.filter(({ sequence }) => sequence <= durableSequence);
    this.sealed = this.sealed.filter(({ sequence }) => sequence > durableSequence);
    return durable;
  }

  #listen({ log }: Store): void {
    // What a crash took back was decided anew.
    this.sealed = this.sealed.filter(({ sequence }) => sequence < log.nextSequence);
    const seal = log.seal.bind(log);
    const entryHeaderBytes = 64;
    log.seal = (facts) => {
      const { draft } = log;
      const records = draft.bytes.slice(log.tail + entryHeaderBytes - draft.base, draft.position);
      const sequence = seal(facts);
      this.sealed.push({ ...facts, sequence, records });
      return sequence;
    };
  }
}

async function work(owner: Owner, random: SimulatedRandom, round: number): Promise<void> {
  const long = 'z'.repeat(150);
  for (let i = 0; i < 25; i++) {
    const id = `${round}-${i}`;
    await owner.push([{ id: `k-${id}`, partition: `p${random.integer(3)}`, payload: id, queue: 'kept' }]);
    for (let n = 0; n < 3; n++)
      await owner.push([{ id: `n-${id}-${n}`, partition: `n${n}`, payload: long, queue: 'noise' }]);
    await owner.enqueue([{ seq: 1_000_000 + round * 100 + i, value: `kept ${id}` }]);
    await owner.enqueue([{ seq: i, value: long }]);
    await owner.insert([{ source: 's', target: round * 100 + i, rank: i, text: id }]);
    if (!random.chance(0.2)) continue;
    const { leaseStamp, records } = await owner.pop('g', 3, 2, 'kept');
    const status = random.chance(0.3) ? 'dlq' : 'completed';
    await owner.ack(
      'g',
      leaseStamp,
      records.map(({ id: record, pid }) => ({ id: record, pid, status })),
    );
  }
  await owner.commit(0, 1000);
  await owner.commit(1, 1000);
  await owner.pass(5 + random.integer(20));
}

/** The bytes of a snapshot of the state behind an entry, made of a copy of the folder. */
async function snapshotOf(disk: SimulatedDisk, sequence: number): Promise<Uint8Array> {
  const copy = disk.copy();
  await buildSnapshot(copy, sequence, () => undefined, 4);
  const path = copy.paths().findLast((name) => name.endsWith(`${sequence.toString(16).padStart(16, '0')}.snap`));
  assert.ok(path);
  return copy.contents(path);
}

/** All blocks that partitions keep, as they are read. */
async function readKept(store: Store, scheduler: SimulatedScheduler): Promise<Map<string, Uint8Array>> {
  const access = new StoreAccess(store, scheduler);
  const { partitions } = store.state;
  const found = new Map<string, Uint8Array>();
  for (let slot = 0; slot < partitions.count; slot++) {
    const pid = partitions.pid[slot];
    for (let offset = partitions.logStart[slot]; offset < partitions.nextOffset[slot];) {
      const block = await scheduler.runUntil(access.readBlock(slot, pid, offset));
      found.set(`${pid}/${offset}`, block.bytes.slice(block.at, block.at + block.length));
      offset = block.firstOffset + block.count;
    }
  }
  return found;
}

type Misplace = (address: LogAddress, store: Store) => LogAddress;

async function live(seed: number, misplace?: Misplace): Promise<{ packed: number; entries: number }> {
  const random = new SimulatedRandom(seed, 3);
  const owner = new Owner();
  await owner.begin();
  await owner.configure({ retentionEnabled: true, retentionSeconds: 8 }, 'noise');
  await owner.configure({ retryLimit: 0 }, 'kept');
  // A broker that joins begins with a copy of another one's folder.
  owner.take();
  const { scheduler } = owner;
  const passive = new Follower(owner.disk.copy(), scheduler, 1 << 20, misplace);
  const active = new Follower(owner.disk.copy(), scheduler, 5000 + random.integer(20_000));
  for (const follower of [passive, active]) await follower.open();
  let packed = 0;
  let entries = 0;
  for (let round = 0; round < 6; round++) {
    await work(owner, random, round);
    const taken = owner.take();
    entries += taken.length;
    for (const follower of [passive, active]) {
      for (const entry of taken) follower.apply(entry);
      await follower.settle();
    }
    const last = owner.store.log.durableSequence;
    assert.equal(passive.store.log.durableSequence, last);
    const expected = await snapshotOf(owner.disk, last);
    const expectedHash = await hashState(owner.store.state);
    for (const follower of [passive, active]) {
      assert.equal(await hashState(follower.store.state), expectedHash, `the state behind entry ${last}`);
      assert.ok(Buffer.from(await snapshotOf(follower.disk, last)).equals(expected), `the snapshots of entry ${last}`);
    }
    if (random.chance(0.8)) await active.snapshot();
    packed += await active.pack();
    if (random.chance(0.5)) await active.restart();
    if (random.chance(0.4)) await owner.restart();
    else if (random.chance(0.5)) {
      owner.kill('power');
      await owner.start();
    }
  }
  const kept = await readKept(passive.store, scheduler);
  assert.ok(kept.size > 100);
  assert.deepEqual(await readKept(active.store, scheduler), kept);
  const last = passive.store.log.durableSequence;
  assert.deepEqual(await snapshotOf(active.disk, last), await snapshotOf(passive.disk, last));
  return { packed, entries };
}

describe('brokers that hold the same entries', () => {
  it('have equal digests and equal snapshots, whatever sizes, restarts and packing each of them has', async () => {
    let packed = 0;
    for (let seed = 1; seed <= 3; seed++) {
      const result = await live(seed).catch((error: Error) => {
        error.message = `seed ${seed}: ${error.message}`;
        throw error;
      });
      packed += result.packed;
      assert.ok(result.entries > 500);
    }
    assert.ok(packed > 6, `${packed} segments were packed`);
  });

  it('would not, if addresses counted the headers of segments', async () => {
    const counting: Misplace = (address, store) => address + 64 * store.segmentCount();
    await assert.rejects(live(1, counting), /the state behind entry/);
  });
});
