import { isRefused } from '../../routing/called.ts';
import type { EphemeralHost } from '../../routing/ephemeral-member.ts';
import type { Services } from '../services.ts';
import { callThread } from './thread-calls.ts';

/** Gives ephemeral placement access to the shards of this broker. */
export function ephemeralHostOf(services: Services): EphemeralHost {
  return {
    local: async (shard, name, input) =>
      (await callThread(services.router.transports[shard], 'ephemeral', { name, input })) as never,
    definition: async ({ shard, tenant, queue }) => {
      const found = await services.router.call(shard, 'ephemeralDefinition', { tenant, queue, mayCreate: shard > 0 });
      return isRefused(found) ? null : found;
    },
    shards: () => services.options.cluster?.further?.replicas.served,
    isHealthy: () => services.health().report.state === 'healthy',
    log: (level, text) => services.options.log({ level, text }),
    warnSeldom: (topic, text) => services.tellSeldom(topic, text),
  };
}
