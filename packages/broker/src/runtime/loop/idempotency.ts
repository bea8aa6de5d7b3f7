/** Checks the idempotency key of a request before each of its decisions, and records it in the entry of its effect. */
import { errorTable } from '@lanemq/protocol';
import {
  applied,
  checkRequest,
  committedGrantExpired,
  expiredGrant,
  isSealed,
  type Moment,
  pinsEntry,
  pushedStamps,
  type Refusal,
  type RequestLimits,
  type RequestResult,
  recordedUs,
  requestEntryBytes,
  requestLimits,
  requestRecord,
  responseGone,
  shareRefusal,
  trimRequests,
  withReferences,
} from '../../core/mod.ts';
import type { Caller, RequestNote } from '../../engine/mod.ts';
import { isRefusal, type Operation } from './operations.ts';
import type { Session } from './session.ts';

type Result = Omit<RequestResult, 'step'>;

const undone: Result = { ...applied, kind: 'undone' };

/** A refusal that a retry would get again. Others are not recorded, so the retry is decided anew. */
function isFinal({ code, isStale }: Refusal): boolean {
  return !errorTable[code].retriable && isStale !== true;
}

export class Idempotency {
  readonly #session: Session;
  /** Results that were given to a second copy of their request. */
  readonly #replayed = new WeakSet<RequestResult>();
  #limits: RequestLimits | null = null;

  constructor(session: Session) {
    this.#session = session;
  }

  get limits(): RequestLimits {
    this.#limits ??= requestLimits(this.#session.options.stateShareBytes);
    return this.#limits;
  }

  #moment(): Moment {
    const { context, state } = this.#session;
    return { nowUs: context.nowUs, timeMs: Math.floor(state.timeline.timeOf(context.nowUs) / 1000) };
  }

  #check(note: RequestNote, tenant: number): RequestResult | Refusal | null {
    return checkRequest(this.#session.state.requests, note.id, tenant, this.#moment());
  }

  /** Null = the operation is to be decided. Otherwise the function releases it, once what was seen here is durable. */
  intercept(operation: Operation, note: RequestNote): Operation['release'] | null {
    const found = this.#admit(note, operation.caller.tenant);
    if (found === null) return null;
    if (isRefusal(found)) return (failure) => operation.release(failure ?? found);
    if (found.kind === 'applied' && note.isPush) {
      note.isRepeat = true;
      return null;
    }
    const { context, state } = this.#session;
    const sinceUs = recordedUs(state.requests, note.id, operation.caller.tenant);
    const body = state.sealing.open(found.body);
    const grants = found.kind === 'response' && !isSealed(body) ? note.grantsIn?.(body) : undefined;
    if (grants !== undefined && sinceUs + grants.lastUs <= context.nowUs) {
      // Nothing is left of the request, so its next retry is decided anew.
      this.#record(note, operation.caller.tenant, undone);
      note.ignore();
      return (failure) => operation.release(failure ?? expiredGrant);
    }
    if (grants !== undefined && sinceUs + grants.firstUs <= context.nowUs)
      return (failure) => operation.release(failure ?? committedGrantExpired);
    this.#replayed.add(found);
    const isWithheld = isSealed(body) || (found.kind === 'response' && note.isErasedSince?.(sinceUs));
    const kind = isWithheld ? 'applied' : found.kind;
    return (failure) => {
      if (failure === null && kind !== 'applied') note.state = 'final';
      if (failure === null && kind === 'response') note.replay = { ...found, body };
      operation.release(failure ?? (kind === 'refusal' ? JSON.parse(body) : responseGone(note.id)));
    };
  }

  #admit(note: RequestNote, tenant: number): RequestResult | Refusal | null {
    if (note.state === 'final' || note.state === 'ignored') return null;
    const { state } = this.#session;
    const moment = this.#moment();
    const found = checkRequest(state.requests, note.id, tenant, moment);
    if (found !== null) return note.state === 'begun' && !isRefusal(found) && found.kind === 'applied' ? null : found;
    if (!pinsEntry(state.requests, note.id, tenant, moment)) return null;
    const { memory } = state.tenants;
    const isSession = note.id.sequence > 0;
    return shareRefusal(state.requests, note.id, tenant, this.limits) ?? memory.admit(requestEntryBytes, 0, isSession);
  }

  /** True for a waiting request that must not take effect any more, because another copy of it or a later request has. */
  isSuperseded({ request, tenant }: Caller): boolean {
    return request?.state === 'new' && this.#check(request, tenant) !== null;
  }

  /** Records an operation that has its response. A step that has only read is not recorded. */
  finish({ caller, refusal = null }: Operation, note: RequestNote, hasWritten: boolean): void {
    if (note.state === 'final' || note.state === 'ignored' || note.isRepeat) return;
    if (refusal !== null && isFinal(refusal) && note.state === 'new') {
      this.#record(note, caller.tenant, { kind: 'refusal', status: 0, body: JSON.stringify(refusal) });
      note.state = 'final';
    } else if (refusal === null && note.response !== null) {
      this.#record(note, caller.tenant, note.response);
      note.state = 'final';
    } else if (refusal === null && (hasWritten || note.isPush)) this.begin(note, caller.tenant);
  }

  /** Records that the request has taken effect, so that no other copy of it does. */
  begin(note: RequestNote, tenant: number): void {
    if (note.state !== 'new') return;
    // The entry has only its latest stamp, which another part or step would replace.
    const listsStamps = note.hasParts || (note.isPush && note.id.step !== '');
    this.#record(note, tenant, listsStamps ? this.#withStamps(applied, note, tenant) : applied);
    note.state = 'begun';
  }

  /** See `pushedStamps`. */
  stampsOf(note: RequestNote, tenant: number): number[] {
    return note.state === 'ignored' ? [] : pushedStamps(this.#session.state.requests, note.id, tenant);
  }

  #withStamps(result: Result, note: RequestNote, tenant: number): Result {
    return { ...result, body: JSON.stringify([...this.stampsOf(note, tenant), this.#session.context.nowUs]) };
  }

  /** Records that a push has stored one of its parts. A retry may store the others if deduplication covers this one. */
  storedPart(note: RequestNote, tenant: number, isDeduplicated: boolean): void {
    if (note.state === 'ignored') return;
    if (!isDeduplicated) note.state = 'begun';
    this.#record(note, tenant, this.#withStamps(note.state === 'begun' ? applied : undone, note, tenant));
  }

  /** Lets a retry run a request again whose effect the caller now undoes. False: a retry already has its response. */
  undo({ request, tenant }: Caller): boolean {
    const found = request?.state === 'final' ? this.#check(request, tenant) : null;
    if (request === undefined || found === null || isRefusal(found)) return true;
    if (this.#replayed.has(found)) return false;
    this.#record(request, tenant, undone);
    return true;
  }

  /** Makes room for another entry. */
  trim(): void {
    const { context, journal, state } = this.#session;
    trimRequests(state.requests, journal.write, context.nowUs, this.limits, state.tenants.memory.usedRatio);
  }

  #record(note: RequestNote, tenant: number, result: Result): void {
    const { journal, state } = this.#session;
    this.trim();
    const record = requestRecord(note.id, tenant, this.#moment(), result);
    if (note.shownPlaces === null || record.callerId === undefined) journal.write.request(record);
    else journal.write.request(withReferences(record, state.kv, note.shownPlaces));
  }
}
