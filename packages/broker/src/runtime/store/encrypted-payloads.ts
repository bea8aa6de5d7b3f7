/** Finds the encrypted payloads that a store retains. */

import { type BlockReader, readLogEntries, recordFlag } from '../../codec/mod.ts';
import { isSealed, namesOfPlace } from '../../core/mod.ts';
import type { Scheduler } from '../../platform/ports/mod.ts';
import { ciphertextOf } from '../loop/sealed-journal.ts';
import type { Store } from './store.ts';
import { StoreAccess, StoreDamage } from './store-access.ts';

export interface EncryptedPayload {
  readonly kind: 'message' | 'dead letter' | 'timer' | 'log entry' | 'key';
  /** Its queue, or the namespace of a key. */
  readonly owner: { readonly name: string; readonly tenant: number };
  readonly bytes: Uint8Array;
}

/** Yields one payload per block, since a block is written with one key. Likely places come first. The store must be idle. */
export async function* encryptedPayloads(store: Store, scheduler: Scheduler): AsyncGenerator<EncryptedPayload> {
  const { state } = store;
  const { deadLetters, partitions, queueByNumber, timers } = state;
  const access = new StoreAccess(store, scheduler);
  for (const row of timers.all()) {
    if (!timers.isEncrypted(row)) continue;
    const value = { ...timers.payloadOf(row), at: 0 };
    const bytes = new Uint8Array(value.length);
    if ((await access.readValues([value], bytes).catch(skipDamage)) !== null)
      yield { kind: 'timer', owner: timers.queueOf(row), bytes };
  }
  for (const [place, { value }] of state.kv.all(state.lastStampUs)) {
    const bytes = isSealed(value) ? ciphertextOf(value) : null;
    if (bytes === null) continue;
    const { tenant, namespace } = namesOfPlace(place);
    yield { kind: 'key', owner: { tenant, name: namespace }, bytes };
  }
  // A plain queue may have encrypted copies, and keeps its encrypted messages when encryption is turned off.
  const queues = [...queueByNumber.values()].sort(
    (a, b) => Number(b.options.encryptionEnabled) - Number(a.options.encryptionEnabled),
  );
  for (const queue of queues) {
    for (const slot of queue.slots.subarray(0, queue.slotCount)) {
      // Reading all of the other queues would download the bucket.
      const isSampled = state.tier.end > 0 && !queue.options.encryptionEnabled;
      const from = Math.max(partitions.logStart[slot], isSampled ? partitions.nextOffset[slot] - 1 : 0);
      for (let offset = from; offset < partitions.nextOffset[slot];) {
        const block = await access.readBlock(slot, partitions.pid[slot], offset).catch(skipDamage);
        const bytes = ciphertextFrom(block, offset);
        if (bytes !== null) yield { kind: 'message', owner: queue, bytes };
        offset = block === null ? offset + 1 : block.firstOffset + block.count;
      }
    }
  }
  for (const { pid, offset } of deadLetters.all()) {
    const slot = state.slotOf(pid);
    if (slot < 0) continue;
    const bytes = ciphertextAt(await access.readBlock(slot, pid, offset).catch(skipDamage), offset);
    if (bytes !== null) yield { kind: 'dead letter', owner: state.queueOfSlot(slot), bytes };
  }
  // A log is encrypted if the broker had a key at the time of the append, whatever its message is.
  const { logs, isLogLive } = state.jobs;
  for (const row of [...logs.all()].filter(isLogLive)) {
    const queue = state.queueOfSlot(state.slotOf(logs.pid[row])).base;
    for (const run of logs.runsOf(row)) {
      const bytes = new Uint8Array(run.length);
      if (run.length === 0 || (await access.readValues([{ ...run, at: 0 }], bytes).catch(skipDamage)) === null)
        continue;
      const entry = readLogEntries(bytes).find(({ isEncrypted }) => isEncrypted);
      if (entry !== undefined) yield { kind: 'log entry', owner: queue, bytes: entry.value };
    }
  }
}

/** The first one in the block, from `offset` on. */
function ciphertextFrom(block: BlockReader | null, offset: number): Uint8Array | null {
  for (let at = offset; block !== null && at < block.firstOffset + block.count; at++) {
    const bytes = ciphertextAt(block, at);
    if (bytes !== null) return bytes;
  }
  return null;
}

function ciphertextAt(block: BlockReader | null, offset: number): Uint8Array | null {
  if (block === null) return null;
  block.select(offset - block.firstOffset);
  return (block.flags & recordFlag.encrypted) === 0 ? null : block.bytes.subarray(block.payloadStart, block.payloadEnd);
}

/** Damaged data says nothing about the key. */
function skipDamage(error: unknown): null {
  if (error instanceof StoreDamage) return null;
  throw error;
}
