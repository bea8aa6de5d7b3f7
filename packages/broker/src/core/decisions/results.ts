/**
 * Results and progress are keys of their partition, in namespaces that no client can name. They expire and count towards
 * quotas like other keys. This module names them, and removes those that no longer describe their message.
 *
 * A value begins with `[pid,offset,`: the place at which the group read the message.
 */
import type { Attempt, GroupMessage } from '../jobs/job-records.ts';
import type { Place } from '../links/link-release.ts';
import { type KvEntry, kvPlace, namesOfPlace } from '../state/kv-table.ts';
import { forEachKeyIn } from '../state/partition-keys.ts';
import type { Queue, Subscription } from '../state/queue.ts';
import { scopedNamespace } from '../state/scoped-names.ts';
import { type PushItems, pushHash, pushSlice } from './commands.ts';
import type { DecisionContext } from './decision.ts';

export interface ResultKey {
  readonly namespace: string;
  readonly key: string;
}

const resultKind = '#result';
const progressKind = '#progress';
const referenceKind = '#reference';
/** Bounds the work of one removal. The progress of further messages expires by its TTL. */
const forgottenAtOnceMax = 256;
/** After its wait, a job keeps its progress this long without a worker. */
const workerWaitUsMax = 30 * 86_400 * 1_000_000;

function keyOf({ queue, number }: Subscription, kind: string, partition: string, message: string): ResultKey {
  return {
    namespace: scopedNamespace(queue.base.number, kind),
    key: `${JSON.stringify(partition)}${number}.${message}`,
  };
}

/** For the newest message with an ID. It is named by the ID's hash, so that it is found after retention. */
export function resultKey(subscription: Subscription, partition: string, high: number, low: number): ResultKey {
  return keyOf(subscription, resultKind, partition, `${(high >>> 0).toString(36)}.${(low >>> 0).toString(36)}`);
}

/** For a message whose ID a later one has too. */
export function supersededKey(subscription: Subscription, partition: string, { pid, offset }: Place): ResultKey {
  return keyOf(subscription, resultKind, partition, `@${pid}.${offset}`);
}

/** Holds the name of a result's key, so that the message ID finds that after retention. */
export function aliasKey(subscription: Subscription, partition: string, messageId: string): ResultKey {
  return keyOf(subscription, resultKind, partition, `=${messageId}`);
}

export function progressKey(subscription: Subscription, partition: string, { pid, offset }: Place): ResultKey {
  return keyOf(subscription, progressKind, partition, `${pid}.${offset}`);
}

/**
 * For a link: a key of the partition that has its payload, by which erasing that partition finds the link's result and
 * progress. Its value is a `Reference`.
 */
export function referenceKey(origin: Queue, partition: string, subscription: Subscription, link: Place): ResultKey {
  return {
    namespace: scopedNamespace(origin.base.number, referenceKind),
    key: `${JSON.stringify(partition)}${subscription.number}.${link.pid}.${link.offset}`,
  };
}

/** The place of a link, and the keys that may have its result and progress. */
export type Reference = readonly [pid: number, offset: number, ...keys: ResultKey[]];

function placeIn({ value }: KvEntry): Place {
  const [pid, offset] = value.slice(1, 40).split(',', 2).map(Number);
  return { pid, offset };
}

function write(context: DecisionContext, tenant: number, key: ResultKey, entry: KvEntry | null): void {
  const { state, journal, nowUs: stampUs } = context;
  const [value, expiresUs] = [entry?.value ?? null, entry?.expiresUs ?? 0];
  journal.kvWritten({ ...key, tenant, version: state.kv.nextVersion, stampUs, value, expiresUs });
}

function hasKeys({ state }: DecisionContext, { tenant, base }: Queue, kind: string): boolean {
  return state.kv.count > 0 && state.kv.hasNamespace(tenant, scopedNamespace(base.number, kind));
}

/** Called for each append. An earlier message with the ID of a new one keeps its result only while it is retained. */
export function supersedeResults(
  context: DecisionContext,
  queue: Queue,
  pid: number,
  { slices, hashes }: PushItems,
  numbers: Int32Array,
  from = 0,
  count = numbers.length,
): void {
  if (queue !== queue.base || !hasKeys(context, queue, resultKind)) return;
  const { state, nowUs } = context;
  const partition = state.partitions.nameText(state.slotOf(pid));
  const subscriptions = [queue, ...queue.filtered].flatMap((each) => each.subscriptions);
  for (const item of numbers.subarray(from, from + count)) {
    if (slices[item * pushSlice.stride + pushSlice.idStart] < 0) continue;
    const at = item * pushHash.stride;
    for (const subscription of subscriptions) {
      const key = resultKey(subscription, partition, hashes[at + pushHash.idHigh], hashes[at + pushHash.idLow]);
      const entry = state.kv.find(kvPlace(queue.tenant, key.namespace, key.key), nowUs);
      if (entry === null) continue;
      const place = placeIn(entry);
      const slot = state.slotOf(place.pid);
      write(context, queue.tenant, key, null);
      if (slot >= 0 && place.offset >= state.partitions.logStart[slot])
        write(context, queue.tenant, supersededKey(subscription, partition, place), entry);
    }
  }
}

