/** The grants that requests need for the names in their bodies. routes.ts assigns these rules to routes. */
import type { GrantAction } from '@lanemq/protocol';
import type { ScannedKv, SentTimerOperation } from '../codec/mod.ts';
import {
  type Grants,
  type KvOperation,
  lockKeysOf,
  lockNamespace,
  type PartitionScope,
  type PushNames,
  pushSlice,
  streamNamespace,
} from '../core/mod.ts';
import type { ConfigureRequest, SentTransaction } from '../engine/mod.ts';
import { isPattern } from '../features/feed/selection.ts';
import type { FeedRequest } from '../features/feed/views.ts';
import { parameterOf } from '../http/access/route-grants.ts';
import type { GrantCheck, GrantRule, Visit } from '../http/call.ts';
import { listedQueues } from '../http/messages/pop-any.ts';

type BodyRule = Omit<GrantRule, 'url'> & Partial<GrantRule>;
type Missing = string | null;

interface Place {
  readonly queue: string;
  readonly partition?: string | null | undefined;
}

function first<Item>(items: readonly Item[], check: (item: Item) => Missing): Missing {
  for (const item of items) {
    const missing = check(item);
    if (missing !== null) return missing;
  }
  return null;
}

function any(action: GrantAction): GrantCheck<Visit> {
  return (_, grants) => grants.missingAny(action);
}

function isSameText(bytes: Uint8Array, slices: Int32Array, field: number, earlier: number): boolean {
  const start = slices[field];
  const other = slices[earlier];
  const length = slices[field + 1] - start;
  if (slices[earlier + 1] - other !== length) return false;
  for (let i = 0; start !== other && i < length; i++) if (bytes[start + i] !== bytes[other + i]) return false;
  return true;
}

/** Decodes a queue's name only where it changes, and a partition's only for a token that is limited to some. */
function pushedItems(items: PushNames | null, grants: Grants): Missing {
  if (items === null) return null;
  const { bytes, slices, count } = items;
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const textAt = (field: number): string => buffer.toString('utf8', slices[field], slices[field + 1]);
  const { stride, queueStart, partitionStart } = pushSlice;
  const isByPartition = grants.plain.partition !== null;
  for (let row = 0; row < count * stride; row += stride) {
    if (row > 0 && !isByPartition && isSameText(bytes, slices, row + queueStart, row - stride + queueStart)) continue;
    const partition = isByPartition ? textAt(row + partitionStart) : undefined;
    const missing = grants.missing('push', textAt(row + queueStart), partition);
    if (missing !== null) return missing;
  }
  return null;
}

/** Never for some partitions only: the key of a timer is unique in its queue, so it could replace that of another partition. */
function timer({ op, queue }: Pick<SentTimerOperation, 'op' | 'queue'>, grants: Grants): Missing {
  return op === 'cancel' && grants.allows('manage', queue) ? null : grants.missing('push', queue);
}

interface Keys {
  readonly namespace: string;
  readonly scope?: PartitionScope | undefined;
}

/** @param keys a prefix ends in `*` */
function keysOf({ namespace, scope }: Keys, keys: readonly string[], isWrite: boolean, grants: Grants): Missing {
  if (scope !== undefined) return grants.missing(isWrite ? 'consume' : 'read', scope.queue, scope.partition);
  // Streams and locks are stored as keys. A transaction that is guarded by a lock checks its key.
  if (namespace.startsWith(streamNamespace)) return grants.missing('consume', '*');
  if (namespace !== lockNamespace) return grants.missing('keys', namespace);
  return first(keys, (key) => grants.missing('keys', key.split('#', 1)[0]));
}

function keyOperation(operation: KvOperation, grants: Grants): Missing {
  if (operation.op === 'getMany') return keysOf(operation, operation.keys, false, grants);
  if (operation.op === 'getPrefix') return keysOf(operation, [`${operation.prefix}*`], false, grants);
  return keysOf(operation, [operation.key], operation.op !== 'get' && operation.op !== 'check', grants);
}

/** The handler rejects a body that its scanner could not read. */
type Scanned<Parsed> = { readonly ok: false } | ({ readonly ok: true } & Parsed);

const keysText = '`keys`; for keys of a partition `read`, or `consume` to write';

export const keyOperations: BodyRule = {
  action: 'keys',
  text: keysText,
  body: (body: ScannedKv, grants) => (body.ok ? first(body.operations, (each) => keyOperation(each, grants)) : null),
};

