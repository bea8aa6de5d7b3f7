/**
 * Makes a part of a spread queue agree with the one in its tenant's home shard. The shards of a backup or of a repaired directory end
 * at different times, so one may lack a queue, or a change of its settings, that the home shard has.
 */
import { raiseFormat } from '../kinds/data-format.ts';
import type { Conditions } from '../links/link-records.ts';
import { decideReplaceFilter, ensureFilter, planRoute, type ReadingChange } from '../links/routes.ts';
import type { QueueRecord, SubscriptionRecord } from '../record-kinds.ts';
import type { Queue, Subscription } from '../state/queue.ts';
import { accountRecord } from './accounts.ts';
import { adoptGroups } from './configure.ts';
import { type DecisionContext, findQueue } from './decision.ts';
import { decideDeleteGroup } from './groups.ts';
import type { Refusal } from './outcomes.ts';
import { decidePauseGroup, decidePauseQueue, type PauseChange, withoutTerms } from './pause.ts';

/** What the parts of a spread queue have in common. The numbers in its records are those of the home shard. */
export interface PartCopy {
  readonly record: QueueRecord;
  /** `record.createdAtUs`, under a name that is converted to the stamps of the shard that receives it. */
  readonly existsSinceUs: number;
  readonly reading: ReadingChange;
  readonly groups: readonly { readonly record: SubscriptionRecord; readonly where: Conditions }[];
}

function isPaused({ pausedAtUs = 0 }: { readonly pausedAtUs?: number }): boolean {
  return pausedAtUs > 0;
}

function pauseOf(record: Pick<QueueRecord, 'pausedAtUs' | 'pauseTerms'>): PauseChange {
  return isPaused(record) ? (record.pauseTerms ?? withoutTerms) : null;
}

function readingOf({ route }: Queue): ReadingChange {
  if (route === null) return { from: null };
  const { from, where, partitionBy } = route.record;
  const sources = (from ?? []).map((source, i) => ({
    queue: route.sources[i].queue.name,
    where: source.where,
    startsNow: source.sinceUs !== 0,
  }));
  return { from: sources, where, partitionBy, start: 'all' };
}

function groupsOf(queue: Queue): Subscription[] {
  return [queue, ...queue.filtered].flatMap(({ subscriptions }) => subscriptions);
}

export function copyOfPart(queue: Queue): PartCopy {
  const groups = groupsOf(queue)
    .filter((each) => each.registered || isPaused(each))
    .map((subscription) => {
      // These describe the partitions of one shard.
      const { positionDroppedUs, droppedNameHashes, ...record } = subscription.record();
      return { record, where: subscription.queue === queue ? null : (subscription.queue.route?.record.where ?? null) };
    });
  return { record: queue.record(), existsSinceUs: queue.createdAtUs, reading: readingOf(queue), groups };
}

/** Equal in parts that agree. It leaves out groups without a filter or a pause, which their next pop registers in every shard. */
export function settingsOfPart(queue: Queue): string {
  const { namespace, task, options, setOptions } = queue;
  const values = setOptions.map((name) => [name, options[name]]);
  const groups = groupsOf(queue)
    .filter((each) => each.queue !== queue || isPaused(each))
    .map((each) => JSON.stringify([each.group, each.queue !== queue && each.queue.where, isPaused(each)]));
  const { from, ...reading } = readingOf(queue);
  const sources = from?.map((source) => [source.queue, source.where]);
  return JSON.stringify([namespace, task, values, isPaused(queue), sources, reading, groups.sort()]);
}

