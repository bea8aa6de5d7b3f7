/** The pause that the status of a message names. */
import { accountOf } from '@lanemq/protocol';
import type { BrokerState, Queue, Subscription } from '../../core/mod.ts';
import type { StatusView } from './views.ts';

/** Of the pauses that hold a partition for a group, the one that ends last. */
export function pauseOf(
  { partitions, pausedPartitions, partitionPauseTerms, timeline }: BrokerState,
  queue: Queue,
  group: Subscription | undefined,
  slot: number,
): StatusView['pause'] {
  const { records } = queue.base.accountOverrides;
  const pid = partitions.pid[slot];
  const pauses = [
    ['queue', queue],
    ['group', group],
    [
      'account',
      records.size > 0 ? records.get(accountOf(partitions.nameText(slot), queue.accountSeparator)) : undefined,
    ],
    ['partition', { pausedAtUs: pausedPartitions.get(pid), pauseTerms: partitionPauseTerms.get(pid) }],
  ] as const;
  let last: StatusView['pause'];
  for (const [scope, paused] of pauses) {
    if (!paused?.pausedAtUs) continue;
    const { untilTimeUs = 0, by, reason } = paused.pauseTerms ?? {};
    const pause = {
      scope,
      untilUs: untilTimeUs && timeline.stampFrom(untilTimeUs),
      by: by || null,
      reason: reason || null,
    };
    if (pause.untilUs === 0) return pause;
    if (pause.untilUs > (last?.untilUs ?? 0)) last = pause;
  }
  return last;
}
