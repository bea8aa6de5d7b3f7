/** Loads a snapshot of format 1 by converting its sections to the current format. The container is the same. */
import type { Hasher } from '../../codec/mod.ts';
import { BrokerState, StateLoader, type StatePiece, saveState } from '../../core/mod.ts';
import type { Disk } from '../../platform/ports/mod.ts';
import type { Say, Start } from '../folder/snapshots.ts';
import { findSnapshots } from '../snapshot-file.ts';
import { viewOf } from './legacy-log.ts';
import { upgradeQueue, withTenant } from './legacy-records.ts';

/** The state of the newest intact snapshot, or an empty one. */
export async function loadLegacySnapshot(disk: Disk, hasher: Hasher, log: Say): Promise<Omit<Start, 'unread'>> {
  for await (const found of findSnapshots(disk, hasher)) {
    if (found instanceof Error) {
      log('warn', `${found.message}; using the snapshot before it, or the whole log`);
      continue;
    }
    const { format, sequence, address } = found.meta;
    if (format !== 1) throw new Error(`${found.path} has the unknown format ${format}`);
    const loader = new StateLoader();
    for await (const piece of found.chunks()) {
      if (piece.name !== 'reclaimed') loader.add({ name: piece.name, bytes: upgradeSection(piece) });
    }
    return { state: loader.finish(), sequence, address };
  }
  return { state: new BrokerState(), sequence: 0, address: 0 };
}

const parse = (bytes: Uint8Array) => JSON.parse(new TextDecoder().decode(bytes));
const encode = (value: unknown): Uint8Array => new TextEncoder().encode(JSON.stringify(value));

function upgradeSection({ name, bytes }: StatePiece): Uint8Array {
  switch (name) {
    case 'meta': {
      const [empty] = saveState(new BrokerState());
      const meta = parse(bytes);
      return encode({ ...parse(empty.bytes), ...meta, identity: { shard: 0, ...meta.identity } });
    }
    case 'queues':
      return encode(parse(bytes).map(upgradeQueue));
    case 'traces':
      return encode(parse(bytes).map(withTenant));
    case 'edge-tables': {
      const all = parse(bytes);
      for (const table of all.tables) table.record = withTenant(table.record);
      return encode({ ...all, databases: all.databases.map(withTenant) });
    }
    case 'cursors':
      return upgradeCursors(bytes);
    case 'due':
      return upgradeDelayed(bytes);
    default:
      return bytes;
  }
}

const cursorRow = { bytes: 53, flagsAt: 12, claimFollows: 128, claimBytes: 49 } as const;

/** Each claim gains u32 lostCount = 0 and f64 aloneThrough = −1. */
function upgradeCursors(bytes: Uint8Array): Uint8Array {
  const result = new Uint8Array(2 * bytes.length);
  let end = 0;
  for (let at = 0; at < bytes.length;) {
    const hasClaim = (bytes[at + cursorRow.flagsAt] & cursorRow.claimFollows) !== 0;
    const length = cursorRow.bytes + (hasClaim ? cursorRow.claimBytes : 0);
    result.set(bytes.subarray(at, at + length), end);
    at += length;
    end += length;
    if (!hasClaim) continue;
    viewOf(result).setFloat64(end + 4, -1, true);
    end += 12;
  }
  return result.subarray(0, end);
}

/** Each row of 32 bytes gains u8 isDate = 0. */
function upgradeDelayed(bytes: Uint8Array): Uint8Array {
  const rows = bytes.length / 32;
  const result = new Uint8Array(rows * 33);
  for (let row = 0; row < rows; row++) result.set(bytes.subarray(row * 32, row * 32 + 32), row * 33);
  return result;
}
