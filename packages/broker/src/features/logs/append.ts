/** Appends to the logs of messages: under a lease, or from outside. */

import { limits, reopenedEventName } from '@lanemq/protocol';
import { logEntryHeaderBytes, utf8BytesMax, writeUtf8 } from '../../codec/mod.ts';
import {
  defaultGroup,
  ensureSubscription,
  type GroupMessage,
  isErased,
  type LogEntry,
  leaseStampOf,
  logRowBytes,
  missingKeyRefusal,
  type NeedsLoad,
  needsLoad,
  type Refusal,
  refusal,
  resumeIfReady,
  runRowBytes,
  type Subscription,
  storageRefusal,
  tooManyRefusal,
} from '../../core/mod.ts';
import { groupNameRefusal } from '../../runtime/changes/names.ts';
import { foreignOrigin } from '../../runtime/changes/result-keys.ts';
import { storageFull } from '../../runtime/changes/storage-refusals.ts';
import { keyOf } from '../../runtime/logs/active-logs.ts';
import { isRefusal } from '../../runtime/loop/operations.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { utf8, utf8Length } from '../../runtime/loop/text.ts';
import { holderOf, leaseEnded } from '../partitions/progress.ts';
import type { Standing } from '../partitions/status.ts';
import type { AppendedView, AppendView, EventsRequest, LeasedEntries, SentEntry } from './views.ts';

/** Heap bytes of a name while its log is active, beside its characters. */
const nameBytes = 100;

/** A message whose origin and names are in memory. */
interface Target {
  readonly message: GroupMessage;
  readonly subscription: Subscription;
  readonly originPid: number;
}

const poolBytes = 32 * 1024;
let pool = new Uint8Array(0);

/** Short texts share a buffer, because allocating one takes longer than encoding them. */
function pooledUtf8(text: string): Uint8Array {
  if (utf8BytesMax(text) > poolBytes / 4) return utf8(text);
  if (utf8BytesMax(text) > pool.length) pool = new Uint8Array(poolBytes);
  const bytes = pool.subarray(0, writeUtf8(pool, 0, text));
  pool = pool.subarray(bytes.length);
  return bytes;
}

/** Undefined = something must be loaded first. */
function prepare(
  session: Session,
  subscription: Subscription,
  pid: number,
  offset: number,
): Target | Refusal | undefined {
  const { context, state, access } = session;
  const message = { pid, subscription: subscription.number, offset };
  if (!state.jobs.isKept(message)) return refusal('conflict', 'retention has removed the message');
  const origin = foreignOrigin(context, message);
  if (origin === undefined) return undefined;
  if (isErased(state, pid, offset, origin)) return refusal('conflict', 'the message was erased');
  const row = state.jobs.logs.find(message);
  const names = row < 0 ? null : session.logs.namesOf(row);
  if (!(names instanceof Promise))
    return isRefusal(names) ? names : { message, subscription, originPid: origin?.originPid ?? 0 };
  access.facts.awaited = names;
  return undefined;
}

/** Why the entries cannot be stored; null = they can. `row`: the log, or −1. */
function limitRefusal({ state, context, host }: Session, row: number, entries: readonly LogEntry[]): Refusal | null {
  const { logs } = state.jobs;
  let bytes = row < 0 ? 0 : logs.bytes[row];
  for (const { name, value } of entries) bytes += logEntryHeaderBytes + utf8Length(name) + value.length;
  if (logs.namedIn(row) + entries.length > limits.logEntriesMax) {
    return refusal('log_full', `a log can have at most ${limits.logEntriesMax} entries: nothing was stored`);
  }
  if (bytes > limits.logBytesMax) {
    return refusal('log_full', `a log can have at most ${limits.logBytesMax} bytes: nothing was stored`);
  }
  if (host.isDiskFull()) return { ...storageFull, message: 'storage is full: nothing was stored' };
  const heapBytes = entries.reduce((sum, { name }) => sum + nameBytes + name.length, 0);
  return (
    storageRefusal(state.tenants, context.tenant) ??
    // Events from outside drain nothing, so they leave the reserve to the jobs that run.
    state.tenants.memory.admit(heapBytes, logRowBytes + runRowBytes, !entries[0].isOutside)
  );
}

/** A worker that cannot use an event reopens its name with a checkpoint. The next event takes the name of that checkpoint. */
function openName(names: ReadonlySet<string>, sent: string): string {
  for (let name = sent, round = 1; ; round += 1) {
    const next = reopenedEventName(sent, round);
    if (!names.has(keyOf({ kind: 'event', name })) || !names.has(keyOf({ kind: 'checkpoint', name: next })))
      return name;
    name = next;
  }
}

