/**
 * Key/value operations. All operations of a command are planned one after the other, each on the values that those
 * before it leave, and then written: a command takes effect as a whole or not at all.
 *
 * A key belongs to a tenant and a namespace. Each write gives it a version, greater than all before, so that a version
 * names one value for ever, and orders the holders of a lock.
 */

import { limits } from '@lanemq/protocol';
import { keyQuota } from '../kinds/keys.ts';
import type { KvWrittenRecord } from '../record-kinds.ts';
import { type KvEntry, kvPlace, kvWeight, namesOfPlace, textBytes } from '../state/kv-table.ts';
import { usPerSecond } from '../state/queue.ts';
import { referencedValueLengthMin } from '../state/request-values.ts';
import { isSealed, opened, unreadableValue } from '../state/sealing.ts';
import { type DecisionContext, followsQueen } from './decision.ts';
import { clientResult, type Namespaced, storedOperation } from './kv-scope.ts';
import { decimalSum } from './kv-sum.ts';
import type { Refusal } from './outcomes.ts';
import { kindQuotaRefusal } from './quota.ts';
import { sharedBoundFault } from './shared-bounds.ts';

interface KeyOperation extends Namespaced {
  readonly key: string;
}

interface Condition {
  /** The version that the key must have; 0 = it must not exist; null = any. */
  readonly expect: number | null;
  /** True: the whole command is undone when the operation does not apply. Null = not sent: see `undoesCommand`. */
  readonly isRequired: boolean | null;
}

interface Lifetime {
  /** Seconds after which the key is gone; 0 = it stays. */
  readonly ttlSeconds: number;
}

export type KvOperation =
  | ({ readonly op: 'get' } & KeyOperation)
  | ({ readonly op: 'getMany'; readonly keys: readonly string[] } & Namespaced)
  | KvPrefixOperation
  /** `value` is JSON text. */
  | ({ readonly op: 'put' | 'putIfAbsent'; readonly value: string } & KeyOperation & Condition & Lifetime)
  | ({ readonly op: 'delete' } & KeyOperation & Condition)
  | ({ readonly op: 'check' } & KeyOperation & Condition)
  | KvIncrementOperation;

export interface KvPrefixOperation extends Namespaced {
  readonly op: 'getPrefix';
  readonly prefix: string;
  /** Only keys behind this one; null = from the first on. */
  readonly after: string | null;
  readonly limit: number;
  /** The answer shows no values. */
  readonly keysOnly: boolean;
}

/** Adds to a number. The lifetime counts only when the key is made by it; a key that exists keeps its own. */
export interface KvIncrementOperation extends KeyOperation, Lifetime {
  readonly op: 'incr';
  readonly delta: number;
  /** Bounds of the sum, both inclusive. */
  readonly min: number;
  readonly max: number;
  readonly isRequired: boolean | null;
}

export type KvWriteOperation = Exclude<KvOperation, { readonly op: 'get' | 'getMany' | 'getPrefix' }>;

/** A key with its value. */
export interface KvRow extends KvEntry {
  readonly key: string;
}

/**
 * Reason why a write did not apply.
 *
 *   exists    the key must not exist, and does
 *   absent    the key must have a version, and does not exist
 *   version   the key has another version
 *   limit     the sum would be beyond a bound
 *   type      the value is no number, or lies beyond ±2^53
 */
export type KvReason = 'exists' | 'absent' | 'version' | 'limit' | 'type';

export interface KvWriteResult {
  readonly op: KvWriteOperation['op'];
  readonly key: string;
  /** Null = the write applied. */
  readonly reason: KvReason | null;
  /** The value afterwards, JSON text; null = the key does not exist, or a check held. */
  readonly value: string | null;
  /** Version of the value, or of the deletion; 0 = the key does not exist. */
  readonly version: number;
  /** Of a put that applied, if the key expires. */
  readonly expiresUs?: number;
  /** The response shows a version of 0 too. */
  readonly showsVersion?: true;
}

export type KvResult =
  | { readonly op: 'get'; readonly key: string; readonly row: KvRow | null }
  | {
      readonly op: 'getMany';
      readonly rows: readonly KvRow[];
      readonly missing: readonly string[];
      /** True when the rows became too many bytes: keys that are neither in `rows` nor missing have to be read again. */
      readonly isTruncated: boolean;
    }
  | KvPage
  | KvWriteResult;

export interface KvPage {
  readonly op: 'getPrefix';
  readonly rows: readonly KvRow[];
  /** The answer shows no values. */
  readonly keysOnly: boolean;
  /** Key behind which the next page begins; null = there are no more. */
  readonly nextAfter: string | null;
}

