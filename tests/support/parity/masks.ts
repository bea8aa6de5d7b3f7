/** Removes from a response what differs between two runs of one build: IDs, times and measurements. Also hides the release number. */
import type { Response } from './send.ts';

/** Responses that measure the process or are sampled once a minute. Their members are compared, not their numbers. */
export const measurements =
  /^\/(metrics|health)|\/(analytics\/(?!dlq|partition)|series|activity|raft\/(status|members|liveness))|\/status(\?|$|\/analytics)/;

/** Members whose numbers depend on when the request is sent. */
const timed = /(lag|age|uptime|took)_?(ms|seconds|hours)$|timeLag$|^(lanesBefore|leaseMs)$/i;

/** The key of a result holds a seeded hash, whose length varies. */
const hashed = /^(keyBytes|kvBytes)$/;

function maskText(text: string): string {
  return text
    .replace(/\beyJ[\w-]+\.[\w-]+\.[\w-]+/g, '<token>')
    .replace(/(?<![\d.])0\.\d+\.\d+(?!\.?\d)/g, '<release>')
    .replace(/[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}/g, (id) => (/^(0{8}|1{8})-/.test(id) ? id : '<uuid>'))
    .replace(/(\d{4}-\d\d-\d\d )?\d\d:\d\d:\d\d UTC/g, '<time>')
    .replace(/\d{4}-\d\d-\d\d[T ][\d:.]+/g, (time) => time.replace(/\d/g, '0'))
    .replace(/\b[\dA-HJKMNP-TV-Z]{26}\b/g, '<ulid>')
    .replace(/\b([\da-f]{16}){1,2}\b|(?<=\be:)\w+|(?<=^retry: )\d+/g, '<random>')
    .replace(/comes (next|after at most \d+ other lanes?)/g, '<estimate>')
    .replace(/\b\d{13,}\b/g, (digits) => `<${digits.length} digits>`);
}

/** Keeps the strings and the names of members. The first item of an array stands for all. */
function shapeOf(value: unknown, isInArray = false): unknown {
  if (typeof value === 'string' && !isInArray) return maskText(value);
  if (typeof value !== 'object' || value === null) return '<value>';
  if (Array.isArray(value)) return value.slice(0, 1).map((item) => shapeOf(item, true));
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, shapeOf(member, isInArray)]));
}

/** Members that count lag, or quote it. The release includes cancelled messages in them. */
export const lagNames = /behind|(effectiveP|p)ending|processing|unread|(total|offset)Lag|offset_lag/;

const unsorted = new RegExp(`^(${lagNames.source}|text)$`);
const sortKey = (value: unknown): string =>
  JSON.stringify(value, (name, member) => (unsorted.test(name) ? undefined : member));
const byJson = (a: unknown, b: unknown): number => (sortKey(a) < sortKey(b) ? -1 : 1);

function maskValue(value: unknown, ignoresOrder: boolean, name = ''): unknown {
  if (typeof value === 'string') return name === 'logId' ? '<random>' : maskText(value);
  if (typeof value === 'number') return timed.test(name) || hashed.test(name) || value > 1e12 ? '<number>' : value;
  if (typeof value !== 'object' || value === null) return value;
  const ordered = <Item>(items: Item[]): Item[] => (ignoresOrder ? items.sort(byJson) : items);
  if (Array.isArray(value)) return ordered(value.map((item) => maskValue(item, ignoresOrder)));
  return Object.fromEntries(
    ordered(Object.entries(value).map(([key, member]) => [maskText(key), maskValue(member, ignoresOrder, key)])),
  );
}

function maskBody(target: string, { headers, text }: Response, ignoresOrder: boolean): unknown {
  if (text !== '' && headers['content-type']?.includes('json')) {
    return measurements.test(target) ? shapeOf(JSON.parse(text)) : maskValue(JSON.parse(text), ignoresOrder);
  }
  if (!target.startsWith('/metrics')) return maskText(text);
  return Object.fromEntries([...text.matchAll(/^# TYPE (\S+) (\S+)/gm)].map(([, name, type]) => [name, type]));
}

/** The kernel chooses the thread that accepts a connection. */
const variableHeaders = /^(date|content-length|lanemq-thread)$/;

export function mask(target: string, response: Response, ignoresOrder: boolean): object {
  const headers = Object.entries(response.headers)
    .map(([name, value]) => [name, variableHeaders.test(name) ? '<present>' : maskText(`${value}`)])
    .sort();
  const body = maskBody(target, response, ignoresOrder);
  return { status: response.status, headers: Object.fromEntries(headers), body };
}
