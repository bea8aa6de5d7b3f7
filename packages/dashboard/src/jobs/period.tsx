/** The filter by the time of the enqueue. */
import type { JobSelection } from '@lanemq/client/operator';
import { parseDuration } from '@lanemq/protocol';
import { ask } from '../frame/dialog.tsx';
import { changeQuery } from '../frame/place.ts';
import { exactTime } from '../parts/time.tsx';
import { timeInput, typedTime } from '../parts/time-field.ts';

type Period = Pick<JobSelection, 'from' | 'to'>;

const presets: Readonly<Record<string, Period>> = {
  'Any time': {},
  'Last 15 minutes': { from: '15m' },
  'Last hour': { from: '1h' },
  'Last 24 hours': { from: '24h' },
  'Older than 24 hours': { to: '24h' },
};
const custom = 'Between …';

/** Any other text is left for the broker to check. */
function timeOf(text: string | undefined): string | undefined {
  return new Date(Date.now() - (parseDuration(text ?? '') ?? Number.NaN)).toJSON() ?? text;
}

/** Replaces durations such as `1h` with the times that they mean now. */
export const withTimes = (selection: JobSelection): JobSelection => ({
  ...selection,
  from: timeOf(selection.from),
  to: timeOf(selection.to),
});

const isTime = (text: string | undefined): text is string => !Number.isNaN(Date.parse(text ?? ''));

export function periodText({ from, to }: Period): string {
  const bounds = Object.entries({ from, until: to }).filter(([, text]) => text !== undefined);
  return (
    bounds.map(([word, text]) => `${word} ${isTime(text) ? exactTime(text) : `${text} ago`}`).join(' ') || 'any time'
  );
}

function askForPeriod(period: Period): void {
  const field = (name: keyof Period, label: string) => {
    const time = timeOf(period[name]);
    return (
      <label>
        {label}
        <input name={name} {...timeInput(isTime(time) ? Date.parse(time) : undefined)} />
      </label>
    );
  };
  ask({
    title: 'Filter by time',
    button: 'Show the jobs',
    body: (
      <>
        {field('from', 'Enqueued from')}
        {field('to', 'Enqueued until')}
      </>
    ),
    run: async (fields) => {
      const [from, to] = ['from', 'to'].map((name) =>
        fields.get(name) ? typedTime(fields.get(name)).toISOString() : undefined,
      );
      if (from && to && from > to) throw new Error('The start is later than the end.');
      changeQuery({ from, to });
      return true;
    },
  });
}

export function PeriodFilter({ from, to }: Period) {
  const names = Object.keys(presets);
  const chosen =
    names.find((name) => presets[name].from === from && presets[name].to === to) ?? periodText({ from, to });
  const choose = (select: HTMLSelectElement): void => {
    const preset = presets[select.value];
    if (preset !== undefined) changeQuery({ from: preset.from, to: preset.to });
    else {
      select.value = chosen;
      askForPeriod({ from, to });
    }
  };
  return (
    <label class="filter">
      <span class="unseen">Filter by time</span>
      <select value={chosen} title={chosen} onChange={(event) => choose(event.currentTarget)}>
        {[...new Set([...names, chosen, custom])].map((name) => (
          <option key={name} value={name}>
            {name}
          </option>
        ))}
      </select>
    </label>
  );
}
