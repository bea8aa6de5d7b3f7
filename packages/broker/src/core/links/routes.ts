/** Decisions that create and change reading queues and filtered groups. */

import { type FilterCondition, filterLimits, isDefaultOption, type QueueOptions } from '@lanemq/protocol';
import { type DecisionContext, findQueue } from '../decisions/decision.ts';
import { type Refusal, refusal } from '../decisions/outcomes.ts';
import { tooManyRefusal } from '../decisions/quota.ts';
import { isKnown } from '../grants.ts';
import { raiseFormat } from '../kinds/data-format.ts';
import { type Queue, usPerSecond } from '../state/queue.ts';
import { olderMemberRefusal, writeRoute } from './bracket-routes.ts';
import { conditionsText } from './conditions.ts';
import type { Conditions, RouteRecord, RouteSource } from './link-records.ts';

/** The reading options of a configure. Missing = unchanged. */
export interface ReadingChange {
  /** `startsNow` exempts one source from `start`. */
  readonly from?:
    | readonly { readonly queue: string; readonly where: Conditions; readonly startsNow?: boolean }[]
    | null;
  readonly where?: Conditions;
  readonly partitionBy?: string;
  readonly start?: 'now' | 'all';
}

export function readingQueueRefusal({ name, route }: Queue): Refusal {
  if (route?.sources.length === 0) {
    const advice = 'configure "from" again, or set it to null to accept pushes';
    return refusal('reading_queue', `${name} is a reading queue whose sources were deleted: ${advice}`);
  }
  return refusal('reading_queue', `${name} is a reading queue, which gets its messages only from its sources`);
}

export function backfillRefusal({ name, group }: Queue, code: 'retry' | 'conflict'): Refusal {
  const what = group === null ? `queue ${name}` : `group ${group}`;
  return refusal(code, `${what} is still being backfilled: try again when it has caught up`);
}

function newReaderRefusal(source: Queue): Refusal | null {
  if (source.backfill !== null) return backfillRefusal(source, 'retry');
  if (source.readers.length < filterLimits.readers) return null;
  const message = `queue ${source.name} already has ${filterLimits.readers} reading queues and filtered groups`;
  return refusal('too_many_readers', message);
}

function sourcesOf({ route }: Queue): Queue[] {
  return route?.sources.map(({ queue }) => queue) ?? [];
}

function readingQueuesOf({ readers }: Queue): Queue[] {
  return readers.filter(({ group }) => group === null);
}

/** `first`, then the queues that are one step from those, and so on. */
function levels(first: readonly Queue[], step: (queue: Queue) => Queue[]): (readonly Queue[])[] {
  return first.length === 0 ? [] : [first, ...levels([...new Set(first.flatMap(step))], step)];
}

/** The storage options of a reading queue: it keeps a link for as long as any source could keep the payload. */
function inheritedFrom(sources: readonly Queue[]) {
  const longest = (limit: 'ageUs' | 'completedUs' | 'forgetUs'): number =>
    sources.some((each) => each[limit] === 0) ? 0 : Math.max(0, ...sources.map((each) => each[limit])) / usPerSecond;
  return {
    retentionEnabled: longest('ageUs') + longest('completedUs') > 0,
    retentionSeconds: longest('ageUs'),
    completedRetentionSeconds: longest('completedUs'),
    forgetAfterSeconds: longest('forgetUs'),
    maxWaitTimeSeconds: 0,
    dedupWindowSeconds: Math.max(0, ...sources.map(({ options }) => options.dedupWindowSeconds)),
    encryptionEnabled: sources.some(({ options }) => options.encryptionEnabled),
    maxSize: 0,
  } satisfies Partial<QueueOptions>;
}

/** Updates the inherited options of a queue and of all that read from it. */
function passOnOptions({ journal }: DecisionContext, changed: Queue): void {
  for (const queue of levels([changed], readingQueuesOf).flat()) {
    if (queue.route === null) continue;
    const inherited = inheritedFrom(sourcesOf(queue));
    const { forgetAfterSeconds, ...others } = { ...queue.options, ...inherited };
    const options = forgetAfterSeconds > 0 ? { ...queue.options, ...inherited } : others;
    const setOptions = queue.setOptions.filter((name) => !(name in inherited));
    if (JSON.stringify(options) !== JSON.stringify(queue.options))
      journal.queue({ ...queue.record(), options, setOptions });
  }
}

