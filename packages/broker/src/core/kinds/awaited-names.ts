/**
 * A group that only pops partitions by name has no position in one that is missing or empty. Retention waits for it there by the
 * hash of the name, until it has one. Two names with one hash make retention wait in both.
 */
import { assert } from '../assert.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { jsonSection } from '../state/snapshot-section.ts';
import type { StateKind } from './state-kind.ts';

/** Of an entry in a Set. */
export const awaitedNameBytes = 48;
const namesPerRow = 50_000;

interface Row {
  readonly subscription: number;
  readonly nameHashes: readonly number[];
}

export const awaitedNames: StateKind<'awaitedName'> = {
  records: {
    awaitedName(state, { subscription, nameHash, isAwaited }) {
      assert(state.subscriptions.get(subscription)?.registered === false, 'only an unregistered group awaits names');
      if (isAwaited) note(state, { subscription, nameHashes: [nameHash] });
      else state.awaitedNames.get(subscription)?.delete(nameHash);
      if (state.awaitedNames.get(subscription)?.size === 0) state.awaitedNames.delete(subscription);
      state.mix(state.awaitedNames.get(subscription)?.size ?? 0);
    },
  },
  snapshot: jsonSection({ position: 31, name: 'awaited-names' }, rowsOf, note),
  memory(state) {
    const count = state.awaitedNames.values().reduce((sum, { size }) => sum + size, 0);
    return {
      name: 'missing partitions that groups have popped',
      cure: 'delete the groups that are no longer used',
      bytes: count * awaitedNameBytes,
      tableBytes: 0,
      heapItems: count,
    };
  },
  quota: null,
  values: null,
  expiry: null,
  erasure: null,
  describeLoss: null,
  partitionDeletion: null,
  queueDeletion: null,
  tenantDeletion: null,
};

function note({ awaitedNames: all }: BrokerState, { subscription, nameHashes }: Row): void {
  const names = all.get(subscription) ?? new Set();
  for (const nameHash of nameHashes) names.add(nameHash);
  all.set(subscription, names);
}

function* rowsOf(state: BrokerState): Generator<Row> {
  for (const [subscription, names] of [...state.awaitedNames].sort(([a], [b]) => a - b)) {
    const sorted = Float64Array.from(names).sort();
    for (let at = 0; at < sorted.length; at += namesPerRow)
      yield { subscription, nameHashes: [...sorted.subarray(at, at + namesPerRow)] };
  }
}
