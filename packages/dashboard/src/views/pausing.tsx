/** Pausing a queue, an account, a lane, or a group on a queue: done at once, and undone by resuming. */
import type { PauseTerms } from '@lanemq/client';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { client } from '../live/client.ts';
import { groupName } from '../parts/words.ts';

export interface PauseTarget {
  readonly queue: string;
  readonly account?: string;
  readonly enqueuedAs?: string;
  readonly lane?: string;
  readonly group?: string;
}

function nameOf({ queue, account, enqueuedAs, lane, group }: PauseTarget): string {
  if (account !== undefined) return `The account ${enqueuedAs ?? account}`;
  if (lane !== undefined) return `The lane ${lane}`;
  return group === undefined ? `The queue ${queue}` : `The group ${groupName(group)} on ${queue}`;
}

interface PauseCalls {
  pause(terms?: PauseTerms): Promise<unknown>;
  resume(): Promise<unknown>;
}

function callsOf({ queue, account, lane, group }: PauseTarget): PauseCalls {
  const calls = client.value.queue(queue);
  if (account !== undefined) return calls.account(account);
  if (lane !== undefined) return calls.partition(lane);
  return group === undefined ? calls : calls.group(group);
}

const endings = [
  ['', 'until resumed'],
  ['15', 'for 15 minutes'],
  ['60', 'for an hour'],
  ['480', 'for 8 hours'],
] as const;

export function resume(target: PauseTarget): Promise<boolean> {
  return act(
    () => callsOf(target).resume(),
    `${nameOf(target)} is resumed.`,
    () => callsOf(target).pause(),
  );
}

export function askToPause(target: PauseTarget): void {
  ask({
    title: `Pause ${nameOf(target).replace('The', 'the')}`,
    button: 'Pause',
    body: (
      <>
        <p>Delivery stops. Pushes are still accepted, and current leases remain valid.</p>
        <label>
          Duration
          <select name="minutes">
            {endings.map(([minutes, text]) => (
              <option key={minutes} value={minutes}>
                {text}
              </option>
            ))}
          </select>
        </label>
        <label>
          Reason
          <input name="reason" maxLength={100} autocomplete="off" />
        </label>
        <label>
          Who
          <input name="by" maxLength={60} autocomplete="username" />
        </label>
      </>
    ),
    run: (fields) => {
      const minutes = Number(fields.get('minutes'));
      const reason = String(fields.get('reason')).trim();
      const by = String(fields.get('by')).trim();
      const terms: PauseTerms = {
        ...(minutes === 0 ? {} : { until: new Date(Date.now() + minutes * 60_000) }),
        ...(reason === '' ? {} : { reason }),
        ...(by === '' ? {} : { by }),
      };
      return act(
        () => callsOf(target).pause(terms),
        `${nameOf(target)} is paused.`,
        () => callsOf(target).resume(),
      );
    },
  });
}