/** @param kept the sources whose messages so far were routed to the queue */
function startBackfill(context: DecisionContext, queue: Queue, nextUs: number, kept: readonly Queue[] = []): void {
  const { journal, nowUs } = context;
  const sources = sourcesOf(queue).filter((source) => source.lastWriteUs >= nextUs && !kept.includes(source));
  const total = sources.reduce((sum, { retainedRecords }) => sum + retainedRecords, 0);
  const routed = kept.length > 0 && { routed: { queues: kept.map(({ number }) => number), untilUs: nowUs } };
  if (total === 0) return;
  if (kept.length + queue.readers.length > 0) raiseFormat(context);
  journal.backfill({ queue: queue.number, progress: { nextUs, read: 0, total, ...routed } });
}

/** Refuses the backfill of a source that is added to a reading queue. */
function addedSourceRefusal(reader: Queue, hasKept: boolean, { canExtendReaders }: RouteCommand): Refusal | null {
  // Such a backfill goes by stamps, and would pass over the older links that are about to arrive.
  const busy = levels(reader.readers, ({ readers }) => [...readers])
    .flat()
    .find(({ backfill }) => backfill !== null);
  if (busy !== undefined) return backfillRefusal(busy, 'retry');
  if ((!hasKept && reader.readers.length === 0) || canExtendReaders?.() !== false) return null;
  return refusal(
    'conflict',
    `queue ${reader.name} can read the history of an added source once all brokers are upgraded`,
  );
}

interface RouteCommand {
  readonly queue: string;
  readonly options: { readonly [Name in keyof QueueOptions]?: QueueOptions[Name] | null };
  readonly reading?: ReadingChange;
  /** The options have Queen MQ's meaning. */
  readonly isLiteral?: boolean;
  /** A queue with partitions may become a reading queue. */
  readonly mayHavePartitions?: boolean;
  /** The feature gate `added-sources`. Missing = it is open. */
  readonly canExtendReaders?: () => boolean;
}

/** Checks the reading options of a configure. Returns the function that applies them. `faults`: see option-faults.ts. */
export function planRoute(
  context: DecisionContext,
  command: RouteCommand,
  existing: Queue | undefined,
  faults: string[],
): ((queue: Queue) => void) | Refusal {
  const { reading = {} } = command;
  const before = existing?.route?.record;
  const named = reading.from === undefined ? before?.from : reading.from;
  if (named === null || named === undefined) {
    if (reading.where || (reading.partitionBy ?? 'same') !== 'same' || reading.start === 'all') {
      return refusal('bad_request', 'where, partitionBy and start are options of a reading queue: set from');
    }
    return (queue) => {
      if (before !== undefined) context.journal.route({ ...before, from: null });
      passOnOptions(context, queue);
    };
  }
  const sources: Queue[] = [];
  for (const { queue } of named) {
    if (queue === command.queue) return refusal('route_loop', `queue ${queue} cannot read from itself`);
    const source = typeof queue === 'number' ? context.state.links.queue(queue) : findQueue(context, queue);
    if (source === undefined) {
      const hint = command.options.spread || existing?.spread ? ', or is not spread like this queue' : '';
      return refusal('source_not_found', `the source queue ${queue} does not exist${hint}`);
    }
    sources.push(source);
  }
  // The queue's filter applies only to sources without their own. In Queen MQ, a filter that is sent alone replaces theirs.
  const isAlone = reading.where !== undefined && reading.from === undefined;
  const replacesOwn = isAlone && (command.isLiteral === true || named.every(({ where }) => where));
  if (replacesOwn && named.length > 1 && !command.isLiteral) {
    const advice = 'send from with the new filters';
    return refusal(
      'bad_request',
      `every source of ${command.queue} has its own filter, so where has no effect: ${advice}`,
    );
  }
  const fromNow = sources.filter((_, i) => reading.start !== 'all' || reading.from?.[i].startsNow);
  // A queue that was created again has another number, so it is a new source.
  const kept = sources.filter(({ number }) => before?.from?.some(({ queue }) => queue === number));
  const skipped = [...new Set([...kept, ...fromNow])];
  const backfills = skipped.length < sources.length;
  const sourceOf = (source: Queue, where: Conditions): RouteSource => ({
    ...(before?.from?.find(({ queue }) => queue === source.number) ?? {
      queue: source.number,
      where,
      sinceUs: fromNow.includes(source) ? context.nowUs : 0,
    }),
    where,
  });
  const record: RouteRecord = {
    queue: existing?.number ?? context.state.nextQueueNumber,
    from: named.map(({ where }, i) => sourceOf(sources[i], replacesOwn ? null : where)),
    where: reading.where === undefined ? (before?.where ?? null) : reading.where,
    partitionBy: reading.partitionBy ?? before?.partitionBy ?? 'same',
  };
  const isChanged = JSON.stringify(record) !== JSON.stringify(before);
  if (isChanged && existing?.backfill) return backfillRefusal(existing, 'conflict');
  const refused =
    graphRefusal(existing, sources) ??
    (before === undefined && !command.mayHavePartitions ? conversionRefusal(context, command, existing) : null) ??
    spreadRefusal(
      existing?.spread ?? command.options.spread ?? 0,
      command.options.accountSeparator ?? '',
      record,
      sources,
    ) ??
    optionsRefusal(command, sources) ??
    (backfills && existing?.route ? addedSourceRefusal(existing, kept.length > 0, command) : null) ??
    (isChanged ? admit(context, record) : null);
  if (refused !== null) return refused;
  if (isChanged && reading.start === 'all' && !backfills)
    faults.push(
      'start applies only to new sources: omit it to change later pushes, or create a new reading queue to backfill',
    );
  return (queue) => {
    if (isChanged) writeRoute(context, record);
    if (backfills) startBackfill(context, queue, 0, skipped);
    passOnOptions(context, queue);
  };
}

