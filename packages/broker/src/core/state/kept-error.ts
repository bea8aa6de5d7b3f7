/** An ack cannot be refused for lack of memory, or nothing could drain the broker. The error that it brings is cut instead. */
import type { MemoryGate } from './memory-gate.ts';

/** From this share of the budget on, errors are cut. The rest stays for what cannot be cut, such as the dead letters themselves. */
const cutFromRatio = 0.6;
const cutLength = 80;
const cutNote = ' (cut: low memory)';

/** The part of an error that stays in memory. @param rowBytes what its row takes beside it */
export function keptError(memory: MemoryGate, error: string, rowBytes: number): string {
  const isFull = memory.admit(0, rowBytes + error.length, true) !== null;
  const length = isFull ? 0 : memory.usedRatio < cutFromRatio ? error.length : cutLength;
  return error.length <= length + cutNote.length
    ? error
    : (error.slice(0, length).toWellFormed() + cutNote).trimStart();
}
