/** Moving a group to another place in one lane or in all: says first how much comes again and how much is never read. */

import type { SeekTarget } from '@lanemq/client';
import type { SeekCount } from '@lanemq/protocol';
import { ask, type Preview } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { broker } from '../live/broker.ts';
import { client } from '../live/client.ts';
import { timeInput, typedTime } from '../parts/time-field.ts';
import { count, counted, groupName } from '../parts/words.ts';

interface Place {
  readonly group: string;
  readonly queue: string;
  /** Null: all lanes. */
  readonly lane: string | null;
  /** Its offsets count only its matches. */
  readonly isFiltered?: boolean | undefined;
}

const minute = 60_000;
const glimpseLength = 200;

function targetOf(fields: FormData): SeekTarget {
  switch (fields.get('to')) {
    case 'beginning':
      return { toBeginning: true };
    case 'offset':
      if (fields.get('offset') === '') throw new Error('Enter an offset.');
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

/** Shows which message an offset means. One that is damaged cannot be read. */
async function nextText(queue: string, lane: string, group: string, offset: number): Promise<string | false> {
  const page = await broker.value.admin.peekTexts(queue, lane, { group, offset, limit: 1 }).catch(() => null);
  return Boolean(page?.texts.length) && `Its next message is ${page?.texts[0].slice(0, glimpseLength)}`;
}

export async function previewSeek({ group, queue, lane }: Place, target: SeekTarget): Promise<Preview> {
  const counts = await broker.value.admin.countSeek(group, queue, target, lane);
  const calls = client.value.queue(queue).group(group);
  return {
    lines: [textOf(counts), lane !== null && 'offset' in target && (await nextText(queue, lane, group, target.offset))],
    typed: counts.skipped > 0 ? groupName(group) : undefined,
    run: () =>
      act(
        () => (lane === null ? calls : calls.partition(lane)).seek(target),
        ({ partitionsUpdated }) => `${groupName(group)} was moved in ${counted(partitionsUpdated, 'lane')}.`,
      ),
  };
}

/** Typing a time or an offset chooses it. */
export function choose({ currentTarget }: { readonly currentTarget: HTMLInputElement }): void {
  (currentTarget.previousElementSibling as HTMLInputElement).checked = true;
}

export function askToSeek(place: Place): void {
  const { group, queue, lane, isFiltered } = place;
  ask({
    title: `Seek ${groupName(group)} in ${lane ?? `all lanes of ${queue}`}`,
    button: 'Seek',
    body: (
      <fieldset>
        <legend>Its next message is</legend>
        <label class="choice">
          <input type="radio" name="to" value="time" checked /> the first one pushed since{' '}
          <input
            name="time"
            aria-label="Time"
            {...timeInput(Math.floor(Date.now() / minute - 60) * minute)}
            onInput={choose}
          />
        </label>
        <label class="choice">
          <input type="radio" name="to" value="beginning" /> the oldest retained
        </label>
        <label class="choice">
          <input type="radio" name="to" value="end" /> the next one that is pushed
        </label>
        {lane !== null && (
          <label class="choice">
            <input type="radio" name="to" value="offset" /> {isFiltered ? 'match number' : 'at offset'}{' '}
            <input
              type="number"
              name="offset"
              aria-label={isFiltered ? 'Match number' : 'Offset'}
              min={0}
              onInput={choose}
            />
          </label>
        )}
      </fieldset>
    ),
    preview: async (fields) => previewSeek(place, targetOf(fields)),
  });
}
