/** The first request that names a group on a queue stores where it starts. A pop or seek of the whole queue also registers it. */

import { raiseFormat } from '../kinds/data-format.ts';
import type { SubscriptionMode } from '../record-kinds.ts';
import type { Queue, Subscription } from '../state/queue.ts';
import { type DecisionContext, ensureQueue, followsQueen } from './decision.ts';
import { deletedFilterRefusal } from './deleted-filters.ts';
import { type GroupStart, groupStart, resolveStart } from './group-start.ts';
import type { SeekTarget } from './groups.ts';
import type { PopNotes, Refusal } from './outcomes.ts';
import type { PopCommand } from './pop-command.ts';
import { tooManyRefusal } from './quota.ts';

/**
 * The registration of the group on the queue of this name. This pop makes both if necessary, unless a quota refuses that.
 * `queue`: undefined = it does not exist.
 */
export function register(
  context: DecisionContext,
  name: string,
  queue: Queue | undefined,
  command: PopCommand,
): Subscription | Refusal {
  const existing = queue?.subscription(command.group);
  const deleted = deletedFilterRefusal(context, name, queue, command.group);
  if (deleted !== null) return deleted;
  if (existing?.awaitsPop) {
    const { awaitsPop: _, ...record } = existing.record();
    context.journal.subscription({ ...record, conflation: command.conflation });
  }
  if (existing?.registered) return existing;
  const tooMany = tooManyRefusal(context.state.tenants, context.tenant, {
    queues: queue === undefined ? 1 : 0,
    groups: existing === undefined ? 1 : 0,
    positions: (queue?.slotCount ?? 0) - (existing?.positions ?? 0),
    isFirstGroup: queue?.registrations === 0,
  });
  if (tooMany !== null) return tooMany;
  const target = queue ?? ensureQueue(context, name);
  // A pool is registered when the queue is created.
  const pooled = target.subscription(command.group);
  return pooled?.registered ? pooled : subscribe(context, target, command, true);
}

export function subscribe(
  context: DecisionContext,
  queue: Queue,
  command: PopCommand,
  registered: boolean,
): Subscription {
  const { state, journal, nowUs } = context;
  const existing = queue.subscription(command.group);
  const start = startOf(context, existing, command);
  const number = existing?.number ?? state.nextSubscriptionNumber;
  journal.subscription({
    number,
    queueNumber: queue.number,
    group: command.group,
    mode: start.mode,
    sinceUs: start.sinceUs,
    conflation: command.conflation,
    registered,
    createdAtUs: nowUs,
    // Records were appended between the pop and the registration. The group gets them although it has no position yet.
    ...(start.mode === 'new' && queue.lastWriteUs >= start.sinceUs ? { restarted: true } : {}),
  });
  return state.subscriptions.get(number) as Subscription;
}

/** Registers a group that a seek moves in all partitions, so that it also gets those which are created later. */
export function registerBySeek(context: DecisionContext, subscription: Subscription, target: SeekTarget | null): void {
  if (subscription.registered) return;
  const { journal, nowUs } = context;
  let start: GroupStart = subscription;
  if (target?.kind === 'end') start = { mode: 'new' };
  else if (target?.kind === 'time') start = { mode: 'timestamp', sinceUs: Math.min(target.stampUs, nowUs) };
  else if (target !== null) start = { mode: 'all' };
  const { mode, sinceUs } = resolveStart(subscription.group, start, nowUs);
  const restarted = mode === 'new' && subscription.queue.lastWriteUs >= sinceUs;
  const changes = { mode, sinceUs, registered: true, awaitsPop: true, createdAtUs: nowUs } as const;
  // A member of 0.10 may ignore `awaitsPop`: as the leader, it tells a pop with conflation that the group has none.
  raiseFormat(context);
  journal.subscription({ ...subscription.record(), ...changes, ...(restarted && { restarted }) });
}

/**
 * Where a group starts in a partition in which it has no position. Until it is registered, a pop may name another start, but
 * "new" then means since the group exists. Queen MQ counts it from each pop.
 */
export function startOf(
  context: DecisionContext,
  subscription: Subscription | undefined,
  command: PopCommand,
): Required<GroupStart> {
  if (subscription?.registered) return subscription;
  const asked = requestedStart(command);
  if (subscription === undefined) return asked;
  let start = asked;
  if (asked.mode === 'new' && !followsQueen(context)) {
    const existsSinceUs = subscription.mode === 'new' ? subscription.sinceUs : subscription.createdAtUs;
    const isStored = command.namesStart === false && subscription.mode !== 'new';
    start = isStored ? subscription : { mode: 'new', sinceUs: Math.min(asked.sinceUs, existsSinceUs) };
  }
  return { mode: start.mode, sinceUs: Math.min(start.sinceUs, subscription.positionDroppedUs) };
}

export function requestedStart(command: PopCommand): { mode: SubscriptionMode; sinceUs: number } {
  return resolveStart(command.group, groupStart(command), command.arrivedUs);
}

/**
 * The note about messages that the group passes over; null when it has had, or will get, all messages that this pop
 * would give a new group.
 */
export function passedOver(subscription: Subscription, command: PopCommand): PopNotes['passedOver'] {
  if (!subscription.registered || subscription.mode === 'all') return null;
  const { queue, sinceUs, createdAtUs } = subscription;
  const start = requestedStart(command);
  if (start.mode === 'new' || start.sinceUs >= sinceUs || queue.createdAtUs >= sinceUs) return null;
  return subscription.hasPassedOver ? { queue: queue.name, sinceUs, registeredUs: createdAtUs } : null;
}
