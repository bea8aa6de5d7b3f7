import type { BrokerState } from '../../core/mod.ts';
import type { Session } from './session.ts';

/** Gauges of a session by name, as `GET /metrics` shows them. */
export function gaugesOf(session: Session): Readonly<Record<string, number>> {
  const { host, housekeeping, schedule, snapshots, state, store, turns } = session;
  const { eraser, tiering } = housekeeping.reclaimer;
  return {
    snapshots: snapshots.taken,
    memoryUsedRatio: session.memory?.usedRatio ?? 0,
    queues: state.queues.size,
    partitions: state.partitions.count,
    cursors: state.cursors.count,
    subscriptions: state.subscriptions.size,
    leases: schedule.leasedCount,
    deadLetters: state.deadLetters.count,
    dueMessages: state.due.waiting,
    cancelledMessages: state.due.cancelled,
    keys: state.kv.count,
    keyBytes: state.kv.bytes,
    timers: state.timers.size,
    timerBytes: state.timers.bytes,
    timersLateSeconds: Math.max(0, host.clock.nowUs() - state.timers.firstUs) / 1_000_000,
    parkedPops: session.parkedPops.count,
    parkedWatches: session.parkedWatches.count,
    parkedLocks: session.parkedLocks.count,
    parkedFetches: session.parkedFetches.count,
    queuedOperations: turns.queued,
    bytesSinceSnapshot: store.bytesSinceSnapshot(),
    missedRecords: missedRecords(state),
    erasureAgeSeconds:
      eraser.ageSeconds &&
      Math.max(eraser.ageSeconds, tiering?.erasureAgeSeconds ?? 0, host.clusterErasureAgeSeconds?.() ?? 0),
    erasureBoundSeconds: eraser.boundSeconds && (tiering?.erasureBoundSeconds ?? eraser.boundSeconds),
    ...tiering?.gauges(),
    ...housekeeping.counts,
    ...housekeeping.reclaimer.counts,
    ...store.stats(),
  };
}

/** Records that were removed before a group had settled them. */
function missedRecords(state: BrokerState): number {
  let missed = 0;
  for (const subscription of state.subscriptions.values()) missed += subscription.missed;
  return missed;
}
