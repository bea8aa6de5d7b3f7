/**
 * Plans and writes a repaired log. Damaged files and the last one become packed segments, which keep all addresses and need
 * no entries; a sorted pack stays one. A snapshot of the salvaged state and an empty segment follow them. Other files are used as they are.
 */
import { block } from '../../../codec/mod.ts';
import { type BrokerState, dutiesOf, hasNewestFormat, type StoredValue } from '../../../core/mod.ts';
import type { Disk } from '../../../platform/ports/mod.ts';
import { SortedWriter } from '../../packs/sorted-writer.ts';
import { replaceFile } from '../../replace-file.ts';
import { readSegment } from '../../segments/log-reader.ts';
import { PackWriter } from '../../segments/pack-format.ts';
import { newSegmentHeader, segmentFolder, segmentPath } from '../../segments/segment-format.ts';
import { buildSidecar } from '../../sidecars/sidecar-build.ts';
import { copySidecar } from '../../sidecars/sidecar-copy.ts';
import { saveSnapshot } from '../snapshots.ts';
import { BlockCoverage, type Gap } from './block-coverage.ts';
import type { DamagedLog, LogFile } from './damaged-log.ts';
import { type Losses, type LostMessages, tenantName } from './losses.ts';
import { LostLinks, withoutKeys } from './lost-links.ts';
import { blocksOf, bytesAt, type Extent, endOf, type FoundBlock, type Piece, viewOf } from './pieces.ts';
import { fillGaps, neededRuns, placeholderBytes } from './placeholders.ts';
import { RepairError } from './repair-error.ts';
import type { SalvagedState } from './salvage-state.ts';

type Content = (FoundBlock & { readonly isPlaceholder?: true }) | StoredValue;

export interface PlannedFile extends LogFile {
  /** What the new file holds; null = the file is kept as it is. */
  readonly contents: Content[] | null;
  /** See `LostLinks.find`. */
  readonly lostLinks?: ReadonlyMap<number, readonly number[]>;
}

const byAddress = (a: Extent, b: Extent): number => a.address - b.address;

function valuesIn(state: BrokerState, { base, end }: LogFile): StoredValue[] {
  const values = new Map<number, StoredValue>();
  const isInside = (address: number, length: number): boolean => length > 0 && address >= base && address < end;
  Array.from(
    state.walkValues(65_536, isInside, ({ address, length, checksum }) =>
      values.set(address, { address, length, checksum }),
    ),
  );
  return [...values.values()];
}

function isIntact({ hasher }: DamagedLog, pieces: readonly Piece[], value: StoredValue): boolean {
  const bytes = bytesAt(pieces, value);
  if (bytes === undefined) return false;
  hasher.checksum(bytes, 0, bytes.length);
  return hasher.low === value.checksum;
}

function freeRanges({ base, end, contents }: PlannedFile, isSorted: boolean): Extent[] {
  if (contents === null) return [];
  const taken = isSorted ? contents.filter((content) => 'pid' in content) : contents;
  const free: Extent[] = [];
  let address = base;
  for (const used of [...taken.sort(byAddress), { address: end, length: 0 }]) {
    if (used.address - address > block.headerBytes) free.push({ address, length: used.address - address });
    address = endOf(used);
  }
  return free;
}

/** Decides what each file keeps. Removes what is lost from the state, and adds it to `losses`. Writes nothing. */
export async function planFiles(
  log: DamagedLog,
  { state, sequence, address }: SalvagedState,
  losses: Losses,
): Promise<PlannedFile[]> {
  const coverage = new BlockCoverage(state);
  const lostValues = new Set<number>();
  const files: PlannedFile[] = [];
  for (const found of log.files.filter(({ base }) => base < address)) {
    // A pack that is newer than the state lacks data that the state still has.
    const isKept = !found.isDamaged && found.end <= address && (found.pack?.judgedAfter ?? 0) <= sequence;
    const file: PlannedFile = { ...found, end: Math.min(found.end, address), contents: isKept ? null : [] };
    files.push(file);
    const pieces = await log.pieces(file);
    if (log.isSorted(file) && (file.pack?.end ?? 0) > address) {
      throw new RepairError(`no intact snapshot covers ${file.path}: restore a backup`);
    }
    for (const piece of pieces) coverBlocks(coverage, piece, file, log);
    const valuePieces = isKept ? [] : await log.valuePieces(file, pieces);
    for (const value of isKept ? [] : valuesIn(state, file)) {
      if (isIntact(log, valuePieces, value)) file.contents?.push(value);
      else lostValues.add(value.address);
    }
  }
  const { gaps, rescued } = coverage.finish(address);
  const links = state.links.isUsed && gaps.length > 0 ? await planLostLinks(log, state, gaps, files) : [];
  const rewritten = files.filter(({ contents }) => contents !== null);
  const place = (content: Content) => rewritten.find(({ end }) => content.address < end)?.contents?.push(content);
  rescued.forEach(place);
  for (const placeholder of fillGaps(
    state,
    gaps,
    files.flatMap((file) => freeRanges(file, log.isSorted(file))),
    losses,
  )) {
    coverage.count(placeholder);
    place({ ...placeholder, isPlaceholder: true });
  }
  // A filtered group has only what its queue has.
  for (const each of links) if (each.group === undefined) losses.messages.push(each);
  coverage.correctRetainedBytes();
  for (const values of lostValues.size > 0 ? dutiesOf('values') : []) {
    for (const { text, tenant } of values.removeLost(state, lostValues)) {
      losses.other.push(`${text} (tenant ${tenantName(state.tenants.of(tenant))})`);
    }
  }
  return files;
}

