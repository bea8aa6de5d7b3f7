/** Where a new consumer group starts. */
import type { SubscriptionMode } from '../record-kinds.ts';
import { defaultGroup } from '../state/queue.ts';

export interface GroupStart {
  readonly mode: SubscriptionMode;
  /** Only with the mode `timestamp`. */
  readonly sinceUs?: number;
}

export function groupStart(pop: {
  readonly subscriptionMode: 'new' | 'all';
  readonly subscriptionFrom: number | 'now' | null;
}): GroupStart {
  if (typeof pop.subscriptionFrom === 'number') return { mode: 'timestamp', sinceUs: pop.subscriptionFrom };
  return { mode: pop.subscriptionFrom === 'now' ? 'new' : pop.subscriptionMode };
}

/** The default group always starts with all messages. */
export function resolveStart(group: string, { mode, sinceUs }: GroupStart, nowUs: number): Required<GroupStart> {
  return group === defaultGroup || mode === 'all' ? { mode: 'all', sinceUs: 0 } : { mode, sinceUs: sinceUs ?? nowUs };
}
