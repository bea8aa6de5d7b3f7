/** Points in time: the exact one, in the chosen clock, and how long ago it is. */
import { signal } from '@preact/signals';
import { clock } from '../frame/settings.ts';
import { duration } from './words.ts';

const second = signal(Date.now());
setInterval(() => {
  if (!document.hidden) second.value = Date.now();
}, 1000);

/** `2026-01-31T14:02:11.250`, in the chosen clock. It is also the value of a field for date and time. */
export function fieldTime(millis: number): string {
  const shift = clock.value === 'UTC' ? 0 : new Date(millis).getTimezoneOffset() * 60_000;
  return new Date(millis - shift).toISOString().slice(0, -1);
}

/** `14:02:11.250`, with the date before it on another day. */
function preciseTime(iso: string): string {
  const [day, time] = fieldTime(Date.parse(iso)).split('T');
  return fieldTime(second.peek()).startsWith(day) ? time : `${day} ${time}`;
}

/** The same without its milliseconds, for sentences. */
export const exactTime = (iso: string): string => preciseTime(iso).slice(0, -4);

function distance(iso: string): string {
  const seconds = (Date.parse(iso) - second.value) / 1000;
  if (Math.abs(seconds) < 1) return 'now';
  return seconds < 0 ? `${duration(-seconds)} ago` : `in ${duration(seconds)}`;
}

/** `4 min ago 14:02:11.250`; a dash when the time is not known. */
export function Time({ at }: { readonly at: string | null | undefined }) {
  if (at == null) return <span class="quiet">–</span>;
  return (
    <time class="time" dateTime={at}>
      <span>{distance(at)}</span> <span class="quiet">{preciseTime(at)}</span>
    </time>
  );
}

/** `4 min ago`, for a narrow column. */
export function Ago({ at }: { readonly at: string }) {
  return (
    <time dateTime={at} title={preciseTime(at)}>
      {distance(at)}
    </time>
  );
}

/** How long something has lasted since `at`. */
export function Lasting({ since }: { readonly since: string }) {
  return (
    <time dateTime={since} title={preciseTime(since)}>
      {duration((second.value - Date.parse(since)) / 1000)}
    </time>
  );
}

/** A sentence of the broker. Its times are in UTC; here they follow the chosen clock. */
export function Sentence({ text }: { readonly text: string }) {
  const parts = text.split(/((?:\d{4}-\d\d-\d\d )?\d\d:\d\d:\d\d UTC)/);
  return (
    <>
      {parts.map((part, index) => {
        if (index % 2 === 0) return part;
        const [day, time] =
          part.length > 12 ? part.split(' ') : [new Date().toISOString().slice(0, 10), part.slice(0, 8)];
        const at = `${day}T${time}Z`;
        // A sentence can quote an application's error, which may contain any text.
        if (Number.isNaN(Date.parse(at))) return part;
        return (
          <time key={part} dateTime={at}>
            {exactTime(at)}
          </time>
        );
      })}
    </>
  );
}
