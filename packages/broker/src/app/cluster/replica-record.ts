/** The record that places replicas, as this member reads and writes it in the first shard. */
import { type BrokerState, decideReplicas, type Refusal, type ReplicasRecord } from '../../core/mod.ts';
import type { KnownNode, Reply } from '../../engine/mod.ts';
import { asked, type Called } from '../../routing/called.ts';
import type { FirstShard } from '../../routing/replicas/keeper.ts';
import type { PlacerHost } from '../../routing/replicas/placer.ts';
import type { Placed } from '../../routing/replicas/plan.ts';
import { ownerMoved } from '../../routing/shard-owner.ts';
import type { Session } from '../../runtime/loop/session.ts';
import type { ClusterSide } from './cluster-side.ts';

const overtaken: Refusal = { ok: false, code: 'retry', message: 'the members have just changed: nothing was done' };

const place = {
  run: (session: Session, { members, version }: ReplicasRecord, reply: Reply<ReplicasRecord>): void =>
    session.decide(
      () => (decideReplicas(session.context, members, version) ? session.state.replicas : overtaken),
      reply,
    ),
};

export class ReplicaRecord implements FirstShard, PlacerHost {
  readonly #first: ClusterSide;

  constructor(first: ClusterSide) {
    this.#first = first;
  }

  get #current(): BrokerState | null {
    return this.#first.member.hasCaughtUp ? this.#first.state : null;
  }

  get replicas(): ReplicasRecord | null {
    return this.#current?.replicas ?? null;
  }

  get lastUsedShard(): number {
    return this.#current?.tenants.lastShard ?? Number.POSITIVE_INFINITY;
  }

  get hasMetMembers(): boolean {
    return this.#first.hasMetMembers;
  }

  get decidesHere(): boolean {
    return this.#first.decidesHere;
  }

  nodes(): readonly KnownNode[] {
    return this.#first.nodes();
  }

  async placeReplicas(members: Placed, replaced: number): Called<ReplicasRecord> {
    const { shard, decidesHere } = this.#first;
    if (shard === null || !decidesHere) return ownerMoved;
    return asked<ReplicasRecord>((reply) => shard.run(place, { members, version: replaced }, reply));
  }
}
