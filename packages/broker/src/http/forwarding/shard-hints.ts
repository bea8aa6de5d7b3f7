/** Response headers from which a client learns where to send its next push, pop or ack. See `shardHints` in the protocol. */

import { shardHints } from '@lanemq/protocol';
import { changing, type SpreadTenant } from '../../routing/shard-map.ts';
import type { Call } from '../call.ts';
import type { ClientRequest } from '../exchange/client-request.ts';
import type { ClientResponse } from '../exchange/client-response.ts';
import type { Services } from '../services.ts';

/** Names the shards that this broker leads, and the thread that holds the client's connection. */
export function describeBroker({ options, router }: Services, request: ClientRequest, response: ClientResponse): void {
  if (request.clientConnection === null || request.forwardedFor !== null || router.transports.length === 0) return;
  const { ownShard, shardsByThread, sharesPort } = options;
  if (sharesPort) response.setHeader(shardHints.thread, String(shardsByThread?.[ownShard] ?? ownShard));
  const led = [...router.transports.keys()].filter((shard) => router.isOwner(shard));
  response.setHeader(shardHints.leads, led.join() || 'none');
}

export function describeHome({ request, response }: Call, home: number): void {
  if (request.forwardedFor === null) response.setHeader(shardHints.shards, String(home));
}

export function describeQueue(call: Call, { queues, firstShard, separators, home }: SpreadTenant, queue: string): void {
  const { identity, request, response, routed } = call;
  if (request.forwardedFor !== null || routed?.isDescribed !== false || identity.grants?.knows(queue) === false) return;
  routed.isDescribed = true;
  const width = queues.get(queue) ?? changing;
  const separator = separators.has(queue) ? `; separator=${separators.get(queue)}` : '';
  response.setHeader(
    shardHints.shards,
    width === changing ? String(home) : `${firstShard}-${firstShard + width - 1}${separator}`,
  );
}
