/** The forms in which the SDKs take a duration or a point in time. */
import { hasTimeZone, parseDate } from './parse-time.ts';
import { parseDuration } from './parse-values.ts';

/** A `Temporal.Duration` without years or months. Its type is spelled out, so that no `lib` setting is needed. */
export interface TemporalDuration {
  readonly [Symbol.toStringTag]: 'Temporal.Duration';
}

/** A `Date`, a `Temporal.Instant` or `Temporal.ZonedDateTime`, or an ISO 8601 or HTTP date with its time zone. */
export type PointInTime = Date | { readonly epochMilliseconds: number } | string;

/** Milliseconds, which may be negative. Undefined for what is no duration. */
export function durationMsOf(value: unknown): number | undefined {
  if (typeof value === 'number') return Number.isNaN(value) ? undefined : value;
  if (typeof value === 'string') return parseDuration(value);
  if (Object.prototype.toString.call(value) !== '[object Temporal.Duration]') return undefined;
  const ms = parseDuration(String(value).replace('-', ''));
  return ms && ms * Object(value).sign;
}

/** Epoch milliseconds. Undefined for what is no `PointInTime`. */
export function epochMsOf(value: unknown): number | undefined {
  if (typeof value === 'string') {
    // A `Temporal.ZonedDateTime` names its zone after the offset.
    const text = value.replace(/\[.*]$/, '');
    return hasTimeZone(text) ? parseDate(text) : undefined;
  }
  const ms: unknown = Object(value).getTime?.() ?? Object(value).epochMilliseconds;
  return Number.isFinite(ms) ? (ms as number) : undefined;
}
