/**
 * The requests that a shard has applied, by idempotency key, with their responses. A client session takes one entry,
 * that of its latest request. See docs/internals/idempotency.md.
 */
import { type KeyRun, type OldKey, OldKeys, oldKeyBytes, oldKeyLength } from './old-keys.ts';
import { type Owner, Usage } from './request-usage.ts';

/** How a step of a request ended. `applied`: its response is not kept. `undone`: it may run again. */
export const resultKinds = ['applied', 'undone', 'response', 'refusal'] as const;

export interface RequestResult {
  /** Tells apart the operations that one request runs in a shard; '' = the whole request. */
  readonly step: string;
  readonly kind: (typeof resultKinds)[number];
  /** The HTTP status of a whole request's response; otherwise 0. */
  readonly status: number;
  readonly body: string;
}

export interface RequestRecord extends RequestResult, Owner {
  readonly key: string;
  /** 0 = the key is not that of a session. */
  readonly sequence: number;
  /** The time that the client stated, by its own clock; 0 without a session. */
  readonly issuedMs: number;
  /** How far that time was ahead of the broker's. The entry is kept that much longer. */
  readonly aheadMs: number;
  /** Hash of the request's content; 0 with a session. */
  readonly fingerprint: number;
  readonly stampUs: number;
}

/** Entries that were last used before a stamp expire. */
export interface RequestsExpiredRecord {
  readonly beforeUs: number;
  /** A later bound for sessions that are not pinned. */
  readonly evictedBeforeUs: number;
  /** A later bound for responses, whose entries stay. */
  readonly responsesBeforeUs: number;
}

/** Shrinks a part of the table to `keptBytes`, at the expense of its heaviest users. */
export interface RequestsEvictedRecord {
  /** The entries that are pinned, or the others. */
  readonly isPinned: boolean;
  readonly keptBytes: number;
  readonly stampUs: number;
}

export interface RequestEntry {
  readonly key: string;
  tenant: number;
  sequence: number;
  /** The latest time that any request of the session stated. */
  issuedMs: number;
  fingerprint: number;
  usedUs: number;
  /** The stamp from which the entry ages: `usedUs`, or later for a client whose clock is ahead. */
  agesFromUs: number;
  results: readonly RequestResult[];
  callerId?: number | undefined;
  /** The tenants of the session's earlier requests, if it has served several. Its eviction moves their horizons too. */
  formerTenants?: readonly number[];
}

/** What a table knows of the entries that it has dropped. */
export interface RequestHorizon {
  /** A session's request that states this time or an earlier one may have been applied and forgotten. */
  readonly issuedMs: number;
  /** Every request applied after this stamp is still known. */
  readonly usedUs: number;
}

/** Estimated heap bytes of an entry without its responses. */
export const requestEntryBytes = 256;

/** Estimated heap bytes of each owner of a run of old keys. */
const runOwnerBytes = 200;

/** From this size on, a response is evicted before smaller ones, and its session stays. */
const largeResponseBytes = 4096;

/** A session counts as in use for this long after a request. */
const activeSessionUs = 60_000_000;

const noHorizon: RequestHorizon = { issuedMs: 0, usedUs: 0 };

/** The result of a request that has taken effect, without its response. */
export const applied: RequestResult = { step: '', kind: 'applied', status: 0, body: '' };

/** A clock that is less far ahead counts as right. */
export const clockToleranceMs = 5000;

/** A pinned entry cannot be dropped early, because no horizon would refuse the copies of its request. */
function isPinned({ sequence, usedUs, agesFromUs }: RequestEntry): boolean {
  return sequence === 0 || agesFromUs - usedUs > clockToleranceMs * 1000;
}

function bodyBytes({ results }: RequestEntry): number {
  let bytes = 0;
  for (const { body } of results) bytes += body.length;
  return bytes;
}

function isLarge(entry: RequestEntry): boolean {
  return bodyBytes(entry) >= largeResponseBytes;
}

/** What evicting the entry can free. A pinned session itself stays. */
function evictedBytes(entry: RequestEntry): number {
  return bodyBytes(entry) + (entry.sequence > 0 && isPinned(entry) ? 0 : requestEntryBytes);
}

function laterOf(a: RequestHorizon, b: RequestHorizon): RequestHorizon {
  return { issuedMs: Math.max(a.issuedMs, b.issuedMs), usedUs: Math.max(a.usedUs, b.usedUs) };
}

/** Session keys are random, and outlive their tenant. Other keys are chosen by the application. */
export function tableKey(key: string, isSession: boolean, tenant: number): string {
  return isSession ? key : `${tenant}:${key}`;
}

/** The inverse of `tableKey`. */
export function sentKey({ key }: RequestEntry): string {
  return key.slice(key.indexOf(':') + 1);
}

