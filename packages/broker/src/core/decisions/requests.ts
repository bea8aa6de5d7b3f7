/** Decides whether a request with an idempotency key is new, a repetition, or a copy that has come too late. */
import { limits, type RequestExpiredFacts } from '@lanemq/protocol';
import type { Journal } from '../record-kinds.ts';
import {
  applied,
  clockToleranceMs,
  entryOf,
  type RequestEntry,
  type RequestHorizon,
  type RequestRecord,
  type RequestResult,
  type RequestsExpiredRecord,
  type RequestTable,
  sentKey,
  tableKey,
} from '../state/request-table.ts';
import type { DecisionContext } from './decision.ts';
import type { Refusal } from './outcomes.ts';
import { popKeyPrefix } from './pop-ids.ts';

/** The identity of a request. It travels with calls between brokers, so its field names are part of their protocol. */
export interface RequestId
  extends Pick<RequestRecord, 'key' | 'callerId' | 'sequence' | 'issuedMs' | 'fingerprint' | 'step'> {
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

/** The limits of a table, in bytes. */
export interface RequestLimits {
  /** Sessions with their responses. */
  readonly sessions: number;
  /** The plain keys that still have their responses, and the responses of pinned sessions. */
  readonly responses: number;
  /** The same, while memory is plentiful. */
  readonly spareResponses: number;
  readonly plainKeys: number;
  readonly pinnedSessions: number;
}

/** @param stateBytes the shard's part of the memory budget, against which heap counts three times and old keys twice */
export function requestLimits(stateBytes = Number.POSITIVE_INFINITY): RequestLimits {
  return {
    sessions: Math.min(limits.idempotencyBytesMax, stateBytes / 16),
    responses: Math.min(limits.idempotencyBytesMax, stateBytes / 32),
    spareResponses: Math.min(3 * limits.idempotencyBytesMax, stateBytes / 8),
    plainKeys: stateBytes / 5,
    pinnedSessions: stateBytes / 32,
  };
}

function find(table: RequestTable, { key, sequence }: RequestId, tenant: number): RequestEntry | undefined {
  return table.find(key, sequence > 0, tenant);
}

function isSameCaller(entry: RequestEntry, id: RequestId, tenant: number): boolean {
  return entry.tenant === tenant && (entry.callerId === undefined || entry.callerId === id.callerId);
}

/** A client that sent no key knows only `outcome_unknown`. */
function expired({ isInternal }: RequestId, message: string, facts: Partial<RequestExpiredFacts> = {}): Refusal {
  if (isInternal) return { ok: false, code: 'outcome_unknown', message };
  return { ok: false, code: 'request_expired', message, facts };
}

/** The refusal of a repetition whose first response cannot be given again. */
export function responseGone(id: RequestId): Refusal {
  return expired(
    id,
    'the request was applied before, at least in part, and its response is no longer known or belongs to another caller',
  );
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
  const entry = find(table, id, tenant);
  if (entry === undefined || entry.sequence < id.sequence) {
    // The entry's time is later than that of any forgotten request of its session, so the horizon adds nothing.
    const continuesSession = entry?.tenant === tenant && id.issuedMs >= entry.issuedMs;
    return ageRefusal(table.horizonOf(tenant), id, moment, continuesSession);
  }
  if (entry.sequence > id.sequence) return expired(id, 'a later request of the same session was applied already');
  if (entry.fingerprint !== id.fingerprint) return keyReused;
  if (!isSameCaller(entry, id, tenant)) return applied;
  // The request was served whole at one time and in steps at another.
  if ((entry.results[0].step === '') !== (id.step === '')) return applied;
  const result = entry.results.find(({ step }) => step === id.step);
  return result === undefined || result.kind === 'undone' || id.isRedone ? null : result;
}

/** The stamp at which a request that `checkRequest` has found was last recorded. */
export function recordedUs(table: RequestTable, id: RequestId, tenant: number): number {
  return find(table, id, tenant)?.usedUs ?? Number.POSITIVE_INFINITY;
}

/** Replaces a response that grants a lock or key which has expired. Others may have seen the grant, so it had an effect. */
export const expiredGrant: Refusal = {
  ok: false,
  code: 'outcome_unknown',
  message: 'the response took longer than the TTL, so the lock or key has expired: try again, or use a longer TTL',
  retryAfterSeconds: 1,
};

/** Likewise, if other effects of the request last. A retry would repeat those, so this code invites none. */
export const committedGrantExpired: Refusal = {
  ok: false,
  code: 'request_expired',
  message:
    'the request has run, so do not repeat it, but the TTL of a lock or key in it has passed since: claim that again, with a longer TTL',
  facts: {},
};

/** The stamps of the messages that earlier copies of a push have stored. Without a body, the record has that stamp itself. */
export function pushedStamps(table: RequestTable, id: RequestId, tenant: number): number[] {
  const entry = find(table, id, tenant);
  if (entry === undefined || entry.sequence !== id.sequence || !isSameCaller(entry, id, tenant)) return [];
  const listed = entry.results.filter(({ kind, body }) => body !== '' && (kind === 'applied' || kind === 'undone'));
  return [...new Set([...listed.flatMap(({ body }) => JSON.parse(body) as number[]), entry.usedUs])];
}

function ageRefusal(
  horizon: RequestHorizon,
  id: RequestId,
  { nowUs, timeMs }: Moment,
  continuesSession: boolean,
): Refusal | null {
  if (id.sequence === 0) return null;
  const forgottenMs = horizon.issuedMs;
  // Evictions can move a horizon in the future up to the tolerance, and so overtake a request that is dated just after it.
  const nowMs = Math.max(forgottenMs > timeMs ? timeMs + clockToleranceMs : timeMs, forgottenMs + 1);
  const retainedMs = Math.min(retentionMs, Math.floor((nowUs - horizon.usedUs) / 1000));
  const oldMs = Math.max(continuesSession ? 0 : forgottenMs, timeMs - retentionMs);
  // A broker does not date a request again, so a horizon in the future would refuse all its new ones.
  const isOld = id.issuedMs <= (id.isInternal ? timeMs - retainedMs : oldMs);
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
  return isPinned && !table.has(tableKey(id.key, id.sequence > 0, tenant));
}

/** Refuses a request that would pin an entry, if its caller or tenant has used its share of the memory for those. */
export function shareRefusal(table: RequestTable, id: RequestId, tenant: number, max: RequestLimits): Refusal | null {
  const isPlain = id.sequence === 0;
  const usage = isPlain ? table.pinned.keys : table.pinned.sessions;
  if (usage.hasCapacity({ tenant, callerId: id.callerId }, isPlain ? max.plainKeys : max.pinnedSessions)) return null;
  const [what, remedy] = isPlain
    ? ['idempotency keys', 'send fewer, use sessions']
    : ['sessions that are dated ahead', "correct the client's clock"];
  const message = `the ${what} of this caller or tenant have used its share of memory: nothing was done; ${remedy}, or raise --memory-limit-bytes`;
  return { ok: false, code: 'rate_limited', message, retryAfterSeconds: 5 };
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
    callerId: id.callerId,
    key: tableKey(id.key, id.sequence > 0, tenant),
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
export interface AppliedRequest extends Pick<RequestId, 'key' | 'callerId' | 'sequence' | 'issuedMs' | 'fingerprint'> {
  readonly steps: readonly string[];
  readonly ageMs: number;
}

/** @param after null = all but the old keys; otherwise as in `OldKeys.page` */
export function appliedRequests({ state, tenant, nowUs }: DecisionContext, after: string | null): AppliedRequest[] {
  const table = state.requests;
  const entries = after === null ? [...table.all()] : table.oldKeys.page(tenant, after).map(entryOf);
  // The entry of a pop names a lease of this shard.
  return entries
    .filter((entry) => entry.tenant === tenant && !entry.key.startsWith(popKeyPrefix))
    .map((entry) => ({
      key: sentKey(entry),
      callerId: entry.callerId,
      sequence: entry.sequence,
      issuedMs: entry.issuedMs,
      fingerprint: entry.fingerprint,
      steps: entry.results.filter(({ kind }) => kind !== 'undone').map(({ step }) => step),
      ageMs: Math.floor((nowUs - entry.usedUs) / 1000),
    }));
}

/** Makes this shard recognise the copies of requests that another one has applied, until they expire there. */
export function decideAdoptedRequests(
  { state, journal, tenant, nowUs }: DecisionContext,
  requests: readonly AppliedRequest[],
  max: RequestLimits,
): void {
  trimRequests(state.requests, journal, nowUs, max);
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
  const isOverdue = nowUs - table.oldestUs > retentionUs * 1.1 || nowUs - table.oldestResponseUs > keptUs * 1.1;
  return isOverdue ? { beforeUs: nowUs - retentionUs, evictedBeforeUs: 0, responsesBeforeUs: nowUs - keptUs } : null;
}

/** An eviction blocks the shard, so it frees only this part of a limit. Sessions are sorted for each, so they get fewer. */
const evictedShare = { responses: 1 / 64, sessions: 1 / 16 } as const;

/** Memory is plentiful up to this share of the budget, which is below the level of the first warning. */
const plentifulRatio = 0.4;

/**
 * Drops what is overdue, and evicts from each part of the table that is over its limit.
 *
 * @param usedRatio the used share of the memory budget
 */
export function trimRequests(
  table: RequestTable,
  journal: Pick<Journal, 'requestsExpired' | 'requestsEvicted'>,
  nowUs: number,
  max: RequestLimits,
  usedRatio = 1,
): void {
  const expiry = dueExpiry(table, nowUs);
  if (expiry !== null) journal.requestsExpired(expiry);
  // A table that has only records of release 0.6 is saved in a layout that cannot hold evicted keys.
  if (!table.hasCallers) return;
  if (table.evictableBytes > max.sessions) {
    const keptBytes = Math.floor(max.sessions * (1 - evictedShare.sessions));
    journal.requestsEvicted({ isPinned: false, keptBytes, stampUs: nowUs });
  }
  if (table.pinnedBytes > (usedRatio < plentifulRatio ? max.spareResponses : max.responses)) {
    // When memory gets scarce, the table shrinks in steps.
    const keptBytes = Math.floor(
      Math.min(table.pinnedBytes, max.spareResponses) - max.responses * evictedShare.responses,
    );
    journal.requestsEvicted({ isPinned: true, keptBytes, stampUs: nowUs });
  }
}
