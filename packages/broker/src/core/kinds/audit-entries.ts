/** The audit log. Its entries say who deleted a partition or a queue, so they outlive both. */
import { jsonSection } from '../state/snapshot-section.ts';
import type { StateKind } from './state-kind.ts';

export const auditEntries: StateKind<'audit'> = {
  records: {
    audit(state, record) {
      state.auditLog.add(record);
      state.seen(record.stampUs);
      state.mix(state.auditLog.bytes);
    },
  },
  snapshot: jsonSection(
    { position: 11, name: 'audit' },
    (state) => state.auditLog.all(),
    (state, row) => state.auditLog.restore(row),
  ),
  memory: null,
  quota: null,
  values: null,
  expiry: null,
  erasure: null,
  describeLoss: null,
  partitionDeletion: null,
  queueDeletion: null,
  tenantDeletion: { deleted: (state, tenant) => state.auditLog.forget(tenant) },
};