export const keyList: BodyRule = {
  action: 'keys',
  text: '`keys`; for keys of a partition `read`',
  body: (body: Scanned<{ request: KvOperation }>, grants) => (body.ok ? keyOperation(body.request, grants) : null),
};

export const keyWatch: BodyRule = {
  ...keyList,
  body: (body: Scanned<{ command: Keys & { name: string; isPrefix: boolean } }>, grants) =>
    body.ok ? keysOf(body.command, [body.command.name + (body.command.isPrefix ? '*' : '')], false, grants) : null,
};

export const keyInPath: GrantRule = {
  action: 'keys',
  text: '`keys`',
  url: ({ names: [namespace, key] }, grants) => keysOf({ namespace }, [key], true, grants),
};

export const lockOperations: BodyRule = {
  action: 'keys',
  text: '`keys`; with a namespace, on `queen-locks.NAMESPACE`',
  body: (body: Scanned<{ operations: readonly { name: string }[]; namespace: string }>, grants) => {
    if (!body.ok) return null;
    // A grant on a name must not open that lock in every namespace.
    if (body.namespace) return grants.missing('keys', lockKeysOf(body.namespace));
    return first(body.operations, ({ name }) => grants.missing('keys', name));
  },
};

export const pushed: BodyRule = { action: 'push', text: '`push`', body: pushedItems };

/** Such a pop always rejects `where`. The SDK relies on that to detect filters, also before it configures one. */
export const namespacePop: GrantRule = {
  action: 'consume',
  text: '`consume`, filtered',
  url: (visit, grants) => (parameterOf(visit, 'where') === undefined ? grants.missingAny('consume') : null),
};

export const queuesPop: GrantRule = {
  action: 'consume',
  text: '`consume`',
  url: (visit, grants) =>
    first(listedQueues(visit), (queue) => grants.missing('consume', queue)) ?? grants.missingAny('consume'),
};

export const timerOperations: BodyRule = {
  action: 'push',
  text: '`push`',
  body: (operations: readonly SentTimerOperation[], grants) => first(operations, (each) => timer(each, grants)),
};

export const cancelledTimer: GrantRule = {
  action: 'push',
  text: '`push` or `manage`',
  url: ({ names: [queue] }, grants) => timer({ op: 'cancel', queue }, grants),
};

export const transaction: BodyRule = {
  action: 'consume',
  text: 'That of each operation: `consume` for acks and positions, `read` on the source of a link',
  body: ({ acks, requiredLeases, push, links = [], positions, timers, kv }: SentTransaction, grants) =>
    (acks.length + requiredLeases.length > 0 ? grants.missingAny('consume') : null) ??
    pushedItems(push, grants) ??
    first(links, ({ source }) =>
      typeof source === 'number' ? grants.missingAny('read') : grants.missing('read', source.queue, source.partition),
    ) ??
    first(positions, ({ queue }) => grants.missing('consume', queue)) ??
    first(timers, (each) => timer(each, grants)) ??
    first(kv, (each) => keyOperation(each, grants)),
};

/** Each transaction runs as a request of its own. */
export const transactionBatch: GrantRule = { action: 'consume', text: 'That of each transaction', url: () => null };

/** For a body with `queue`, and perhaps `partition`. */
export function queueField(action: GrantAction): BodyRule {
  return {
    action,
    text: `\`${action}\``,
    body: ({ queue, partition }: Place, grants) => grants.missing(action, queue, partition ?? undefined),
  };
}

export const entries: BodyRule = {
  action: 'read',
  text: '`read`',
  body: (body: { entries: readonly Place[] | null }, grants) =>
    body.entries === null
      ? grants.missingAny('read')
      : first(body.entries, ({ queue, partition }) => grants.missing('read', queue, partition ?? undefined)),
};

export const heartbeat: BodyRule = {
  action: 'consume',
  text: '`consume`',
  body: (body: { queues: readonly { queue: string }[] }, grants) =>
    first(body.queues, ({ queue }) => grants.missing('consume', queue)) ?? grants.missingAny('consume'),
};

/** A browser that follows a job's output must not see its checkpoints. */
export const readLog: GrantRule = {
  action: 'read',
  text: '`read` with `kind=output`; otherwise `consume` or `manage`',
  url(visit, grants) {
    const [queue, partition] = visit.names;
    if (parameterOf(visit, 'kind') === 'output') return grants.missing('read', queue, partition);
    return grants.allows('manage', queue, partition) ? null : grants.missing('consume', queue, partition);
  },
};

