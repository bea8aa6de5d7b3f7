/** The messages of timers, in the form of a push. */
import { uuidBytes } from '../../codec/mod.ts';
import {
  type BrokerState,
  messageIdBytes,
  type PushItems,
  promisedId,
  pushHash,
  pushSlice,
  type TimerQueue,
} from '../../core/mod.ts';
import { utf8 } from '../loop/text.ts';

export interface TimerMessage {
  /** Row of the timer. */
  readonly row: number;
  /** As the timer stores it. */
  readonly payload: Uint8Array;
  readonly isEncrypted: boolean;
}

/** Messages for one queue, of timers that the same one has scheduled. Their hashes are not filled in yet. */
export function timerItems(state: BrokerState, queue: TimerQueue, messages: readonly TimerMessage[]): PushItems {
  const { timers } = state;
  const count = messages.length;
  const parts: Uint8Array[] = [queue.nameBytes];
  const slices = new Int32Array(count * pushSlice.stride);
  const messageIds = new Uint8Array(count * messageIdBytes);
  let at = queue.nameBytes.length;
  const add = (slice: number, part: Uint8Array): void => {
    parts.push(part);
    slices[slice] = at;
    at += part.length;
    slices[slice + 1] = at;
  };
  messages.forEach(({ row, payload }, item) => {
    const { runMs, hasRun, headers } = timers.notesOf(row);
    const s = item * pushSlice.stride;
    slices[s + pushSlice.queueEnd] = queue.nameBytes.length;
    add(s + pushSlice.partitionStart, timers.partitionBytes(row));
    // Each run of a timer that repeats has a transactionId of its own: otherwise the second would be a duplicate.
    add(s + pushSlice.idStart, runMs === 0 ? timers.txnBytes(row) : utf8(`${timers.txnOf(row)}@${runMs}`));
    add(s + pushSlice.payloadStart, payload);
    if (headers !== undefined) add(s + pushSlice.headersStart, utf8(headers));
    if (!hasRun) {
      const id = promisedId({ state }, timers.scheduledUsOf(row), timers.indexOf(row));
      messageIds.set(uuidBytes(id), item * messageIdBytes);
    }
  });
  const bytes = new Uint8Array(at);
  let to = 0;
  for (const part of parts) {
    bytes.set(part, to);
    to += part.length;
  }
  const { subject } = timers.notesOf(messages[0].row);
  return {
    bytes,
    count,
    slices,
    hashes: new Uint32Array(count * pushHash.stride),
    messageIds,
    // A timer that may hold a copy was encrypted when it was scheduled.
    isOwnPush: true,
    encrypted: Uint8Array.from(messages, ({ isEncrypted }) => Number(isEncrypted)),
    subject: subject === undefined ? null : utf8(subject),
  };
}
