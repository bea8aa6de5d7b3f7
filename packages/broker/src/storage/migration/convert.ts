/**
 * Writes the contents of a legacy data directory as a current one whose history is packed:
 *
 *   packed segments with the values of edge tables, at their legacy addresses, so that rows stay as they are
 *   packed segments with the blocks, byte for byte, and their sidecars
 *   a snapshot, a segment with one entry, and a second snapshot
 */
import { entryHeader, type Hasher } from '../../codec/mod.ts';
import type { BrokerState, StoredValue } from '../../core/mod.ts';
import type { Disk, LogAddress } from '../../platform/ports/mod.ts';
import { SystemScheduler } from '../../platform/system/system-scheduler.ts';
import { DraftJournal } from '../../runtime/mod.ts';
import { type Say, saveSnapshot } from '../folder/snapshots.ts';
import { SoloLog } from '../log/solo-log.ts';
import { replaceFile } from '../replace-file.ts';
import { emptyEntryFacts } from '../segments/log-entry.ts';
import { PackWriter } from '../segments/pack-format.ts';
import {
  downgradeGuardBase,
  newSegmentHeader,
  segmentFolder,
  segmentHeader,
  segmentPath,
} from '../segments/segment-format.ts';
import { writeSidecar } from '../sidecars/sidecar-build.ts';
import { SegmentColumns } from '../sidecars/sidecar-columns.ts';
import { copySidecar } from '../sidecars/sidecar-copy.ts';
import { headerOf, neededBlocks } from './legacy-blocks.ts';
import { type LegacyLog, viewOf } from './legacy-log.ts';
import { recoverLegacyState } from './legacy-state.ts';

const epoch = 1;

/** Resolves with the state that `target` holds, once all of it is durable. */
export async function convert(source: LegacyLog, target: Disk, packBytes: number, log: Say): Promise<BrokerState> {
  const recovered = await recoverLegacyState(source, log);
  const { state } = recovered;
  await target.makeFolder(segmentFolder);
  const packs = new PackSeries(target, source.hasher, packBytes);
  try {
    for (const { address, length } of valuesOf(state))
      await packs.addValue(address, await source.read(address, length));
    packs.end = recovered.tail;
    await packs.seal();
    const lastStampBySlot = new Float64Array(state.partitions.pid.length);
    for await (const { bytes, isLive } of neededBlocks(source, recovered, log)) {
      const { pid, stampUs } = headerOf(bytes);
      const slot = state.slotOf(pid);
      if (stampUs <= lastStampBySlot[slot]) continue;
      lastStampBySlot[slot] = stampUs;
      await packs.addBlock(bytes, stampUs, isLive);
    }
    await packs.seal();
  } finally {
    await packs.abandon();
  }
  await beginLog(target, source.hasher, state, packs.count, packs.end);
  return state;
}

/** The values that rows refer to, in order of address. */
export function* valuesOf(state: BrokerState): Generator<StoredValue> {
  const rows: number[] = [];
  const take = ({ address, length, checksum }: StoredValue) => rows.push(address, length, checksum);
  for (const _ of state.walkValues(4096, () => true, take));
  const order = Uint32Array.from({ length: rows.length / 3 }, (_, i) => 3 * i).sort((a, b) => rows[a] - rows[b]);
  for (const at of order) yield { address: rows[at], length: rows[at + 1], checksum: rows[at + 2] };
}

async function beginLog(
  disk: Disk,
  checksum: Hasher,
  state: BrokerState,
  sequence: number,
  base: LogAddress,
): Promise<void> {
  const stampUs = (Math.floor(state.lastStampUs / 1000) + 1) * 1000;
  state.identity = { ...state.identity, legacyIdsBeforeUs: stampUs };
  await saveSnapshot(disk, checksum, { state, sequence, address: base }, sequence);
  const header = newSegmentHeader({ base, firstSequence: sequence + 1, epoch }, checksum);
  await replaceFile(disk, '', segmentPath(base), header);
  viewOf(header).setUint32(segmentHeader.versionAt, 2, true);
  await replaceFile(disk, '', segmentPath(downgradeGuardBase), header);
  // Opening syncs the names of both files.
  const log = await SoloLog.open({ disk, checksum, scheduler: new SystemScheduler() });
  const journal = new DraftJournal(log.draft, state, checksum);
  // There are no keys: the record only moves the last stamp past those of legacy ids.
  journal.write.kvExpired({ stampUs });
  log.seal({ stampUs, digest: journal.digestBefore, recordCount: journal.recordCount });
  await log.close();
  await saveSnapshot(disk, checksum, { state, sequence: sequence + 1, address: log.tail }, sequence);
}

/** Writes consecutive packed segments from address 0 on. Each counts as one entry of the log. */
class PackSeries {
  count = 0;
  end: LogAddress = 0;
  readonly #disk: Disk;
  readonly #hasher: Hasher;
  readonly #packBytes: number;
  readonly #entry = emptyEntryFacts();
  #writer: PackWriter | null = null;
  #columns = new SegmentColumns(0, 0);
  /** Stamp of the newest block that is in the sidecar only. */
  #idsStampUs = 0;

  constructor(disk: Disk, hasher: Hasher, packBytes: number) {
    this.#disk = disk;
    this.#hasher = hasher;
    this.#packBytes = packBytes;
  }

  async addValue(address: LogAddress, bytes: Uint8Array): Promise<void> {
    await (await this.#open()).add(address, bytes, 'value');
    await this.#advance(address + bytes.length);
  }

  async addBlock(bytes: Uint8Array, stampUs: number, isLive: boolean): Promise<void> {
    this.#entry.address = this.end - entryHeader.bytes;
    this.#columns.addEntry(this.#entry, bytes, viewOf(bytes), 0, bytes.length);
    if (isLive) await (await this.#open()).add(this.end, bytes, 'blocks');
    else this.#idsStampUs = stampUs;
    await this.#advance(this.end + bytes.length);
  }

  async seal(): Promise<void> {
    const { end } = this;
    const { base, blockCount } = this.#columns;
    if (end === base) return;
    const firstSequence = ++this.count;
    const idsStampUs = this.#idsStampUs;
    await (await this.#open()).finish({ base, end, firstSequence, judgedAfter: firstSequence, epoch, idsStampUs });
    this.#writer = null;
    this.#columns.end = end;
    if (blockCount > 0) await writeSidecar(this.#disk, this.#hasher, this.#columns);
    if (idsStampUs > 0) await copySidecar(this.#disk, this.#hasher, base);
    this.#columns = new SegmentColumns(end, end);
    this.#idsStampUs = 0;
  }

  async abandon(): Promise<void> {
    await this.#writer?.abandon();
  }

  async #open(): Promise<PackWriter> {
    this.#writer ??= await PackWriter.begin(this.#disk, this.#hasher);
    return this.#writer;
  }

  async #advance(end: LogAddress): Promise<void> {
    this.end = end;
    if (end - this.#columns.base >= this.#packBytes) await this.seal();
  }
}
