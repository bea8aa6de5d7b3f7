/**
 * Pops by namespace or task: the queues that they cover, the order in which those are served, and where a group starts
 * in a queue that is created later. Which partition of a queue comes next is left to the schedule.
 */

import { isListed, type Viewer } from '../grants.ts';
import type { BrokerState } from '../state/broker-state.ts';
import type { Queue, Subscription } from '../state/queue.ts';
import { TenantNames } from '../state/tenant-names.ts';

/** Null matches any value. */
export interface Labels {
  readonly namespace: string | null;
  readonly task: string | null;
}

export function labelKey({ namespace, task }: Labels): string {
  return JSON.stringify([namespace, task]);
}

/** The keys of all labels that select a queue. */
export function labelKeysOf({ namespace, task }: Queue): string[] {
  return [labelKey({ namespace, task }), labelKey({ namespace, task: null }), labelKey({ namespace: null, task })];
}

export function hasLabels(queue: Queue, { namespace, task }: Labels): boolean {
  return (namespace === null || queue.namespace === namespace) && (task === null || queue.task === task);
}

export function queuesWith(state: BrokerState, viewer: Viewer, labels: Labels): Queue[] {
  const found: Queue[] = [];
  for (const queue of state.queues.of(viewer.tenant).values()) {
    if (hasLabels(queue, labels) && isListed(viewer, queue.name)) found.push(queue);
  }
  return found;
}

/**
 * Subscriptions by priority, highest first, and within a priority the one that was served longest ago first. Those
 * whose next message must be alone in a response precede all, or a busy queue would keep them waiting for ever.
 */
export function byPriority(subscriptions: Subscription[]): Subscription[][] {
  const rankOf = ({ isOwed, queue }: Subscription): number => (isOwed ? Number.MAX_VALUE : queue.priority);
  const levels: Subscription[][] = [];
  for (const subscription of subscriptions.sort((a, b) => rankOf(b) - rankOf(a) || a.turn - b.turn)) {
    const last = levels.at(-1);
    if (last !== undefined && rankOf(last[0]) === rankOf(subscription)) last.push(subscription);
    else levels.push([subscription]);
  }
  return levels;
}

/** How long a group has been polling some labels. */
export interface Polling {
  readonly sinceUs: number;
  /** Queues that were created from this stamp on have not been seen by a pop. */
  readonly lastUs: number;
}

interface Note extends Polling {
  readonly group: string;
  /** The group was deleted from some queue since the last pop. */
  wasDeleted: boolean;
}

function noteKey(scope: Viewer['scope'], group: string, { namespace, task }: Labels): string {
  return JSON.stringify([group, namespace, task, scope?.grants.plain.list]);
}

const notesMax = 10_000;
const keyLengthMax = 1024;

/**
 * Remembers the pops by labels of groups that start with new messages. Without a note, as after a restart, a group has
 * been polling since its oldest registration on these queues, or since the stamp that its client continues.
 */
export class LabelPolls {
  /** The least recently used first. */
  readonly #notes = new TenantNames<Note>();

  /** Records a pop, and returns what was known before it. `arrivedUs`: of this pop, or of the first that it continues. */
  note(
    { tenant, scope, nowUs }: Viewer & { readonly nowUs: number },
    group: string,
    labels: Labels,
    queues: readonly Queue[],
    arrivedUs: number,
  ): Polling {
    const key = noteKey(scope, group, labels);
    let before: Polling | undefined = this.#notes.get(tenant, key);
    if (before === undefined || this.#notes.get(tenant, key)?.wasDeleted) {
      const registered = queues.flatMap((queue) => queue.subscription(group) ?? []).filter((each) => each.registered);
      const sinceUs = registered.reduce((us, each) => Math.min(us, each.createdAtUs), arrivedUs);
      if (before === undefined) before = { sinceUs, lastUs: sinceUs };
      else if (registered.length === 0) before = { sinceUs: nowUs, lastUs: nowUs };
    }
    this.#notes.delete(tenant, key);
    if (this.#notes.size === notesMax) this.#notes.evict();
    const note = { group, sinceUs: before.sinceUs, lastUs: nowUs, wasDeleted: false };
    if (key.length <= keyLengthMax) this.#notes.set(tenant, key, note);
    return before;
  }

  /** What is known of the group's pops by these labels, unless it was deleted since. Records nothing. */
  peek({ tenant, scope }: Viewer, group: string, labels: Labels): Polling | undefined {
    const note = this.#notes.get(tenant, noteKey(scope, group, labels));
    return note?.wasDeleted ? undefined : note;
  }

  groupDeleted(tenant: number, group: string): void {
    for (const note of this.#notes.of(tenant).values()) note.wasDeleted ||= note.group === group;
  }
}
