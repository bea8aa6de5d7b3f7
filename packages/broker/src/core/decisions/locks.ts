/**
 * Locks and semaphores. A lock is a rule on top of keys and values: whoever holds slot 2 of the semaphore `exports` owns the key
 * `exports#2` of the namespace `queen-locks`, until it expires. The key's version is the fencing token of the holder. It is
 * greater than all tokens before, whatever expired or was deleted in between. Locks of the namespace `a` are keys of `queen-locks.a`.
 *
 * Each operation of a call is about another lock, so none sees the changes of the others; all are written together.
 */
import type { Grants } from '../grants.ts';
import { mayRaiseFormat } from '../kinds/data-format.ts';
import type { KvExtendedRecord } from '../record-kinds.ts';
import { type KvEntry, kvPlace } from '../state/kv-table.ts';
import { usPerSecond } from '../state/queue.ts';
import type { DecisionContext } from './decision.ts';
import { emitKv, kvOffRefusal, listKeys, PlannedKeys, quotaRefusal } from './kv.ts';
import { type Refusal, refusal } from './outcomes.ts';

export const lockNamespace = 'queen-locks';

/** The key-value namespace that holds the locks of a namespace; '' = locks without one. */
export function lockKeysOf(namespace = ''): string {
  return namespace === '' ? lockNamespace : `${lockNamespace}.${namespace}`;
}

export function holdsLocks(namespace: string): boolean {
  return namespace === lockNamespace || namespace.startsWith(`${lockNamespace}.`);
}

export interface LockAcquireOperation {
  readonly op: 'acquire';
  readonly name: string;
  /** Null = the holder gets a name that nobody else has. */
  readonly owner: string | null;
  readonly ttlSeconds: number;
  /** Number of slots. */
  readonly limit: number;
}

/** What was acquired before, by its slot and token. */
interface HeldSlot {
  readonly name: string;
  readonly slot: number;
  readonly token: number;
}

export type LockOperation =
  | LockAcquireOperation
  /** `owner`: whoever has this name may renew with an old token, because the answer with the new one may have been lost. */
  | ({ readonly op: 'renew'; readonly owner: string | null; readonly ttlSeconds: number } & HeldSlot)
  | ({ readonly op: 'release' } & HeldSlot)
  | { readonly op: 'get'; readonly name: string };

export interface LockHolder {
  readonly slot: number;
  readonly owner: string;
  readonly token: number;
  /** Stamp of the acquisition. */
  readonly sinceUs: number;
  /** Stamp of the last renewal, or of the acquisition. */
  readonly renewedUs: number;
  /** Stamp at which the slot is free; 0 = never, for a key that was written by hand. */
  readonly expiresUs: number;
}

export type LockResult =
  /** `isRepeat`: the owner had the slot before. */
  | { readonly op: 'acquire'; readonly name: string; readonly holder: LockHolder; readonly isRepeat: boolean }
  | { readonly op: 'renew'; readonly name: string; readonly holder: LockHolder }
  | { readonly op: 'release'; readonly name: string; readonly slot: number }
  | { readonly op: 'get'; readonly name: string; readonly holders: readonly LockHolder[] }
  | LockDenied;

/** Nothing was changed. */
export interface LockDenied {
  readonly op: 'acquire' | 'renew' | 'release';
  readonly name: string;
  /** `held`: no slot is free, or others wait for it. `lost`: the slot is not held with this token. */
  readonly reason: 'held' | 'lost';
  /** The slot that was lost; −1 for `held`. */
  readonly slot: number;
  readonly holders: readonly LockHolder[];
}

export interface LockOutcome {
  /** One for each operation. */
  readonly results: readonly LockResult[];
}

export interface LockListRequest {
  /** Where the names of the locks begin; '' = all. */
  readonly prefix: string;
  /** `nextAfter` of the page before; null = from the first on. */
  readonly after: string | null;
  readonly limit: number;
}

export interface LockPage {
  /** Held slots, by namespace, and then in the order of the bytes of their keys. '' = no namespace. */
  readonly locks: readonly { readonly namespace: string; readonly name: string; readonly holder: LockHolder }[];
  /** Null on the last page. */
  readonly nextAfter: string | null;
}

/** Key of a slot; with '' where the keys of all slots begin. */
export function lockKey(name: string, slot: number | ''): string {
  return `${name}#${slot}`;
}

/**
 * Does all operations. `isAwaited`: true for a lock for which somebody waits. A free slot of such a lock is not given to a
 * caller who comes later. `namespace`: see `lockKeysOf`.
 */
