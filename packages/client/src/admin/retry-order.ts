/** The order in which failed jobs are retried. A parent that runs while one of its children is still failed fails again at once. */
import type { ListedJob } from '@lanemq/protocol';

export interface FailedJob extends Pick<ListedJob, 'queue' | 'partition' | 'id'> {
  /** Each as in the header `lanemq-parent`: its queue, partition and message ID, as JSON. */
  readonly parents: readonly string[];
}

export interface RetryOrder {
  /** The queues with children but no parents. */
  readonly first: readonly string[];
  /** Then the jobs of the queues with both. Those of one round do not depend on each other. */
  readonly rounds: readonly (readonly FailedJob[])[];
  /** The queues without children. */
  readonly last: readonly string[];
}

const keyOf = ({ queue, partition, id }: FailedJob): string => JSON.stringify([queue, partition, id]);

/** Python escapes other characters than JavaScript does, and any producer can set the header. */
function parentKeyOf(parent: string): string {
  try {
    return JSON.stringify(JSON.parse(parent));
  } catch {
    return 'null';
  }
}

/** Each job comes after its children, and after the earlier jobs of its lane. If both cannot hold, the lane's order does. */
function roundsOf(jobs: readonly FailedJob[]): FailedJob[][] {
  const children = new Map<string, number>();
  const countChild = (job: FailedJob, change: number): void => {
    for (const key of job.parents.map(parentKeyOf)) children.set(key, (children.get(key) ?? 0) + change);
  };
  const byLane = new Map<string, FailedJob[]>();
  for (const job of jobs) {
    const key = JSON.stringify([job.queue, job.partition]);
    if (!byLane.has(key)) byLane.set(key, []);
    byLane.get(key)?.push(job);
    countChild(job, 1);
  }
  const rounds: FailedJob[][] = [];
  for (let lanes = [...byLane.values()]; lanes.length > 0; lanes = lanes.filter((lane) => lane.length > 0)) {
    const ready = lanes.filter((lane) => !children.get(keyOf(lane[lane.length - 1])));
    const round = (ready.length > 0 ? ready : lanes).flatMap((lane) => lane.splice(-1));
    for (const job of round) countChild(job, -1);
    rounds.push(round);
  }
  return rounds;
}

/** @param jobs the failed jobs of the queues, newest first within each lane */
export function retryOrder(queues: readonly string[], jobs: readonly FailedJob[]): RetryOrder {
  const parents = new Set(jobs.flatMap((job) => job.parents.map(parentKeyOf)));
  const withChildren = new Set(jobs.filter((job) => job.parents.length > 0).map(({ queue }) => queue));
  const withParents = new Set(jobs.filter((job) => parents.has(keyOf(job))).map(({ queue }) => queue));
  return {
    first: queues.filter((queue) => withChildren.has(queue) && !withParents.has(queue)),
    rounds: roundsOf(jobs.filter(({ queue }) => withChildren.has(queue) && withParents.has(queue))),
    last: queues.filter((queue) => !withChildren.has(queue)),
  };
}
