/**
 * A process runs one message at a time that may crash it. A shard sends a worker only one such suspect, but knows
 * nothing of other shards and brokers. A second one is returned at once: waiting under its lease, it would be charged
 * for the crash of the first.
 */

/** Time for suspects that are ready at the same moment to arrive and be returned, before the first one runs. */
const settleMillis = 100;

interface Turn {
  current: { readonly leaseId: string; readonly mayBegin: Promise<void> } | null;
}

// Shared by all copies of the SDK in the process.
const sharedKey = Symbol.for('lanemq.suspects.1');
const turn: Turn = Reflect.get(globalThis, sharedKey) ?? { current: null };
Reflect.set(globalThis, sharedKey, turn);

/** False when the process has another suspect. */
export function admitSuspect(leaseId: string): boolean {
  if (turn.current !== null) return false;
  turn.current = { leaseId, mayBegin: new Promise((resolve) => setTimeout(resolve, settleMillis)) };
  return true;
}

/** What to await before the messages of a lease are handled; null unless it holds a suspect. */
export function suspectPause(leaseId: string): Promise<void> | null {
  return turn.current?.leaseId === leaseId ? turn.current.mayBegin : null;
}

export function endSuspect(leaseId: string): void {
  if (turn.current?.leaseId === leaseId) turn.current = null;
}
