/** Finds the newest state that a damaged log still proves: its last intact snapshot, plus the entries that continue it. */
import { entryHeader, type Hasher, recordType } from '../../../codec/mod.ts';
import type { BrokerState } from '../../../core/mod.ts';
import type { LogAddress } from '../../../platform/ports/mod.ts';
import { emptyEntryFacts, readEntryHeader, type StoredEntry, walkRecords } from '../../segments/log-entry.ts';
import { Replay } from '../replay.ts';
import { newestState } from '../snapshots.ts';
import type { DamagedLog } from './damaged-log.ts';
import { blocksOf, endOf, type Piece, viewOf } from './pieces.ts';
import { RepairError } from './repair-error.ts';

export interface SalvagedState {
  readonly state: BrokerState;
  /** The last entry that the state includes, and the address after it. The rest of the log is dropped. */
  readonly sequence: number;
  readonly address: LogAddress;
}

/** Records of pushes, pops and acks. The digest of the state covers their offsets and positions, and the size of their idempotency keys. */
const digestedTypes: readonly number[] = [
  recordType.block,
  recordType.partition,
  recordType.cursor,
  recordType.request,
];

/** The header of a damaged entry whose structure is intact, and whose damage is explained by a block with a bad checksum. */
function entryWithDamagedPayload(piece: Piece, hasher: Hasher): StoredEntry | undefined {
  const { bytes, address } = piece;
  const view = viewOf(bytes);
  const entry = emptyEntryFacts();
  if (bytes.length < entryHeader.bytes || readEntryHeader(view, 0, address, entry) !== null) return undefined;
  const types: number[] = [];
  const problem = walkRecords(bytes, view, entryHeader.bytes, bytes.length, entry.recordCount, (type) =>
    types.push(type),
  );
  if (problem !== null || entry.length !== bytes.length || !types.every((type) => digestedTypes.includes(type)))
    return undefined;
  const blocks = types.filter((type) => type === recordType.block).length;
  return [...blocksOf(piece, hasher)].length < blocks ? entry : undefined;
}

/** The pieces from an address on, until the entries end at a packed segment. */
async function* piecesFrom(log: DamagedLog, address: LogAddress): AsyncGenerator<Piece> {
  for (const file of log.files.filter(({ end }) => end > address)) {
    if (file.pack !== null) return;
    yield* (await log.pieces(file)).filter((piece) => piece.address >= address);
  }
}

/**
 * An entry with a damaged payload is applied on trial. It counts once the next intact entry confirms the digest of the
 * resulting state; otherwise the replay starts over and stops before it.
 */
export async function salvageState(log: DamagedLog, stopAt = Number.POSITIVE_INFINITY): Promise<SalvagedState> {
  const { state, unread, ...reached } = await newestState(log.disk, log.hasher, () => undefined, 1024);
  if (unread !== null) throw new RepairError(`${unread.message}. To repair without it, move it out of the directory`);
  const replay = new Replay(state);
  let onTrial: LogAddress | null = null;
  for await (const piece of piecesFrom(log, reached.address)) {
    const { address, bytes } = piece;
    const entry = piece.entry ?? entryWithDamagedPayload(piece, log.hasher);
    if (address >= stopAt || address !== reached.address || entry?.sequence !== reached.sequence + 1) break;
    if (onTrial !== null && state.lastStampUs > entry.stampUs) break;
    if (piece.kind === 'suspect') onTrial ??= address;
    try {
      replay.apply(entry, bytes, viewOf(bytes), entryHeader.bytes, bytes.length);
    } catch (error) {
      if (onTrial !== null) break;
      throw new RepairError(`entry ${entry.sequence} is intact, but cannot be applied: ${(error as Error).message}`);
    }
    if (piece.kind === 'entry') onTrial = null;
    Object.assign(reached, { sequence: entry.sequence, address: endOf(entry) });
  }
  if (onTrial !== null) return salvageState(log, onTrial);
  if (!state.exists) {
    throw new RepairError(
      `${log.disk.location} has neither an intact snapshot nor the start of its log: restore a backup`,
    );
  }
  state.collectGarbage(Number.POSITIVE_INFINITY);
  return { state, ...reached };
}