export function decideLocks(
  context: DecisionContext,
  operations: readonly LockOperation[],
  isAwaited: (name: string) => boolean,
  namespace = lockNamespace,
): LockOutcome | Refusal {
  const isOff = kvOffRefusal(context);
  if (isOff !== null) return isOff;
  // A leader of release 0.10 ignores the namespace, so it would grant the same lock to a second holder.
  if (namespace !== lockNamespace && !mayRaiseFormat(context.state))
    return refusal('retry', 'a lock can have a namespace once all brokers are upgraded: try again then');
  const planned = new PlannedLocks(namespace);
  const results = operations.map((operation) => plan(context, planned, operation, isAwaited));
  const overQuota = quotaRefusal(context, planned);
  if (overQuota !== null) return overQuota;
  emitKv(context, planned);
  for (const record of planned.extensions) context.journal.kvExtended(record);
  return { results };
}

class PlannedLocks extends PlannedKeys {
  readonly extensions: KvExtendedRecord[] = [];
  readonly namespace: string;

  constructor(namespace: string) {
    super();
    this.namespace = namespace;
  }
}

function plan(
  context: DecisionContext,
  planned: PlannedLocks,
  operation: LockOperation,
  isAwaited: (name: string) => boolean,
): LockResult {
  const { op, name } = operation;
  const { namespace } = planned;
  const holders = holdersOf(context, namespace, name);
  if (op === 'get') return { op, name, holders };
  if (op === 'acquire') {
    const { owner, limit } = operation;
    const own = holders.find((holder) => holder.owner === owner && holder.slot < limit);
    if (own !== undefined) {
      if (context.state.isQueenMode) return { op, name, holder: own, isRepeat: true };
      return { op, name, holder: extend(context, planned, operation, own), isRepeat: true };
    }
    const slot = isAwaited(name) ? -1 : freeSlot(holders, limit);
    if (slot < 0) return { op, name, reason: 'held', slot, holders };
    return { op, name, holder: hold(context, planned, operation, slot, null), isRepeat: false };
  }
  const { slot, token } = operation;
  const held = holders.find((holder) => holder.slot === slot);
  const isOwn = held?.token === token || (op === 'renew' && held?.owner === operation.owner);
  if (held === undefined || !isOwn) return { op, name, reason: 'lost', slot, holders };
  if (op === 'renew') return { op, name, holder: hold(context, planned, operation, slot, held) };
  const key = lockKey(name, slot);
  planned.write(context, { namespace, key }, kvPlace(context.tenant, namespace, key), null, 0);
  return { op, name, slot };
}

/** Restarts the TTL of a slot and keeps its token. */
function extend(
  { tenant, nowUs }: DecisionContext,
  planned: PlannedLocks,
  { name, ttlSeconds }: LockAcquireOperation,
  holder: LockHolder,
): LockHolder {
  const expiresUs = nowUs + ttlSeconds * usPerSecond;
  planned.extensions.push({
    tenant,
    namespace: planned.namespace,
    key: lockKey(name, holder.slot),
    stampUs: nowUs,
    expiresUs,
  });
  return { ...holder, renewedUs: nowUs, expiresUs };
}

/** Writes the holder of a slot. `before`: its present holder, who goes on; null = the slot is free. */
function hold(
  context: DecisionContext,
  planned: PlannedLocks,
  { name, owner, ttlSeconds }: { readonly name: string; readonly owner: string | null; readonly ttlSeconds: number },
  slot: number,
  before: LockHolder | null,
): LockHolder {
  const { state, tenant, nowUs } = context;
  const holder = {
    slot,
    owner: before?.owner ?? owner ?? `unnamed-${state.kv.nextVersion + planned.records.length}`,
    sinceUs: before?.sinceUs ?? nowUs,
    renewedUs: nowUs,
    expiresUs: nowUs + ttlSeconds * usPerSecond,
  };
  const key = lockKey(name, slot);
  // With `since` from the beginning, a renewal needs no more memory: it succeeds when there is none left.
  const value = JSON.stringify({ owner: holder.owner, since: holder.sinceUs });
  const { namespace } = planned;
  const token = planned.write(context, { namespace, key }, kvPlace(tenant, namespace, key), value, holder.expiresUs);
  return { ...holder, token };
}

function cursorOf(namespace: string, key: string): string {
  return namespace === '' ? key : `${namespace}#${key}`;
}

