/** Idempotency keys with their responses. No deletion removes them, because a late copy of its request would then run. */
import { dueExpiry } from '../decisions/requests.ts';
import { requestSection } from '../state/request-snapshot.ts';
import { requestEntryBytes } from '../state/request-table.ts';
import { withValues } from '../state/request-values.ts';
import type { StateKind } from './state-kind.ts';

export const idempotencyKeys: StateKind<'request' | 'requestsExpired' | 'requestsEvicted'> = {
  records: {
    request(state, record) {
      state.requests.add(withValues(record, state.kv));
      state.seen(record.stampUs);
      state.mix(state.requests.evictableBytes);
    },
    requestsExpired(state, record) {
      state.requests.expire(record);
      state.mix(state.requests.count);
    },
    requestsEvicted(state, record) {
      const { requests, tenants } = state;
      requests.evict(record);
      for (const tenant of requests.tenantHorizons.keys()) {
        const isDeleted = tenant > 0 && tenant < tenants.nextNumber && !tenants.isOpen(tenant);
        if (isDeleted) requests.shareHorizon(tenant);
      }
      state.mix(state.requests.count);
    },
  },
  snapshot: requestSection,
  memory: ({ requests }) => ({
    name: 'idempotency keys',
    cure: 'send fewer of them',
    bytes: requests.count * requestEntryBytes + requests.pinnedResponseBytes + requests.oldKeys.bytes,
    tableBytes: requests.oldKeys.bytes,
    heapItems: requests.count,
  }),
  quota: null,
  values: null,
  expiry: {
    // Responses may repeat data that was deleted since, so a short erasure period shortens their life.
    expire({ state, journal, nowUs }, eraseWithinUs) {
      const expiry = dueExpiry(state.requests, nowUs, eraseWithinUs / 8 || undefined);
      if (expiry !== null) journal.requestsExpired(expiry);
    },
  },
  erasure: { oldestUs: (state) => state.requests.oldestResponseUs },
  describeLoss: null,
  partitionDeletion: null,
  queueDeletion: null,
  tenantDeletion: { deleted: (state, tenant) => state.requests.shareHorizon(tenant) },
};
