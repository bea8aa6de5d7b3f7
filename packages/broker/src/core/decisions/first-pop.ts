/** What a pop settles about its group before it looks for messages: whether the group is new, and where it starts. */
import { queuesWith } from '../readiness/labels.ts';
import { defaultGroup, type Queue } from '../state/queue.ts';
import { type DecisionContext, ensureQueue, findQueue, followsQueen, nameRefusal } from './decision.ts';
import { deletedFilterRefusal } from './deleted-filters.ts';
import { type Refusal, refusal } from './outcomes.ts';
import type { PopCommand } from './pop-command.ts';
import { tooManyRefusal } from './quota.ts';
import { startOf, subscribe } from './subscribe.ts';

/** Refuses a pop that would skip stored messages although neither it, its group nor the operator has chosen a start. */
export function skipRefusal(context: DecisionContext, command: PopCommand): Refusal | null {
  const { target, group } = command;
  if (command.refusesSkips !== true || group === defaultGroup) return null;
  const queues =
    target.kind === 'discover' ? unseenQueues(context, command, target) : [findQueue(context, target.queue)];
  const skipped = queues.find((queue) => queue !== undefined && wouldSkip(context, queue.forGroup(group), command));
  if (skipped === undefined) return null;
  const place = `queue ${skipped.name}${isAboutOnePartition(command) && target.kind === 'partition' ? `, partition ${target.partition}` : ''}`;
  const advice = "set subscriptionMode to 'all' to start with the oldest, or to 'new' to skip them";
  return refusal('start_required', `group ${group} is new on ${place}, which has messages: ${advice}`);
}

/** Conflation or a filter is a setting of the whole group, so such a pop registers it. */
function isAboutOnePartition({ target, conflation, where }: PopCommand): boolean {
  return target.kind === 'partition' && !conflation && !where;
}

/** The queues with these labels that the group would not get in full. One that is registered on any of them is not new. */
function unseenQueues(
  context: DecisionContext,
  { group, arrivedUs, continuedUs = arrivedUs }: PopCommand,
  labels: PopCommand['target'] & { readonly kind: 'discover' },
): Queue[] {
  const queues = queuesWith(context.state, context, labels);
  if (queues.some((queue) => queue.forGroup(group).subscription(group)?.registered)) return [];
  const polledUs = context.schedule.labelPolls.peek(context, group, labels)?.lastUs ?? continuedUs;
  return queues.filter(({ createdAtUs }) => createdAtUs < polledUs);
}

function wouldSkip(context: DecisionContext, queue: Queue, command: PopCommand): boolean {
  const { partitions, cursors } = context.state;
  const subscription = queue.subscription(command.group);
  if (subscription?.registered || queue.retainedRecords === 0) return false;
  const { mode, sinceUs } = startOf(context, subscription, command);
  if (mode !== 'new') return false;
  const skips = (slot: number): boolean => {
    if (slot < 0 || partitions.isEmpty(slot) || partitions.oldestStampUs(slot) >= sinceUs) return false;
    const row = subscription === undefined ? -1 : context.schedule.rowOf(subscription, slot);
    return row < 0 || !cursors.isPlaced(row);
  };
  const { target } = command;
  if (target.kind !== 'partition' || !isAboutOnePartition(command))
    return queue.slots.subarray(0, queue.slotCount).some(skips);
  const { partitionHash, partitionBytes: name } = target;
  return skips(partitions.find(queue.number, partitionHash, name, 0, name.length));
}

/**
 * Runs once for each pop. A pop of one partition stores the start of a new group even if the partition or its queue is
 * missing. Otherwise the next pop would start after what was pushed in between.
 */
export function decideArrival(context: DecisionContext, command: PopCommand): Refusal | null {
  const skipped = skipRefusal(context, command);
  const { target, group } = command;
  if (skipped !== null || target.kind !== 'partition' || command.where) return skipped;
  const queue = findQueue(context, target.queue)?.forGroup(group);
  // The default group starts with the oldest message anyway, but retention must know that it reads.
  const needsRecord = group !== defaultGroup || queue !== undefined;
  if (!needsRecord || queue?.subscription(group) !== undefined || followsQueen(context)) return null;
  const refused =
    nameRefusal(command.queueBytes, Math.max(command.groupBytes, target.partitionBytes.length), 'consumerGroup') ??
    deletedFilterRefusal(context, target.queue, queue, group) ??
    tooManyRefusal(context.state.tenants, context.tenant, { queues: queue === undefined ? 1 : 0, groups: 1 });
  if (refused !== null) return refused;
  const named = queue ?? ensureQueue(context, target.queue);
  // A pool is registered when the queue is created. A pop with conflation registers its group itself.
  if (named.subscription(group) === undefined && !command.conflation) subscribe(context, named, command, false);
  return null;
}
