/** The answer of a lease extension. */
import type { ExtendResult } from '@lanemq/protocol';
import type { ExtendOutcome } from '../core/mod.ts';
import type { Times } from './iso-time.ts';

/** @param leaseId as the client sent it */
export function extendJson(leaseId: string, outcome: ExtendOutcome, times: Times): ExtendResult {
  const success = outcome.renewed > 0;
  const expiresAt = success ? times.text(outcome.expiresAtUs) : null;
  return {
    leaseId,
    success,
    renewed: outcome.renewed,
    newExpiresAt: expiresAt,
    expiresAt,
    lease_expires_at: expiresAt,
    leaseMs: Math.floor(outcome.leaseUs / 1000),
    partitionIds: outcome.pids.map(String),
    ...(outcome.cancelled && {
      cancelled: outcome.cancelled.map(({ pid, offset }) => ({ partitionId: String(pid), offset })),
    }),
    ...(outcome.paused && { paused: outcome.paused.map(String) }),
    ...(success ? {} : { error: 'no live lease with this id: it has expired, or its messages are acked' }),
  };
}
