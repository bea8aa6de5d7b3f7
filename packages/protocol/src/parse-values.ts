/** Durations, sizes and booleans as people write them. Each parser returns undefined for invalid input. */

const durationUnits: readonly (readonly [RegExp, number])[] = [
  [/^(ms|milliseconds?)$/i, 1],
  [/^(s|secs?|seconds?)$/i, 1000],
  // A capital M could mean months.
  [/^m$/, 60_000],
  [/^(mins?|minutes?)$/i, 60_000],
  [/^(h|hrs?|hours?)$/i, 3_600_000],
  [/^(d|days?)$/i, 86_400_000],
  [/^(w|weeks?)$/i, 604_800_000],
];

/** ISO 8601, without years and months, whose lengths vary. */
const isoDuration = /^P((?:[\d.]+[WD])*)(?:T((?:[\d.]+[HMS])+))?$/;

/** Milliseconds in `250ms`, `1.5h`, `1h30m`, `2 weeks` or `PT1H30M`. Units must descend. */
export function parseDuration(text: string): number | undefined {
  let rest = text.trim().replace(isoDuration, (_, days: string, time = '') => (days + time).toLowerCase());
  let total = 0;
  let previousMs = Number.POSITIVE_INFINITY;
  do {
    const [part = '', count, unit = ''] = /^(\d+(?:\.\d+)?) ?([a-z]+) */i.exec(rest) ?? [];
    const unitMs = durationUnits.find(([name]) => name.test(unit))?.[1];
    if (unitMs === undefined || unitMs >= previousMs) return undefined;
    total += Number(count) * unitMs;
    previousMs = unitMs;
    rest = rest.slice(part.length);
  } while (rest !== '');
  // In floating point, 1.1h is slightly more than 3,960,000 ms.
  return Number.isFinite(total) ? Number(total.toPrecision(15)) : undefined;
}

/** Bytes in `4096`, `20GB` (powers of 1,000), or `512Mi` and `1.5 GiB` (powers of 1,024). */
export function parseSize(text: string): number | undefined {
  const [, count, prefix, binary] = /^(\d+(?:\.\d+)?)\s*(?:([kmgt])(i)?)?b?$/.exec(text.trim().toLowerCase()) ?? [];
  if (count === undefined || (prefix === undefined && count.includes('.'))) return undefined;
  const power = prefix === undefined ? 0 : 'kmgt'.indexOf(prefix) + 1;
  const bytes = Math.round(Number(count) * (binary === undefined ? 1000 : 1024) ** power);
  return Number.isSafeInteger(bytes) ? bytes : undefined;
}

/** Reads true/false, on/off, yes/no or 1/0, in any case. */
export function parseBoolean(text: string): boolean | undefined {
  if (/^(true|on|yes|1)$/i.test(text.trim())) return true;
  return /^(false|off|no|0)$/i.test(text.trim()) ? false : undefined;
}