/** A page of the slots that are held, of all locks. */
export function listLocks(context: DecisionContext, { prefix: wanted, after, limit }: LockListRequest): LockPage {
  const [, start = '', afterKey = after] = /^([^#]*)#([^#]+#\d+)$/.exec(after ?? '') ?? [];
  const locks: LockPage['locks'][number][] = [];
  for (const { namespace, prefix } of listedRanges(context, wanted)) {
    if (namespace < start) continue;
    const last = locks.at(limit - 1);
    if (last !== undefined) return { locks, nextAfter: cursorOf(last.namespace, lockKey(last.name, last.holder.slot)) };
    const rest = { prefix, after: namespace === start ? afterKey : null, limit: limit - locks.length };
    const page = locksWithPrefix(context, namespace, rest);
    locks.push(...page.locks);
    if (page.nextAfter !== null) return { locks, nextAfter: cursorOf(namespace, page.nextAfter) };
  }
  return { locks, nextAfter: null };
}

/** A token sees a lock without a namespace by its name, and any other by the namespace of its keys. */
function listedRanges(
  { state, tenant, scope }: DecisionContext,
  wanted: string,
): { namespace: string; prefix: string }[] {
  const prefixes = scope === undefined ? [wanted] : grantedPrefixes(scope.grants, wanted);
  const others = state.kv
    .namespacesOf(tenant)
    .map(({ namespace }) => namespace)
    .filter((keys) => keys !== lockNamespace && holdsLocks(keys) && scope?.grants.allows('keys', keys) !== false);
  return [
    ...prefixes.map((prefix) => ({ namespace: '', prefix })),
    ...others.map((keys) => ({ namespace: keys.slice(lockNamespace.length + 1), prefix: wanted })),
  ];
}

/** The disjoint ranges of keys within `wanted` that a token may list, in the order of the keys. */
function grantedPrefixes(grants: Grants, wanted: string): string[] {
  const { names, prefixes } = grants.patternsOf('keys');
  const granted = [...prefixes, ...Array.from(names, (name) => lockKey(name, ''))];
  if (granted.some((prefix) => wanted.startsWith(prefix))) return [wanted];
  const inside = [...new Set(granted)].filter((prefix) => prefix.startsWith(wanted));
  const widest = inside.filter((prefix) => !inside.some((other) => other !== prefix && prefix.startsWith(other)));
  return widest.sort((a, b) => (kvPlace(0, '', a) < kvPlace(0, '', b) ? -1 : 1));
}

function locksWithPrefix(context: DecisionContext, namespace: string, request: LockListRequest): LockPage {
  const operation = { op: 'getPrefix', namespace: lockKeysOf(namespace), ...request, keysOnly: false } as const;
  const { rows, nextAfter } = listKeys(context, operation, false);
  const locks = rows.flatMap((row) => {
    const [, name, slot] = /^([^#]+)#(\d+)$/.exec(row.key) ?? [];
    return name === undefined ? [] : [{ namespace, name, holder: holderOf(Number(slot), row) }];
  });
  return { locks, nextAfter };
}

/** Holders of all slots of a lock, in the order of their slots. */
function holdersOf({ state, tenant, nowUs }: DecisionContext, namespace: string, name: string): LockHolder[] {
  const start = kvPlace(tenant, namespace, lockKey(name, ''));
  const holders: LockHolder[] = [];
  state.kv.forEachFrom(start, nowUs, (place, entry) => {
    if (!place.startsWith(start)) return false;
    const slot = Number(place.slice(start.length));
    if (entry !== null && Number.isInteger(slot)) holders.push(holderOf(slot, entry));
    return true;
  });
  return holders.sort((a, b) => a.slot - b.slot);
}

/** A key that was written by hand may have any value. */
function holderOf(slot: number, { value, version, updatedUs, expiresUs }: KvEntry): LockHolder {
  const { owner, since } = (JSON.parse(value) ?? {}) as { readonly owner?: unknown; readonly since?: unknown };
  return {
    slot,
    owner: typeof owner === 'string' ? owner : '',
    token: version,
    sinceUs: typeof since === 'number' ? since : updatedUs,
    renewedUs: updatedUs,
    expiresUs,
  };
}

/** The first slot without a holder; −1 = there is none. */
function freeSlot(holders: readonly LockHolder[], limit: number): number {
  let slot = 0;
  for (const holder of holders) if (holder.slot === slot) slot++;
  return slot < limit ? slot : -1;
}

/** Stamp at which the next slot is free unless it is renewed. */
export function nextFreeUs({ holders }: LockDenied, limit: number): number {
  let earliestUs = Number.POSITIVE_INFINITY;
  for (const { slot, expiresUs } of holders) {
    if (slot < limit && expiresUs > 0) earliestUs = Math.min(earliestUs, expiresUs);
  }
  return earliestUs;
}