/** Removes the results and progress of the messages at the offsets [from, to], which the group is going to run again. */
export function dropResults(
  context: DecisionContext,
  subscription: Subscription,
  slot: number,
  from: number,
  to: number,
): void {
  const { state, nowUs } = context;
  const { tenant } = subscription.queue;
  for (const kind of from > to ? [] : [resultKind, progressKind]) {
    if (!hasKeys(context, subscription.queue, kind)) continue;
    const { namespace, key } = keyOf(subscription, kind, state.partitions.nameText(slot), '');
    const prefix = kvPlace(tenant, namespace, key);
    const stale: string[] = [];
    state.kv.forEachFrom(prefix, nowUs, (place, entry) => {
      if (!place.startsWith(prefix)) return false;
      const read = entry && placeIn(entry);
      if (read?.pid === state.partitions.pid[slot] && read.offset >= from && read.offset <= to) stale.push(place);
      return true;
    });
    for (const place of stale) write(context, tenant, namesOfPlace(place), null);
  }
}

/** Erases the results and progress of a partition's messages before an offset, and of the links for which `isErased` is true. */
export function eraseResultsBefore(
  context: DecisionContext,
  slot: number,
  before: number,
  isErased: (link: Place) => boolean,
): void {
  const { state, nowUs } = context;
  const queue = state.queueOfSlot(slot);
  const key = JSON.stringify(state.partitions.nameText(slot));
  const stale: string[] = [];
  for (const kind of [resultKind, progressKind, ...(queue === queue.base ? [referenceKind] : [])]) {
    const prefix = kvPlace(queue.tenant, scopedNamespace(queue.base.number, kind), key);
    state.kv.forEachFrom(prefix, nowUs, (place, entry) => {
      if (!place.startsWith(prefix)) return false;
      const read = entry && placeIn(entry);
      const isOwn = read?.pid === state.partitions.pid[slot] && read.offset < before;
      if (read && (kind === referenceKind ? isErased(read) : isOwn)) stale.push(place);
      return true;
    });
  }
  eraseKeys(context, stale);
}

/** Makes a job's progress outlast the wait that an ack has just begun, and takes that extension back once the job ends. */
export function keepProgress(
  context: DecisionContext,
  queue: Queue,
  message: GroupMessage & Pick<Attempt, 'end'>,
): void {
  if (!queue.hasJobRetention || !hasKeys(context, queue, progressKind)) return;
  const { state, schedule, journal, nowUs } = context;
  const { cursors } = state;
  const subscription = state.subscriptions.get(message.subscription) as Subscription;
  const slot = state.slotOf(message.pid);
  const key = progressKey(subscription, state.partitions.nameText(slot), message);
  const entry = state.kv.find(kvPlace(queue.tenant, key.namespace, key.key), nowUs);
  if (entry === null) return;
  const claim = cursors.claim[schedule.rowOf(subscription, slot)];
  const waits = message.end !== 'cancelled' && claim >= 0 && cursors.attemptOffset[claim] === message.offset;
  const expiresUs = waits
    ? Math.max(nowUs, cursors.heldUntilUs[claim]) + queue.forgetUs + workerWaitUsMax
    : Math.min(entry.expiresUs, nowUs + 2 * queue.completedUs);
  if (expiresUs !== entry.expiresUs) journal.kvExtended({ ...key, tenant: queue.tenant, stampUs: nowUs, expiresUs });
}

/** Under `forgetAfterSeconds`, removes the progress of the messages that retention removes, which end before `to`. */
export function forgetProgress(context: DecisionContext, slot: number, to: number): void {
  const { state, nowUs } = context;
  const { partitions } = state;
  const queue = state.queueOfSlot(slot);
  if (queue.forgetUs === 0 || !hasKeys(context, queue, progressKind)) return;
  const [partition, pid] = [partitions.nameText(slot), partitions.pid[slot]];
  for (let offset = Math.max(partitions.logStart[slot], to - forgottenAtOnceMax); offset < to; offset++) {
    for (const subscription of queue.subscriptions) {
      const key = progressKey(subscription, partition, { pid, offset });
      if (state.kv.find(kvPlace(queue.tenant, key.namespace, key.key), nowUs)) write(context, queue.tenant, key, null);
    }
  }
}

export function isReferenceNamespace(namespace: string): boolean {
  return namespace.slice(namespace.indexOf('.') + 1) === referenceKind;
}

/** The places of the results and progress that the key at `place` refers to. Null if it is not a reference. */
export function referencedKeys({ state, nowUs }: DecisionContext, place: string): string[] | null {
  const { tenant, namespace } = namesOfPlace(place);
  if (!isReferenceNamespace(namespace)) return null;
  const [pid, offset, ...keys]: Reference = JSON.parse(state.kv.find(place, nowUs)?.value ?? '[]');
  return keys
    .map((each) => kvPlace(tenant, each.namespace, each.key))
    .filter((each) => {
      const entry = state.kv.find(each, nowUs);
      return entry !== null && placeIn(entry).pid === pid && placeIn(entry).offset === offset;
    });
}

/** Deletes the keys at these places with what they refer to. Returns their number, without the references themselves. */
export function eraseKeys(context: DecisionContext, places: readonly string[]): number {
  let count = 0;
  for (const place of places) {
    const referenced = referencedKeys(context, place);
    for (const each of [...(referenced ?? []), place]) {
      // A reference to a link within one account may have deleted it already.
      if (context.state.kv.find(each, context.nowUs) === null) continue;
      write(context, context.tenant, namesOfPlace(each), null);
      if (referenced === null || each !== place) count++;
    }
  }
  return count;
}

/** Erases up to `max` results of the links to a queue's messages. True if none are left. */
export function eraseLinkResults(context: DecisionContext, { tenant, number }: Queue, max: number): boolean {
  const places: string[] = [];
  const all = { tenant, namespace: scopedNamespace(number, referenceKind), key: '' };
  forEachKeyIn(context.state, all, context.nowUs, (place) => places.push(place) < max);
  eraseKeys(context, places);
  return places.length < max;
}
