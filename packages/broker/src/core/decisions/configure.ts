/** Decisions that create, configure and delete queues. */
import {
  accountLimitOptions,
  isDefaultOption,
  optInOptions,
  type QueueOptionName,
  type QueueOptions,
  type QueueOptionValue,
  queueOptionTable,
  readQueueOption,
  sparseQueueOptions,
} from '@lanemq/protocol';
import { raiseFormat } from '../kinds/data-format.ts';
import { planRoute, type ReadingChange } from '../links/routes.ts';
import { labelKey } from '../readiness/labels.ts';
import { defaultOptions, type Queue } from '../state/queue.ts';
import { firstShardField } from '../state/tenants.ts';
import { accountOptionsRefusal, accountRecord } from './accounts.ts';
import { type DecisionContext, findQueue, nameRefusal, passTime } from './decision.ts';
import { formerFilters, keepFilters } from './deleted-filters.ts';
import { historyOptionsRefusal } from './history.ts';
import { inertFault, optionFaults, sinkHoldRefusal } from './option-faults.ts';
import type { Refusal } from './outcomes.ts';
import { joinPools, keepPools } from './pools.ts';
import { oneQueue, tooManyRefusal } from './quota.ts';
import { type PortableGroup, portableGroups, writeAwaitedName } from './retention.ts';
import { eraseLinkTraces } from './trace.ts';

export interface ConfigureCommand {
  readonly queue: string;
  readonly queueBytes: number;
  /** null or '' = unchanged. */
  readonly namespace: string | null;
  readonly task: string | null;
  readonly mode: 'merge' | 'replace';
  /** null = reset to the default; a missing key keeps its value (merge) or is reset (replace). */
  readonly options: { readonly [K in keyof QueueOptions]?: QueueOptions[K] | null };
  readonly reading?: ReadingChange;
  /** True: options that would do nothing or lose messages are refused. Queen MQ's clients get a warning. */
  readonly isStrict?: boolean;
  /** As in Queen MQ, no option implies another, and the `optInOptions` are stored without effect. */
  readonly isLiteral?: boolean;
  /** Labels that become empty. */
  readonly clearedLabels?: readonly ('namespace' | 'task')[];
  /** See `planRoute`. */
  readonly canExtendReaders?: () => boolean;
}

/**
 * Options that the published JavaScript client sends with every `create()`, with defaults for those that its user did
 * not set. In a configure with all of them, an option with its default value does not count as set by the user.
 */
const sentUnasked: readonly QueueOptionName[] = [
  'leaseTime',
  'retryLimit',
  'priority',
  'delayedProcessing',
  'windowBuffer',
  'maxSize',
  'retentionSeconds',
  'completedRetentionSeconds',
  'encryptionEnabled',
];

/** Responses show these options, but they have no effect. So a configure that also has them was copied from a response. */
const onlyShown: readonly QueueOptionName[] = ['retentionSinkHold', 'retentionSinkHoldMaxSeconds'];

