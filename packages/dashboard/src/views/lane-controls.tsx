/** Changes to a lane for all groups: its rate limit, its deletion, and the cancellation of a message. */
import type { MessageCancellation, PeekRecord, Why } from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { accountLink, queueLink } from '../frame/place.ts';
import { client } from '../live/client.ts';
import { Allowed } from '../live/rights.tsx';
import { counted, groupName } from '../parts/words.ts';
import { readersText } from './queue-route.tsx';

function laneCalls(queue: string, lane: string) {
  return client.value.queue(queue).partition(lane);
}

function askForRate({ queue, partition: lane, rate }: Why): void {
  const before = rate?.overridden ? rate.maxPerSecond : null;
  ask({
    title: `Rate limit of ${lane}`,
    button: 'Save',
    body: (
      <>
        <p>Applies to each group. 0 removes the limit; an empty field uses that of the queue.</p>
        <label>
          Messages per second
          <input type="number" name="rate" min={0} step="any" value={before ?? ''} />
        </label>
      </>
    ),
    run: (fields) =>
      act(
        () => laneCalls(queue, lane).rateLimit(fields.get('rate') === '' ? null : Number(fields.get('rate'))),
        ({ maxPerSecond }) =>
          `The lane ${lane} ${maxPerSecond === 0 ? 'has no limit' : `is limited to ${maxPerSecond} per second`}.`,
        () => laneCalls(queue, lane).rateLimit(before),
      ),
  });
}

function askToDelete({ queue, partition: lane }: Why): void {
  ask({
    title: `Delete ${lane}`,
    button: 'Delete the lane',
    preview: async () => {
      const { messages, deadLetters, timers, keys, readers } = await laneCalls(queue, lane).delete({ dryRun: true });
      return {
        lines: [
          `${counted(messages, 'message')}, ${counted(deadLetters, 'dead letter')}, ${counted(timers, 'timer')} and ${counted(keys, 'key')} are permanently deleted.`,
          readersText(readers),
        ],
        typed: lane,
        run: () =>
          act(
            () => laneCalls(queue, lane).delete({ force: readers.length > 0 }),
            `The lane ${lane} is deleted.`,
            null,
            queueLink(queue),
          ),
      };
    },
  });
}

function cancelledText(result: MessageCancellation): string {
  const note = (text: string, field: 'processedBy' | 'leasedBy'): string => {
    const groups = [result, ...result.readers].flatMap((each) =>
      each[field].map((group) => `${groupName(group)} on ${each.queue}`),
    );
    return groups.length === 0 ? '' : ` ${text} ${groups.join(', ')}.`;
  };
  return `The message is cancelled.${note('Already processed by', 'processedBy')}${note('Still leased by', 'leasedBy')}`;
}

export function askToCancel(queue: string, lane: string, { id, offset }: PeekRecord, noun: string): void {
  ask({
    title: `Cancel ${noun} ${offset}`,
    button: 'Cancel the message',
    body: (
      <p>
        No group receives it afterwards, even after a seek, and its dead letters are deleted. This cannot be undone.
      </p>
    ),
    run: () => act(() => laneCalls(queue, lane).cancel(id), cancelledText),
  });
}

export function LaneControls({ why }: { readonly why: Why }) {
  return (
    <>
      {why.account !== undefined && (
        <a class="button" href={accountLink(why.queue, why.account)}>
          Open the account
        </a>
      )}
      <Allowed right="read-write" on={why.queue}>
        <button type="button" onClick={() => askForRate(why)}>
          Rate limit …
        </button>
      </Allowed>
      <Allowed right="admin" on={why.queue}>
        <button type="button" onClick={() => askToDelete(why)}>
          Delete …
        </button>
      </Allowed>
    </>
  );
}
