import type { BrokerConfig } from '../../platform/config/mod.ts';
import type { SharedLog } from '../../platform/ports/mod.ts';
import { nodeName } from './cluster-side.ts';
import { natsSettings } from './nats-settings.ts';
import { OnDemandLog } from './on-demand-log.ts';

/** Connects with the log that the brokers of a cluster share for one shard. */
export type OpenSharedLog = (
  config: BrokerConfig,
  shard: number,
  log: (level: 'info' | 'warn', text: string) => void,
) => Promise<SharedLog>;

export const openJetStream: OpenSharedLog = async (config, shard, log) => {
  // Only brokers of a cluster load the client of NATS.
  const { JetStreamLog, streamName } = await import('../../cluster/nats/mod.ts');
  const options = { ...natsSettings(config, nodeName(config), log), stream: streamName(config.clusterName, shard) };
  return shard === 0 ? new JetStreamLog(options) : new OnDemandLog(() => new JetStreamLog(options));
};
