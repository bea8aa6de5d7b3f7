/** The answers of `/api/v1/raft/…`, in the shapes that clients of Queen brokers know. */
import type * as Json from '@lanemq/protocol';
import type { KnownNode } from '../engine/mod.ts';

/** A broker from which nothing was heard for so long counts as not reachable. */
const unreachableMs = 5000;

export function isReachable({ heardMs }: KnownNode): boolean {
  return heardMs < unreachableMs;
}

function nodeJson(node: KnownNode, leader: string | null, isLocal: boolean): Json.ClusterNodeRow {
  const reachable = isReachable(node);
  return {
    nodeId: node.node,
    hostname: node.node,
    raftAddr: null,
    httpAddr: node.url === '' ? null : node.url,
    role: 'voter',
    state: node.node === leader ? 'leader' : reachable ? 'follower' : 'unreachable',
    local: isLocal,
    reachable,
    leaderId: leader,
    term: node.epoch,
    lastLogIndex: node.applied,
    committedIndex: node.applied,
    appliedIndex: node.applied,
    durableIndex: node.synced,
    version: node.version,
    uptimeSeconds: node.uptimeSeconds + Math.round(node.heardMs / 1000),
    host: { disk: { usedPct: Math.round(node.diskUsedShare * 100), writesRefused: node.isDiskFull } },
    mayLead: node.mayDecide,
    error: node.problem || null,
    ...(node.detail && { detail: node.detail }),
  };
}

/** A shard, and the brokers that hold it as one broker knows them. The first shard lists that broker first. */
export interface ShownShard {
  /** Name of the broker that decides; null = none does. */
  readonly leader: string | null;
  readonly nodes: readonly KnownNode[];
}

export interface ShownCluster {
  /** Null = the broker runs alone. */
  readonly name: string | null;
  /** In the order of their numbers. */
  readonly shards: readonly ShownShard[];
  readonly placement?: Json.Placement | undefined;
}

function shardRow({ leader, nodes }: ShownShard, shard: number): Json.ClusterShardRow {
  return { shard, leaderId: leader, term: Math.max(0, ...nodes.map(({ epoch }) => epoch)) };
}

export function clusterStatusJson({ name, shards }: ShownCluster): Json.ClusterStatus {
  const [{ leader, nodes }] = shards;
  const [self] = nodes;
  return {
    engine: 'raft',
    clusterId: name,
    self: self.node,
    voters: nodes.map(({ node }) => node),
    singleNode: name === null,
    ...nodeJson(self, leader, true),
    ...(shards.length > 1 ? { shards: shards.map(shardRow) } : {}),
  };
}

function memberRows({ leader, nodes }: ShownShard, self: KnownNode): Json.ClusterMemberRow[] {
  const newest = Math.max(...nodes.map(({ applied }) => applied));
  return nodes.map((node) => ({
    ...nodeJson(node, leader, node.url === self.url),
    matchIndex: node.applied,
    heartbeatAgeMs: node.heardMs,
    lagEntries: newest - node.applied,
  }));
}

export function clusterMembersJson({ name, shards, placement }: ShownCluster): Json.ClusterMembers {
  const [first] = shards;
  const { leader, nodes } = first;
  const [self] = nodes;
  return {
    engine: 'raft',
    clusterId: name,
    leaderId: leader,
    term: self.epoch,
    self: self.node,
    voters: nodes.map(({ node }) => node),
    members: memberRows(first, self),
    ...(shards.length > 1
      ? { shards: shards.map((each, i) => ({ ...shardRow(each, i), members: memberRows(each, self) })) }
      : {}),
    ...(placement && { placement }),
  };
}