export function entryOf({ key, ...old }: OldKey): RequestEntry {
  const fields = { sequence: 0, issuedMs: 0, agesFromUs: old.usedUs, results: [applied] };
  return { ...old, ...fields, key: tableKey(key, false, old.tenant) };
}

export class RequestTable {
  readonly #entries = new Map<string, RequestEntry>();
  readonly oldKeys = new OldKeys();
  /** False until a record has named its caller. Those of release 0.6 name none. */
  hasCallers = false;
  /** Later horizons of the tenants whose sessions were evicted. */
  readonly tenantHorizons = new Map<number, RequestHorizon>();
  /** What cannot be evicted. A plain key counts with its size as an old key. */
  readonly pinned = { keys: new Usage(), sessions: new Usage() };
  /** What an eviction can free, among the pinned entries and among the others. */
  readonly #evictable = { pinned: new Usage(), sessions: new Usage() };
  /** Null until the first request. */
  horizon: RequestHorizon | null = null;
  /** Size of the responses of the pinned entries. */
  pinnedResponseBytes = 0;
  /** Lower bounds of `agesFromUs`, and of `usedUs` among the entries with a response. */
  oldestUs = Number.POSITIVE_INFINITY;
  oldestResponseUs = Number.POSITIVE_INFINITY;

  get count(): number {
    return this.#entries.size;
  }

  /** Estimated memory of the entries that are not pinned. */
  get evictableBytes(): number {
    return this.#evictable.sessions.total;
  }

  /** Estimated memory that evicting the pinned entries would free. */
  get pinnedBytes(): number {
    return this.#evictable.pinned.total;
  }

  /** Ignores the old keys. */
  has(key: string): boolean {
    return this.#entries.has(key);
  }

  find(key: string, isSession: boolean, tenant: number): RequestEntry | undefined {
    const entry = this.#entries.get(tableKey(key, isSession, tenant));
    if (entry !== undefined || isSession) return entry;
    const old = this.oldKeys.find(tenant, key);
    // An old key that was copied from another shard has only its first characters.
    return old === undefined ? this.#entries.get(tableKey(key.slice(0, oldKeyLength), false, tenant)) : entryOf(old);
  }

  horizonOf(tenant: number): RequestHorizon {
    const own = this.tenantHorizons.get(tenant);
    const shared = this.horizon ?? noHorizon;
    return own === undefined ? shared : laterOf(own, shared);
  }

  all(): Iterable<RequestEntry> {
    return this.#entries.values();
  }

  add(record: RequestRecord): void {
    const { key, tenant, callerId, sequence, issuedMs, fingerprint, stampUs, step, kind, status, body } = record;
    const result: RequestResult = { step, kind, status, body };
    const agesFromUs = stampUs + record.aheadMs * 1000;
    const entry = this.#entries.get(key);
    if (callerId !== undefined) this.hasCallers = true;
    if (entry === undefined) {
      this.horizon ??= noHorizon;
      const results = [result];
      this.restore({ key, tenant, sequence, issuedMs, fingerprint, usedUs: stampUs, agesFromUs, results, callerId });
      return;
    }
    this.#count(entry, -1);
    const isSame = entry.sequence === sequence;
    entry.results = isSame ? [...entry.results.filter((other) => other.step !== step), result] : [result];
    // An entry from a snapshot may lack this field. Setting it first keeps the order of the fields in the next snapshot.
    entry.callerId = callerId;
    if (this.hasCallers && entry.tenant !== tenant && !entry.formerTenants?.includes(entry.tenant))
      entry.formerTenants = [...(entry.formerTenants ?? []), entry.tenant];
    entry.tenant = tenant;
    entry.sequence = sequence;
    entry.issuedMs = Math.max(entry.issuedMs, issuedMs);
    entry.fingerprint = fingerprint;
    entry.usedUs = Math.max(entry.usedUs, stampUs);
    entry.agesFromUs = Math.max(entry.agesFromUs, agesFromUs);
    this.#count(entry);
  }

  restore(entry: RequestEntry): void {
    this.#entries.set(entry.key, entry);
    this.#count(entry);
  }

  restoreRun(run: KeyRun): void {
    this.oldKeys.runs.push(run);
    this.#countRun(run);
  }

  expire({ beforeUs, evictedBeforeUs, responsesBeforeUs }: RequestsExpiredRecord): void {
    let horizon = this.horizon ?? noHorizon;
    this.oldestUs = Number.POSITIVE_INFINITY;
    this.oldestResponseUs = Number.POSITIVE_INFINITY;
    for (const entry of this.#entries.values()) {
      if (entry.agesFromUs < beforeUs || (entry.usedUs < evictedBeforeUs && !isPinned(entry))) {
        this.#delete(entry);
        horizon = laterOf(horizon, entry);
        continue;
      }
      if (entry.usedUs < responsesBeforeUs) this.#dropResponses(entry);
      this.#noteAge(entry);
    }
    this.horizon = horizon;
    for (const [tenant, { usedUs }] of this.tenantHorizons) if (usedUs < beforeUs) this.shareHorizon(tenant);
    this.#changeRuns(0, () => this.oldKeys.expire(beforeUs));
  }

