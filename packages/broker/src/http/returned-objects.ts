/**
 * Recognises a body that was made from an object which the broker returned. Such an object has fields like `id` and
 * `partitions` to describe the request's target, whereas in any other body they would select a part of it.
 */
import type { Route } from './call.ts';
import { responseOnlyNames } from './declared-parameters.ts';
import { isObject } from './exchange/small-body.ts';
import { isDryRun, isNarrowing, repeatsUrl, stemOf } from './parameter-names.ts';

export type Field = readonly [name: string, value: unknown];

/** Returned objects count or list their parts in these. A list of `messages` is always a selection. */
const parts = /^(partitions|lanes|groups|queues|keys)$/;

/** A deletion that ignored one of these would reach other groups, or a timer of the same key in another partition. */
const places = /^(queue|account|partition|lane|(consumer_?)?group)(_?name)?s?$/i;

function hasResponseFields(fields: readonly Field[]): boolean {
  const names = fields.map(([name]) => name).filter((name) => responseOnlyNames.includes(name));
  // A caller may write one or two names such as `queueName` by hand. A push's result has three, and no others.
  return names.length > 2 || names.some((name) => !isNarrowing(name));
}

/** For a route that acts on a whole queue, partition, account, group or table. */
function describesWhole([name, value]: Field, fields: readonly Field[], path: string): boolean {
  // A message has an `id` too, but neither a name nor a backlog.
  if (name === 'id') return fields.some(([other]) => other === 'name' || other === 'pending');
  if (/^(queue|partition)_?id$/i.test(name)) return path.includes(`/${stemOf(name)}s/`);
  if (/^(namespace|task|tenant|until)$/.test(name)) return true;
  if (!Array.isArray(value)) return (parts.test(name) || name === 'messages') && typeof value !== 'string';
  return parts.test(name) && value.every((item) => typeof item === 'object' || repeatsUrl(name, item, path));
}

/** True for a queue's details (only they have `totals`) whose list was complete, and has since lost partitions. */
function isTrimmed(partitions: readonly unknown[], fields: readonly Field[]): boolean {
  const { partitionsTruncated, partitionsTotal, totals } = Object.fromEntries(fields);
  return partitionsTruncated === false && isObject(totals) && partitions.length < Number(partitionsTotal);
}

/**
 * Returns the test for fields that only describe the target of the request.
 *
 * @param fields those that the route ignores
 * @param route missing for `configure`, whose queue is given as `url`
 */
export function descriptionsIn(fields: readonly Field[], url: string, route?: Route): (field: Field) => boolean {
  const [path] = url.split('?');
  // The body of a PUT is commonly the response to a GET.
  if (!hasResponseFields(fields) && route?.method !== 'PUT') return () => false;
  if (route?.isSingle) {
    return ([name]) => !isDryRun(name) && !(route.method === 'DELETE' && places.test(name));
  }
  const isNamedInBody = route === undefined || route.ephemeral === 'configure' || route.ephemeral === 'reset';
  const namesTarget = isNamedInBody || fields.some(([name, value]) => repeatsUrl(name, value, path));
  // The caller may have cut a list down to the partitions that it means.
  const isSelection = ([name, value]: Field): boolean =>
    name === 'partitions' &&
    Array.isArray(value) &&
    ((route?.method === 'DELETE' && value.some(isObject)) || isTrimmed(value, fields));
  return (field) => namesTarget && !isSelection(field) && describesWhole(field, fields, path);
}
