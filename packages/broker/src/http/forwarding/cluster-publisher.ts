/** Sends the main thread's view of the cluster to the other listening threads. The other end is thread-gate.ts. */

import { heartbeatMs } from '../../routing/heartbeats.ts';
import { stateOf } from '../../routing/mirrored-owner.ts';
import type { ShardTime } from '../../routing/shard-time.ts';
import type { ShardTransport } from '../../routing/transport.ts';
import type { Cluster } from '../gates.ts';
import type { ClusterState } from '../thread-messages.ts';
import { callThread } from './thread-calls.ts';

/** The members' clocks are sent again after so many heartbeats. */
const clockTicks = 20;

/** Publishes each change of a leader at once, and other changes with the next heartbeat, when it also calls `onTick`. */
export function publishCluster(
  cluster: Cluster,
  threads: readonly ShardTransport[],
  time: ShardTime,
  onTick: () => void,
): void {
  const state = (): ClusterState => ({
    owners: cluster.owners.map(stateOf),
    nodes: cluster.nodes().map(({ features = [], knowsMembers = false, timeMs = 0, heardMs }) => {
      return { features, knowsMembers, timeMs, heardMs };
    }),
  });
  let latest = state();
  // A thread that has not started yet, or is busy, gets the latest state instead of all that it has missed.
  const busy = new Set<ShardTransport>();
  const send = async (thread: ShardTransport): Promise<void> => {
    busy.add(thread);
    for (let sent: ClusterState | undefined; sent !== latest;) {
      sent = latest;
      await callThread(thread, 'clusterChanged', sent);
    }
    busy.delete(thread);
  };
  const publish = (): void => {
    latest = state();
    for (const thread of threads) if (!busy.has(thread)) void send(thread);
  };
  for (const owner of cluster.owners) owner.onChange = publish;
  const tick = (count: number): void => {
    if (cluster.isClosed) return;
    if (count % clockTicks === 0 || withoutClocks(state()) !== withoutClocks(latest)) publish();
    onTick();
    time.after(heartbeatMs, () => tick(count + 1));
  };
  tick(0);
}

function withoutClocks({ owners, nodes }: ClusterState): string {
  return JSON.stringify([owners, nodes.map(({ features, knowsMembers }) => [features, knowsMembers])]);
}
