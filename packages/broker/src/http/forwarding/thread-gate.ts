/**
 * The cluster as a listening thread other than the main one sees it. It forwards requests over its own links, by the state that
 * cluster-publisher.ts sends it, and leaves heartbeats and copies of data directories to the main thread.
 */

import { MirroredOwner } from '../../routing/mirrored-owner.ts';
import type { Call } from '../call.ts';
import type { ClusterMirror } from '../gates.ts';
import type { Services } from '../services.ts';
import type { ClusterState, ForwardingCounts, MemberFacts } from '../thread-messages.ts';
import { internalRoute, mainThread } from './forward.ts';
import { memberBodyBytesMax } from './member-exchange.ts';
import type { ClusterOptions } from './options.ts';
import { PeerGate } from './peer-gate.ts';
import { Relay } from './relay.ts';
import { callThread } from './thread-calls.ts';

/** Has the limits of `MemberExchange`. */
class MemberRelay extends Relay {
  protected override get budget(): null {
    return null;
  }

  protected override bodyBytesMax(): number {
    return memberBodyBytesMax;
  }
}

export class ThreadGate extends PeerGate implements ClusterMirror {
  readonly owners: readonly MirroredOwner[];
  #nodes: readonly MemberFacts[] = [];
  #updatedMs = 0;

  constructor({ peers, holdMs }: ClusterOptions, services: Services) {
    super(peers, services);
    this.owners = Array.from({ length: services.options.shards }, (_, shard) => {
      const forgetfulQueues = () => callThread(services.router.transports[shard], 'forgetfulQueues', null);
      return new MirroredOwner(shard, { forgetfulQueues }, holdMs);
    });
  }

  update({ owners, nodes }: ClusterState): void {
    this.#nodes = nodes;
    this.#updatedMs = performance.now();
    for (const [shard, state] of owners.entries()) this.owners[shard].update(state);
  }

  nodes(): readonly MemberFacts[] {
    const sinceMs = performance.now() - this.#updatedMs;
    return this.#nodes.map((node) => ({ ...node, heardMs: node.heardMs + sinceMs }));
  }

  takeCounts(): ForwardingCounts[] {
    return this.owners.map(({ counters, held, running }) => {
      const taken = { counters: { ...counters }, held: held.size, running: running.size };
      Object.assign(counters, { answered: 0, repeated: 0, unknown: 0, unserved: 0 });
      return taken;
    });
  }

  protected serveMember(call: Call): void {
    new MemberRelay(call, internalRoute, mainThread).start();
  }
}
