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
import { publishCluster } from './forwarding/cluster-publisher.ts';
import { backendOptions, LocalTransport } from './forwarding/local-transport.ts';
import { Placement } from './forwarding/placement.ts';
import { ReplicaTenants } from './forwarding/replica-tenants.ts';
import { ShardGate } from './forwarding/shard-gate.ts';
import { ThreadGate } from './forwarding/thread-gate.ts';
import type { OtherShards } from './gates.ts';
import type { HttpOptions } from './options.ts';
import { Services } from './services.ts';

export function buildServices(engine: Engine, options: HttpOptions, front: Services | null = null): Services {
  const services = new Services(engine, options, front);
  const { ownShard: own, shardPorts, sharesPort, identifier, trustsTenantHeader } = options;
  const { supervisor, time, times } = services;
  const cluster = options.cluster && own === 0 ? new ClusterGate(options.cluster, services) : null;
  const mirror = options.cluster && own > 0 ? new ThreadGate(options.cluster, services) : null;
  const peers = cluster ?? mirror;
  const isSharded = shardPorts.length > 0;
  const shardView = options.cluster?.view;
  const backend =
    isSharded || cluster ? buildServices(engine, { ...options, ...backendOptions, shardView }, services) : null;
  const replica = options.cluster?.further ? new ReplicaTenants(options.cluster.further) : null;
  const threads = shardPorts.map((port) => new ThreadTransport(port, supervisor.memory, options.log));
  const introductions = new Introductions(sharesPort ? threads : []);
  const watched = threads.map(
    (thread): HttpTransport => replica?.watching(thread, (name) => introductions.forget(name)) ?? thread,
  );
  const transports = backend ? watched.toSpliced(own, 0, new LocalTransport(backend)) : [];
  const router = new Router({ own, transports, cluster: peers, time, times });
  services.cluster = cluster;
  services.peers = peers;
  services.backend = backend;
  services.router = router;
  if (!isSharded) return services;
  const raiseEpoch = (tenant: TenantPlace) => (services.shards as OtherShards).coordinator.raiseEpoch(tenant);
  const routing = { engine, router, map: new ShardMap(shardPorts.length + 1), time, raiseEpoch };
  services.placement = new Placement(routing);
  if (own === 0) services.shards = new ShardGate(services, routing, replica, introductions);
  else {
    const senders = { asksForTokens: identifier.isStrict, trustsTenantHeader };
    services.listener = new Listener(engine, router, mirror, senders);
  }
  const listening = threads.slice(0, (options.shardsByThread?.length ?? options.shards) - 1);
  if (cluster !== null && sharesPort) publishCluster(cluster, listening, time, () => introductions.refresh(services));
  return services;
}
