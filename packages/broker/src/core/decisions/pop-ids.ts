/**
 * The IDs of pops. They are sessions in the table of requests, so they survive a failover and have its limits. An entry needs no
 * response: it is written by the decision that takes the lease, so its stamp is the lease's.
 */
import { isReachable } from '../grants.ts';
import type { RequestResult } from '../state/request-table.ts';
import type { DecisionContext } from './decision.ts';
import { handBack } from './lease.ts';

export interface PopId {
  readonly key: string;
  /** From 1. A pop ends those of its key with lower numbers. */
  readonly sequence: number;
}

/** The key of no other request begins so. */
export const popKeyPrefix = 'pop.';

const keyOf = (tenant: number, { key }: PopId): string => `${popKeyPrefix}${tenant}.${key}`;

/** The stamp of the lease that the pop has taken, which may have ended; 0 = none. `over`: the pop must take nothing. */
export function leaseOfPop({ state, tenant }: DecisionContext, id: PopId): number | 'over' {
  const entry = state.requests.find(keyOf(tenant, id), true, tenant);
  if (entry === undefined || entry.sequence < id.sequence) return 0;
  return entry.sequence > id.sequence || entry.results[0].kind === 'undone' ? 'over' : entry.usedUs;
}

/** By default, records that the current decision has taken a lease for the pop. */
export function recordPop(context: DecisionContext, id: PopId, kind: RequestResult['kind'] = 'applied'): void {
  record(context, keyOf(context.tenant, id), id.sequence, kind);
}

function record(context: DecisionContext, key: string, sequence: number, kind: RequestResult['kind']): void {
  const { tenant, nowUs: stampUs } = context;
  // All pops count as one caller, so that they evict each other first. Without a time, they move no horizon for writes.
  context.journal.request({
    tenant,
    callerId: 0,
    key,
    sequence,
    issuedMs: 0,
    aheadMs: 0,
    fingerprint: 0,
    stampUs,
    step: '',
    kind,
    status: 0,
    body: '',
  });
}

/** It has no tenant, because a broker that hands a lease back may not know that. */
const repetitionKey = (leaseStamp: number): string => `${popKeyPrefix}repeated.${leaseStamp}`;

/** Records that a second copy of its pop has got a lease. */
export function recordRepetition(context: DecisionContext, leaseStamp: number): void {
  record(context, repetitionKey(leaseStamp), 1, 'applied');
}

export function isRepeated({ state }: DecisionContext, leaseStamp: number): boolean {
  return state.requests.has(repetitionKey(leaseStamp));
}

/** Ends a pop, even one that has not arrived, and hands back its lease unless that is to be kept. */
export function decidePopCancel(context: DecisionContext, id: PopId, isKept: (leaseStamp: number) => boolean): void {
  const { state } = context;
  const leaseStamp = leaseOfPop(context, id);
  if (leaseStamp === 'over') return;
  const row = state.cursors.firstOfLease(leaseStamp);
  if (row >= 0 && !isReachable(context, state.subscriptionOf(row)?.queue)) return;
  if (row >= 0 && !isKept(leaseStamp)) handBack(context, leaseStamp);
  recordPop(context, id, 'undone');
}
