/** Writes the record that says which members hold each shard. Only the leader of shard 0 does. */
import type { Placement } from '@lanemq/protocol';
import type { Refusal, ReplicasRecord } from '../../core/mod.ts';
import { allMembersHave, type ClusterView, type KnownNode } from '../../engine/mod.ts';
import { type Called, isRefused } from '../called.ts';
import { holdersOf, isUp, movesTo, namesOf } from './census.ts';
import type { FirstShard } from './keeper.ts';
import { type Placed, planReplicas, replicasPerShard } from './plan.ts';

export interface PlacerHost extends Omit<FirstShard, 'hasMetMembers'>, Pick<ClusterView, 'decidesHere'> {
  /** Resolves when the record is durable. See `decideReplicas`. */
  placeReplicas(members: Placed, replaced: number): Called<ReplicasRecord>;
}

const notReady: Refusal = {
  ok: false,
  code: 'retry',
  message: 'not all members have reported their shards yet: nothing was done',
};

export class ReplicaPlacer {
  readonly #host: PlacerHost;
  #isWriting = false;

  constructor(host: PlacerHost) {
    this.#host = host;
  }

  /** Call it regularly. */
  tick(): void {
    const { replicas: record, decidesHere } = this.#host;
    if (!decidesHere || record === null || this.#isWriting || !allMembersHave(this.#host, 'format-18')) return;
    const nodes = this.#host.nodes();
    const members = haveReported(nodes) ? this.#due(record.members, nodes) : record.members;
    if (isSame(members, record.members)) return;
    this.#isWriting = true;
    void this.#host.placeReplicas(members, record.version).finally(() => {
      this.#isWriting = false;
    });
  }

  /** The changes that need no operator, because they neither move nor delete messages. */
  #due(placed: Placed, nodes: readonly KnownNode[]): Placed {
    const up = namesOf(nodes.filter(isUp));
    const named = new Set(placed.flat());
    const count = shardCount(nodes);
    const candidates = candidatesAmong(nodes);
    if (placed.length === 0) return up.length > replicasPerShard ? asHeld(nodes) : placed;
    // The cluster has shrunk to three, which all hold everything. While they copy, only the record shows the moves.
    const hasShrunk = named.size <= replicasPerShard && up.every((name) => named.has(name));
    if (hasShrunk) return movesTo(placed, nodes).length === 0 ? [] : placed;
    if (candidates.length < replicasPerShard || ![...named].every((name) => up.includes(name))) return placed;
    if (this.#host.lastUsedShard === 0) return plan(placed, candidates, nodes);
    if (count <= placed.length) return placed;
    // Shards were added. The members that restarted first hold them all, which matters only once they have data.
    const lastKept = Math.max(placed.length - 1, this.#host.lastUsedShard);
    return [...placed, ...plan(placed, candidates, nodes, lastKept).slice(placed.length)];
  }

  /** Spreads the replicas evenly over the members that are up, apart from removed ones and `without`. */
  async rebalance(isDryRun: boolean, without?: string): Called<Placement> {
    const record = this.#host.replicas;
    const nodes = this.#host.nodes();
    if (record === null) return notReady;
    const { version } = record;
    const isPlaced = record.members.length > 0;
    const isUpgraded = nodes.every(({ features }) => features?.includes('format-18'));
    if (!isPlaced && namesOf(nodes.filter(isUp)).length <= replicasPerShard) {
      if (!isUpgraded || without !== undefined || shardCount(nodes) === 1) return { version, moves: [] };
      if (!haveReported(nodes)) return notReady;
      // Three members need no record, but only a record shows that one of them is still copying.
      const three = candidatesAmong(nodes);
      if (three.length < replicasPerShard || movesTo(plan([], three, nodes), nodes).length === 0)
        return { version, moves: [] };
    }
    if (!isUpgraded)
      return without === undefined || record.members.flat().includes(without)
        ? conflict('every broker of the cluster must be upgraded first')
        : { version, moves: [] };
    // A new leader hears of the members one by one, and would take the others for down.
    if (!allMembersHave(this.#host, 'format-18') || !haveReported(nodes)) return notReady;
    const candidates = candidatesAmong(nodes).filter((name) => name !== without);
    if (candidates.length < replicasPerShard) {
      const left = candidates.join(', ') || 'none';
      return conflict(`each shard needs ${replicasPerShard} members that are up and not removed (now: ${left})`);
    }
    const members = plan(isPlaced ? record.members : asHeld(nodes), candidates, nodes);
    const isKept = isDryRun || isSame(members, record.members);
    const placed = isKept ? record : await this.#host.placeReplicas(members, version);
    return isRefused(placed) ? placed : { version: placed.version, moves: movesTo(members, nodes) };
  }
}

function conflict(cause: string): Refusal {
  return { ok: false, code: 'conflict', message: `no replica can be moved: ${cause}` };
}

function haveReported(nodes: readonly KnownNode[]): boolean {
  return nodes.every((node) => node.replicas !== undefined || !isUp(node) || node.problem !== '');
}

function candidatesAmong(nodes: readonly KnownNode[]): string[] {
  const isFit = (node: KnownNode): boolean => isUp(node) && node.mayDecide && node.replicas !== undefined;
  return namesOf(nodes.filter(isFit));
}

/** The number of shards that all members have. */
function shardCount(nodes: readonly KnownNode[]): number {
  return Math.min(...nodes.filter(isUp).map(({ shards = 1 }) => shards));
}

/** Leaves every replica where it is, apart from those of removed members, and only fills up shards that have too few. */
function asHeld(nodes: readonly KnownNode[]): Placed {
  const staying = nodes.filter(({ mayDecide }) => mayDecide);
  const held = Array.from({ length: shardCount(nodes) }, (_, shard) => holdersOf(staying, shard));
  const filled = plan(held, candidatesAmong(nodes), nodes);
  return held.map((names, shard) =>
    [...new Set([...names, ...filled[shard]])].slice(0, Math.max(names.length, replicasPerShard)).sort(),
  );
}

/** @param lastKept the holders of later shards get no preference */
function plan(
  before: Placed,
  candidates: readonly string[],
  nodes: readonly KnownNode[],
  lastKept = Number.POSITIVE_INFINITY,
): Placed {
  const length = Math.max(before.length, shardCount(nodes));
  const holders = Array.from({ length }, (_, shard) => holdersOf(nodes, shard));
  const all = holders.map((_, shard) => before[shard] ?? []);
  return planReplicas(all, candidates, (name, shard) => shard <= lastKept && holders[shard].includes(name));
}

function isSame(a: Placed, b: Placed): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}