/** @param faults receives the warnings */
export function decideConfigure(
  context: DecisionContext,
  sent: ConfigureCommand,
  faults: string[] = [],
): Queue | Refusal {
  const before = findQueue(context, sent.queue);
  const command = withKind(withAccountDefaults(withImpliedOptions(sent, before), before), before);
  if (command.queue === '') return { ok: false, code: 'bad_request', message: 'queue is required' };
  const tooLong = nameRefusal(command.queueBytes, 0, 'partition');
  if (tooLong !== null) return tooLong;
  const { state, journal, tenant, nowUs } = context;
  const isSpread = (command.options.spread ?? 0) > 0;
  const named = findQueue(context, command.queue);
  const isMadeAnew =
    named !== undefined && isSpread && isNamedOnly(named) && !state.kv.hasScoped(tenant, named.number, nowUs);
  const existing = isMadeAnew ? undefined : named;
  const refusal =
    (named === undefined
      ? tooManyRefusal(state.tenants, tenant, oneQueue, isSpread)
      : existing && spreadRefusal(existing, command)) ??
    (existing === undefined ? timersRefusal(context, command) : null) ??
    labelsRefusal(context, command, existing);
  if (refusal !== null) return refusal;
  const applyRoute = planRoute(context, command, existing, faults);
  if (typeof applyRoute !== 'function') return applyRoute;
  const defaults = defaultOptions;
  const isMerged = existing !== undefined && command.mode === 'merge';
  const options: Record<string, QueueOptionValue | undefined> = {
    ...defaults,
    ...(isMerged ? existing.options : null),
  };
  const setOptions: QueueOptionName[] = [];
  const asked: QueueOptionName[] = [];
  const hasUnasked = sentUnasked.every((name) => command.options[name] !== undefined);
  const isSentBack = hasUnasked && onlyShown.every((name) => command.options[name] !== undefined);
  for (const name of Object.keys(queueOptionTable) as QueueOptionName[]) {
    // Partitions stay where they are. A queue in one shard is so by default.
    const value = name === 'spread' && existing !== undefined ? existing.spread || undefined : command.options[name];
    const wasSet = existing?.isSet(name) === true;
    if (value === undefined) {
      if (isMerged && wasSet) setOptions.push(name);
      continue;
    }
    const read = value === null ? { ok: true as const, value: defaults[name] } : readQueueOption(name, value);
    if (!read.ok) return { ok: false, code: 'bad_request', message: read.message };
    // Responses show defaults that are not in effect, such as a ttl of an hour.
    const isUnchanged = String(read.value) === String((existing?.options ?? defaults)[name]);
    const isUnasked = isSentBack
      ? isUnchanged
      : hasUnasked && sentUnasked.includes(name) && read.value === defaults[name];
    const isInert = command.isLiteral && optInOptions.some((each) => each === name);
    if (value !== null && !isUnasked) {
      if (!isInert) asked.push(name);
      else if (read.value !== 0 && !(wasSet && isUnchanged))
        faults.push(inertFault(command.queue, name, Number(read.value)));
    }
    // A default that the user did not ask for replaces another value. An equal value stays as it was set.
    if (asked.includes(name) || (value !== null && wasSet && isUnchanged && (isMerged || isSentBack || isInert)))
      setOptions.push(name);
    options[name] = read.value;
  }
  for (const name of sparseQueueOptions) if (isDefaultOption(name, options[name])) delete options[name];
  const isReading = command.reading?.from === undefined ? Boolean(existing?.route) : command.reading.from !== null;
  const unfit = accountOptionsRefusal(existing, options as unknown as QueueOptions, isReading);
  if (unfit !== null) return unfit;
  const planned = { name: command.queue, options: options as unknown as QueueOptions, setOptions, asked };
  const lossy =
    historyOptionsRefusal(context, planned, named, isReading) ?? (command.isLiteral ? sinkHoldRefusal(planned) : null);
  if (lossy !== null) return lossy;
  faults.push(...optionFaults(context, planned, existing, command.reading));
  if (isSentBack && asked.includes('ttl') && options['ttl'] === defaults.ttl)
    faults.push(`ttl ${defaults.ttl} is also shown for a queue without one: send ttl: null for none, or ttl by itself`);
  if (command.isStrict && faults.length > 0)
    return { ok: false, code: 'bad_request', message: `nothing was changed: ${faults.join('. ')}` };
  const isFirstSeparator = options['accountSeparator'] !== undefined && !existing?.accountSeparator;
  const groups = isMadeAnew ? portableGroups(context, named) : [];
  if (!Array.isArray(groups)) return groups;
  // Release 0.10 would take a history for an ordinary queue.
  if (options['kind'] === 'history') raiseFormat(context);
  if (isMadeAnew) {
    keepFilters(context, named);
    journal.queueDeleted({ number: named.number });
  }
  const labels = existing && labelKey(existing);
  const idsSinceUs = existing?.indexedSinceUs(context.nowUs) ?? 0;
  journal.queue({
    number: existing?.number ?? state.nextQueueNumber,
    tenant,
    name: command.queue,
    namespace: labelOf(command, existing, 'namespace'),
    task: labelOf(command, existing, 'task'),
    options: options as unknown as QueueOptions,
    ...(existing !== undefined && idsSinceUs > existing.createdAtUs && { idsSinceUs }),
    setOptions,
    createdAtUs: existing?.createdAtUs ?? nowUs,
    ...(existing === undefined && {
      isAnnounced: named?.isTaskQueue === true,
      ...formerFilters(context, command.queue),
      ...(isSpread && firstShardField(state.tenants.of(tenant).firstShard)),
    }),
  });
  const queue = findQueue(context, command.queue) as Queue;
  if (isFirstSeparator) journal.account(accountRecord(queue, ''));
  adoptGroups(context, queue, groups);
  applyRoute(queue);
  if (labelKey(queue) !== labels) joinPools(context, queue);
  return queue;
}

function labelOf(command: ConfigureCommand, queue: Queue | undefined, name: 'namespace' | 'task'): string {
  return command.clearedLabels?.includes(name) ? '' : command[name] || (queue?.[name] ?? '');
}

