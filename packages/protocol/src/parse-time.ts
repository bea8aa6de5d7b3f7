/** Timestamps: strict ISO 8601 for the HTTP API, and unambiguous dates for the SDK and the CLI. */

const form =
  /^(\d{4})-(\d{2})-(\d{2})(?:[T ](\d{2}):(\d{2})(?::(\d{2})(?:\.(\d+))?)?)?(?:(Z)|([+-])(\d{2})(?::?(\d{2}))?)?$/;

const usPerSecond = 1_000_000;
const usPerMinute = 60 * usPerSecond;

/**
 * Reads `YYYY-MM-DD`, `YYYY-MM-DDTHH:MM`, `…:SS` or `…:SS.fraction`, each with an optional `Z` or `±HH:MM` (after a time
 * also `±HHMM` or `±HH`), as epoch microseconds. A space may replace the `T`. Without a zone it is UTC.
 * Digits beyond the microsecond are cut. Undefined for anything else, impossible dates included.
 */
export function parseIsoTime(text: string): number | undefined {
  const parts = form.exec(text);
  if (parts === null) return undefined;
  const [, year, month, day, hour = '0', minute = '0', second = '0', fraction = ''] = parts;
  if (parts[4] === undefined && parts[9] !== undefined && !text.includes(':')) return undefined;
  const zoneHours = Number(parts[10] ?? 0);
  const zoneMinutes = Number(parts[11] ?? 0);
  if (Number(hour) > 23 || Number(minute) > 59 || Number(second) > 59) return undefined;
  if (zoneHours > 23 || zoneMinutes > 59) return undefined;
  // Date.UTC reads the years 0 to 99 as 1900 to 1999, so the year is set separately.
  const date = new Date(0);
  date.setUTCFullYear(Number(year), Number(month) - 1, Number(day));
  if (date.getUTCMonth() !== Number(month) - 1 || date.getUTCDate() !== Number(day)) return undefined;
  const dayUs = date.getTime() * 1000;
  const timeUs = (Number(hour) * 60 + Number(minute)) * usPerMinute + Number(second) * usPerSecond;
  const fractionUs = Number(fraction.slice(0, 6).padEnd(6, '0'));
  const zoneUs = (zoneHours * 60 + zoneMinutes) * usPerMinute;
  return dayUs + timeUs + fractionUs - (parts[9] === '-' ? -zoneUs : zoneUs);
}

const months = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
const yearFirst = /^(\d{4}|[+-]\d{6})(?:[-/.](\d\d?)(?:[-/.](\d\d?))?)?(?!\d)/;

/** Year, month and day, if the year comes first, the month is named, or the day cannot be the month. */
function calendarDay(text: string): readonly number[] | undefined {
  const [, first, second, last] = (/^(\d\d?)[-/.](\d\d?)[-/.](\d{4})/.exec(text) ?? []).map(Number);
  if (last !== undefined) return second > 12 || second === first ? [last, first, second] : undefined;
  const month = months.findIndex((name) => text.replace(/\(.*/, '').toLowerCase().includes(name)) + 1;
  if (month === 0)
    return yearFirst
      .exec(text)
      ?.slice(1)
      .map((part) => Number(part ?? 1));
  const date = text.replace(/\d+:[\d:.]+ ?[a-z]*(?:[+-][\d:]+)?/i, '');
  const year = /\b\d{4}\b/.exec(date)?.[0];
  return year === undefined ? undefined : [Number(year), month, Number(/\b\d\d?\b/.exec(date)?.[0] ?? 1)];
}

/** Whether a date that `parseDate` accepts names a time zone. */
export function hasTimeZone(text: string): boolean {
  return /\d ?z$|\b(gmt|utc?|[ecmp][sd]t)\b|:[\d.]+ ?[+-]\d|[+-]\d\d:\d\d$/i.test(text.trim());
}

/**
 * Epoch milliseconds; undefined for impossible dates (`2027-02-30`) and ambiguous formats (`04/03/2027`). As in the HTTP API,
 * a time without a zone is UTC.
 */
export function parseDate(written: string): number | undefined {
  const text = written.trim();
  const us = parseIsoTime(text.replace(/(\.\d{3})\d+/, '$1'));
  if (us !== undefined) return Math.round(us / 1000);
  const parts = calendarDay(text);
  if (parts === undefined) return undefined;
  const [year, month, day] = parts;
  const date = new Date(Date.UTC(year, month - 1, day));
  const ms = Date.parse(hasTimeZone(text) ? text : `${text.replace(/(?<=\d)T(?=\d)/i, ' ')} UTC`);
  return date.getUTCMonth() !== month - 1 || Number.isNaN(ms) ? undefined : ms;
}
