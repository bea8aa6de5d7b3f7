/** Decides whether a request with an idempotency key is new, a repetition, or a copy that has come too late. */
import { limits, type RequestExpiredFacts } from '@lanemq/protocol';
import {
  clockToleranceMs,
  type RequestRecord,
  type RequestResult,
  type RequestsExpiredRecord,
  type RequestTable,
} from '../state/request-table.ts';
import type { DecisionContext } from './decision.ts';
import type { Refusal } from './outcomes.ts';

/** The identity of a request. It travels with calls between brokers, so its field names are part of their protocol. */
export interface RequestId extends Pick<RequestRecord, 'key' | 'sequence' | 'issuedMs' | 'fingerprint' | 'step'> {
  /** The sender retries in the belief that the key is honoured, so the request must not run without it. */
  readonly isStrict: boolean;
  /** A broker made the key for a client that sent none. */
  readonly isInternal: boolean;
  /** The step runs again although it is recorded, because the coordinator may have rolled it back. */
  readonly isRedone: boolean;
}

/** The present, as a stamp and as a time. */
export interface Moment {
  readonly nowUs: number;
  readonly timeMs: number;
}

const retentionMs = limits.idempotencySeconds * 1000;
const retentionUs = retentionMs * 1000;

/** The result of a request that has taken effect, without its response. */
export const applied: RequestResult = { step: '', kind: 'applied', status: 0, body: '' };

/** Session keys are random, and outlive their tenant. Other keys are chosen by the application. */
function tableKey({ key, sequence }: RequestId, tenant: number): string {
  return sequence === 0 ? `${tenant}:${key}` : key;
}

/** A client that sent no key knows only `outcome_unknown`. */
function expired({ isInternal }: RequestId, message: string, facts: Partial<RequestExpiredFacts> = {}): Refusal {
  if (isInternal) return { ok: false, code: 'outcome_unknown', message };
  return { ok: false, code: 'request_expired', message, facts };
}

/** The refusal of a repetition whose first response cannot be given again. */
export function responseGone(id: RequestId): Refusal {
  return expired(id, 'the request was applied before, at least in part, and its response is no longer known');
}

const keyReused: Refusal = {
  ok: false,
  code: 'idempotency_key_reused',
  message: 'the Idempotency-Key was used for a request with another method, URL or body: nothing was done',
  facts: {},
};

/** Returns the recorded result of a repetition, a refusal, or null if the request is to be applied. */
export function checkRequest(
  table: RequestTable,
  id: RequestId,
  tenant: number,
  moment: Moment,
): RequestResult | Refusal | null {
  const entry = table.find(tableKey(id, tenant));
  if (entry === undefined || entry.sequence < id.sequence) return ageRefusal(table, id, moment);
  if (entry.sequence > id.sequence) return expired(id, 'a later request of the same session was applied already');
  if (entry.fingerprint !== id.fingerprint) return keyReused;
  // The tenant was deleted since, or the request was served whole at one time and in steps at another.
  if (entry.tenant !== tenant || (entry.results[0].step === '') !== (id.step === '')) return applied;
  const result = entry.results.find(({ step }) => step === id.step);
  return result === undefined || result.kind === 'undone' || id.isRedone ? null : result;
}

function ageRefusal(table: RequestTable, id: RequestId, { nowUs, timeMs }: Moment): Refusal | null {
  if (id.sequence === 0) return null;
  const { horizon } = table;
  const forgottenMs = horizon === null ? 0 : horizon.issuedMs;
  const nowMs = Math.max(timeMs, forgottenMs + 1);
  const retainedMs = Math.min(retentionMs, Math.floor((nowUs - (horizon?.usedUs ?? 0)) / 1000));
  // A broker does not date a request again, so a horizon in the future would refuse all its new ones.
  const isOld = id.issuedMs <= (id.isInternal ? timeMs - retainedMs : Math.max(forgottenMs, timeMs - retentionMs));
  const isAhead = id.issuedMs > nowMs + limits.idempotencyAheadSecondsMax * 1000 && !id.isInternal;
  if (!isOld && !isAhead) return null;
  const fault = isOld ? 'too old to be recognised' : 'dated too far ahead';
  return expired(id, `the request is ${fault}: this copy of it was not applied`, { nowMs, retainedMs });
}

