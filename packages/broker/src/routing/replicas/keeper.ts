/**
 * Makes this member's replicas follow the record in shard 0. The record only says where they should be, so a move has no
 * state of its own: after any crash, each member goes on from the record and from what is on its disk.
 *
 * A member copies each shard for which it is named. It deletes one for which it is not named only if every named member
 * reports a complete copy *under the same version of the record*. The version matters, because members read the log at
 * different speeds. Without it, two members could each delete their copy on the strength of the other's, one by an old
 * record and one by a new. With it, a member that was counted on has read a record that names it, and deletes only by a
 * later one, for which the same holds.
 */
import type { Placement } from '@lanemq/protocol';
import type { ReplicasRecord } from '../../core/mod.ts';
import { allMembersHave, type ClusterView, type HeldShards, type KnownNode } from '../../engine/mod.ts';
import { holdersOf, isUp, movesTo, namesOf } from './census.ts';
import { replicasPerShard } from './plan.ts';

/** One further shard on this member. */
export interface KeptShard extends Pick<ClusterView, 'decidesHere' | 'handOver'> {
  readonly replica: 'unknown' | 'absent' | 'incomplete' | 'complete';
  /** @param isUnused no tenant or spread queue was placed in the shard */
  hold(isUnused: boolean): void;
  /** Resolves when the replica is deleted, or when it is kept because this member has become its leader. */
  drop(): Promise<void>;
}

/** The first shard on this member. */
export interface FirstShard extends Pick<ClusterView, 'nodes'> {
  /** Null while this member has not caught up with the shared log. */
  readonly replicas: ReplicasRecord | null;
  /** The last shard with tenants or spread queues; Infinity = not known at the moment. */
  readonly lastUsedShard: number;
  /** It has had a leader's list of members, or no member has led yet. */
  readonly hasMetMembers: boolean;
}

export class ReplicaKeeper {
  /** The newest that this member has read; null = none yet. */
  record: ReplicasRecord | null = null;
  /** What this member tells the others, as of the last tick or decision to delete. */
  report: HeldShards | undefined;
  /** Resolves with false once this member has handed over all ephemeral queues of the shard's tenants. */
  holdsQueues: (shard: number) => Promise<boolean> = async () => false;
  readonly #self: string;
  readonly #first: FirstShard;
  /** By their numbers. */
  readonly #shards: ReadonlyMap<number, KeptShard>;
  /** Complete at some time, and not about to be deleted. */
  readonly #served = new Set<number>();
  readonly #surrendering = new Set<number>();
  readonly #dropping = new Set<number>();

  constructor(self: string, first: FirstShard, further: readonly KeptShard[]) {
    this.#self = self;
    this.#first = first;
    this.#shards = new Map(further.map((shard, i) => [i + 1, shard]));
  }

  /** The shards whose ephemeral queues this member takes; undefined = all members take those of all shards. */
  get served(): readonly number[] | undefined {
    return this.record?.members.length ? [0, ...this.#served].sort((a, b) => a - b) : undefined;
  }

  get placement(): Placement {
    const { version = 0, members = [] } = this.record ?? {};
    return { version, moves: movesTo(members, this.#first.nodes()) };
  }

  #reportNow(): HeldShards | undefined {
    const numbers = (...states: readonly KeptShard['replica'][]): number[] =>
      [...this.#shards].flatMap(([number, { replica }]) => (states.includes(replica) ? number : []));
    if (this.record === null || numbers('unknown').length > 0) return undefined;
    const complete = numbers('complete').filter((number) => !this.#dropping.has(number));
    return { version: this.record.version, held: numbers('incomplete', 'complete'), complete };
  }

  /** Call it regularly. */
  tick(): void {
    const record = this.#first.replicas;
    this.record = record ?? this.record;
    this.report = this.#reportNow();
    if (record === null) return;
    const nodes = this.#first.nodes();
    for (const [number, shard] of this.#shards) {
      const isSurplus = shard.replica !== 'absent' && this.#isSurplus(number, nodes);
      if (isSurplus) this.#served.delete(number);
      else if (shard.replica === 'complete' && !this.#dropping.has(number)) this.#served.add(number);
      if (shard.replica === 'unknown' || this.#surrendering.has(number)) continue;
      if (isSurplus) void this.#surrender(number, shard);
      else if (shard.replica === 'absent' && this.#isDue(number, nodes)) shard.hold(number > this.#first.lastUsedShard);
    }
  }

  #isDue(number: number, nodes: readonly KnownNode[]): boolean {
    const { members } = this.record as ReplicasRecord;
    if (members.length === 0) return this.#isSmallCluster(nodes);
    if (number < members.length) return members[number].includes(this.#self);
    // An added shard is placed only when all members have it. Until then, those that do would wait for its leader.
    return this.#first.hasMetMembers && holdersOf(nodes.filter(isUp), number).length < replicasPerShard;
  }

  /** A member that joins a larger one waits for the record, which the leader is about to write. */
  #isSmallCluster(nodes: readonly KnownNode[]): boolean {
    if (!this.#first.hasMetMembers) return false;
    return (
      namesOf(nodes.filter(isUp)).length <= replicasPerShard || !allMembersHave({ nodes: () => nodes }, 'format-18')
    );
  }

  #isSurplus(number: number, nodes: readonly KnownNode[]): boolean {
    const { version, members } = this.record as ReplicasRecord;
    const named = members[number] ?? [];
    const hasCopy = (name: string): boolean =>
      nodes.some(
        (node) =>
          node.node === name &&
          isUp(node) &&
          node.replicas?.version === version &&
          node.replicas.complete.includes(number),
      );
    return named.length >= replicasPerShard && !named.includes(this.#self) && named.every(hasCopy);
  }

  /** Takes the next step: first the ephemeral queues go, then the leadership, and then the data. The next tick repeats a step that fails. */
  async #surrender(number: number, shard: KeptShard): Promise<void> {
    this.#surrendering.add(number);
    try {
      if ((await this.holdsQueues(number)) || !this.#isSurplus(number, this.#first.nodes())) return;
      if (shard.decidesHere) await shard.handOver('');
      else {
        this.#dropping.add(number);
        this.report = this.#reportNow();
        await shard.drop();
      }
    } catch {
      // The shard logs why it cannot hand over.
    } finally {
      this.#dropping.delete(number);
      this.#surrendering.delete(number);
    }
  }
}
