/** Fields for date and time, in the chosen clock. */
import { clock } from '../frame/settings.ts';
import { fieldTime } from './time.tsx';

/** The attributes of a field for date and time, to the millisecond. */
export function timeInput(millis: number | undefined) {
  return {
    type: 'datetime-local',
    step: '0.001',
    defaultValue: millis === undefined ? '' : fieldTime(millis),
  } as const;
}

/** The point in time that somebody typed into such a field. @throws Error when the field is not filled in. */
export function typedTime(field: FormDataEntryValue | null): Date {
  const time = new Date(clock.value === 'UTC' ? `${field}Z` : String(field));
  if (Number.isNaN(time.getTime())) throw new Error('Enter a date and time.');
  return time;
}
