/**
 * Isolates messages that may crash their worker. A crash expires every lease of the process, so the message that
 * causes it and its neighbours are retried together, and would be dead-lettered together. A worker therefore gets one
 * such suspect at a time. The state is in memory only: a restart costs a neighbour at most one more expired lease.
 */
import type { CursorRecord } from '../record-kinds.ts';
import type { CursorTable } from '../state/cursor-table.ts';
import { type Queue, usPerMs } from '../state/queue.ts';
import type { Worker } from './claim-notes.ts';

/** A single crash is ordinary, and its messages are redelivered concurrently. */
const expiriesMin = 2;
/** Suspects that a worker has to skip become ready again one per interval, however many there are. */
const turnUs = 25 * usPerMs;
/** A worker that returns a suspect may be running one from another shard or broker. */
const returnedUs = 1000 * usPerMs;

/** True when the cursor's next message has outlived several leases, and no handler has reported a failure since. */
export function mayCrashWorker(queue: Queue, record: CursorRecord): boolean {
  if (record.backoff) return record.lostCount >= expiriesMin && record.heldUntilUs === 0;
  // The policy `immediate` does not count expiries, and only `maxDeliveries` charges them.
  return queue.deliveriesMax > 0 && record.leaseStamp !== 0 && record.attemptCount >= expiriesMin;
}

interface Turn {
  readonly row: number;
  readonly offset: number;
  readonly leaseStamp: number;
  /** When the suspect that was skipped last becomes ready again. */
  lastRetryUs: number;
}

export class Suspects {
  readonly #cursors: CursorTable;
  /** The latest suspect of each worker. */
  readonly #turns = new Map<string, Turn>();

  constructor(cursors: CursorTable) {
    this.#cursors = cursors;
  }

  /** Returns 0 when the worker may lease the suspect now, under the stamp `nowUs`; else until when to hold its row. */
  admit(tenant: number, worker: Worker, row: number, offset: number, nowUs: number): number {
    const key = `${tenant} ${worker.address} ${worker.consumer}`;
    const turn = this.#turns.get(key);
    if (turn !== undefined && this.#lasts(turn, nowUs)) {
      turn.lastRetryUs = Math.max(turn.lastRetryUs, nowUs) + turnUs;
      return turn.lastRetryUs;
    }
    for (const [other, each] of this.#turns) if (!this.#lasts(each, nowUs)) this.#turns.delete(other);
    this.#turns.set(key, { row, offset, leaseStamp: nowUs, lastRetryUs: turn?.lastRetryUs ?? 0 });
    return 0;
  }

  #lasts({ row, offset, leaseStamp }: Turn, nowUs: number): boolean {
    const cursors = this.#cursors;
    const claim = cursors.claim[row];
    if (claim < 0) return false;
    if (cursors.leaseStamp[claim] === leaseStamp) return cursors.expiresAtUs[claim] >= nowUs;
    const wasReturned = cursors.attemptOffset[claim] === offset && cursors.heldUntilUs[claim] === 0;
    return wasReturned && nowUs < leaseStamp + returnedUs;
  }
}
