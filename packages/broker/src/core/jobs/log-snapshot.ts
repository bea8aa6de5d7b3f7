/**
 * Message logs in a snapshot, in the order of their table.
 *
 *   log   f64 pid, offset, originPid, createdUs | u32 subscription, events, failures, awaited, number of runs | runs
 *   run   f64 address | u32 length, checksum, position after it
 */

import { assert } from '../assert.ts';
import type { BrokerState } from '../state/broker-state.ts';
import type { Section, StatePiece } from '../state/snapshot-section.ts';

const name = 'message-logs';
const logBytes = 4 * 8 + 5 * 4;
const runBytes = 8 + 3 * 4;
/** The largest log fits. */
const pieceBytes = 4 * 1024 * 1024;

export const logSection: Section = {
  position: 25,
  save: saveLogs,
  load: { [name]: loadLogs },
};

function* saveLogs({ jobs: { logs, isLogLive } }: BrokerState): Generator<StatePiece> {
  if (logs.size === 0) return;
  const bytes = new Uint8Array(pieceBytes);
  const view = new DataView(bytes.buffer);
  let at = 0;
  for (const row of logs.all()) {
    if (!isLogLive(row)) continue;
    const runs = logs.runsOf(row);
    if (at + logBytes + runs.length * runBytes > pieceBytes) {
      yield { name, bytes: bytes.subarray(0, at) };
      at = 0;
    }
    for (const column of [logs.pid, logs.offset, logs.originPid, logs.createdUs]) {
      view.setFloat64(at, column[row], true);
      at += 8;
    }
    for (const value of [
      logs.subscription[row],
      logs.events[row],
      logs.failures[row],
      logs.awaited[row],
      runs.length,
    ]) {
      view.setUint32(at, value, true);
      at += 4;
    }
    for (const { address, length, checksum, to } of runs) {
      view.setFloat64(at, address, true);
      view.setUint32(at + 8, length, true);
      view.setUint32(at + 12, checksum, true);
      view.setUint32(at + 16, to, true);
      at += runBytes;
    }
  }
  if (at > 0) yield { name, bytes: bytes.subarray(0, at) };
}

function loadLogs({ jobs: { logs }, subscriptions }: BrokerState, bytes: Uint8Array): void {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const f64 = (at: number): number => view.getFloat64(at, true);
  const u32 = (at: number): number => view.getUint32(at, true);
  for (let at = 0; at < bytes.length;) {
    const message = { pid: f64(at), offset: f64(at + 8), subscription: u32(at + 32) };
    const queue = subscriptions.get(message.subscription)?.queue;
    assert(queue !== undefined, 'a log belongs to a known group');
    const row = logs.create(message, queue, f64(at + 24));
    logs.originPid[row] = f64(at + 16);
    logs.events[row] = u32(at + 36);
    logs.failures[row] = u32(at + 40);
    logs.awaited[row] = u32(at + 44);
    const end = at + logBytes + u32(at + 48) * runBytes;
    for (at += logBytes; at < end; at += runBytes) {
      logs.put(row, { address: f64(at), length: u32(at + 8), checksum: u32(at + 12) }, logs.length[row], u32(at + 16));
    }
  }
}