function admit(context: DecisionContext, record: RouteRecord): Refusal | null {
  const bytes = 4096 + 8 * JSON.stringify(record).length;
  return olderMemberRefusal(context, record) ?? context.state.tenants.memory.admit(bytes, 0);
}

function graphRefusal(reader: Queue | undefined, sources: readonly Queue[]): Refusal | null {
  const upstream = levels(sources, sourcesOf);
  if (reader !== undefined && upstream.flat().includes(reader)) {
    return refusal('route_loop', `queue ${reader.name} would read its own messages through its sources`);
  }
  const downstream = levels(reader === undefined ? [] : readingQueuesOf(reader), readingQueuesOf);
  if (upstream.length + downstream.length > filterLimits.depth) {
    return refusal('route_loop', `a chain may have at most ${filterLimits.depth} reading queues`);
  }
  const added = sources.filter(({ readers }) => reader === undefined || !readers.includes(reader));
  return added.map(newReaderRefusal).find((each) => each !== null) ?? null;
}

function conversionRefusal(
  { state, tenant }: DecisionContext,
  { queue: name, reading }: RouteCommand,
  queue: Queue | undefined,
): Refusal | null {
  if ((queue?.slotCount ?? 0) > 0 || state.timers.queue(tenant, name) !== undefined) {
    return refusal('bad_request', `queue ${name} has partitions or timers, so it cannot become a reading queue`);
  }
  if (reading?.start !== 'all' || (queue?.readers.length ?? 0) === 0) return null;
  return refusal('bad_request', `queue ${name} already has readers or filtered groups, so it cannot start with "all"`);
}

/** A link must be in the shard of its payload. */
function spreadRefusal(
  width: number,
  separator: string,
  { partitionBy }: RouteRecord,
  sources: readonly Queue[],
): Refusal | null {
  const other = sources.find(({ spread }) => spread !== width);
  if (other !== undefined) {
    const message = `a reading queue must be spread like its sources: ${other.name} has spread ${other.spread}, not ${width}`;
    return refusal('bad_source', message);
  }
  const apart = width === 0 ? undefined : sources.find(({ accountSeparator }) => accountSeparator !== separator);
  if (apart !== undefined) {
    const has = apart.accountSeparator === '' ? 'none' : apart.accountSeparator;
    return refusal(
      'bad_source',
      `a spread reading queue needs the accountSeparator of its sources: ${apart.name} has ${has}`,
    );
  }
  if (width === 0 || partitionBy === 'same') return null;
  return refusal('bad_source', 'a spread reading queue must keep partition names: partitionBy must be "same"');
}

