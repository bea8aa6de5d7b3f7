/** A child's side of `gather`: the headers that name its parent, the check before its run, and the notice after it. */
import { createHash } from 'node:crypto';
import type { LaneClient, MessageHeaders, MessageName } from '@lanemq/client';
import type { Job } from '../tasks/task.ts';
import { isLaneError } from '../values/classes.ts';

export const parentHeader = 'lanemq-parent';
export const eventHeader = 'lanemq-parent-event';
export const ancestorsHeader = 'lanemq-ancestors';

/** A parent's status is used for this long. */
const statusMs = 100;

export const noticeName = (kind: 'succeeded' | 'failed', child: string): string => `lanemq:${kind}:${child}`;

export const laneHash = ({ queue, partition }: { readonly queue: string; readonly partition: string }): string =>
  createHash('sha256').update(`${queue}\n${partition}`).digest('hex').slice(0, 12);

/** The hashes of the lanes that stand still until the job ends: those of its ancestors, and its own. */
export const heldLanes = (message: Job['message']): string[] => [
  ...(message.headers?.[ancestorsHeader]?.split(' ') ?? []),
  laneHash(message),
];

function parentOf(headers: MessageHeaders | null): MessageName | null {
  try {
    const [queue, partition, id] = JSON.parse(headers?.[parentHeader] ?? '');
    return [queue, partition, id].every((name) => typeof name === 'string') ? { queue, partition, id } : null;
  } catch {
    return null;
  }
}

export class Parents {
  readonly #client: LaneClient;
  readonly #warn: (text: string) => void;
  /** By header. */
  readonly #outcomes = new Map<string, Promise<string | undefined>>();
  #hasWarned = false;

  constructor(client: LaneClient, warn: (text: string) => void) {
    this.#client = client;
    this.#warn = warn;
  }

  /** The outcome of a parent that will never use the job's result; otherwise null. Rejects during an outage. */
  async abandonment(message: Job['message']): Promise<string | null> {
    const outcome = await this.#outcomeOf(message.headers as MessageHeaders);
    // A dead letter may be redriven.
    if (outcome === undefined || outcome === 'succeeded' || outcome === 'failed') return null;
    if (outcome !== 'unknown') return outcome;
    // A child that has run before may have been redriven, long after its parent ended.
    const { queue, partition, id } = message;
    return (await this.#client.jobs.readLog({ queue, partition, id }, { kind: 'event' })).length === 0 ? outcome : null;
  }

  /** Never rejects, since the parent also looks at the status of its children. */
  async notify({ headers }: Job['message'], kind: 'succeeded' | 'failed', result = 'null'): Promise<void> {
    const child = headers?.[eventHeader];
    if (child === undefined) return;
    const parent = parentOf(headers);
    if (parent === null) return;
    await this.#client.jobs.sendEvent(parent, noticeName(kind, child), JSON.parse(result)).catch(this.#warnIfDenied);
  }

  #outcomeOf(headers: MessageHeaders): Promise<string | undefined> {
    const key = headers[parentHeader];
    let outcome = this.#outcomes.get(key);
    if (outcome === undefined) {
      outcome = this.#read(parentOf(headers));
      this.#outcomes.set(key, outcome);
      setTimeout(() => this.#outcomes.delete(key), statusMs).unref();
    }
    return outcome;
  }

  async #read(parent: MessageName | null): Promise<string | undefined> {
    try {
      return parent === null ? undefined : (await this.#client.jobs.statuses([parent]))[0].outcome;
    } catch (error) {
      if (isLaneError(error) && error.retriable) throw error;
      this.#warnIfDenied(error);
      return undefined;
    }
  }

  readonly #warnIfDenied = (error: unknown): void => {
    if (this.#hasWarned || !(isLaneError(error) && error.status === 403)) return;
    this.#hasWarned = true;
    this.#warn(`children neither wake their parents nor notice their cancellation: ${error.message}`);
  };
}