/** True if the queue here cannot have become the home shard's, so it is an earlier or later one with the same name. */
export function isOtherQueue(context: DecisionContext, { record, existsSinceUs, reading }: PartCopy): boolean {
  const queue = findQueue(context, record.name);
  const { spread, accountSeparator = '' } = record.options;
  if (queue === undefined) return false;
  // It got links after the home shard's part was created, so it was the same reading queue until `from` was removed.
  const isDetached = queue.origins.length > 0 && queue.lastWriteUs >= existsSinceUs;
  return (
    queue.spread !== spread ||
    queue.accountSeparator !== accountSeparator ||
    queue.firstShard !== (record.firstShard ?? 0) ||
    (reading.from !== null && queue.route === null && queue.slotCount > 0 && !isDetached)
  );
}

/**
 * The queue is unavailable until it is settled, so only a transient refusal is returned for a retry. Any other, such as that of a
 * quota, leaves the setting as it is.
 */
function transient(refusal: Refusal | null): Refusal | null {
  // Both `retry` and `conflict` mean a running backfill here.
  return refusal !== null && ['retry', 'conflict', 'memory_pressure'].includes(refusal.code) ? refusal : null;
}

/** Creates or updates this shard's part. The sources of a reading queue must be done first. Idempotent. */
export function adoptPart(context: DecisionContext, { record, reading, groups }: PartCopy): Refusal | null {
  const { name, options } = record;
  const existing = findQueue(context, name);
  // A backfill would repeat the links that a detached reader has.
  const start = existing?.route === null && existing.slotCount > 0 ? 'now' : reading.start;
  const command = {
    queue: name,
    options,
    reading: { ...reading, ...(start && reading.from && { start }) },
    mayHavePartitions: true,
  };
  const applyRoute = planRoute(context, command, existing, []);
  if (typeof applyRoute !== 'function' && transient(applyRoute)) return applyRoute;
  if (options.kind === 'history') raiseFormat(context);
  const queue = adoptRecord(context, record);
  if (typeof applyRoute === 'function') applyRoute(queue);
  for (const each of groupsOf(queue)) {
    const atHome = groups.find((group) => group.record.group === each.group);
    if ((each.queue !== queue) !== Boolean(atHome?.where)) decideDeleteGroup(context, each, false);
    else if (isPaused(each) !== isPaused(atHome?.record ?? {}))
      decidePauseGroup(context, each, pauseOf(atHome?.record ?? {}));
  }
  const { deletedFilters = [] } = record;
  if (String(queue.deletedFilters) !== String(deletedFilters))
    context.journal.queue({ ...queue.record(), deletedFilters });
  for (const group of groups) {
    const refusal = transient(adoptGroup(context, queue, group));
    if (refusal !== null) return refusal;
  }
  return null;
}

function adoptRecord(context: DecisionContext, { idsSinceUs, ...record }: QueueRecord): Queue {
  const { state, journal, tenant, nowUs } = context;
  const { name, namespace, task, options, setOptions } = record;
  const existing = findQueue(context, name);
  if (existing === undefined) {
    journal.queue({ ...record, number: state.nextQueueNumber, tenant, createdAtUs: nowUs });
    const queue = findQueue(context, name) as Queue;
    if (queue.accountSeparator !== '') journal.account(accountRecord(queue, ''));
    return queue;
  }
  const changed = { ...existing.record(), namespace, task, options, setOptions };
  if (JSON.stringify(changed) !== JSON.stringify(existing.record()))
    journal.queue({ ...changed, idsSinceUs: existing.indexedSinceUs(nowUs) });
  if (isPaused(existing) !== isPaused(record)) decidePauseQueue(context, existing, pauseOf(record));
  return existing;
}

function adoptGroup(context: DecisionContext, queue: Queue, { record, where }: PartCopy['groups'][0]): Refusal | null {
  const { group, sinceUs } = record;
  const filter = where && { queue: queue.name, group, where };
  const known = queue.forGroup(group).subscription(group);
  if (known !== undefined && (known.registered || !record.registered))
    return filter && decideReplaceFilter(context, filter);
  const consumed = filter === null ? queue : ensureFilter(context, filter, sinceUs);
  if ('ok' in consumed) return consumed;
  adoptGroups(context, consumed, [record]);
  return null;
}
