/**
 * The requests that a shard has applied, by idempotency key, with their responses. A client session takes one entry,
 * that of its latest request. See docs/internals/idempotency.md.
 */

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

export interface RequestRecord extends RequestResult {
  readonly tenant: number;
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

function medianUseUs(entries: readonly RequestEntry[]): number {
  return Float64Array.from(entries, ({ usedUs }) => usedUs).sort()[(entries.length - 1) >> 1];
}

export class RequestTable {
  readonly #entries = new Map<string, RequestEntry>();
  /** Null until the first request. */
  horizon: RequestHorizon | null = null;
  /** Estimated memory of the entries that are not pinned. */
  evictableBytes = 0;
  /** Size of the responses of the pinned entries. */
  pinnedResponseBytes = 0;
  /** Lower bounds of `agesFromUs`, and of `usedUs` among the entries with a response. */
  oldestUs = Number.POSITIVE_INFINITY;
  oldestResponseUs = Number.POSITIVE_INFINITY;

  get count(): number {
    return this.#entries.size;
  }

  find(key: string): RequestEntry | undefined {
    return this.#entries.get(key);
  }

  all(): Iterable<RequestEntry> {
    return this.#entries.values();
  }

  /** Half of the entries that are not pinned were last used at this stamp or before it. */
  medianUseUs(): number {
    return medianUseUs([...this.all()].filter((entry) => !isPinned(entry)));
  }

  /** The same for the pinned entries that have a response. */
  medianPinnedResponseUs(): number {
    return medianUseUs([...this.all()].filter((entry) => isPinned(entry) && bodyBytes(entry) > 0));
  }

  add(record: RequestRecord): void {
    const { key, tenant, sequence, issuedMs, fingerprint, stampUs, step, kind, status, body } = record;
    const result: RequestResult = { step, kind, status, body };
    const agesFromUs = stampUs + record.aheadMs * 1000;
    const entry = this.#entries.get(key);
    if (entry === undefined) {
      this.horizon ??= { issuedMs: 0, usedUs: 0 };
      this.restore({ key, tenant, sequence, issuedMs, fingerprint, usedUs: stampUs, agesFromUs, results: [result] });
      return;
    }
    if (isPinned(entry)) this.pinnedResponseBytes -= bodyBytes(entry);
    else this.evictableBytes -= requestEntryBytes + bodyBytes(entry);
    const isSame = entry.sequence === sequence;
    entry.results = isSame ? [...entry.results.filter((other) => other.step !== step), result] : [result];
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

  expire({ beforeUs, evictedBeforeUs, responsesBeforeUs }: RequestsExpiredRecord): void {
    let { issuedMs, usedUs } = this.horizon ?? { issuedMs: 0, usedUs: 0 };
    this.evictableBytes = 0;
    this.pinnedResponseBytes = 0;
    this.oldestUs = Number.POSITIVE_INFINITY;
    this.oldestResponseUs = Number.POSITIVE_INFINITY;
    for (const entry of this.#entries.values()) {
      if (entry.agesFromUs < beforeUs || (entry.usedUs < evictedBeforeUs && !isPinned(entry))) {
        this.#entries.delete(entry.key);
        issuedMs = Math.max(issuedMs, entry.issuedMs);
        usedUs = Math.max(usedUs, entry.usedUs);
        continue;
      }
      if (entry.usedUs < responsesBeforeUs) entry.results = entry.results.map(withoutBody);
      this.#count(entry);
    }
    this.horizon = { issuedMs, usedUs };
  }

  #count(entry: RequestEntry): void {
    const bytes = bodyBytes(entry);
    if (isPinned(entry)) this.pinnedResponseBytes += bytes;
    else this.evictableBytes += requestEntryBytes + bytes;
    this.oldestUs = Math.min(this.oldestUs, entry.agesFromUs);
    if (bytes > 0) this.oldestResponseUs = Math.min(this.oldestResponseUs, entry.usedUs);
  }
}

function withoutBody(result: RequestResult): RequestResult {
  return result.body === '' ? result : { step: result.step, kind: 'applied', status: 0, body: '' };
}