  /** Applies a tenant's horizon to all. A deleted tenant needs that, because it has another number if it is created again. */
  shareHorizon(tenant: number): void {
    if (this.tenantHorizons.has(tenant)) this.horizon = this.horizonOf(tenant);
    this.tenantHorizons.delete(tenant);
  }

  evict({ isPinned: ofPinned, keptBytes, stampUs }: RequestsEvictedRecord): void {
    const usage = ofPinned ? this.#evictable.pinned : this.#evictable.sessions;
    const old: OldKey[] = [];
    // The first pass spares pinned sessions that are in use, however early they were inserted.
    for (let activeUs = stampUs - activeSessionUs; usage.total > keptBytes; activeUs = Number.POSITIVE_INFINITY) {
      const isHeavy = usage.heaviest();
      // A plain key is used once, so the order of insertion is that of age.
      for (const entry of ofPinned ? this.all() : this.#sessionsToEvict(isHeavy)) {
        if (usage.total <= keptBytes) break;
        if (isPinned(entry) !== ofPinned || !isHeavy(entry)) continue;
        const { tenant, callerId, fingerprint, usedUs } = entry;
        if (ofPinned && entry.sequence > 0 && usedUs > activeUs) continue;
        if (entry.sequence > 0 && (ofPinned || isLarge(entry))) {
          this.#dropResponses(entry);
          continue;
        }
        this.#delete(entry);
        if (entry.sequence === 0) old.push({ tenant, callerId, key: sentKey(entry), fingerprint, usedUs });
        // A pop states no time, and says nothing about the writes that are still known.
        else if (entry.issuedMs > 0) this.#advanceHorizons(entry);
      }
    }
    this.#changeRuns(Math.max(0, this.oldKeys.runs.length - 1), () => this.oldKeys.add(old, stampUs));
  }

  #advanceHorizons(evicted: RequestEntry): void {
    for (const tenant of [evicted.tenant, ...(evicted.formerTenants ?? [])])
      this.tenantHorizons.set(tenant, laterOf(this.horizonOf(tenant), evicted));
  }

  /** Those with large responses come first, and then the least recently used. */
  #sessionsToEvict(isHeavy: (owner: Owner) => boolean): RequestEntry[] {
    const [large, small]: RequestEntry[][] = [[], []];
    for (const entry of this.all()) {
      if (!isPinned(entry) && isHeavy(entry)) (isLarge(entry) ? large : small).push(entry);
    }
    const byUse = (a: RequestEntry, b: RequestEntry): number => a.usedUs - b.usedUs;
    return large.sort(byUse).concat(small.sort(byUse));
  }

  #delete(entry: RequestEntry): void {
    this.#count(entry, -1);
    this.#entries.delete(entry.key);
  }

  #dropResponses(entry: RequestEntry): void {
    this.#count(entry, -1);
    entry.results = entry.results.map(withoutBody);
    this.#count(entry);
  }

  #count(entry: RequestEntry, sign: 1 | -1 = 1): void {
    if (isPinned(entry)) {
      this.pinnedResponseBytes += sign * bodyBytes(entry);
      this.#evictable.pinned.add(entry, sign * evictedBytes(entry));
      if (entry.sequence === 0) this.pinned.keys.add(entry, sign * oldKeyBytes);
      else this.pinned.sessions.add(entry, sign * requestEntryBytes);
    } else this.#evictable.sessions.add(entry, sign * evictedBytes(entry));
    if (sign > 0) this.#noteAge(entry);
  }

  #noteAge(entry: RequestEntry): void {
    this.oldestUs = Math.min(this.oldestUs, entry.agesFromUs);
    if (bodyBytes(entry) > 0) this.oldestResponseUs = Math.min(this.oldestResponseUs, entry.usedUs);
  }

  /** Updates the usage for a change of the runs from index `first` on. */
  #changeRuns(first: number, change: () => void): void {
    for (const run of this.oldKeys.runs.slice(first)) this.#countRun(run, -1);
    change();
    for (const run of this.oldKeys.runs.slice(first)) this.#countRun(run);
  }

  #countRun({ owners, newestUs }: KeyRun, sign: 1 | -1 = 1): void {
    for (const owner of owners) this.pinned.keys.add(owner, sign * (runOwnerBytes + owner.count * oldKeyBytes));
    if (sign > 0) this.oldestUs = Math.min(this.oldestUs, newestUs);
  }
}

function withoutBody(result: RequestResult): RequestResult {
  return result.body === '' ? result : { step: result.step, kind: 'applied', status: 0, body: '' };
}