/** @param closed refuses entries that the log does not have yet */
function append(
  session: Session,
  { message, subscription, originPid }: Target,
  sent: readonly SentEntry[],
  isOutside: boolean,
  closed: Refusal | null = null,
): AppendedView | Refusal {
  const { state, context } = session;
  const { logs } = state.jobs;
  const { pid, offset } = message;
  const stampUs = context.nowUs;
  let row = logs.find(message);
  const names = row < 0 ? new Set<string>() : (session.logs.namesOf(row) as Set<string>);
  const added = new Set<string>();
  const entries: LogEntry[] = [];
  const stored: boolean[] = [];
  for (const { kind, name: sentName, text } of sent) {
    const name = isOutside ? openName(names, sentName) : sentName;
    const key = keyOf({ kind, name });
    stored.push(!names.has(key) && !added.has(key));
    if (!stored.at(-1)) continue;
    added.add(key);
    const value = pooledUtf8(text);
    if (value.length > limits.logValueBytesMax) {
      const size = `has ${value.length} bytes, and the limit is ${limits.logValueBytesMax}`;
      return refusal('body_too_large', `the value of ${JSON.stringify(name)} ${size}: nothing was stored`);
    }
    entries.push({ kind, name, stampUs, isOutside, isEncrypted: false, value });
  }
  if (entries.length > 0) {
    const refused = closed ?? missingKeyRefusal(state, subscription.queue) ?? limitRefusal(session, row, entries);
    if (refused !== null) return refused;
    const from = row < 0 ? 0 : logs.length[row];
    for (const run of inRuns(entries)) {
      context.journal.logRun({
        pid,
        subscription: subscription.number,
        offset,
        originPid,
        from: from + run.first,
        entries: run.entries,
      });
    }
    for (const key of added) names.add(key);
    if (row < 0) {
      row = logs.find(message);
      session.logs.begin(row, names);
    }
    const slot = state.slotOf(pid);
    if (isOutside) resumeIfReady(context, subscription, slot);
    session.parkedStatuses.progressed(slot);
  }
  const cancelled = state.due.isCancelledAt(pid, offset) && ({ cancelled: true } as const);
  return { success: true, stored, length: logs.length[row], events: logs.events[row], nowUs: stampUs, ...cancelled };
}

/** A run is read whole, so none is much larger than a page. */
function inRuns(entries: readonly LogEntry[]): { first: number; entries: LogEntry[] }[] {
  const runs = [{ first: 0, entries: [] as LogEntry[] }];
  let bytes = 0;
  for (const [index, entry] of entries.entries()) {
    if (bytes >= limits.logPageBytes) {
      runs.push({ first: index, entries: [] });
      bytes = 0;
    }
    runs[runs.length - 1].entries.push(entry);
    bytes += entry.value.length + entry.name.length;
  }
  return runs;
}

export function decideAppends(session: Session, appends: readonly LeasedEntries[]): AppendView[] | Refusal | NeedsLoad {
  const { context, state } = session;
  const targets = appends.map(({ leaseId, pid, offset }) => {
    const id = pooledUtf8(leaseId);
    const subscription = holderOf(context, leaseStampOf(state.identity, id, 0, id.length), { pid, offset });
    return subscription === undefined ? leaseEnded : prepare(session, subscription, pid, offset);
  });
  if (!targets.every((target) => target !== undefined)) return needsLoad;
  return targets.map((target, index) => {
    const outcome = isRefusal(target) ? target : append(session, target, appends[index].entries, false);
    return isRefusal(outcome) ? { success: false, code: outcome.code, error: outcome.message } : outcome;
  });
}

export function decideEvents(
  session: Session,
  { queue: name, partition, id, group, entries }: EventsRequest,
  { status, place }: Standing,
): AppendedView | Refusal | NeedsLoad {
  const { context, state } = session;
  const refused = groupNameRefusal(name, group);
  if (refused !== null) return refused;
  if (place === null && !status.final) return refusal('retry', 'the backfill has not reached the message yet');
  if (place === null || status.state === 'unknown') {
    if (status.state === 'unknown')
      return refusal('not_found', `partition ${partition} of queue ${name} has no message ${id} for this group`);
    return hasEnded(status);
  }
  const queue = state.queueOfSlot(state.slotOf(place.pid));
  if (queue.subscription(group) === undefined) {
    // The first pop of a named group chooses its filter, and with it the partitions that have its logs.
    if (group !== defaultGroup) {
      return refusal('not_found', `queue ${name} has no group ${group} yet: start its consumer first`);
    }
    const tooMany = tooManyRefusal(state.tenants, context.tenant, { groups: 1 });
    if (tooMany !== null) return tooMany;
  }
  const target = prepare(session, ensureSubscription(context, queue, group), place.pid, place.offset);
  if (target === undefined || isRefusal(target)) return target ?? needsLoad;
  // A dead letter may be redriven.
  return append(session, target, entries, true, status.final && status.state !== 'dead' ? hasEnded(status) : null);
}

function hasEnded({ state, outcome }: Standing['status']): Refusal {
  return refusal('conflict', `the message has ended (${outcome ?? state}): nothing was stored`);
}
