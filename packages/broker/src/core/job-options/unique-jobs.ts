/** Finds unique jobs. A job is a row of the table of options, or −1. */
import { type DecisionContext, idLookup } from '../decisions/decision.ts';
import { idText, writeIdBytes } from '../ids.ts';
import { messageIdBytes } from '../message-key.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { isOverdue, progressOf, workingGroups } from './job-progress.ts';
import { readOptions, uniqueKeyHash } from './option-headers.ts';

type Context = Pick<DecisionContext, 'state' | 'nowUs'>;

/** The newest unfinished job of a key. */
export function unfinishedJob(context: Context, slot: number, key: number): number {
  const { state } = context;
  const { options } = state.jobs;
  const pid = state.partitions.pid[slot];
  const groups = workingGroups(state.queueOfSlot(slot));
  for (let row = skipCancelled(state, options.newestWithKey(pid, key)); row >= 0;) {
    const hasEnded = progressOf(context, row) === 'ended';
    if (!hasEnded && !isOverdue(context, row)) return row;
    // A lane runs in order, so the jobs before one that has run have ended too, unless they were redriven.
    if (hasEnded && groups.every(({ number }) => state.revisits.next(number, pid) < 0)) break;
    row = skipCancelled(state, options.newestWithKey(pid, key, options.firstOffset[row] - 1));
  }
  return -1;
}

/** From a job back, the first of its key that is neither cancelled nor expired. Both are final, so the next search skips the same jobs in one step. */
function skipCancelled({ due, jobs: { options } }: BrokerState, newest: number): number {
  let row = newest;
  while (row >= 0 && due.isCancelledAt(options.pid[row], options.offset[row])) {
    options.cancelledFrom[newest] = options.cancelledFrom[row];
    row = options.newestWithKey(options.pid[row], options.key[row], options.cancelledFrom[row] - 1);
  }
  return row;
}

/** The offset of the job that the message at `offset` was merged into, or else `offset`; or one of `idLookup`. */
export function offsetOfJob({ state, blocks }: DecisionContext, slot: number, offset: number): number {
  const { identity, partitions, due, jobs } = state;
  const pid = partitions.pid[slot];
  if (offset < partitions.logStart[slot] || due.withdrawalAt(pid, offset) !== 'merged') return offset;
  const block = blocks.open(slot, pid, offset, offset);
  if (block === undefined) return idLookup.missing;
  block.select(offset - block.firstOffset);
  const key = uniqueKeyIn(state, block.bytes, block.headersStart, block.headersEnd);
  const { options } = jobs;
  const id = new Uint8Array(messageIdBytes);
  for (let row = options.newestWithKey(pid, key, offset); row >= 0;) {
    writeIdBytes(id, 0, identity, options.firstUs[row], pid, options.firstIndex[row]);
    const hasId = block.messageIdStart >= 0 && id.every((byte, at) => byte === block.bytes[block.messageIdStart + at]);
    if (hasId || options.firstOffset[row] === offset) return options.offset[row];
    row = options.newestWithKey(pid, key, options.firstOffset[row] - 1);
  }
  return idLookup.absent;
}

/** The hash of the unique key in a JSON object of headers; 0 = there is none. */
export function uniqueKeyIn({ identity }: BrokerState, bytes: Uint8Array, start: number, end: number): number {
  const sent = readOptions(bytes, start, end);
  return typeof sent === 'string' || sent?.key === undefined ? 0 : uniqueKeyHash(identity, sent.key);
}

/** The job that a call at `offset` has joined. Every call stores the ID of its job. */
export function jobWithId(state: BrokerState, pid: number, offset: number, key: number, id: string): number {
  const { options } = state.jobs;
  let row = options.newestWithKey(pid, key, offset);
  while (row >= 0 && idText(state.identity, options.firstUs[row], pid, options.firstIndex[row]) !== id)
    row = options.newestWithKey(pid, key, options.firstOffset[row] - 1);
  return row;
}
