import { remainsOf } from '../../core/mod.ts';
import type { EntryDraft, Log, RecordIndex } from '../../platform/ports/mod.ts';
import type { Segments, Store } from './store.ts';

function closed(): never {
  throw new Error('the store was closed');
}

const noIndex: RecordIndex = {
  addBlock: closed,
  forgetSlot: closed,
  find: closed,
  load: closed,
  loadByTime: closed,
  peekByTime: closed,
  scan: closed,
  findId: closed,
  mayHoldId: closed,
  loadId: closed,
  peekId: closed,
  generation: 0,
};

const noSegments: Segments = {
  sealed: closed,
  unsealedBlockBytes: closed,
  visitBlocks: closed,
  usesIds: closed,
  pack: closed,
  freeBytes: closed,
  sealSoon: closed,
  removeRemains: closed,
  readErasureNote: closed,
  writeErasureNote: closed,
  expireIds: closed,
  snapshots: closed,
};

function endedLog({ nextSequence, durableSequence, storedSequence, tail }: Log): Log {
  const bytes = new Uint8Array(0);
  const draft: EntryDraft = { bytes, view: new DataView(bytes.buffer), position: 0, base: tail, require: closed };
  return {
    draft,
    nextSequence,
    durableSequence,
    storedSequence,
    tail,
    draftHasRecords: false,
    mayAnswer: () => false,
    seal: closed,
    onDurable: closed,
    onFailure: closed,
    recent: closed,
    resident: closed,
    load: closed,
    expectRereads: closed,
    segmentEnd: closed,
    readInto: closed,
    watch: closed,
  };
}

/**
 * Takes the place of a store that was given up until the folder is open again. It holds nothing that was stored, and refers to nothing of the
 * store, so that the memory of the old state is free before the new one is built.
 */
export function givenUp({ state, log, hasher, random, background, epoch }: Store): Store {
  return {
    log: endedLog(log),
    index: noIndex,
    state: remainsOf(state),
    hasher,
    random,
    background,
    segments: noSegments,
    epoch,
    bytesSinceSnapshot: () => 0,
    segmentCount: () => 0,
    stats: () => ({}),
    snapshotTaken: closed,
    close: async () => undefined,
    abandon: async () => undefined,
  };
}
