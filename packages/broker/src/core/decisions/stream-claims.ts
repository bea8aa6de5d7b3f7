/**
 * Stream claims. To close the windows of an idle partition, a runner takes a lease that holds no messages. It excludes
 * pops and other claims like any lease, and the cycle that acks it is fenced by it.
 */
import { CursorRecord } from '../record-kinds.ts';
import { cursorBit } from '../state/cursor-table.ts';
import { kvPlace } from '../state/kv-table.ts';
import { leaseRoom } from '../state/limit-gate.ts';
import { type Subscription, usPerSecond } from '../state/queue.ts';
import { stateNamespace } from '../state/stream-keys.ts';
import { type DecisionContext, findPartition, findQueue } from './decision.ts';
import type { StreamQuery } from './streams.ts';
import { writeCursor } from './write-cursor.ts';

export interface PartitionClaim {
  /** Empty if the source queue has no such partition. */
  readonly partition: string;
  readonly status: 'claimed' | 'busy' | 'backlog' | 'missing';
}

export interface StreamClaims {
  /** Identifies the lease, and is the time at which it began. */
  readonly leaseStamp: number;
  readonly leaseUs: number;
  /** In request order. */
  readonly partitions: readonly PartitionClaim[];
}

/** Leases those of `slots` that the group has fully consumed. A slot of −1 is an unknown partition. */
export function decideStreamClaims(
  context: DecisionContext,
  query: StreamQuery,
  { group, leaseSeconds }: { readonly group: string | null; readonly leaseSeconds: number },
  slots: readonly number[],
): StreamClaims {
  const { state, nowUs } = context;
  const name = group ?? query.group ?? `streams.${query.name}`;
  const queue = findQueue(context, query.source)?.forGroup(name);
  const subscription = queue?.subscription(name);
  const leaseUs = Math.min(leaseSeconds * usPerSecond, queue?.leaseMaxUs || Number.POSITIVE_INFINITY);
  // Reserves for all claims before the first one is written.
  if (subscription !== undefined) leaseRoom(state.tenants.limits, subscription, slots.length);
  const partitions = slots.map((slot): PartitionClaim => {
    if (slot < 0 || state.queueOfSlot(slot) !== queue) return { partition: '', status: 'missing' };
    return { partition: state.partitions.nameText(slot), status: claim(context, subscription, slot, leaseUs) };
  });
  return { leaseStamp: nowUs, leaseUs, partitions };
}

function claim(
  context: DecisionContext,
  subscription: Subscription | undefined,
  slot: number,
  leaseUs: number,
): PartitionClaim['status'] {
  const { state, nowUs } = context;
  const { cursors, partitions } = state;
  const tail = partitions.nextOffset[slot] - 1;
  const isEmpty = partitions.logStart[slot] > tail;
  const row = subscription === undefined ? -1 : cursors.find(partitions.firstCursor[slot], subscription.number);
  const isPlaced = row >= 0 && (cursors.flags[row] & cursorBit.placed) !== 0;
  if (tail < 0 || subscription === undefined || !(isPlaced || subscription.registered)) {
    return isEmpty ? 'missing' : 'backlog';
  }
  if (row >= 0 && cursors.hasLiveLease(row, nowUs)) return 'busy';
  const hasUnread = isPlaced ? cursors.committed[row] < tail : partitions.lastStampUs[slot] >= subscription.sinceUs;
  if ((hasUnread && !isEmpty) || (row >= 0 && state.nextRevisit(row) >= 0)) return 'backlog';
  if (state.tenants.limits.isWaiting || leaseRoom(state.tenants.limits, subscription, 1) < 1) return 'busy';

  const record = new CursorRecord();
  record.pid = partitions.pid[slot];
  record.subscription = subscription.number;
  record.committed = tail;
  record.leaseEnd = tail;
  record.leaseStamp = nowUs;
  record.expiresAtUs = nowUs + leaseUs;
  if (row >= 0) {
    // A retry of the previous ack is still recognised.
    record.memoStamp = cursors.memoStamp[row];
    record.memoFrom = cursors.memoFrom[row];
    record.memoCount = cursors.memoCount[row];
  }
  writeCursor(context, record, 'stay');
  return 'claimed';
}

export interface StatePartitionSelection {
  /** Only partitions whose newest row is at least this old. */
  readonly untouchedUs: number;
  /** A pid in decimal; null for the first page. */
  readonly after: string | null;
  readonly limit: number;
}

export interface StatePartition {
  readonly pid: number;
  readonly partition: string;
  readonly queue: string;
  readonly updatedUs: number;
}

/** Incrementally lists the partitions in which a query has state, ordered by their pids as decimal strings. */
export class StatePartitionScan {
  readonly found: StatePartition[] = [];
  readonly #selection: StatePartitionSelection;
  readonly #prefix: string;
  #from: string;
  /** The partition whose rows are being read, and its newest write so far. */
  #pid = 0;
  #updatedUs = 0;

  constructor(tenant: number, query: number, selection: StatePartitionSelection) {
    this.#selection = selection;
    this.#prefix = kvPlace(tenant, stateNamespace(query), '');
    // A space sorts after the separator that ends a pid, and before all digits.
    this.#from = `${this.#prefix}${selection.after ?? ''} `;
  }

  /** Visits up to `max` rows. Returns true when the page is complete. */
  read(context: DecisionContext, max: number): boolean {
    let left = max;
    context.state.kv.forEachFrom(this.#from, context.nowUs, (place, entry) => {
      this.#from = place;
      if (!place.startsWith(this.#prefix) || --left < 0) return false;
      const pid = Number.parseInt(place.slice(this.#prefix.length), 10);
      if (entry === null || !Number.isSafeInteger(pid)) return true;
      if (pid !== this.#pid) this.#endPartition(context);
      if (this.found.length === this.#selection.limit) return false;
      this.#pid = pid;
      this.#updatedUs = Math.max(this.#updatedUs, entry.updatedUs);
      return true;
    });
    if (left < 0) return false;
    this.#endPartition(context);
    return true;
  }

  #endPartition(context: DecisionContext): void {
    const { state, nowUs } = context;
    const [pid, updatedUs] = [this.#pid, this.#updatedUs];
    this.#pid = 0;
    this.#updatedUs = 0;
    const slot = pid > 0 ? findPartition(context, pid) : -1;
    if (slot < 0 || nowUs - updatedUs < this.#selection.untouchedUs) return;
    this.found.push({
      pid,
      partition: state.partitions.nameText(slot),
      queue: state.queueOfSlot(slot).name,
      updatedUs,
    });
  }
}
