/** What needs somebody, the most urgent first: the list of the first view. */
import { firstLine } from '@lanemq/client/operator';
import type {
  DeadLetter,
  GroupRow,
  Health,
  LaggingPartition,
  LaneRanking,
  LaneStanding,
  QueueRow,
  ReplicaMove,
} from '@lanemq/protocol';
import { defaultGroupName } from '@lanemq/protocol';
import { groupLink, laneLink, linkTo, queueLink } from '../frame/place.ts';
import { type State, stateOfStanding } from '../parts/mark.tsx';
import { counted, groupName, percent } from '../parts/words.ts';

/** Used share of the disk from which somebody should make room. */
const diskShareMax = 0.75;

export interface Need {
  /** Tells apart alerts with the same link. */
  readonly key?: string;
  readonly link: string;
  readonly state: State;
  /** What it is about. */
  readonly name: string;
  /** What is wrong, in a sentence of its own. */
  readonly text: string;
  /** ISO time since when; null: not known. */
  readonly since: string | null;
}

interface Facts {
  readonly jobAlerts: readonly Need[];
  /** The queues whose failures and missing workers `jobAlerts` covers. */
  readonly taskQueues: readonly string[];
  readonly rankings: readonly LaneRanking[];
  readonly groups: readonly GroupRow[];
  readonly queues: readonly QueueRow[];
  /** Lanes whose next message waits for a minute or longer. */
  readonly lagging: readonly LaggingPartition[];
  /** The newest dead letter of each queue. */
  readonly newestDead: readonly DeadLetter[];
  /** Used share of the disk, from 0 to 1. */
  readonly diskShare: number;
  readonly tierAlerts: readonly string[];
  readonly moves?: readonly ReplicaMove[];
  /** What the broker reports about itself; '' = nothing. */
  readonly detail: string;
  readonly concerns: NonNullable<Health['concerns']>;
}

const noErrorText = ' No error was reported, as when a worker crashes and its lease expires.';

/** A group that fails on many lanes is one thing to look at. */
function failures(groups: readonly GroupRow[]): Need[] {
  return groups.flatMap(({ name, queueName, failing, paused, queuePaused }) =>
    failing === null || paused || queuePaused
      ? []
      : [
          {
            link: groupLink(name, queueName),
            state: 'retrying',
            name: groupName(name),
            text: failing.text + (failing.lastError === null ? noErrorText : ''),
            since: failing.since,
          },
        ],
  );
}

/** Lanes that stand still, except those that {@link failures} and {@link unattended} count. */
function stuckLanes({ rankings, groups, taskQueues }: Facts): Need[] {
  const failing = new Set(
    groups.filter((row) => row.failing !== null).map(({ name, queueName }) => JSON.stringify([queueName, name])),
  );
  const needs: Need[] = [];
  for (const { queue, lanes } of rankings) {
    for (const { partition, standing } of lanes) {
      if (standing?.verdict !== 'stuck' || standing.reasons[0]?.kind.endsWith('paused')) continue;
      if (standing.reasons.length === 1 && standing.reasons[0].kind === 'no_worker') continue;
      if (failing.has(JSON.stringify([queue, standing.group])) && hasFailed(standing)) continue;
      if (
        taskQueues.includes(queue) &&
        standing.reasons.some(({ kind }) => kind === 'deferred' || kind === 'no_worker')
      )
        continue;
      const lacksError = standing.reasons.some((reason) => reason.kind === 'retrying' && reason.lastError === null);
      needs.push({
        link: laneLink(queue, partition, standing.group),
        state: stateOfStanding(standing),
        name: partition,
        text: `In ${queue}: ${standing.text}${lacksError ? noErrorText : ''}`,
        since: standing.triedSince ?? standing.reasons[0]?.since ?? standing.oldestAt,
      });
    }
  }
  return needs;
}

function hasFailed({ reasons: [first] }: LaneStanding): boolean {
  return first?.kind === 'retrying' || (first?.kind === 'leased' && (first.attempt ?? 1) > 1);
}

function unattended(groups: readonly GroupRow[]): Need[] {
  return groups
    .filter(({ members, totalLag, lagIsHeld }) => members === 0 && totalLag > 0 && !lagIsHeld)
    .map(({ name, queueName, totalLag, maxTimeLag }) => ({
      link: groupLink(name, queueName),
      state: 'unattended',
      name: groupName(name),
      text: `No active workers on ${queueName}. Lag: ${counted(totalLag, 'message')}.`,
      since: new Date(Date.now() - maxTimeLag * 1000).toISOString(),
    }));
}

