/** Finds the keys that belong to one partition: those scoped to its name, and its stream state. */
import type { BrokerState } from './broker-state.ts';
import { type KvNames, kvPlace, namesOfPlace } from './kv-table.ts';
import type { Queue } from './queue.ts';
import { scopedNamespace } from './scoped-names.ts';
import { stateScope, stateStart } from './stream-keys.ts';

/** Keys that begin with `key`, in all namespaces that begin with `namespace`. */
export type KeyPrefix = KvNames;

export function scopedKeys({ tenant, number }: Queue, partition: string): KeyPrefix {
  return { tenant, namespace: scopedNamespace(number, ''), key: JSON.stringify(partition) };
}

export function streamState({ tenant }: Queue, pid: number): KeyPrefix {
  return { tenant, namespace: stateStart, key: stateScope(pid) };
}

/** Visits the places of unexpired keys. False if `visit` stopped the walk by returning false. */
export function forEachKeyIn(
  { kv }: BrokerState,
  { tenant, namespace: namespaceStart, key }: KeyPrefix,
  nowUs: number,
  visit: (place: string) => boolean,
): boolean {
  const start = `${tenant}\0${namespaceStart}`;
  let goesOn = true;
  for (let from = start; goesOn; ) {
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