export const appendedEvents: GrantRule = {
  action: 'push',
  text: '`push` or `consume`',
  url: ({ names: [queue, partition] }, grants) =>
    grants.allows('consume', queue, partition) ? null : grants.missing('push', queue, partition),
};

export const changedQueues: BodyRule = {
  ...entries,
  body: (queues: readonly Place[], grants) => first(queues, ({ queue }) => grants.missing('read', queue)),
};

/** The shard leaves out the queues that a pattern finds without a grant, and the partitions that a token is not for. */
export const feed: BodyRule = {
  action: 'read',
  text: '`read`, filtered',
  body: ({ queues, partitions }: Pick<FeedRequest, 'queues' | 'partitions'>, grants) => {
    const { names, prefixes } = grants.patternsOf('read');
    if (names.size + prefixes.length === 0) return grants.missingAny('read');
    const { partition } = grants.plain;
    const asked = partition !== null && partitions.length > 0 ? partitions : [partition ?? undefined];
    return first(queues, (queue) =>
      isPattern(queue) ? null : first(asked, (name) => grants.missing('read', queue, name)),
    );
  },
};

export const followedEphemeral: GrantRule = {
  action: 'read',
  text: '`read`',
  url: (visit, grants) => grants.missing('read', visit.names[0], parameterOf(visit, 'partition')),
};

interface Configuration {
  readonly request: ConfigureRequest;
  readonly reading: { readonly from: unknown };
}

/** `from` has not been validated yet. The handler rejects a source without a name. */
function sourcesOf(from: unknown): string[] {
  const names = [from].flat().map((source) => (source as Partial<Place> | null)?.queue ?? source);
  return names.filter((name) => typeof name === 'string');
}

export const configuration: BodyRule = {
  action: 'manage',
  text: '`manage`, and `read` on the queues in `from`. `consume` is enough if the body has only `queue`',
  body: ({ request: { queue, namespace, task, mode, options }, reading }: Configuration, grants) => {
    // A filtered consumer creates its queue so, where other consumers do it by popping.
    const values = [...Object.values(options), ...Object.values(reading)];
    const onlyCreates = mode === 'merge' && !namespace && !task && values.every((value) => value === undefined);
    if (onlyCreates && grants.allows('consume', queue)) return null;
    return grants.missing('manage', queue) ?? first(sourcesOf(reading.from), (name) => grants.missing('read', name));
  },
};

export const subscription: BodyRule = {
  action: 'manage',
  text: '`manage`, filtered',
  url: any('manage'),
  body: ({ queue }: Partial<Place>, grants) => (queue === undefined ? null : grants.missing('manage', queue)),
};

export const replayed: BodyRule = {
  action: 'manage',
  text: '`manage`, by ID, and `push` on a destination',
  url: any('manage'),
  body: ({ queue }: { queue: string | null }, grants) => (queue === null ? null : grants.missing('push', queue)),
};

export const redriven: BodyRule = {
  action: 'manage',
  text: '`manage`, and `push` on another destination',
  body: ({ queue, destination }: Place & { destination: { queue: string | null } }, grants) => {
    const target = destination.queue ?? queue;
    return grants.missing('manage', queue) ?? (target === queue ? null : grants.missing('push', target));
  },
};

export const traced: BodyRule = {
  action: 'consume',
  text: '`consume`, by ID',
  url: any('consume'),
  // A trace without a partition belongs to the whole tenant.
  body: ({ partitionId }: { partitionId: string | null }, grants) =>
    partitionId === null ? grants.missing('consume', '*') : null,
};

export const streamQuery: BodyRule = {
  action: 'consume',
  text: '`consume` on the source and a joined queue, `push` on the sink',
  body: (query: { source_queue: string; joined_queue: string | null; sink_queue: string | null }, grants) =>
    grants.missing('consume', query.source_queue) ??
    (query.joined_queue === null ? null : grants.missing('consume', query.joined_queue)) ??
    (query.sink_queue === null ? null : grants.missing('push', query.sink_queue)),
};

export const streamCycle: BodyRule = {
  action: 'consume',
  text: '`consume`, by ID, and `push` for its items',
  url: any('consume'),
  body: pushedItems,
};

/** Only the shard knows the queue's separator, so it checks a token's partitions against the account. */
export const readJobs: GrantRule = {
  action: 'read',
  text: "`read`, on the queue or on one account's partitions",
  url: ({ names: [queue] }, grants) => grants.missing('read', queue, grants.plain.partition ?? undefined),
};