function pauses({ groups, queues, lagging, rankings }: Facts): Need[] {
  const pausedQueues = queues
    .filter(({ paused }) => paused === true)
    .map(({ name, pausedAt }) => ({
      link: queueLink(name),
      name,
      text: 'The queue is paused.',
      since: pausedAt ?? null,
    }));
  const pausedGroups = groups
    .filter(({ paused }) => paused)
    .map(({ name, queueName, pausedAt }) => ({
      link: groupLink(name, queueName),
      name: groupName(name),
      text: `The group is paused on ${queueName}.`,
      since: pausedAt,
    }));
  const pausedLanes = new Map<string, Omit<Need, 'state'>>(
    lagging
      .filter(({ paused }) => paused)
      .map(({ queue_name, partition_name, oldest_unconsumed_at }) => {
        const link = laneLink(queue_name, partition_name);
        const text = `The lane is paused in ${queue_name} and has a backlog.`;
        return [link, { link, name: partition_name, text, since: oldest_unconsumed_at }];
      }),
  );
  // The ranking tells of a pause at once, but of the queues that are furthest behind only.
  for (const { queue, lanes } of rankings) {
    for (const { partition, standing } of lanes) {
      const pause = standing?.reasons.find(({ kind }) => kind === 'partition_paused');
      if (pause === undefined) continue;
      const link = laneLink(queue, partition);
      pausedLanes.set(link, { link, name: partition, text: pause.text, since: pause.since });
    }
  }
  return [...pausedQueues, ...pausedGroups, ...pausedLanes.values()].map((need) => ({ ...need, state: 'paused' }));
}

function deadLetters({ queues, newestDead, taskQueues }: Facts): Need[] {
  // The alerts of jobs cover only the default group.
  const isCovered = (name: string): boolean =>
    taskQueues.includes(name) &&
    !newestDead.some(({ queue, consumerGroup }) => queue === name && consumerGroup !== defaultGroupName);
  return queues
    .filter(({ name, messages }) => messages.deadLetter > 0 && !isCovered(name))
    .map(({ name, messages }) => {
      const newest = newestDead.find(({ queue }) => queue === name);
      const last =
        newest === undefined || newest.errorMessage === '' ? '' : `, the last with “${firstLine(newest.errorMessage)}”`;
      return {
        link: linkTo(['dead'], { queue: name }),
        state: 'dead',
        name,
        text: `${counted(messages.deadLetter, 'message was', 'messages were')} dead-lettered${last}.`,
        since: newest?.failedAt ?? null,
      };
    });
}

function disk({ diskShare }: Facts): Need[] {
  if (diskShare < diskShareMax) return [];
  const text = `It is ${percent(diskShare)} full. A full disk refuses pushes.`;
  return [{ link: linkTo(['broker']), state: 'due', name: 'Disk', text, since: null }];
}

function tier({ tierAlerts }: Facts): Need[] {
  if (tierAlerts.length === 0) return [];
  return [
    { link: linkTo(['broker']), state: 'retrying', name: 'Tiered storage', text: tierAlerts.join('; '), since: null },
  ];
}

function replicas({ moves = [] }: Facts): Need[] {
  const lacking = moves.filter(({ to }) => to.length > 0);
  if (lacking.length === 0) return [];
  const members = [...new Set(lacking.flatMap(({ to }) => to))].join(', ');
  const text = `${counted(lacking.length, 'shard has', 'shards have')} no complete copy on ${members}.`;
  return [{ key: 'replicas', link: linkTo(['broker']), state: 'due', name: 'Cluster', text, since: null }];
}

/** A full disk and tiered storage have alerts of their own. */
function broker({ detail, concerns }: Facts): Need[] {
  const covered = concerns.filter(({ code }) => code === 'disk_full' || code === 'tier_failing');
  if (detail === covered.map((each) => each.detail).join('; ')) return [];
  return [{ link: linkTo(['broker']), state: 'dead', name: 'Broker', text: detail, since: null }];
}

export function needsOf(facts: Facts): Need[] {
  const groups = facts.groups.filter(
    ({ name, queueName }) => name !== defaultGroupName || !facts.taskQueues.includes(queueName),
  );
  return [
    ...broker(facts),
    ...disk(facts),
    ...tier(facts),
    ...replicas(facts),
    ...facts.jobAlerts,
    ...failures(groups),
    ...stuckLanes(facts),
    ...unattended(groups),
    ...pauses(facts),
    ...deadLetters(facts),
  ];
}