/** A retention period turns retention on, and either name of the dead-letter queue turns it off or resets it, unless the command says otherwise. */
function withImpliedOptions(command: ConfigureCommand, queue: Queue | undefined): ConfigureCommand {
  if (command.isLiteral) return command;
  const { options } = command;
  const kept = command.mode === 'merge' ? queue?.options : undefined;
  const periods = ['retentionSeconds', 'completedRetentionSeconds'] as const;
  // A stored period that is not in effect must not begin to delete messages because of the other one.
  const wakesOther = periods.some((name) => options[name] === undefined && kept?.[name]);
  const isSuspended = kept?.retentionEnabled === false && queue?.isSet('retentionEnabled');
  const retains = periods.some((name) => options[name]) && !wakesOther && !isSuspended;
  const names = ['deadLetterQueue', 'dlqAfterMaxRetries'] as const;
  const value = names.map((name) => options[name]).find((each) => each === false || each === null);
  const implied = [
    ...(retains ? [['retentionEnabled', true] as const] : []),
    ...(value === undefined ? [] : names.map((name) => [name, value] as const)),
  ].filter(([name]) => options[name] === undefined);
  return { ...command, options: { ...options, ...Object.fromEntries(implied) } };
}

/** The separator stays unless the command names it, even in the mode `replace`. Removing it removes the limits per account. */
function withAccountDefaults(command: ConfigureCommand, queue: Queue | undefined): ConfigureCommand {
  if (!queue?.accountSeparator) return command;
  const { accountSeparator = queue.accountSeparator } = command.options;
  const removed = accountSeparator ? {} : Object.fromEntries(accountLimitOptions.map((name) => [name, null]));
  return { ...command, options: { ...removed, ...command.options, accountSeparator } };
}

/** A history stays one in the mode `replace`. */
function withKind(command: ConfigureCommand, queue: Queue | undefined): ConfigureCommand {
  if (!queue?.isHistory || command.options.kind !== undefined) return command;
  return { ...command, options: { ...command.options, kind: 'history' } };
}

/** Gives an empty spread queue the groups that it had before it was spread. */
export function adoptGroups(context: DecisionContext, queue: Queue, groups: readonly PortableGroup[]): void {
  const { state, journal, nowUs } = context;
  for (const { awaitedNames = [], ...record } of groups) {
    const number = queue.subscription(record.group)?.number ?? state.nextSubscriptionNumber;
    journal.subscription({
      ...record,
      number,
      queueNumber: queue.number,
      // Timestamps from another shard can be slightly ahead, and the group must get the very next push.
      sinceUs: record.mode === 'new' ? Math.min(record.sinceUs, nowUs) : record.sinceUs,
      createdAtUs: Math.min(record.createdAtUs, nowUs),
    });
    for (const nameHash of awaitedNames) writeAwaitedName(context, number, nameHash);
  }
}

/**
 * True for a queue that exists only because pops have named it: nobody has stored, configured or paused anything there. Consumers often start before the
 * queue is configured.
 */
function isNamedOnly({ spread, slotCount, setOptions, pausedAtUs, route, readers }: Queue): boolean {
  if (route !== null || readers.length > 0) return false;
  return spread === 0 && slotCount === 0 && setOptions.length === 0 && pausedAtUs === 0;
}

/** Labels have no length limit of their own. */
function labelsRefusal(
  { state }: DecisionContext,
  { namespace, task }: ConfigureCommand,
  queue?: Queue,
): Refusal | null {
  const growth = (label: string | null, old = ''): number => (label ? label.length - old.length : 0);
  const characters = growth(namespace, queue?.namespace) + growth(task, queue?.task);
  return characters > 0 ? state.tenants.memory.admit(2 * characters, 0) : null;
}

/** Refuses to spread a queue that is there, or to gather one. */
function spreadRefusal({ name, spread }: Queue, { options }: ConfigureCommand): Refusal | null {
  const asked = options.spread ?? null;
  if (asked === null || asked > 0 === spread > 0) return null;
  const is = spread > 0 ? `spread over ${spread} shards` : 'in one shard';
  return {
    ok: false,
    code: 'conflict',
    message: `the queue ${name} is ${is}, which cannot be changed: create another queue, or delete this one first`,
  };
}

/** Refuses to spread a queue for which timers wait: they push where they are. */
function timersRefusal({ state, tenant }: DecisionContext, { queue, options }: ConfigureCommand): Refusal | null {
  if ((options.spread ?? 0) === 0 || state.timers.queue(tenant, queue) === undefined) return null;
  return {
    ok: false,
    code: 'conflict',
    message: `queue ${queue} has pending timers, which cannot move to other shards: cancel them before you spread it`,
  };
}

/** Deletes a queue; false when it did not exist. */
export function decideDeleteQueue(context: DecisionContext, name: string): boolean {
  const queue = findQueue(context, name);
  if (queue === undefined) return false;
  keepFilters(context, queue);
  keepPools(context, queue);
  eraseLinkTraces(context, queue, null);
  passTime(context);
  context.journal.queueDeleted({ number: queue.number });
  return true;
}
