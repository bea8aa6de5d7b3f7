/**
 * Rewrites the cron syntax of other schedulers into the subset that croner reads. Timers store the result, so that a member of
 * any release can run them. What croner accepts stays as it is, so a timer that is declared again keeps its next run.
 */

interface Field {
  readonly min: number;
  readonly max: number;
  /** Of the values from `min` on. */
  readonly names?: readonly string[];
}

const sixty: Field = { min: 0, max: 59 };
const day: Field = { min: 1, max: 31 };
const month: Field = {
  min: 1,
  max: 12,
  names: 'january february march april may june july august september october november december'.split(' '),
};
const weekday: Field = { min: 0, max: 6, names: 'sunday monday tuesday wednesday thursday friday saturday'.split(' ') };
/** From seconds to years. An expression with five fields has neither. */
const fields: readonly Field[] = [sixty, sixty, { min: 0, max: 23 }, day, month, weekday, { min: 1, max: 9999 }];
/** Sunday is both 0 and 7. */
const lastSunday = 7;

const nicknames = new Map([
  ['@secondly', '* * * * * *'],
  ['@minutely', '* * * * *'],
  ['@weekdays', '0 0 * * 1-5'],
  ['@weekends', '0 0 * * 0,6'],
]);

/** Invalid parts are kept, for the calendar to refuse. */
export function standardCron(expression: string): string {
  const count = expression.match(/\S+/g)?.length ?? 0;
  if (count < 5 || count > fields.length) return nicknames.get(expression.trim().toLowerCase()) ?? expression;
  let index = count === 5 ? 1 : 0;
  return expression.replace(/\S+/g, (text) => {
    const field = fields[index++];
    return text.replace(/[^,+]+/g, (item) => standardRange(standardWords(item, field), field));
  });
}

/** A step starts again in each hour, day, month or year, so one that is longer than its field does not set the interval. */
export function longStepFault(expression: string): string | null {
  const texts = expression.trim().split(/\s+/);
  for (const [index, text] of texts.entries()) {
    const field = fields[texts.length === 5 ? index + 1 : index];
    for (const [, step] of text.matchAll(/\/(\d+)/g)) {
      if (field === undefined || Number(step) <= field.max - field.min + 1) continue;
      return `the step /${step} of the cron expression is longer than its field, so it would match only the first value: use an interval instead of cron`;
    }
  }
  return null;
}

function standardWords(item: string, field: Field): string {
  if (field === day) return item.replace(/^W(\d+)$/i, '$1W').replace(/^(\d+)-L\b/i, '$1-31');
  const short = item.replace(/[a-z]{4,}/gi, (word) => (Number.isNaN(numberOf(word, field)) ? word : word.slice(0, 3)));
  return field === weekday ? short.replace(/^L(\d)$/i, '$1L') : short;
}

/** NaN for what is no value of the field. */
function numberOf(text: string, field: Field): number {
  const { min, max, names = [] } = field;
  const named = names.findIndex((name) => text.length >= 3 && name.startsWith(text.toLowerCase()));
  const value = /^\d+$/.test(text) ? Number(text) : min + named;
  return value >= min && value <= (field === weekday ? lastSunday : max) ? value : Number.NaN;
}

function standardRange(item: string, field: Field): string {
  const [, start, end, stepText] = /^(\*|\w+)(?:-(\w+))?(?:\/(\d+))?$/.exec(item) ?? [];
  const { min, max } = field;
  const size = max - min + 1;
  // Only a stored timer may have a longer step, which matches the first value: see `longStepFault`.
  const step = Math.min(Number(stepText ?? 1), size);
  if ((end ?? stepText) === undefined || step === 0) return item;
  const suffix = stepText === undefined ? '' : `/${step}`;
  const clamped = Number(stepText) > size ? item.replace(/\/\d+$/, suffix) : item;
  const from = numberOf(start, field);
  if (Number.isNaN(from)) return clamped;
  if (end === undefined) {
    // cron-parser counts on to Sunday, and croniter stops at Saturday.
    const isAmbiguous = field === weekday && from > 0 && (lastSunday - from) % step === 0;
    return isAmbiguous ? item : `${from}-${max}${suffix}`;
  }
  const to = field === weekday && /^sun$/i.test(end) ? lastSunday : numberOf(end, field);
  if (!(from > to) || field === fields.at(-1)) return clamped;
  // The range wraps around, and its steps go on across the end.
  const resumed = from + Math.ceil((max + 1 - from) / step) * step - size;
  const ranges = [
    [from, max],
    [resumed, to],
  ].filter(([first, last]) => first <= last);
  return ranges.map(([first, last]) => `${first}-${last}${suffix}`).join();
}