/** Has the files with links to lost messages rewritten. Returns those links. */
async function planLostLinks(
  log: DamagedLog,
  state: BrokerState,
  gaps: readonly Gap[],
  files: PlannedFile[],
): Promise<LostMessages[]> {
  const origins = new Map<number, [number, number][]>();
  for (const { pid, from, to } of gaps)
    origins.set(pid, [...(origins.get(pid) ?? []), ...neededRuns(state, pid, from.firstOffset, to.firstOffset)]);
  const links = new LostLinks(state, log.hasher, origins);
  for (const [index, file] of files.entries()) {
    const pieces = await log.pieces(file);
    const lostLinks = links.find(pieces, file.end);
    if (lostLinks.size === 0) continue;
    const contents = file.contents ?? [
      ...pieces.flatMap((piece) => [...blocksOf(piece, log.hasher)]),
      ...valuesIn(state, file),
    ];
    files[index] = { ...file, contents, lostLinks };
  }
  return links.lost;
}

function coverBlocks(
  coverage: BlockCoverage,
  piece: Piece,
  { contents, end }: PlannedFile,
  { hasher }: DamagedLog,
): void {
  for (const found of blocksOf(piece, hasher)) {
    if (endOf(found) > end) return;
    if (piece.kind === 'suspect') coverage.addSuspect(found);
    else {
      coverage.add(found);
      contents?.push(found);
    }
  }
}

/** Writes the new files into `target`, which holds the kept ones already. */
export async function writeFiles(
  log: DamagedLog,
  salvaged: SalvagedState,
  files: readonly PlannedFile[],
  target: Disk,
): Promise<void> {
  const { hasher } = log;
  const { state, sequence, address } = salvaged;
  const toIndex: PlannedFile[] = [];
  let firstSequence = 0;
  let epoch = 0;
  for (const file of files) {
    // In place of a damaged header, any numbers do that keep the files in order.
    firstSequence = file.header?.firstSequence ?? firstSequence + 1;
    epoch = file.header?.epoch ?? epoch;
    if (file.contents === null) continue;
    const pieces = await log.pieces(file);
    const valuePieces = await log.valuePieces(file, pieces);
    const bytesOf = (content: Content): Uint8Array => {
      if (!('pid' in content)) return bytesAt(valuePieces, content) as Uint8Array;
      if (content.isPlaceholder) return placeholderBytes(content, hasher);
      const lostLinks = file.lostLinks?.get(content.address);
      const bytes = bytesAt(pieces, content) as Uint8Array;
      return lostLinks ? withoutKeys(bytes, lostLinks, hasher) : bytes;
    };
    const writer = await PackWriter.begin(target, hasher);
    const toSort: (FoundBlock & { readonly queue: number })[] = [];
    let idsStampUs = 0;
    for (const content of file.contents.sort(byAddress)) {
      const isBlock = 'pid' in content;
      if (!isBlock || !log.isSorted(file))
        await writer.add(content.address, bytesOf(content), isBlock ? 'blocks' : 'value');
      else if (state.slotOf(content.pid) < 0) continue;
      else toSort.push({ ...content, queue: state.queueOfSlot(state.slotOf(content.pid)).number });
      if (isBlock) idsStampUs = Math.max(idsStampUs, content.stampUs);
    }
    const sorted = await SortedWriter.begin(writer, { checksum: hasher, usesZstd: hasNewestFormat(state) });
    toSort.sort((a, b) => a.queue - b.queue || a.pid - b.pid || a.firstOffset - b.firstOffset);
    for (const content of toSort) {
      const bytes = bytesOf(content);
      sorted.add(content.queue, bytes, viewOf(bytes), 0);
      await sorted.flush();
    }
    const facts = { base: file.base, end: file.end, judgedAfter: sequence, firstSequence, epoch, idsStampUs };
    await writer.finish(facts, await sorted.end());
    if (idsStampUs > 0) toIndex.push(file);
  }
  const header = newSegmentHeader(
    { base: address, firstSequence: sequence + 1, epoch: Math.max(epoch, log.lastEpoch) },
    hasher,
  );
  await replaceFile(target, segmentFolder, segmentPath(address).slice(segmentFolder.length + 1), header);
  for (const { base, end } of toIndex) {
    await buildSidecar(target, hasher, (from, visit) => readSegment(target, hasher, from, visit), base, end);
    await copySidecar(target, hasher, base);
  }
  await saveSnapshot(target, hasher, salvaged, 0);
}
