/**
 * Stream state as JSON. State is stored between any two events, so a value must come back as it was. Those that JSON
 * would change are written as `{ "$lanemq1": [type, content] }`.
 */
const tag = '$lanemq1';

const revivers = {
  number: Number,
  bigint: BigInt,
  date: (ms: string) => new Date(Number(ms)),
  set: (values: unknown[]) => new Set(values),
  map: (entries: [unknown, unknown][]) => new Map(entries),
  object: Object.fromEntries,
};

function tagged(value: unknown): [keyof typeof revivers, unknown] | null {
  if (typeof value === 'number') return Number.isFinite(value) ? null : ['number', String(value)];
  if (typeof value === 'bigint') return ['bigint', String(value)];
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return null;
  if (value instanceof Date) return ['date', String(value.getTime())];
  if (value instanceof Set) return ['set', [...value]];
  if (value instanceof Map) return ['map', [...value]];
  return tag in value ? ['object', Object.entries(value)] : null;
}

function needsTags(value: unknown): boolean {
  if (tagged(value) !== null) return true;
  if (typeof value !== 'object' || value === null || typeof Reflect.get(value, 'toJSON') === 'function') return false;
  return (Array.isArray(value) ? value : Object.values(value)).some(needsTags);
}

export function stringifyState(state: unknown): string {
  if (!needsTags(state)) return JSON.stringify(state);
  return JSON.stringify(state, function (this: Record<string, unknown>, key, value: unknown) {
    // `value` has been through `toJSON` already.
    const replacement = tagged(this[key]);
    return replacement === null ? value : { [tag]: replacement };
  });
}

export function parseState(text: string): unknown {
  if (!text.includes(tag)) return JSON.parse(text);
  return JSON.parse(text, (_, value) => {
    const found: [keyof typeof revivers, never] | undefined = value?.[tag];
    return found === undefined ? value : revivers[found[0]](found[1]);
  });
}
