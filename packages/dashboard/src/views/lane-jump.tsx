/** The dialog that turns a lane's table to an offset or a time. */
import type { Why } from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { say } from '../frame/notices.tsx';
import { broker } from '../live/broker.ts';
import { timeInput, typedTime } from '../parts/time-field.ts';
import { count } from '../parts/words.ts';
import { choose } from './seeking.tsx';

type Lane = Pick<Why, 'queue' | 'partition' | 'logStart' | 'nextOffset'>;

/** The first offset with this time or a later one. It bisects, because the lookup by time knows no filtered groups. */
async function offsetAt(lane: Lane, group: string | undefined, time: Date): Promise<number> {
  let [low, high] = [lane.logStart, lane.nextOffset];
  while (low < high) {
    const offset = Math.floor((low + high) / 2);
    const { records } = await broker.value.admin.peekTexts(lane.queue, lane.partition, { group, offset, limit: 1 });
    if (Date.parse(records[0]?.createdAt) < time.getTime()) low = offset + 1;
    else high = offset;
  }
  return low;
}

/** @param group the filtered group whose matches are listed */
export function askToJump(lane: Lane, group: string | undefined, turnTo: (offset: number) => void): void {
  const [first, last] = [lane.logStart, lane.nextOffset - 1];
  const number = group === undefined ? 'Offset' : 'Match number';
  ask({
    title: `Go to a message of ${lane.partition}`,
    button: 'Go',
    body: (
      <fieldset>
        <legend>The table begins with</legend>
        <label class="choice">
          <input type="radio" name="to" value="offset" checked /> {number.toLowerCase()}{' '}
          <input type="number" name="offset" aria-label={number} min={0} onInput={choose} autofocus />
          <span class="quiet">
            {count(first)} to {count(last)}
          </span>
        </label>
        <label class="choice">
          <input type="radio" name="to" value="time" /> the first one pushed since{' '}
          <input name="time" aria-label="Time" {...timeInput(new Date().setMinutes(0, 0, 0))} onInput={choose} />
        </label>
      </fieldset>
    ),
    run: async (fields) => {
      if (fields.get('to') === 'offset' && fields.get('offset') === '') throw new Error('Enter a number.');
      const offset =
        fields.get('to') === 'time'
          ? await offsetAt(lane, group, typedTime(fields.get('time')))
          : Number(fields.get('offset'));
      if (offset > last) say('The lane ends before that. This is its last message.');
      if (offset < first) say('That message is no longer stored. The table begins with the oldest one.');
      if (offset === first && first > 0 && fields.get('to') === 'time') say('Older messages are no longer stored.');
      turnTo(Math.max(first, Math.min(last, offset)));
      return true;
    },
  });
}