function optionsRefusal({ options, isLiteral }: RouteCommand, sources: readonly Queue[]): Refusal | null {
  const inherited = inheritedFrom(sources);
  for (const name of Object.keys(inherited) as (keyof typeof inherited)[]) {
    // Clients send defaults unasked, and forms send back what they were shown.
    const value = options[name] ?? undefined;
    if (isDefaultOption(name, value) || (value === inherited[name] && !isLiteral)) continue;
    return refusal('reading_queue', `${name} cannot be set on a reading queue: set it on the sources`);
  }
  return null;
}

/** Dead letters keep their payloads beyond retention, also on their way back to a group. */
function hasLetters({ base, subscriptions }: Queue): boolean {
  return base.deadLetterCount > 0 || subscriptions.some(({ revisits }) => revisits > 0);
}

/** Names of the other queues that read this one, or still have links to its payloads. */
export function dependentsOf(context: DecisionContext, queue: Queue): string[] {
  const { state } = context;
  const holders = queue.linkHolds
    .map(({ holder }) => state.links.queue(holder))
    .filter((each) => hasLetters(each) || Math.min(each.retainedRecords, queue.retainedRecords) > 0);
  const names = new Set([...queue.readers, ...holders].map(({ name }) => name));
  names.delete(queue.name);
  return [...new Set(Array.from(names, (name) => (isKnown(context, name) ? name : '(other queues)')))];
}

/** Refuses to delete a queue that has dependents. */
export function hasReadersRefusal(queue: string, names: readonly string[]): Refusal | null {
  if (names.length === 0) return null;
  const message = `queue ${queue} is read by ${names.join(', ')}: with force=true they lose its messages`;
  const readers = names.map((name) => ({ queue: name }));
  return { ...refusal('has_readers', message), facts: { deleted: false, readers } };
}

export interface GroupFilter {
  readonly queue: string;
  readonly group: string;
  readonly where: readonly FilterCondition[];
}

function filterRecord(number: number, source: Queue, where: Conditions, sinceUs: number): RouteRecord {
  return { queue: number, from: [{ queue: source.number, where: null, sinceUs }], where, partitionBy: 'same' };
}

/** Why `ensureFilter` would fail. */
export function filterRefusal(context: DecisionContext, { queue: name, group, where }: GroupFilter): Refusal | null {
  const { state, tenant, nowUs } = context;
  const source = findQueue(context, name);
  if (source === undefined)
    return refusal('queue_not_found', `queue ${name} does not exist: a filtered pop does not create it`);
  const known = source.forGroup(group);
  if (known.subscription(group) !== undefined) {
    if (known.where === conditionsText(where)) return null;
    const has = known.where === null ? 'without a filter' : `with another filter: ${known.where}`;
    return refusal('where_mismatch', `group ${group} consumes queue ${name} ${has}`);
  }
  return (
    newReaderRefusal(source) ??
    tooManyRefusal(state.tenants, tenant, { groups: 1 }) ??
    admit(context, filterRecord(state.nextQueueNumber, source, where, nowUs))
  );
}

/** The hidden queue of a filtered group. A new one gets the matches from `sinceUs` on, and the caller must register the group. */
export function ensureFilter(context: DecisionContext, filter: GroupFilter, sinceUs: number): Queue | Refusal {
  const refused = filterRefusal(context, filter);
  if (refused !== null) return refused;
  const { state, journal } = context;
  const { group, where } = filter;
  const source = findQueue(context, filter.queue) as Queue;
  const known = source.forGroup(group);
  if (known.subscription(group) !== undefined) return known;
  const number = state.nextQueueNumber;
  const record = filterRecord(number, source, where, sinceUs);
  journal.queue({ ...source.record(), number, filterOf: { queue: source.number, group } });
  writeRoute(context, record);
  const hidden = state.links.queue(number);
  startBackfill(context, hidden, sinceUs);
  return hidden;
}

export function decideReplaceFilter(context: DecisionContext, { queue, group, where }: GroupFilter): Refusal | null {
  const hidden = findQueue(context, queue)?.forGroup(group);
  if (hidden?.group !== group || hidden.route === null) {
    return refusal('not_found', `queue ${queue} has no filtered group ${group}`);
  }
  if (hidden.where === conditionsText(where)) return null;
  const record = { ...hidden.route.record, where };
  const refused = hidden.backfill === null ? admit(context, record) : backfillRefusal(hidden, 'conflict');
  if (refused === null) writeRoute(context, record);
  return refused;
}
