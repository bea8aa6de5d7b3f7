/** Starts of a group that the broker would misread. Whether a group is new, and needs one, only the broker knows. */

import { defaultGroupName, parseIsoTime } from '@lanemq/protocol';

interface Start {
  readonly subscriptionMode?: string | null | undefined;
  readonly subscriptionFrom?: string | null | undefined;
}

/** For a start that the broker would read as another one. */
export function startMistake({ subscriptionMode: mode, subscriptionFrom: from }: Start): string | undefined {
  if (mode != null && !/^(all|new([-_]?only)?)$/i.test(mode))
    return `subscriptionMode is '${mode}': use 'all' or 'new'`;
  if (from == null || from === 'now' || parseIsoTime(from) !== undefined) return undefined;
  return `subscriptionFrom is '${from}': use 'now' or an ISO time, such as 2027-03-04T09:00:00Z`;
}

/** For a late start of the default group, which the broker would ignore. */
export function defaultStartMistake(group: string | null, start: Start): string | undefined {
  const isLate = start.subscriptionFrom != null || /^new/i.test(start.subscriptionMode ?? '');
  if (!isLate || (group && group !== defaultGroupName)) return undefined;
  return 'the default group always starts with the oldest message: name a group to start later';
}
