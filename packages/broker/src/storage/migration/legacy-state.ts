/** Recovers the state of a legacy data directory from its newest snapshot and the log behind it. Never writes. */
import type { BrokerState } from '../../core/mod.ts';
import type { LogAddress } from '../../platform/ports/mod.ts';
import type { Say } from '../folder/snapshots.ts';
import { segmentPath } from '../segments/segment-format.ts';
import type { LegacyEntry, LegacyLog } from './legacy-log.ts';
import { applyLegacyRecord, closedType } from './legacy-records.ts';
import { loadLegacySnapshot } from './legacy-snapshot.ts';

export interface LegacyState {
  readonly state: BrokerState;
  /** Address behind the last entry. Only a torn write follows. */
  readonly tail: LogAddress;
}

export async function recoverLegacyState(source: LegacyLog, log: Say): Promise<LegacyState> {
  const start = await loadLegacySnapshot(source.disk, source.hasher, log);
  const { state } = start;
  let { sequence, address: tail } = start;
  let lastFound = 0;
  let isDigestKnown = true;
  const damage = (base: LogAddress): Error =>
    new Error(`the log is damaged or missing at address ${tail}, in or before ${segmentPath(base)}`);
  for (const base of source.bases.filter((_, i) => (source.bases[i + 1] ?? Infinity) >= start.address)) {
    if (base > tail) throw damage(base);
    for (const entry of await source.entries(base)) {
      lastFound = entry.sequence;
      if (entry.end <= start.address) continue;
      if (entry.sequence === sequence + 1) {
        isDigestKnown = applyEntry(state, entry, isDigestKnown);
        ({ sequence, end: tail } = entry);
      } else if (entry.syncedThrough > tail) throw damage(base);
    }
  }
  if (lastFound < start.sequence) {
    throw new Error(`the log ends with entry ${lastFound}, and the snapshot holds entries up to ${start.sequence}`);
  }
  state.collectGarbage(Number.POSITIVE_INFINITY);
  return { state, tail };
}

/** Returns whether the digest in the next entry can be compared with that of the state. */
function applyEntry(state: BrokerState, entry: LegacyEntry, isDigestKnown: boolean): boolean {
  if (entry.records[0]?.type === closedType) return isDigestKnown;
  if (isDigestKnown && entry.digest !== state.digest >>> 0) {
    throw new Error(`replaying the log gives another state than the one that wrote entry ${entry.sequence}`);
  }
  state.digest = entry.digest | 0;
  const keptDigest = entry.records.map((record) => applyLegacyRecord(state, record));
  return !keptDigest.includes(false);
}
