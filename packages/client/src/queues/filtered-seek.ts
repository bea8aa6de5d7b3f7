/** A seek through a builder with `where()`, for a group that does not exist. The broker's seek would create it without a filter. */
import { parseDate, type SeekResult } from '@lanemq/protocol';
import { type SeekTarget, seekGroup } from '../admin/groups.ts';
import { type PopSettings, type PopTarget, popMessages } from '../consumer/pop.ts';
import { popUntil } from '../consumer/pop-stop.ts';
import type { ClientContext } from '../context.ts';
import { newTransactionId } from '../producer/transaction-id.ts';
import { badArgument } from '../transport/answers.ts';

/** The start of a group that is equivalent to the target; null = there is none. */
function startOf(target: SeekTarget): Pick<PopSettings, 'subscriptionMode' | 'subscriptionFrom'> | null {
  const [[name, value] = [], ...others] = Object.entries(target).filter(([, each]) => each != null && each !== false);
  if (others.length > 0) return null;
  if (name === 'toEnd') return { subscriptionMode: 'new', subscriptionFrom: null };
  if (name === 'toBeginning') return { subscriptionMode: 'all', subscriptionFrom: null };
  if (name !== 'timestamp') return null;
  const time = new Date(typeof value === 'string' ? (parseDate(value) ?? Number.NaN) : value);
  return Number.isNaN(time.getTime()) ? null : { subscriptionMode: null, subscriptionFrom: time.toISOString() };
}

export async function seekNewFilteredGroup(
  context: ClientContext,
  place: PopTarget & { readonly group: string },
  settings: PopSettings,
  target: SeekTarget,
): Promise<SeekResult> {
  const { queue, group, partition } = place;
  const start = partition === null ? startOf(target) : null;
  if (start === null) {
    const advice = 'seek the whole queue with toBeginning, toEnd or a valid timestamp, which creates it';
    throw badArgument(`the filtered group ${group} does not exist on ${queue}: ${advice}. Nothing was changed`);
  }
  // A pop of a partition that does not exist creates the group, and takes no message.
  const nowhere = { ...place, partition: newTransactionId() };
  await popUntil(undefined, false, (stop) =>
    popMessages(context, nowhere, { ...settings, ...start, wait: false }, stop),
  );
  if (start.subscriptionFrom === null) return await seekGroup(context, group, queue, null, target);
  // The group has only the matches from that time on, and a seek by time is refused while they are backfilled.
  const result = await seekGroup(context, group, queue, null, { toBeginning: true });
  return { ...result, seekToBeginning: false, targetTimestamp: start.subscriptionFrom };
}
