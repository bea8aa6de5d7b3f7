/** Idempotency keys with their responses. No deletion removes them, because a late copy of its request would then run. */
import { dueExpiry } from '../decisions/requests.ts';
import { requestEntryBytes } from '../state/request-table.ts';
import { jsonSection } from '../state/snapshot-section.ts';
import type { StateKind } from './state-kind.ts';

export const idempotencyKeys: StateKind<'request' | 'requestsExpired'> = {
  records: {
    request(state, record) {
      state.requests.add(record);
      state.seen(record.stampUs);
      state.mix(state.requests.evictableBytes);
    },
    requestsExpired(state, record) {
      state.requests.expire(record);
      state.mix(state.requests.count);
    },
  },
  snapshot: jsonSection(
    { position: 24, name: 'requests', formats: { 11: (state) => state.requests.horizon !== null } },
    (state) => state.requests.all(),
    (state, row) => state.requests.restore(row),
  ),
  memory: ({ requests }) => ({
    name: 'idempotency keys',
    cure: 'send fewer of them',
    bytes: requests.count * requestEntryBytes + requests.pinnedResponseBytes,
    tableBytes: 0,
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
  tenantDeletion: null,
};
