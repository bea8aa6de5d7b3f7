/** Pausing a queue, an account, a lane, or a group on a queue, and resuming it. */
import type { PauseTerms } from '@lanemq/client';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { client } from '../live/client.ts';
import { PauseFields, pauseTermsOf } from '../parts/pause-fields.tsx';
import { exactTime } from '../parts/time.tsx';
import { groupName } from '../parts/words.ts';

export interface PauseTarget {
  readonly queue: string;
  readonly account?: string;
  readonly enqueuedAs?: string;
  readonly lane?: string;
  readonly group?: string;
}

function nameOf({ queue, account, enqueuedAs, lane, group }: PauseTarget): string {
  if (account !== undefined) return `The account ${enqueuedAs ?? account} of ${queue}`;
  if (lane !== undefined) return `The lane ${lane}`;
  return group === undefined ? `The queue ${queue}` : `The group ${groupName(group)} on ${queue}`;
}

interface PauseCalls {
  pause(terms?: PauseTerms): Promise<{ readonly until: string | null }>;
  resume(): Promise<{ readonly paused: boolean; readonly changed?: boolean }>;
}

function callsOf({ queue, account, lane, group }: PauseTarget): PauseCalls {
  const calls = client.value.queue(queue);
  if (account !== undefined) return calls.account(account);
  if (lane !== undefined) return calls.partition(lane);
  return group === undefined ? calls : calls.group(group);
}

/** It has no Undo, because deliveries begin at once. */
export function resume(target: PauseTarget): Promise<boolean> {
  return act(
    () => callsOf(target).resume(),
    ({ changed }) => `${nameOf(target)} ${changed === false ? 'was not paused' : 'is resumed'}.`,
  );
}

/** It has no Undo: the broker merges pauses, so resuming would also end that of another operator or a worker. */
export function askToPause(target: PauseTarget): void {
  ask({
    title: `Pause ${nameOf(target).replace('The', 'the')}`,
    button: 'Pause',
    body: (
      <>
        <p>Delivery stops. Pushes are still accepted, and current leases remain valid.</p>
        <PauseFields />
      </>
    ),
    run: (fields) =>
      act(
        () => callsOf(target).pause(pauseTermsOf(fields)),
        ({ until }) => `${nameOf(target)} is paused until ${until === null ? 'it is resumed' : exactTime(until)}.`,
      ),
  });
}
