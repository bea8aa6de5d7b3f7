import { createHasher } from '../../src/codec/mod.ts';
import type { BrokerState } from '../../src/core/mod.ts';
import { hashState } from '../../src/storage/folder/snapshots.ts';
import { StateReplay } from '../../src/storage/folder/state-replay.ts';
import { verifyLog } from '../../src/storage/offline.ts';
import { Violation } from './audits/violation.ts';
import type { SimulatedDisk } from './host/simulated-disk.ts';

/**
 * Replays the log of a folder, and throws unless that gives the state. Returns the last entry that holds decisions; a start that failed may leave a mark
 * behind it.
 *
 * @param isWhole false: segments are damaged, and states are not compared
 */
export async function checkReplay(disk: SimulatedDisk, state: BrokerState, isWhole = true): Promise<number> {
  const hasher = await createHasher(0, 0);
  const replay = await StateReplay.over(disk.copy(), hasher);
  let lastDecided = 0;
  const report = await verifyLog(disk.copy(), hasher, (header, bytes, view, from, to) => {
    lastDecided = header.sequence;
    if (isWhole) replay.visit(header, bytes, view, from, to);
  });
  if (!isWhole) return lastDecided;
  if (report.damage.length > 0) throw new Violation(`the log is damaged: ${report.damage[0].reason}`);
  const live = await hashState(state);
  const replayed = await hashState(replay.state);
  if (live !== replayed) throw new Violation(`replaying the log gives the state ${replayed}, the live one is ${live}`);
  return lastDecided;
}
