/** Moving a group to another place in one lane or in all: says first how much comes again and how much is never read. */

import type { SeekTarget } from '@lanemq/client';
import type { SeekCount } from '@lanemq/protocol';
import { signal } from '@preact/signals';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { broker } from '../live/broker.ts';
import { client } from '../live/client.ts';
import { fieldTime, typedTime } from '../parts/time.tsx';
import { count, counted, groupName } from '../parts/words.ts';

interface Place {
  readonly group: string;
  readonly queue: string;
  /** Null: all lanes. */
  readonly lane: string | null;
}

const hour = 3_600_000;

function targetOf(fields: FormData): SeekTarget {
  switch (fields.get('to')) {
    case 'beginning':
      return { toBeginning: true };
    case 'offset':
      return { offset: Number(fields.get('offset')) };
    case 'time':
      return { timestamp: typedTime(fields.get('time')) };
    default:
      return { toEnd: true };
  }
}

function textOf({ repeated, skipped, partitions }: SeekCount): string {
  if (repeated + skipped === 0) return 'The group is there already.';
  const parts = [
    ...(repeated > 0 ? [`${counted(repeated, 'message')} ${repeated === 1 ? 'is' : 'are'} redelivered`] : []),
    ...(skipped > 0
      ? [`${count(skipped)} that the group has not read ${skipped === 1 ? 'is' : 'are'} never delivered to it`]
      : []),
  ];
  return `${parts.join(', and ')}, in ${counted(partitions, 'lane')}.`;
}

export function askToSeek(place: Place): void {
  const { group, queue, lane } = place;
  const shown = signal('');
  const typed = signal<string | null>(null);
  let asked = 0;
  const recount = async (form: HTMLFormElement | null): Promise<void> => {
    if (form === null) return;
    const number = ++asked;
    const isCurrent = (): boolean => number === asked;
    try {
      const counts = await broker.value.admin.countSeek(group, queue, targetOf(new FormData(form)), lane);
      if (!isCurrent()) return;
      shown.value = textOf(counts);
      typed.value = counts.skipped > 0 ? groupName(group) : null;
    } catch (error) {
      if (isCurrent()) shown.value = (error as Error).message;
    }
  };
  ask({
    title: `Seek ${groupName(group)} in ${lane ?? `all lanes of ${queue}`}`,
    button: 'Seek',
    typed,
    body: (
      <fieldset
        ref={(element) => void (shown.peek() === '' && recount(element?.form ?? null))}
        onChange={(event) => void recount(event.currentTarget.form)}
      >
        <legend>Its next message is</legend>
        <label class="choice">
          <input type="radio" name="to" value="time" checked /> the first one pushed since{' '}
          <input type="datetime-local" name="time" aria-label="Time" value={fieldTime(Date.now() - hour)} />
        </label>
        <label class="choice">
          <input type="radio" name="to" value="beginning" /> the oldest retained
        </label>
        <label class="choice">
          <input type="radio" name="to" value="end" /> the next one that is pushed
        </label>
        {lane !== null && (
          <label class="choice">
            <input type="radio" name="to" value="offset" /> at offset{' '}
            <input type="number" name="offset" aria-label="Offset" min={0} value={0} />
          </label>
        )}
        <p aria-live="polite">{shown}</p>
      </fieldset>
    ),
    run: async (fields) => {
      const calls = client.value.queue(queue).group(group);
      const target = targetOf(fields);
      return act(
        () => (lane === null ? calls : calls.partition(lane)).seek(target),
        ({ partitionsUpdated }) => `${groupName(group)} was moved in ${counted(partitionsUpdated, 'lane')}.`,
      );
    },
  });
}
