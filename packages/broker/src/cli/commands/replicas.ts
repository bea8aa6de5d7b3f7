/** `lanemq cluster rebalance` and `remove`: start moves of replicas, and wait for their end. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterMembers, Placement, ReplicaMove } from '@lanemq/protocol';
import { type Call, callCommand } from '../call.ts';
import { count } from '../printer.ts';

const pollMs = 500;
const progressMs = 5000;

const dryRun = { flag: '--dry-run', meaning: 'Show the moves, and start none.' } as const;

function moveText({ shard, from, to }: ReplicaMove): string {
  const steps = [to.length > 0 && `copy to ${to.join(', ')}`, from.length > 0 && `delete from ${from.join(', ')}`];
  return `shard ${shard}: ${steps.filter(Boolean).join(', then ')}`;
}

/** The move, and what its targets report: how far their copies are, or why they have stopped. */
function progressText(move: ReplicaMove, { members, shards = [] }: ClusterMembers): string {
  const notes = move.to.flatMap((name) => {
    const isUp = members.some(({ nodeId, reachable }) => nodeId === name && reachable);
    const error = shards[move.shard]?.members.find(({ nodeId }) => nodeId === name)?.error;
    if (!isUp) return `${name} is down: start it, or run lanemq cluster rebalance to go on without it`;
    return error ? `${name}: ${error}` : [];
  });
  return notes.length === 0 ? moveText(move) : `${moveText(move)} (${notes.join('; ')})`;
}

function holdsShards({ shards = [] }: ClusterMembers, name: string): boolean {
  return shards.slice(1).some(({ members }) => members.some(({ nodeId }) => nodeId === name));
}

/** For `cluster status`. */
export function placementLines(cluster: ClusterMembers): string[] {
  const { members, shards = [] } = cluster;
  const moves = cluster.placement?.moves ?? [];
  if (moves.length > 0) return moves.map((move) => progressText(move, cluster));
  const unused = members.filter(
    ({ nodeId, mayLead, reachable }) => mayLead && reachable && !holdsShards(cluster, nodeId),
  );
  // With fewer replicas than members, some are left without.
  if (unused.length === 0 || 3 * (shards.length - 1) < members.length) return [];
  return [`only shard 0 is on ${unused.map(({ nodeId }) => nodeId).join(', ')}: run lanemq cluster rebalance`];
}

/** Shows the moves, and waits until none is left. They go on if the command is interrupted. */
async function follow({ client, printer }: Call, started: Placement): Promise<ClusterMembers> {
  for (const move of started.moves) printer.say(moveText(move));
  for (let shownMs = performance.now(); ; await sleep(pollMs)) {
    const cluster = await client.admin.getClusterMembers();
    const { version, moves } = cluster.placement ?? { ...started, moves: [] };
    if (version < started.version) continue;
    if (moves.length === 0) return cluster;
    if (performance.now() - shownMs < progressMs) continue;
    shownMs = performance.now();
    printer.say(`${count(moves.length, 'shard')} left:`);
    for (const move of moves) printer.say(`  ${progressText(move, cluster)}`);
  }
}

async function showPlan({ client, printer }: Call, without?: string): Promise<undefined> {
  const plan = await client.admin.rebalanceCluster({ dryRun: true, ...(without && { without }) });
  for (const move of plan.moves) printer.say(moveText(move));
  printer.result(plan, `${count(plan.moves.length, 'shard')} would move`);
}

export const rebalance = callCommand({
  name: 'cluster rebalance',
  topic: 'broker',
  summary: 'Spread the replicas of the shards evenly over the members that are up, and wait for the moves.',
  flags: [dryRun],
  run: async (call) => {
    if (call.given.has('--dry-run')) return showPlan(call);
    const result = await call.client.admin.rebalanceCluster();
    await follow(call, result);
    call.printer.result(result, `the cluster is balanced: ${count(result.moves.length, 'shard')} moved`);
    return undefined;
  },
});

export const remove = callCommand({
  name: 'cluster remove',
  topic: 'broker',
  summary: 'Drain a broker before stopping it: its replicas move to the others, and it cannot lead until it restarts.',
  operands: [{ name: 'node', required: true, meaning: 'Name of the broker, as `lanemq cluster status` shows it.' }],
  flags: [dryRun],
  run: async (call) => {
    const node = call.given.required('node');
    if (call.given.has('--dry-run')) return showPlan(call, node);
    const result = await call.client.admin.removeClusterMember(node);
    if (result.placement?.moves.length) {
      const cluster = await follow(call, result.placement);
      const isUp = cluster.members.some(({ nodeId, reachable }) => nodeId === node && reachable);
      if (isUp && cluster.placement?.version !== result.placement.version && holdsShards(cluster, node))
        throw new Error(`${node} has been given shards again meanwhile: do not stop it`);
    }
    call.printer.result(result, `${result.removed} may be stopped; ${result.leaderId ?? 'no broker'} is the leader`);
    return undefined;
  },
});
