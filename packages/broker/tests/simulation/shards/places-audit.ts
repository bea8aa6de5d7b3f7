/**
 * Where the states of all shards have things:
 *
 *   - a lane has messages in one shard alone
 *   - what a tenant owns is in one shard, but for the lanes of spread queues; those are where their names belong
 */

import type { BrokerState } from '../../../src/core/mod.ts';
import { defaultTenant, shardOfPartition } from '../../../src/core/mod.ts';
import { ensure, Violation } from '../audits/violation.ts';

const encoder = new TextEncoder();

/** Names of all lanes with their numbers of messages. Throws when something is where it does not belong. */
export function auditPlaces(states: readonly BrokerState[]): Map<string, number> {
  const lanes = new Map<string, number>();
  const homes = new Map<string, number>();
  for (const [shard, { queueByNumber, partitions, tenants }] of states.entries()) {
    for (const { owner, name, spread, firstShard, slots, slotCount } of queueByNumber.values()) {
      const tenant = owner.number === defaultTenant ? 'default' : owner.name;
      if (owner.isClosing) continue;
      if (spread === 0) {
        const home = homes.get(tenant) ?? shard;
        if (home !== shard || tenants.isGuest(owner.number))
          throw new Violation(`${tenant} has the queue ${name} in shard ${shard}, and lives in ${home}`);
        homes.set(tenant, shard);
      }
      for (const slot of slots.subarray(0, slotCount)) {
        const partition = partitions.nameText(slot);
        const lane = `${tenant}/${name}/${partition}`;
        const bytes = encoder.encode(partition);
        const place = spread === 0 ? shard : firstShard + shardOfPartition(bytes, 0, bytes.length, spread);
        ensure(place === shard, `${lane} belongs to shard ${place}, and not ${shard}`);
        const messages = partitions.nextOffset[slot] - partitions.logStart[slot];
        if (messages === 0) continue;
        ensure(!lanes.has(lane), `${lane} has messages in one shard alone`);
        lanes.set(lane, messages);
      }
    }
  }
  return lanes;
}
