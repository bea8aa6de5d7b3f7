/** Declarations of ephemeral queues. Their messages are not stored, and runtime/ephemeral enforces their quotas. */
import { assert } from '../assert.ts';
import { jsonSection } from '../state/snapshot-section.ts';
import type { StateKind } from './state-kind.ts';

export const ephemeralDeclarations: StateKind<'ephemeralDeclared' | 'ephemeralRemoved'> = {
  records: {
    ephemeralDeclared(state, record) {
      state.ephemeralQueues.set(record.tenant, record.name, record);
      state.mix(state.ephemeralQueues.size);
    },
    ephemeralRemoved(state, { tenant, name }) {
      assert(state.ephemeralQueues.get(tenant, name) !== undefined, 'only a declared ephemeral queue is removed');
      state.ephemeralQueues.delete(tenant, name);
      state.mix(state.ephemeralQueues.size);
    },
  },
  snapshot: jsonSection(
    { position: 17, name: 'ephemeral' },
    (state) => [...state.ephemeralQueues.values()].sort((a, b) => a.tenant - b.tenant || (a.name < b.name ? -1 : 1)),
    (state, row) => state.ephemeralQueues.set(row.tenant, row.name, row),
  ),
  memory: null,
  quota: null,
  values: null,
  expiry: null,
  erasure: null,
  describeLoss: null,
  partitionDeletion: null,
  queueDeletion: null,
  tenantDeletion: {
    deleteRows({ state, journal }, tenant, max) {
      const names = [...state.ephemeralQueues.of(tenant).keys()].slice(0, max);
      for (const name of names) journal.ephemeralRemoved({ tenant, name });
      return names.length;
    },
  },
};