/** Nothing was changed, because the required operation `item` did not apply. */
export interface KvLost {
  readonly item: number;
  readonly lost: KvWriteResult & { readonly reason: KvReason };
}

/** Share of a row in `kvReadBytesMax`, beside its key and value; so the limit also bounds the number of visited rows. */
const readRowBytes = 128;

/** Writes of the command that are planned and not written yet. */
export class PlannedKeys {
  /** By place; null = deleted. */
  readonly #entries = new Map<string, KvEntry | null>();
  /** By place: the memory that a planned value will take. */
  readonly #weights = new Map<string, number>();
  readonly records: KvWrittenRecord[] = [];
  /** Growth of the memory for keys, in bytes. */
  bytes = 0;

  /** Value of a key after the planned writes; null = it does not exist. */
  find({ state, nowUs }: DecisionContext, place: string): KvEntry | null {
    const planned = this.#entries.get(place);
    if (planned !== undefined) return planned;
    const stored = state.kv.find(place, nowUs);
    return stored && opened(state, stored);
  }

  /** Plans a write. `value`: null = the key is deleted. Returns its version. */
  write(
    context: DecisionContext,
    { namespace, key }: KeyOperation,
    place: string,
    value: string | null,
    expiresUs: number,
  ): number {
    const { state, tenant, nowUs } = context;
    const stored = state.kv.find(place, nowUs);
    const version = state.kv.nextVersion + this.records.length;
    const record = { tenant, namespace, key, version, stampUs: nowUs, value, expiresUs };
    const weight = value === null ? 0 : kvWeight(place, value) + state.sealing.addedBytes(record);
    this.bytes += weight - (this.#weights.get(place) ?? (stored === null ? 0 : kvWeight(place, stored.value)));
    this.#weights.set(place, weight);
    this.records.push(record);
    this.#entries.set(place, value === null ? null : { value, version, updatedUs: nowUs, expiresUs });
    return version;
  }

  /** Planned writes to keys that begin with `prefix` and lie behind `after`, in order. */
  behind(prefix: string, after: string): [place: string, entry: KvEntry | null][] {
    return [...this.#entries]
      .filter(([place]) => place > after && place.startsWith(prefix))
      .sort(([a], [b]) => (a < b ? -1 : 1));
  }
}

/** The refusal of every call about keys while an operator has switched them off; null = they are on. */
export function kvOffRefusal({ state }: Pick<DecisionContext, 'state'>): Refusal | null {
  if (state.switches.kv) return null;
  return {
    ok: false,
    code: 'kv_disabled',
    message: 'the key-value store is disabled by an operator: nothing was done',
    retryAfterSeconds: 5,
  };
}

function noteShown({ request, tenant }: DecisionContext, namespace: string, shown: KvRow | KvWriteResult): void {
  if (request === undefined || (shown.value?.length ?? 0) < referencedValueLengthMin) return;
  request.shownPlaces ??= [];
  request.shownPlaces.push(kvPlace(tenant, namespace, shown.key));
}

/** Whether an operation that did not apply undoes its command. Unless it says otherwise, a failed condition does. */
function undoesCommand(
  context: DecisionContext,
  operation: KvWriteOperation,
  { version }: KvWriteResult,
  isAlone: boolean,
): boolean {
  if (operation.isRequired !== null) return operation.isRequired;
  // The deletion of a missing key does not apply either, but no condition has failed.
  const hasFailed = operation.op !== 'delete' || (operation.expect ?? version) !== version;
  return hasFailed && !isAlone && !followsQueen(context);
}

/**
 * Plans operations on keys. Changes nothing but `planned`.
 *
 * @param isAlone the command has nothing that a failed condition could undo
 */
export function planKv(
  context: DecisionContext,
  operations: readonly KvOperation[],
  planned: PlannedKeys,
  isAlone = false,
): readonly KvResult[] | KvLost | Refusal {
  const isOff = operations.length > 0 && kvOffRefusal(context);
  if (isOff) return isOff;
  const results: KvResult[] = [];
  let readBytes = 0;
  let isUnreadable = false;
  const read = (namespace: string, rows: readonly KvRow[], keysOnly = false): void => {
    for (const row of rows) {
      readBytes += rowBytes(row.key, keysOnly ? null : row);
      if (keysOnly) continue;
      noteShown(context, namespace, row);
      isUnreadable ||= isSealed(row.value);
    }
  };
  for (const [item, sent] of operations.entries()) {
    const operation = storedOperation(context, sent);
    if ('ok' in operation) return operation;
    switch (operation.op) {
      case 'get': {
        const row = rowOf(context, planned, operation.namespace, operation.key);
        if (row !== null) read(operation.namespace, [row]);
        results.push({ op: 'get', key: operation.key, row });
        break;
      }
      case 'getMany': {
        const result = many(context, planned, operation.namespace, operation.keys, limits.kvReadBytesMax - readBytes);
        read(operation.namespace, result.rows);
        results.push(result);
        break;
      }
      case 'getPrefix': {
        const result = page(context, planned, operation, limits.kvReadBytesMax - readBytes);
        read(operation.namespace, result.rows, operation.keysOnly);
        results.push(result);
        break;
      }
      default: {
        const result = (followsQueen(context) ? writeAsQueen : write)(context, planned, operation);
        const { reason } = result;
        isUnreadable ||= isSealed(result.value);
        if (isUnreadable) return unreadableValue;
        noteShown(context, operation.namespace, result);
        if (reason !== null && undoesCommand(context, operation, result, isAlone))
          return { item, lost: clientResult(sent, { ...result, reason }) };
        results.push(result);
      }
    }
    results[item] = clientResult(sent, results[item]);
  }
  return isUnreadable ? unreadableValue : (quotaRefusal(context, planned) ?? results);
}

/** True for operations that may store something: they need room on the disk. */
export function storesKeys(operations: readonly KvOperation[]): boolean {
  return operations.some(({ op }) => op === 'put' || op === 'putIfAbsent' || op === 'incr');
}

/** Keys of a namespace for operators. `operation` has the stored names. */
export function listKeys(context: DecisionContext, operation: KvPrefixOperation, includesExpired: boolean): KvPage {
  // At the stamp 0 no key has expired.
  const sight = includesExpired ? { ...context, nowUs: 0 } : context;
  return clientResult(operation, page(sight, new PlannedKeys(), operation, limits.kvReadBytesMax));
}

/** Writes the planned operations. */
export function emitKv({ journal }: DecisionContext, planned: PlannedKeys): void {
  for (const record of planned.records) journal.kvWritten(record);
}

/** Does all operations, or none. */
export function decideKv(
  context: DecisionContext,
  operations: readonly KvOperation[],
): { readonly results: readonly KvResult[] } | KvLost | Refusal {
  const planned = new PlannedKeys();
  const changes = operations.filter(({ op }) => !op.startsWith('get'));
  const isAlone = changes.length === 1 || changes.every(({ op }) => op === 'check');
  const outcome = planKv(context, operations, planned, isAlone);
  if ('lost' in outcome || 'ok' in outcome) return outcome;
  emitKv(context, planned);
  return { results: outcome };
}

/** Refuses writes for which there is no memory left, or no quota of the tenant; null = they fit. */
export function quotaRefusal({ state, tenant }: DecisionContext, { bytes }: PlannedKeys): Refusal | null {
  const overQuota = kindQuotaRefusal(state, keyQuota, tenant, bytes);
  if (overQuota !== null) return overQuota;
  const { kv, tenants } = state;
  const what = 'bytes of keys and values in memory';
  const bound = { what, max: limits.kvBytesMax, used: kv.bytes, own: () => kv.bytesOf(tenant) };
  const fault = sharedBoundFault(tenants, bound, bytes);
  if (fault === null) return bytes > 0 ? tenants.memory.admit(2 * bytes, 0) : null;
  return {
    ok: false,
    code: 'kv_quota_exceeded',
    message: `${fault}; nothing was stored; delete keys or wait for them to expire`,
  };
}

/** Share of a row in `kvReadBytesMax`. `entry`: null = without a value. */
export function rowBytes(key: string, entry: KvEntry | null): number {
  return readRowBytes + key.length + (entry === null ? 0 : textBytes(entry.value));
}

function rowOf(context: DecisionContext, planned: PlannedKeys, namespace: string, key: string): KvRow | null {
  const entry = planned.find(context, kvPlace(context.tenant, namespace, key));
  return entry === null ? null : { key, ...entry };
}

function many(
  context: DecisionContext,
  planned: PlannedKeys,
  namespace: string,
  keys: readonly string[],
  bytesMax: number,
): KvResult & { readonly op: 'getMany' } {
  const rows: KvRow[] = [];
  const missing: string[] = [];
  let bytes = 0;
  for (const key of keys) {
    const row = rowOf(context, planned, namespace, key);
    if (row === null) {
      missing.push(key);
      continue;
    }
    bytes += rowBytes(key, row);
    if (bytes > bytesMax && rows.length > 0) return { op: 'getMany', rows, missing, isTruncated: true };
    rows.push(row);
  }
  return { op: 'getMany', rows, missing, isTruncated: false };
}

/** Keys that begin with a prefix, in the order of their bytes. */
function page(
  context: DecisionContext,
  planned: PlannedKeys,
  { namespace, prefix, after, limit, keysOnly }: KvPrefixOperation,
  bytesMax: number,
): KvPage {
  const { state, tenant, nowUs } = context;
  const start = kvPlace(tenant, namespace, prefix);
  const afterPlace = after === null ? '' : kvPlace(tenant, namespace, after);
  const isBehindStart = afterPlace > start;
  const changed = planned.behind(start, afterPlace);
  const rows: KvRow[] = [];
  let bytes = 0;
  let last = '';
  let isFull = false;
  /** Takes the next key of the page; false = the page is full. */
  const take = (place: string, entry: KvEntry | null): boolean => {
    isFull = entry !== null && rows.length === limit;
    // Keys that are gone count, too: there may be any number of them.
    bytes += rowBytes(place, keysOnly ? null : entry);
    isFull ||= bytes > bytesMax && last !== '';
    if (isFull) return false;
    last = place;
    if (entry !== null) rows.push({ key: namesOfPlace(place).key, ...entry });
    return true;
  };
  state.kv.forEachFrom(isBehindStart ? afterPlace : start, nowUs, (place, entry) => {
    if (place === afterPlace) return true;
    if (!place.startsWith(start)) return false;
    while (changed.length > 0 && changed[0][0] < place)
      if (!take(...(changed.shift() as (typeof changed)[0]))) return false;
    const own = changed[0]?.[0] === place ? changed.shift() : undefined;
    return take(place, own === undefined ? entry && (keysOnly ? entry : opened(state, entry)) : own[1]);
  });
  for (const [place, entry] of changed) if (isFull || !take(place, entry)) break;
  return { op: 'getPrefix', rows, keysOnly, nextAfter: isFull ? namesOfPlace(last).key : null };
}

function write(context: DecisionContext, planned: PlannedKeys, operation: KvWriteOperation): KvWriteResult {
  const { op, namespace, key } = operation;
  const place = kvPlace(context.tenant, namespace, key);
  const entry = planned.find(context, place);
  const lost = (reason: KvReason): KvWriteResult => ({
    op,
    key,
    reason,
    value: entry?.value ?? null,
    version: entry?.version ?? 0,
  });
  const store = (value: string | null, expiresUs: number): KvWriteResult => {
    const version = planned.write(context, operation, place, value, expiresUs);
    return { op, key, reason: null, value, version };
  };
  if (operation.op === 'incr') {
    const sum = decimalSum(entry?.value ?? '0', operation.delta);
    if (sum === null) return lost('type');
    if (!isWithinBounds(Number(sum), operation)) return lost('limit');
    return store(sum, entry === null ? expiryOf(context, operation) : entry.expiresUs);
  }
  const reason = unmet(operation.expect, entry);
  if (reason !== null) return lost(reason);
  // A deletion that expects no key has nothing to delete, so it is only a check.
  if (operation.op === 'check' || (operation.op === 'delete' && operation.expect === 0))
    return { op, key, reason: null, value: null, version: entry?.version ?? 0 };
  if (operation.op === 'delete') return entry === null ? lost('absent') : store(null, 0);
  const expiresUs = expiryOf(context, operation);
  const stored = store(operation.value, expiresUs);
  return expiresUs === 0 ? stored : { ...stored, expiresUs };
}

/**
 * Queen MQ's result always has a version, and a value unless it is a check that held. A deletion shows what it deleted, and a
 * counter that is missing or no number is 0.
 */
function writeAsQueen(context: DecisionContext, planned: PlannedKeys, operation: KvWriteOperation): KvWriteResult {
  const { op, namespace, key } = operation;
  const deleted = op === 'delete' ? planned.find(context, kvPlace(context.tenant, namespace, key)) : null;
  const result = write(context, planned, operation);
  const { value, version } = deleted ?? result;
  const missing = op === 'incr' ? '0' : op === 'check' && result.reason === null ? null : 'null';
  const isNoNumber = result.reason === 'type' && !isSealed(value) && Number.isNaN(Number(value));
  return { ...result, value: isNoNumber ? missing : (value ?? missing), version, showsVersion: true };
}

function unmet(expect: number | null, entry: KvEntry | null): KvReason | null {
  if (expect === null || expect === (entry?.version ?? 0)) return null;
  if (expect === 0) return 'exists';
  return entry === null ? 'absent' : 'version';
}

function expiryOf({ nowUs }: DecisionContext, { ttlSeconds }: Lifetime): number {
  return ttlSeconds === 0 ? 0 : nowUs + ttlSeconds * usPerSecond;
}

/** Beyond 2^53, most clients would round the counter when they read it. */
function isWithinBounds(sum: number, { min, max }: KvIncrementOperation): boolean {
  return sum >= min && sum <= max && Math.abs(sum) <= Number.MAX_SAFE_INTEGER;
}
