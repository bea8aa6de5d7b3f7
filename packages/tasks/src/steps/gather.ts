/** A parent's side of `gather`: enqueues the children once, and collects their outcomes in the parent's log. */
import { createHash, randomBytes } from 'node:crypto';
import type { DeliveryStatus, PushEntry } from '@lanemq/client';
import { limits, sendInParts } from '@lanemq/protocol';
import { ownLaneError } from '../tasks/current-job.ts';
import { ChildrenFailed, DeadLetter } from '../tasks/errors.ts';
import { encodeId, forgetSecondsDefault, type JobAddress, messageNameOf, resultErrorKey } from '../tasks/job-format.ts';
import { pushInBatches } from '../tasks/push-in-batches.ts';
import type { ChildOutcome } from '../tasks/steps.ts';
import type { Job, PreparedJob } from '../tasks/task.ts';
import type { JobLog } from './job-log.ts';
import { ancestorsHeader, eventHeader, heldLanes, laneHash, noticeName, parentHeader } from './parents.ts';
import { decoded } from './stored-values.ts';

/** The value of the checkpoint `gather:NAME`. */
interface Plan {
  readonly id: string;
  readonly count: number;
  /** So many of the last children send a notice. More could fill the log. */
  readonly notifying: number;
  readonly ms: number;
  /** A hash of the children, unless Python wrote the entry. */
  readonly js?: string;
}

/** The index of a child, its outcome, and its result or error. */
type Ending = readonly [index: number, outcome: string, value: unknown];

const ancestorsMax = 50;
const listedChildrenMax = 50;
const checkpointBytesMax = 500_000;
const pollMsMin = 2000;
const pollMsPerChild = 0.5;
const pollMsMax = 300_000;

/** A deploy may reorder the keys of an argument. */
function withSortedKeys(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(withSortedKeys);
  return {
    fields: Object.keys(value)
      .sort()
      .map((key) => [key, withSortedKeys(Reflect.get(value, key))]),
  };
}

function endingOf(index: number, { outcome, state, result, lastError }: DeliveryStatus): Ending {
  // Without an outcome, `completed` does not prove a success.
  const known = outcome ?? (state === 'dead' ? 'failed' : 'unknown');
  return [index, known, (known === 'succeeded' ? result : lastError) ?? null];
}

export class Gather {
  readonly #log: JobLog;
  readonly #name: string;
  readonly #jobs: readonly PreparedJob[];
  readonly #plan: Plan;
  readonly #startMs: number;
  readonly #addresses: readonly JobAddress[];
  readonly #endings = new Map<number, Ending>();
  #checkpoints = 0;

  private constructor(log: JobLog, name: string, jobs: readonly PreparedJob[], plan: Plan, startMs: number) {
    this.#log = log;
    this.#name = name;
    this.#jobs = jobs;
    this.#plan = plan;
    this.#startMs = startMs;
    this.#addresses = jobs.map((job, index) => job.addressWith(`${plan.id}-${index}`));
    for (let entry = this.#nextCheckpoint(); entry !== undefined; entry = this.#nextCheckpoint()) {
      for (const ending of entry.value as Ending[]) this.#endings.set(ending[0], ending);
      this.#checkpoints += 1;
    }
  }

  /** Resolves once every child has been enqueued, by this run or an earlier one. */
  static async start(
    log: JobLog,
    parent: Job['message'],
    name: string,
    jobs: readonly PreparedJob[],
    timeoutMs: number,
  ): Promise<Gather> {
    const held = heldLanes(parent);
    const hash = createHash('sha256');
    for (const job of jobs) {
      const address = job.addressWith('');
      // A generated lane is nobody else's.
      if (address.partition === job.ref.address.partition && held.includes(laneHash(address)))
        throw ownLaneError(address);
      // A getter may have another value in each run, so the hints do not count.
      const { js: _hints, ...payload } = Object(job.entry.value);
      hash.update(JSON.stringify([address, withSortedKeys(payload)]));
    }
    const js = hash.digest('hex').slice(0, 32);
    const notifying = Math.min(jobs.length, Math.floor((limits.logEntriesMax - log.length) / 4));
    const id = randomBytes(8).toString('hex');
    const { at, value } = await log.store(`gather:${name}`, { id, count: jobs.length, notifying, ms: timeoutMs, js });
    const plan = value as Plan;
    if (plan.count !== jobs.length || (plan.js ?? js) !== js) {
      throw new DeadLetter(`gather ${name} has other jobs than in its first run: compute their arguments in a step`);
    }
    const gather = new Gather(log, name, jobs, plan, Date.parse(at));
    if (log.get(`enqueued:${name}`) === undefined) await gather.#enqueue(parent, held, plan.id === id);
    if (plan.id !== id) await gather.#look();
    return gather;
  }

