/** Finds the keys that belong to one partition: those scoped to its name, and its stream state. */
import type { BrokerState } from './broker-state.ts';
import { type KvNames, kvPlace, namesOfPlace } from './kv-table.ts';
import type { Queue } from './queue.ts';
import { scopedNamespace } from './scoped-names.ts';
import { stateNamespace, stateScope, stateStart } from './stream-keys.ts';

/** Keys that begin with `key`, in all namespaces that begin with `namespace`. */
export interface KeyPrefix extends KvNames {
  /** True: only `key` itself, in `namespace` itself. */
  readonly isExact?: boolean;
}

export function scopedKeys({ tenant, number }: Queue, partition: string): KeyPrefix {
  return { tenant, namespace: scopedNamespace(number, ''), key: JSON.stringify(partition) };
}

export function streamState({ tenant }: Queue, pid: number): KeyPrefix {
  return { tenant, namespace: stateStart, key: stateScope(pid) };
}

/**
 * The SDK keeps its state in the scope of the whole query, under `k` and the key. Its shape lists the steps in words, and
 * unless one is `keyBy` or a join, the key is the partition's name.
 */
export function sdkStreamState(
  { tenant, name }: Queue,
  partition: string,
  queries: readonly { readonly number: number; readonly source: string; readonly shape: string }[],
): KeyPrefix[] {
  const start = `from ${name} | `;
  const isPerPartition = (shape: string): boolean =>
    shape.startsWith(start) && !/ \| (keyBy \| |\(from )/.test(shape.slice(start.length - 3));
  return queries
    .filter(({ source, shape }) => source === name && isPerPartition(shape))
    .map(({ number }) => ({
      tenant,
      namespace: stateNamespace(number),
      key: `${stateScope(null)}k${partition}`,
      isExact: true,
    }));
}

/** Visits the places of unexpired keys. False if `visit` stopped the walk by returning false. */
export function forEachKeyIn(
  { kv }: BrokerState,
  { tenant, namespace: namespaceStart, key, isExact }: KeyPrefix,
  nowUs: number,
  visit: (place: string) => boolean,
): boolean {
  if (isExact) {
    const place = kvPlace(tenant, namespaceStart, key);
    return !kv.find(place, nowUs) || visit(place);
  }
  const start = `${tenant}\0${namespaceStart}`;
  let goesOn = true;
  for (let from = start; goesOn;) {
    let first = '';
    kv.forEachFrom(from, nowUs, (place) => {
      first = place;
      return false;
    });
    if (!first.startsWith(start)) break;
    const { namespace } = namesOfPlace(first);
    const prefix = kvPlace(tenant, namespace, key);
    kv.forEachFrom(prefix, nowUs, (place, entry) => {
      if (!place.startsWith(prefix)) return false;
      goesOn = entry === null || visit(place);
      return goesOn;
    });
    // Sorts after every key of this namespace.
    from = `${tenant}\0${namespace}\x01`;
  }
  return goesOn;
}
