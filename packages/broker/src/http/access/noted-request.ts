/**
 * What the audit log keeps of a request: its path, and the beginning of its query and its body. What a long one is about comes
 * first, so that nobody can hide it behind filling.
 */
import { limits } from '@lanemq/protocol';
import { checkJson } from '../../codec/mod.ts';
import { auditText } from '../../engine/mod.ts';
import { originForm } from '../exchange/request-target.ts';

/** Parameters and fields that name what a request is about. */
const telling: ReadonlySet<string> = new Set([
  'queue',
  'partition',
  'consumerGroup',
  'group',
  'tenant',
  'tenantId',
  'database',
  'table',
  'name',
]);

function tellingFirst<Part>(parts: readonly Part[], nameOf: (part: Part) => string): Part[] {
  const isTelling = (part: Part): boolean => telling.has(nameOf(part));
  return [...parts.filter(isTelling), ...parts.filter((part) => !isTelling(part))];
}

/** Longest name of a telling parameter, with each character encoded. */
const nameLengthMax = 60;

function parameterName(part: string): string {
  const equals = part.indexOf('=');
  if (equals < 0 || equals > nameLengthMax) return '';
  const name = part.slice(0, equals);
  return name.includes('%') ? ([...new URLSearchParams(name).keys()][0] ?? '') : name;
}

/** Path and query of a request target. */
export function notedPath(target: string): string {
  const sent = originForm(target).replace(/([?&]access_token=)[^&]*/g, '$1…');
  const question = sent.indexOf('?');
  if (question < 0) return auditText(sent, limits.auditPathMax);
  const query = sent.slice(question + 1);
  const parts = query.length > limits.auditTextMax ? tellingFirst(query.split('&'), parameterName) : [query];
  return `${auditText(sent.slice(0, question), limits.auditPathMax)}?${auditText(parts.join('&'))}`;
}

/** The beginning of a body of JSON. */
export function notedBody(body: Uint8Array): string {
  const text = Buffer.from(body.buffer, body.byteOffset, body.length);
  if (body.length <= limits.auditTextMax || checkJson(body, limits.jsonDepthMax) !== undefined) {
    return auditText(text.toString('utf8', 0, limits.auditTextMax));
  }
  const fields = tellingFirst(Object.entries(JSON.parse(text.toString()) ?? {}), ([name]) => name);
  // An object would have names that are numbers first.
  return auditText(`{${fields.map(([name, value]) => `${JSON.stringify(name)}:${JSON.stringify(value)}`).join()}}`);
}
