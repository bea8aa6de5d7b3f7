/** The key-value store. Locks, results and progress are keys too. */
import { assert } from '../assert.ts';
import { type DecisionContext, findQueue } from '../decisions/decision.ts';
import { eraseKeys, eraseLinkResults, referencedKeys } from '../decisions/results.ts';
import type { KvWrittenRecord } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { kvPlace, namesOfPlace } from '../state/kv-table.ts';
import { forEachKeyIn, type KeyPrefix, scopedKeys } from '../state/partition-keys.ts';
import { jsonSection } from '../state/snapshot-section.ts';
import { isStreamState } from '../state/stream-keys.ts';
import type { PartitionRows, PartitionSelection, Quota, StateKind } from './state-kind.ts';

const resultsPerSlice = 250;
/** Keys that a sweep looks at for each row of its budget. */
const sweptPerRow = 4;

export const keyQuota: Quota = {
  name: 'maxKeyBytes',
  use: 'keyBytes',
  usedBy: (state, tenant) => state.kv.bytesOf(tenant),
  refusal: ({ used, added, max }) => ({
    ok: false,
    code: 'kv_quota_exceeded',
    message:
      `keys and values of the tenant take ${used} bytes of memory, its quota is ${max}: ${added} more would ` +
      'not fit, nothing was stored; delete keys or wait for them to expire',
  }),
};

export const keys: StateKind<'kvWritten' | 'kvExtended' | 'kvExpired'> = {
  records: {
    kvWritten(state, { tenant, namespace, key, version, stampUs, value, expiresUs }) {
      const { kv } = state;
      const place = kvPlace(tenant, namespace, key);
      const before = kv.find(place, stampUs);
      assert(version === kv.nextVersion, 'versions are consecutive');
      assert(value !== null || before !== null, 'only a key that exists is deleted');
      if (isStreamState(namespace)) kv.history.pass();
      else kv.history.add(place);
      if (value === null) kv.delete(place);
      else kv.put(place, { value, version, updatedUs: stampUs, expiresUs });
      state.seen(stampUs);
      state.mix(version);
      state.mix(before?.version ?? 0);
    },
    kvExtended(state, { tenant, namespace, key, stampUs, expiresUs }) {
      const place = kvPlace(tenant, namespace, key);
      const before = state.kv.find(place, stampUs);
      assert(before !== null, 'only a key that exists is extended');
      state.kv.put(place, { ...before, updatedUs: stampUs, expiresUs });
      state.seen(stampUs);
      state.mix(before.version);
    },
    kvExpired(state, { stampUs }) {
      state.seen(stampUs);
      state.mix(stampUs);
    },
  },
  snapshot: jsonSection({ position: 13, name: 'kv' }, unexpiredKeys, ({ kv }, row) => {
    const { tenant, namespace, key, version, stampUs, value, expiresUs } = row;
    assert(value !== null, 'a key has a value');
    kv.put(kvPlace(tenant, namespace, key), { value, version, updatedUs: stampUs, expiresUs });
  }),
  memory: ({ kv }) => ({
    name: 'keys and results',
    cure: 'delete them, or shorten their TTL',
    bytes: kv.bytes,
    tableBytes: 0,
    heapItems: kv.count,
  }),
  quota: keyQuota,
  values: null,
  expiry: {
    // A sweep goes by the last stamp in the log, so an idle broker needs a record that advances it.
    expire({ state: { kv, lastStampUs }, journal, nowUs }) {
      if (kv.hasGarbage(nowUs) && !kv.hasGarbage(lastStampUs)) journal.kvExpired({ stampUs: nowUs });
    },
    garbage: {
      exists: (state) => state.kv.hasGarbage(state.lastStampUs),
      collect: (state, max) => state.kv.collectGarbage(state.lastStampUs, max * sweptPerRow),
    },
  },
  erasure: null,
  describeLoss: {
    kvWritten: ({ tenant, namespace, key }) => ({
      tenant,
      text: `writes to key ${JSON.stringify(key)} in ${JSON.stringify(namespace)}`,
    }),
  },
  partitionDeletion: { rows: keyRows(scopedPrefixes) },
  queueDeletion: {
    // The results of links to the queue's messages are keys of other queues.
    rows: {
      needsSlices: (context, name) => (findQueue(context, name)?.linkHolds.length ?? 0) > 0,
      deleteSlice(context, name) {
        const queue = findQueue(context, name);
        return queue === undefined || eraseLinkResults(context, queue, resultsPerSlice);
      },
    },
    deleted: (state, { tenant, number }) => state.kv.dropScoped(tenant, number),
  },
  tenantDeletion: {
    deleteRows({ state: { kv }, journal, nowUs }, tenant, max) {
      const some = kv.someOf(tenant, nowUs, max);
      for (const key of some) {
        journal.kvWritten({ ...key, version: kv.nextVersion, stampUs: nowUs, value: null, expiresUs: 0 });
      }
      return some.length;
    },
  },
};

function* unexpiredKeys({ kv, lastStampUs }: BrokerState): Generator<KvWrittenRecord> {
  for (const [place, { version, updatedUs, value, expiresUs }] of kv.all(lastStampUs)) {
    const { tenant, namespace, key } = namesOfPlace(place);
    yield { tenant, namespace, key, version, stampUs: updatedUs, value, expiresUs };
  }
}

function scopedPrefixes(_: DecisionContext, { queue, name, prefix }: PartitionSelection): KeyPrefix[] {
  if (queue === undefined || name === null) return [];
  if (prefix === null) return [scopedKeys(queue, name)];
  // A scoped key begins with the quoted name of its partition. Without the closing quote, it matches longer names.
  const quoted = scopedKeys(queue, prefix);
  return [scopedKeys(queue, name), { ...quoted, key: quoted.key.slice(0, -1) }];
}

/** The rows of a kind that stores them as keys. */
export function keyRows(
  prefixesOf: (context: DecisionContext, selection: PartitionSelection) => readonly KeyPrefix[],
): NonNullable<PartitionRows['rows']> {
  const find = (context: DecisionContext, selection: PartitionSelection, max: number): string[] => {
    const places: string[] = [];
    for (const prefix of prefixesOf(context, selection)) {
      if (!forEachKeyIn(context.state, prefix, context.nowUs, (place) => places.push(place) < max)) break;
    }
    return places;
  };
  return {
    reportedAs: 'keys',
    count(context, selection) {
      const places = find(context, selection, Number.POSITIVE_INFINITY);
      return new Set(places.flatMap((place) => referencedKeys(context, place) ?? place)).size;
    },
    delete(context, selection, max) {
      const places = find(context, selection, max);
      return { count: eraseKeys(context, places), isDone: places.length < max };
    },
  };
}
