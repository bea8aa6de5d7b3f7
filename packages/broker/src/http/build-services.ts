/** Wires the services of one thread to the other threads and brokers. */

import type { HttpTransport } from '../cluster/transport/forwarded.ts';
import { ThreadTransport } from '../cluster/transport/thread/thread-transport.ts';
import type { Engine } from '../engine/mod.ts';
import { Router } from '../routing/router.ts';
import type { TenantPlace } from '../routing/shard-map.ts';
import { ShardMap } from '../routing/shard-map.ts';
import { Introductions } from './access/introductions.ts';
import { Listener } from './access/listener.ts';
import { ClusterGate } from './forwarding/cluster-gate.ts';
import { backendOptions, LocalTransport } from './forwarding/local-transport.ts';
import { Placement } from './forwarding/placement.ts';
import { ReplicaTenants } from './forwarding/replica-tenants.ts';
import { ShardGate } from './forwarding/shard-gate.ts';
import type { OtherShards } from './gates.ts';
import type { HttpOptions } from './options.ts';
import { Services } from './services.ts';

export function buildServices(engine: Engine, options: HttpOptions, front: Services | null = null): Services {
  const services = new Services(engine, options, front);
  const { ownShard: own, shardPorts, sharesPort, identifier, trustsTenantHeader } = options;
  const { supervisor, time, times } = services;
  const cluster = options.cluster && new ClusterGate(options.cluster, services);
  const isSharded = shardPorts.length > 0;
  const shardView = options.cluster?.view;
  const backend =
    isSharded || cluster ? buildServices(engine, { ...options, ...backendOptions, shardView }, services) : null;
  const replica = options.cluster?.further ? new ReplicaTenants(options.cluster.further) : null;
  const threads = shardPorts
    .map((port) => new ThreadTransport(port, supervisor.memory, options.log))
    .map((thread): HttpTransport => replica?.watching(thread) ?? thread);
  const transports = backend ? threads.toSpliced(own, 0, new LocalTransport(backend)) : [];
  const router = new Router({ own, transports, cluster, time, times });
  services.cluster = cluster;
  services.backend = backend;
  services.router = router;
  if (!isSharded) return services;
  const raiseEpoch = (tenant: TenantPlace) => (services.shards as OtherShards).coordinator.raiseEpoch(tenant);
  const routing = { engine, router, map: new ShardMap(shardPorts.length + 1), time, raiseEpoch };
  services.placement = new Placement(routing);
  if (own === 0)
    services.shards = new ShardGate(services, routing, replica, new Introductions(sharesPort ? threads : []));
  else services.listener = new Listener(engine, router, { asksForTokens: identifier.isStrict, trustsTenantHeader });
  return services;
}
