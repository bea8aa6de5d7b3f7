/** Fields for date and time, in the chosen clock. */
import { clock } from '../frame/settings.ts';
import { fieldTime } from './time.tsx';

/** By how much time zones set their clocks back. */
const shiftsMinutes = [30, 60, 120];

/** The attributes of a field for date and time, to the millisecond. */
export function timeInput(millis: number | undefined) {
  return {
    type: 'datetime-local',
    step: '0.001',
    defaultValue: millis === undefined ? '' : fieldTime(millis),
  } as const;
}

/**
 * The point in time that somebody typed into such a field.
 * @throws Error when the field is empty, or a change of daylight saving skips or repeats its time.
 */
export function typedTime(field: FormDataEntryValue | null): Date {
  const time = new Date(clock.value === 'UTC' ? `${field}Z` : String(field));
  if (Number.isNaN(time.getTime())) throw new Error('Enter a date and time.');
  // A date resolves a skipped time to a later one, and a repeated time to the first of the two.
  const shown = fieldTime(time.getTime());
  if (Date.parse(`${shown}Z`) !== Date.parse(`${field}Z`))
    throw new Error('That time does not exist, because the clocks go forward.');
  if (shiftsMinutes.some((minutes) => fieldTime(time.getTime() + minutes * 60_000) === shown))
    throw new Error('That time occurs twice, because the clocks go back. Switch the time zone to UTC.');
  return time;
}
