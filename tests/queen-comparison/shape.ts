/**
 * The part of a response that two brokers must agree on. Counts, flags, the words that programs branch on, and the text
 * that the scenario has sent stay as they are. IDs, times, measurements and sentences are replaced by their type.
 */

/** Members whose value is one of a few words. */
const keywords = /^(status|reason|code|op|type|outcome|state|policy|mode|subscriptionMode|tier|action|kind|result)$/;

/** Members that the broker chooses, although a scenario may have sent the same text. */
const identifiers = /^(id|partitionId|partition_id|leaseId)$/;

/** Numbers that depend on the storage format, or on what other scenarios have done. Only 0 has a meaning. */
const opaque = /version$|token$|^expect$|bytes$/i;

/** Numbers that depend on the clock. */
const timed = /(lag|age|since|inactive|expiresIn)\w*seconds$|timeLag|^ts$|AtMs$/i;

/** Lists whose order is not specified. */
const sets = /^(partitions|queues|groups|consumerGroups|holders)$/;

const byText = (a: unknown, b: unknown): number => JSON.stringify(a).localeCompare(JSON.stringify(b));

function textShape(text: string, name: string, isOwn: (text: string) => boolean): string {
  if (text === '' || text === 'Default' || text === '__QUEUE_MODE__') return text;
  if (/^\d{4}-\d\d-\d\dT/.test(text)) return '<time>';
  const isKept = keywords.test(name) ? /^\w+$/.test(text) : isOwn(text) && !identifiers.test(name);
  return isKept ? text : '<string>';
}

export function shapeOf(value: unknown, isOwn: (text: string) => boolean, name = ''): unknown {
  if (typeof value === 'string') return textShape(value, name, isOwn);
  if (typeof value === 'number') return timed.test(name) || (value !== 0 && opaque.test(name)) ? '<number>' : value;
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) {
    const items = value.map((item) => shapeOf(item, isOwn, name));
    const nameOf = (item: unknown): unknown => Object(item).partition ?? Object(item).name ?? Object(item).queue ?? '';
    // A pop may take its partitions in any order. The sort is stable, so the order within each is compared.
    return sets.test(name) || name === 'messages' ? items.sort((a, b) => byText(nameOf(a), nameOf(b))) : items;
  }
  // The top of a pop's response names whichever partition came first.
  const omitted = Object(value).partitionsClaimed > 1 ? 'partition' : undefined;
  const members = Object.entries(value).filter(([key, member]) => key !== omitted && member !== undefined);
  return Object.fromEntries(members.map(([key, member]) => [key, shapeOf(member, isOwn, key)]));
}

const isObject = (value: unknown): value is Record<string, unknown> => typeof value === 'object' && value !== null;

/** Lists what Queen MQ's shape has and LaneMQ's lacks. LaneMQ may have further members. */
export function* differences(queen: unknown, lane: unknown, path = ''): Generator<string> {
  if (isObject(queen) && isObject(lane) && Array.isArray(queen) === Array.isArray(lane)) {
    if (Array.isArray(queen) && queen.length !== lane['length']) {
      yield `${path}: ${queen.length} items in Queen MQ, ${lane['length']} in LaneMQ`;
      return;
    }
    for (const [key, member] of Object.entries(queen)) yield* differences(member, lane[key], `${path}/${key}`);
  } else if (queen !== lane) {
    const [theirs, ours] = [queen, lane].map((shape) => JSON.stringify(shape)?.slice(0, 200) ?? 'absent');
    yield `${path}: ${theirs} in Queen MQ, ${ours} in LaneMQ`;
  }
}
