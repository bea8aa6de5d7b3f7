/** Sends a batch of transactions whole to the other broker that leads its tenant's shard. */

import type { ForwardedResponse, HttpTransport } from '../../cluster/transport/forwarded.ts';
import { defaultTenantName, type Refusal } from '../../core/mod.ts';
import { ownerMoved } from '../../routing/shard-owner.ts';
import type { Cancel, Sink } from '../../routing/transport.ts';
import { tenantWanted } from '../access/tenancy.ts';
import type { Call } from '../call.ts';
import { coordinator, Forward, type ForwardedRoute } from './forward.ts';

const batchRoute: ForwardedRoute = { method: 'POST', path: '/api/v1/transaction/batch', access: 'read-write' };

class BatchForward extends Forward {
  override attempt(transport: HttpTransport, sink: Sink<ForwardedResponse>): Cancel | Refusal {
    return transport.kind === 'peer' ? super.attempt(transport, sink) : ownerMoved;
  }
}

/** Null = the transactions must be routed one by one. The same holds after the refusal `owner_moved`. */
export function batchForward(call: Call, body: Uint8Array): Forward | null {
  const { cluster, placement, router } = call.services;
  if (cluster === null || call.request.forwardedFor !== null) return null;
  const name = tenantWanted(call) ?? defaultTenantName;
  if (typeof name !== 'string') return null;
  const to = placement === null ? coordinator : placement.homeOf(call, name);
  if (to === null || router.isOwner(to.shard) || !cluster.allHave('forwarded-batches')) return null;
  return new BatchForward(call, batchRoute, to, { body });
}