  /** When to look again; null if every child has ended. */
  async wait(): Promise<{ readonly endMs: number; readonly untilEvents?: number } | null> {
    const unfinished = this.#unfinished();
    const { nowMs, events } = this.#log;
    const timeoutAtMs = this.#startMs + this.#plan.ms;
    if (unfinished.length === 0) return null;
    if (nowMs >= timeoutAtMs) return await this.#timeOut(unfinished);
    // A child that ends without a worker sends no notice, and must be seen before it is forgotten.
    const forgetSeconds = this.#jobs.reduce((least, job) => Math.min(least, job.forgetSeconds), forgetSecondsDefault);
    const pollMs = Math.max((nowMs - this.#startMs) / 2, pollMsMin + pollMsPerChild * this.#jobs.length);
    const endMs = Math.min(timeoutAtMs, nowMs + Math.min(pollMs, pollMsMax, (forgetSeconds * 1000) / 4));
    const notices = unfinished.filter((index) => this.#notifies(index)).length;
    return { endMs, ...(notices > 0 && { untilEvents: events + notices }) };
  }

  async results(returnsOutcomes: boolean): Promise<unknown[]> {
    // The job goes on without these children, so redriving one must not change what later runs see.
    if (returnsOutcomes) await this.#store(this.#deadLetters);
    const outcomes: ChildOutcome[] = [];
    for (const index of this.#jobs.keys()) outcomes.push(await this.#outcomeOf(index));
    if (returnsOutcomes) return outcomes;
    const failed = outcomes.filter(({ succeeded }) => !succeeded);
    if (failed.length === 0) return outcomes.map(({ result }) => result);
    const first = `child ${outcomes.indexOf(failed[0])} (${failed[0].outcome}): ${failed[0].error}`;
    const message = `${failed.length} of ${outcomes.length} children of ${this.#name} did not succeed, first ${first}`;
    throw new ChildrenFailed(message, outcomes);
  }

  /** Children that have ended, but may be redriven. They are not stored, so that the parent can be redriven too. */
  #deadLetters: Ending[] = [];

  #nextCheckpoint() {
    return this.#log.get(`children:${this.#plan.id}:${this.#checkpoints}`);
  }

  #notifies(index: number): boolean {
    return index >= this.#plan.count - this.#plan.notifying;
  }

  #endingOf(index: number): Ending | undefined {
    const notice = this.#log.get(noticeName('succeeded', `${this.#plan.id}:${index}`), 'event');
    return this.#endings.get(index) ?? (notice && [index, 'succeeded', notice.value]);
  }

  #unfinished(): number[] {
    return [...this.#jobs.keys()].filter((index) => this.#endingOf(index) === undefined);
  }

  #statuses(indexes: readonly number[]): Promise<DeliveryStatus[]> {
    const names = indexes.map((index) => messageNameOf(this.#addresses[index]));
    return this.#log.throughOutage(() => this.#log.client.jobs.statuses(names));
  }

  async #enqueue(parent: Job['message'], held: readonly string[], isFirstRun: boolean): Promise<void> {
    let indexes = this.#unfinished();
    if (!isFirstRun) {
      // The deduplication window may have passed since an earlier run pushed a part of them.
      const statuses = await this.#statuses(indexes);
      await this.#log.refresh();
      indexes = indexes.filter((index, at) => statuses[at].state === 'unknown' && !this.#endingOf(index));
    }
    const shared = {
      [parentHeader]: JSON.stringify([parent.queue, parent.partition, parent.id]),
      [ancestorsHeader]: held.slice(-ancestorsMax).join(' '),
    };
    const byQueue = new Map<string, PushEntry<unknown>[]>();
    for (const index of indexes) {
      const { queue, partition, key } = this.#addresses[index];
      const headers = this.#notifies(index) ? { [eventHeader]: `${this.#plan.id}:${index}`, ...shared } : shared;
      if (!byQueue.has(queue)) byQueue.set(queue, []);
      byQueue.get(queue)?.push({ headers, ...this.#jobs[index].entry, partition, transactionId: key });
    }
    const { jobs } = this.#log.client;
    for (const [queue, entries] of byQueue) {
      await this.#log.throughOutage(() => pushInBatches(entries, (batch) => jobs.pushAwaited(queue, batch)));
    }
    const listed = this.#addresses.slice(0, listedChildrenMax);
    const children = listed.map(({ queue, partition, key }) => [queue, partition, key]);
    await this.#log.store(`enqueued:${this.#name}`, { children });
  }

  /** Finds the children that have ended without a notice of success. */
  async #look(): Promise<void> {
    const indexes = this.#unfinished();
    const statuses = await this.#statuses(indexes);
    const ended = statuses.flatMap((status, at) => (status.final ? [endingOf(indexes[at], status)] : []));
    // A child may have sent its notice, and then been forgotten.
    if (ended.some(([, outcome]) => outcome !== 'succeeded')) await this.#log.refresh();
    const unreported = ended.filter(([index]) => this.#endingOf(index) === undefined);
    this.#deadLetters = unreported.filter(([, outcome]) => outcome === 'failed');
    for (const ending of this.#deadLetters) this.#endings.set(ending[0], ending);
    await this.#store(unreported.filter(([, outcome]) => outcome !== 'failed'));
  }

  async #timeOut(indexes: readonly number[]): Promise<null> {
    const cancel = (index: number): Promise<unknown> => {
      const { queue, partition, key } = this.#addresses[index];
      return this.#log.client.queue(queue).partition(partition).cancel(key);
    };
    for (let at = 0; at < indexes.length; at += 100) await Promise.allSettled(indexes.slice(at, at + 100).map(cancel));
    await this.#store(indexes.map((index) => [index, 'timed_out', null]));
    return null;
  }

  async #store(endings: readonly Ending[]): Promise<void> {
    for (let start = 0, end = 0; start < endings.length; start = end) {
      for (let bytes = 0; end < endings.length && bytes < checkpointBytesMax; end += 1) {
        bytes += Buffer.byteLength(JSON.stringify(endings[end])) + 1;
      }
      await sendInParts(endings.slice(start, end), async (part) => {
        await this.#log.store(`children:${this.#plan.id}:${this.#checkpoints}`, part);
        this.#checkpoints += 1;
      });
    }
    for (const ending of endings) this.#endings.set(ending[0], ending);
  }

  async #outcomeOf(index: number): Promise<ChildOutcome> {
    const [, outcome, value] = this.#endingOf(index) as Ending;
    const id = encodeId(this.#addresses[index]);
    const failure = (error: string): ChildOutcome => ({ id, outcome, succeeded: false, result: null, error });
    if (outcome !== 'succeeded') return failure(String(value ?? `its outcome is ${outcome}`));
    const resultError = Object(value)[resultErrorKey];
    if (resultError !== undefined) return failure(`its result was not stored: ${resultError}`);
    try {
      const result = await decoded(`a result of gather ${this.#name}`, this.#jobs[index].ref.decode(value));
      return { id, outcome, succeeded: true, result, error: null };
    } catch (error) {
      if (value === null && error instanceof DeadLetter) return failure('its result was not stored or has expired');
      throw error;
    }
  }
}