/** How far the client's clock is ahead. Brokers date their keys by the fastest clock of the cluster, which pins nothing. */
function aheadMsOf({ issuedMs, isInternal }: RequestId, timeMs: number): number {
  return isInternal ? 0 : Math.min(Math.max(0, issuedMs - timeMs), 0xffff_ffff);
}

/** True if recording the request adds an entry that cannot be evicted. */
export function pinsEntry(table: RequestTable, id: RequestId, tenant: number, { timeMs }: Moment): boolean {
  const isPinned = id.sequence === 0 || aheadMsOf(id, timeMs) > clockToleranceMs;
  return isPinned && table.find(tableKey(id, tenant)) === undefined;
}

export function requestRecord(
  id: RequestId,
  tenant: number,
  { nowUs, timeMs }: Moment,
  { kind, status, body }: Omit<RequestResult, 'step'>,
): RequestRecord {
  const isKept = body.length <= limits.idempotentResponseBytesMax;
  return {
    tenant,
    key: tableKey(id, tenant),
    sequence: id.sequence,
    issuedMs: id.isInternal ? Math.min(id.issuedMs, timeMs) : id.issuedMs,
    aheadMs: aheadMsOf(id, timeMs),
    fingerprint: id.fingerprint,
    stampUs: nowUs,
    step: id.step,
    kind: isKept ? kind : 'applied',
    status: isKept ? status : 0,
    body: isKept ? body : '',
  };
}

/** A request that another shard has applied, without its responses. */
export interface AppliedRequest extends Pick<RequestId, 'key' | 'sequence' | 'issuedMs' | 'fingerprint'> {
  readonly steps: readonly string[];
  readonly ageMs: number;
}

export function appliedRequests(table: RequestTable, tenant: number, nowUs: number): AppliedRequest[] {
  return [...table.all()]
    .filter((entry) => entry.tenant === tenant)
    .map(({ key, sequence, issuedMs, fingerprint, results, usedUs }) => ({
      key: key.slice(key.indexOf(':') + 1),
      sequence,
      issuedMs,
      fingerprint,
      steps: results.filter(({ kind }) => kind !== 'undone').map(({ step }) => step),
      ageMs: Math.floor((nowUs - usedUs) / 1000),
    }));
}

/** Makes this shard recognise the copies of requests that another one has applied, until they expire there. */
export function decideAdoptedRequests(
  { state, journal, tenant, nowUs }: DecisionContext,
  requests: readonly AppliedRequest[],
): void {
  for (const { steps, ageMs, ...request } of requests) {
    const usedUs = nowUs - ageMs * 1000;
    const moment = { nowUs: usedUs, timeMs: Math.floor(state.timeline.timeOf(usedUs) / 1000) };
    for (const step of steps) {
      const id = { ...request, step, isStrict: true, isInternal: false, isRedone: false };
      if (checkRequest(state.requests, id, tenant, moment) === null)
        journal.request(requestRecord(id, tenant, moment, applied));
    }
  }
}

/**
 * What is to expire now; null = nothing. Expiry scans the table, so it waits until a part of the table is overdue.
 *
 * @param responsesUs how long responses are kept, if that is shorter than their keys
 */
export function dueExpiry(table: RequestTable, nowUs: number, responsesUs = retentionUs): RequestsExpiredRecord | null {
  const keptUs = Math.min(responsesUs, retentionUs);
  const isFull = table.evictableBytes > limits.idempotencyBytesMax;
  const hasTooManyResponses = table.pinnedResponseBytes > limits.idempotencyBytesMax;
  const isOverdue = nowUs - table.oldestUs > retentionUs * 1.1 || nowUs - table.oldestResponseUs > keptUs * 1.1;
  if (!isFull && !hasTooManyResponses && !isOverdue) return null;
  const evictedBeforeUs = isFull ? table.medianUseUs() + 1 : 0;
  const responsesBeforeUs = Math.max(nowUs - keptUs, hasTooManyResponses ? table.medianPinnedResponseUs() + 1 : 0);
  return { beforeUs: nowUs - retentionUs, evictedBeforeUs, responsesBeforeUs };
}
