/** A parent's side of `gather`: enqueues the children once, and collects their outcomes in the parent's log. */
import { createHash, randomBytes } from 'node:crypto';
import type { DeliveryStatus, MessageHeaders, MessageName, PushEntry, PushResult } from '@lanemq/client';
import {
  entryName,
  jobHeaders,
  jobIdHeader,
  limits,
  parentHeader,
  preparedMsOf,
  sendInParts,
  splitEntryName,
  stringifyJson,
} from '@lanemq/protocol';
import { ownLaneError } from '../tasks/current-job.ts';
import { ChildrenFailed, DeadLetter } from '../tasks/errors.ts';
import {
  accountOf,
  encodeId,
  escapeAccount,
  forgetSecondsDefault,
  type JobAddress,
  messageNameOf,
  resultErrorKey,
  separator,
} from '../tasks/job-format.ts';
import { pushInBatches } from '../tasks/push-in-batches.ts';
import { collision, mayCollide } from '../tasks/shared-keys.ts';
import type { ChildOutcome } from '../tasks/steps.ts';
import type { Job, PreparedJob } from '../tasks/task.ts';
import { storeChildRanges } from './child-ranges.ts';
import type { JobLog } from './job-log.ts';
import type { JobRun } from './job-run.ts';
import {
  ancestorsHeader,
  ancestorsMax,
  claimPrefix,
  eventHeader,
  hasGivenUp,
  heldLanes,
  laneHash,
  logEnd,
  logHeader,
  noticeName,
  Parents,
  soleParentOf,
  watchedHeader,
} from './parents.ts';
import { decoded } from './stored-values.ts';
import { type ChildName, deleteWatches, putWatches, unlessRefused, type WatchName } from './watches.ts';

/** The value of the checkpoint `gather:NAME`. */
interface Plan {
  readonly id: string;
  readonly count: number;
  /** So many of the last children send a notice. More could fill the log. */
  readonly notifying: number;
  readonly ms: number;
  /** A hash of the children, unless Python wrote the entry. */
  readonly js?: string;
  /** Whether the job had been redriven. Missing if release 0.7 wrote the entry. */
  readonly redriven?: boolean;
  /** The account that children inherit unless they name one. Missing if they inherit none. */
  readonly account?: string | undefined;
}

/** The value of the checkpoint `round:ID:N`, with which a redriven parent begins to wait anew. */
interface Round {
  /** The timeout, which a deploy may have raised. */
  readonly ms: number;
  /** The timeouts in so many checkpoints are void. */
  readonly voids: number;
  /** The children that are enqueued again, under new keys. */
  readonly renewed: readonly number[];
}

/** The index of a child, its outcome, and its result or error. */
type Ending = readonly [index: number, outcome: string, value: unknown];

const listedChildrenMax = 50;
const checkpointBytesMax = 500_000;
const pollMsMin = 2000;
const pollMsPerChild = 0.5;
const pollMsMax = 300_000;

/** A deploy may reorder the keys of an argument. */
function withSortedKeys(value: unknown): unknown {
  // Release 0.9 read a large integer as a number, and its hashes must still match.
  if (typeof value === 'bigint') return Number(value);
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(withSortedKeys);
  return {
    fields: Object.keys(value)
      .sort()
      .map((key) => [key, withSortedKeys(Reflect.get(value, key))]),
  };
}

function endingOf(index: number, status: DeliveryStatus): Ending {
  const { outcome, state, resultError, lastError } = status;
  const result = resultError ? { [resultErrorKey]: resultError } : status.result;
  // Without an outcome, `completed` does not prove a success.
  const known = outcome ?? (state === 'dead' ? 'failed' : 'unknown');
  return [index, known, (known === 'succeeded' ? result : lastError) ?? null];
}

/** For a job that has succeeded: lets the children go on that it has not waited for, also once it is forgotten. */
export async function releaseChildren(log: JobLog, job: Job['message'], gathers: Iterable<Gather>): Promise<void> {
  const watches = log.checkpoints().flatMap(([key, { value }]): WatchName[] => {
    const [prefix, name] = splitEntryName(key);
    const isOpen = (prefix === 'enqueued' || prefix === 'renewed') && !log.get(entryName('ended', name));
    return isOpen ? (Object(value).watches ?? []) : [];
  });
  const left = [...gathers].filter((gather) => gather.isUnfinished);
  if (watches.length === 0 && left.length === 0) return;
  const { outcome } = await log.throughOutage(() => log.client.jobs.readLog(log.name, logEnd));
  if (hasGivenUp(outcome)) return;
  for (const gather of left) await gather.release(soleParentOf(job.headers));
  await log.throughOutage(() => deleteWatches(log.client, watches));
}

export class Gather {
  readonly #log: JobLog;
  readonly #name: string;
  readonly #jobs: readonly PreparedJob[];
  readonly #plan: Plan;
  /** Dates the IDs of children with their own keys, the same in every run. */
  readonly #preparedMs: number;
  #startMs: number;
  readonly #addresses: JobAddress[];
  #timeoutMs: number;
  #round = 0;
  #renewed: readonly number[] = [];
  readonly #endings = new Map<number, Ending>();
  #checkpoints = 0;

  private constructor(log: JobLog, name: string, jobs: readonly PreparedJob[], plan: Plan, startMs: number) {
    this.#log = log;
    this.#name = name;
    this.#jobs = jobs;
    this.#plan = plan;
    this.#timeoutMs = plan.ms;
    this.#preparedMs = startMs;
    this.#startMs = startMs;
    this.#addresses = jobs.map((job, index) => job.addressWith(`${plan.id}-${index}`));
    this.#readLog();
  }

  /**
   * Resolves once every child has been enqueued, by this run or an earlier one.
   *
   * @param caught the failures after which an earlier run has gone on, so that a redrive must not repair them
   */
  static async start(
    log: JobLog,
    { message: parent }: JobRun,
    name: string,
    given: readonly PreparedJob[],
    timeoutMs: number,
    caught?: readonly Ending[],
  ): Promise<Gather> {
    const stored = log.get(entryName('gather', name))?.value as Plan | undefined;
    const inherited = parent.partition.includes(separator) && accountOf(parent.partition);
    const account = stored ? stored.account : inherited || undefined;
    const jobs = given.map((job) => inAccount(job, account));
    const held = stored === undefined ? heldLanes(parent) : [];
    for (const job of jobs) {
      const address = job.addressWith('');
      // A generated lane is nobody else's.
      if (address.partition === job.addressWith('other').partition && held.includes(laneHash(address)))
        throw ownLaneError(address);
      if (job.entry.headers?.[jobHeaders.uniqueMode] === 'debounce' && stored === undefined)
        throw new DeadLetter(
          'a child cannot be debounced, since a later call would replace it: give it debounce: false',
        );
    }
    const js = hashOf(jobs);
    const notifying = Math.min(jobs.length, Math.floor((limits.logEntriesMax - log.length) / 4));
    const id = randomBytes(8).toString('hex');
    const redriven = parent.redriven === true;
    const first: Plan = { id, count: jobs.length, notifying, ms: timeoutMs, js, redriven, account };
    const { at, value } = await log.store(entryName('gather', name), first);
    const plan = value as Plan;
    // Release 0.7, or code with fewer tasks, has not escaped the keys of its children.
    const hasPlainKeys = plan.js !== js && plan.js === hashOf(jobs.map(withPlainKey));
    const gather = new Gather(log, name, hasPlainKeys ? jobs.map(withPlainKey) : jobs, plan, Date.parse(at));
    for (const ending of caught ?? []) if (ending[1] !== 'succeeded') gather.#endings.set(ending[0], ending);
    const isDecided = caught !== undefined || log.get(entryName('ended', name)) !== undefined;
    // Release 0.7 did not store that a gather had returned, but a later checkpoint shows it.
    const hasGoneOn = (): boolean =>
      log.checkpoints().findLast(([key]) => !key.includes(plan.id))?.[0] !== entryName('enqueued', name);
    const hasEnded = isDecided || (plan.redriven === undefined && gather.#unfinished().length === 0 && hasGoneOn());
    if (plan.count !== jobs.length || (!hasEnded && !hasPlainKeys && (plan.js ?? js) !== js)) {
      throw new DeadLetter(`gather ${name} has other jobs than in its first run: compute their arguments in a step`);
    }
    if (log.get(gather.#enqueuedName) === undefined) await gather.#enqueue(parent, plan.id === id);
    else if (!hasEnded && gather.#watches === undefined) await gather.#watch(parent);
    if (redriven && !isDecided) await gather.#repair(parent, timeoutMs);
    // A child with its own key may have ended before the gather began.
    if (plan.id !== id || jobs.some((_, index) => gather.#child(index).isKeyed)) await gather.#look();
    return gather;
  }

  /** When to look again; null if every child has ended. */
  async wait(): Promise<{ readonly endMs: number; readonly untilEvents?: number } | null> {
    const unfinished = this.#unfinished();
    const { nowMs, events } = this.#log;
    const timeoutAtMs = this.#startMs + this.#timeoutMs;
    if (unfinished.length === 0) return null;
    if (nowMs >= timeoutAtMs) return await this.#timeOut(unfinished);
    // A child that ends without a worker sends no notice, and must be seen before it is forgotten.
    const forgetSeconds = this.#jobs.reduce((least, job) => Math.min(least, job.forgetSeconds), forgetSecondsDefault);
    const pollMs = Math.max((nowMs - this.#startMs) / 2, pollMsMin + pollMsPerChild * this.#jobs.length);
    const endMs = Math.min(timeoutAtMs, nowMs + Math.min(pollMs, pollMsMax, (forgetSeconds * 1000) / 4));
    const notices = unfinished.filter((index) => this.#notifies(index)).length;
    return { endMs, ...(notices > 0 && { untilEvents: events + notices }) };
  }

  /** When the last child ended, as far as the notices tell. */
  get endedMs(): number {
    return this.#jobs.reduce((last, _, index) => {
      const kind = this.#endingOf(index)?.[1] === 'succeeded' ? 'succeeded' : 'failed';
      const notice = this.#log.get(noticeName(kind, `${this.#plan.id}:${index}`), 'event');
      return Math.max(last, notice === undefined ? this.#log.nowMs : Date.parse(notice.at));
    }, this.#startMs);
  }

  async results(returnsOutcomes: boolean): Promise<unknown[]> {
    // The job goes on without these children, so redriving one must not change what later runs see.
    if (returnsOutcomes) await this.#store(this.#deadLetters);
    const mayRun = [...this.#endings.values()].some(
      ([, outcome]) => outcome === 'timed_out' || (outcome === 'failed' && !returnsOutcomes),
    );
    if (!mayRun && this.#log.get(entryName('ended', this.#name)) === undefined)
      await this.#log.throughOutage(() => deleteWatches(this.#log.client, this.#watches ?? []).catch(unlessRefused));
    const outcomes: ChildOutcome[] = [];
    for (const index of this.#jobs.keys()) outcomes.push(await this.#outcomeOf(index));
    if (returnsOutcomes) return outcomes;
    const failed = outcomes.filter(({ succeeded }) => !succeeded);
    if (failed.length === 0) return outcomes.map(({ result }) => result);
    await this.#log.store(entryName('unmet', this.#plan.id, this.#round), null);
    const { id, outcome, error } = failed[0];
    const index = outcomes.indexOf(failed[0]);
    const cause = error ? `: ${error.split('\n', 1)[0]}` : '';
    const first = `child ${index} (${outcome})${cause}\nChild: ${id}`;
    const message = `${failed.length} of ${outcomes.length} children of ${this.#name} did not succeed, first ${first}`;
    throw new ChildrenFailed(message, outcomes);
  }

  get isUnfinished(): boolean {
    return this.#unfinished().length > 0;
  }

  /** Lets the unfinished children outlive their parent. Cancelling `ancestor` still stops them. */
  async release(ancestor: MessageName | null): Promise<void> {
    for (const [queue, indexes] of this.#byQueue(this.#unfinished())) {
      // These cannot tell a success from their missing watch. A claim without a parent is always wanted.
      if (!this.#watches?.some(([holder]) => holder === queue)) await this.#claim(indexes, {}, 'none');
      if (ancestor === null) continue;
      const watch = { parent: ancestor, hasAncestors: true, isInherited: true, gather: this.#plan.id, queue } as const;
      const children = indexes.map((index) => [index, this.#child(index)] as const);
      await this.#log.throughOutage(() => putWatches(this.#log.client, watch, this.#round, children));
    }
  }

  /** Children that have ended, but may be redriven. They are not stored, so that the parent can be redriven too. */
  #deadLetters: Ending[] = [];

  get #enqueuedName(): string {
    return this.#round === 0 ? entryName('enqueued', this.#name) : entryName('renewed', this.#plan.id, this.#round);
  }

  /** Undefined if release 0.7 has enqueued the children. */
  get #watches(): readonly WatchName[] | undefined {
    return Object(this.#log.get(this.#enqueuedName)?.value).watches;
  }

  #readLog(): void {
    const { id } = this.#plan;
    let voids = 0;
    for (;;) {
      const entry = this.#log.get(entryName('round', id, this.#round + 1));
      if (entry === undefined) break;
      const round = entry.value as Round;
      this.#round += 1;
      this.#startMs = Date.parse(entry.at);
      this.#renewed = round.renewed;
      this.#timeoutMs = round.ms;
      voids = round.voids;
      for (const index of round.renewed)
        this.#addresses[index] = { ...this.#addresses[index], key: `${id}-${index}-${this.#round}` };
    }
    this.#endings.clear();
    for (this.#checkpoints = 0; ; this.#checkpoints += 1) {
      const entry = this.#log.get(entryName('children', id, this.#checkpoints));
      if (entry === undefined) return;
      for (const ending of entry.value as Ending[])
        if (this.#checkpoints >= voids || ending[1] !== 'timed_out') this.#endings.set(ending[0], ending);
    }
  }

  /** Starts the timeout again after a redrive. If the gather had failed, the children that ran out of time get another run. */
  async #repair(parent: Job['message'], timeoutMs: number): Promise<void> {
    const { id, redriven } = this.#plan;
    const hasFailed = this.#log.get(entryName('unmet', id, this.#round)) !== undefined;
    if (!hasFailed && (redriven || this.#round > 0 || this.#unfinished().length === 0)) return;
    const late = [...this.#endings.values()].flatMap(([index, outcome]) =>
      hasFailed && outcome === 'timed_out' ? index : [],
    );
    const statuses = await this.#statuses(late);
    const renewed = late.filter((_, at) => hasGivenUp(statuses[at].outcome));
    const round: Round = { voids: hasFailed ? this.#checkpoints : 0, renewed, ms: Math.max(this.#plan.ms, timeoutMs) };
    await this.#log.store(entryName('round', id, this.#round + 1), round);
    this.#readLog();
    await this.#enqueue(parent, false);
  }

  #child(index: number): ChildName {
    const { queue, partition, key } = this.#addresses[index];
    const isUnique = this.#jobs[index].entry.headers?.[jobHeaders.unique] !== undefined;
    return { queue, partition, id: key, isKeyed: isUnique || !key.startsWith(this.#plan.id) };
  }

  #byQueue(indexes: readonly number[]): Map<string, number[]> {
    const groups = new Map<string, number[]>();
    for (const index of indexes) {
      const { queue } = this.#addresses[index];
      if (!groups.has(queue)) groups.set(queue, []);
      groups.get(queue)?.push(index);
    }
    return groups;
  }

  /** By the queue of the children. */
  async #watch(parent: Job['message']): Promise<Map<string, WatchName[]>> {
    const { client, name } = this.#log;
    const watches = new Map<string, WatchName[]>();
    for (const [queue, indexes] of this.#byQueue([...this.#jobs.keys()])) {
      const watch = { parent: name, hasAncestors: heldLanes(parent).length > 1, gather: this.#plan.id, queue };
      const children = indexes.map((index) => [index, this.#child(index)] as const);
      watches.set(queue, await this.#log.throughOutage(() => putWatches(client, watch, this.#round, children)));
    }
    return watches;
  }

  #isDated(index: number): boolean {
    return preparedMsOf(this.#jobs[index].entry.headers) !== undefined;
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

  async #enqueue(parent: Job['message'], isFirstRun: boolean): Promise<void> {
    const log = this.#log;
    const [watches, { logId }] = await Promise.all([
      this.#watch(parent),
      log.throughOutage(() => log.client.jobs.readLog(log.name, logEnd)),
    ]);
    const indexes = this.#round === 0 ? this.#unfinished() : this.#renewed;
    try {
      for (const [queue, own] of this.#byQueue(indexes)) {
        const link = {
          [parentHeader]: JSON.stringify([parent.queue, parent.partition, parent.id]),
          [ancestorsHeader]: heldLanes(parent).slice(-ancestorsMax).join(' '),
          ...(watches.get(queue)?.[0]?.[0] === queue && { [watchedHeader]: '1' }),
        };
        const absent = isFirstRun ? own : await this.#missing(own);
        const pushed = await this.#push(queue, absent, link, String(logId), parent.headers?.[jobHeaders.priority]);
        const existing = own.filter((index) => this.#child(index).isKeyed && !pushed.has(index));
        await this.#checkKeys(existing.filter((index) => mayCollide(this.#addresses[index].key)));
        await this.#claim(existing, link);
      }
      if (this.#round === 0 && this.#jobs.length > listedChildrenMax)
        await storeChildRanges(log, this.#plan.id, this.#addresses, this.#plan.notifying);
      const listed = this.#addresses.slice(0, listedChildrenMax);
      const children = listed.map(({ queue, partition, key }) => [queue, partition, key]);
      await log.store(this.#enqueuedName, { children, watches: [...watches.values()].flat() });
    } finally {
      // If the parent has ended meanwhile, a sweep may have deleted the watches before the children were there.
      if (log.isInterrupted || this.#watches === undefined) await this.#watch(parent);
    }
  }

  async #checkKeys(indexes: readonly number[]): Promise<void> {
    for (const [at, { offset }] of (await this.#statuses(indexes)).entries()) {
      if (offset === null) continue;
      const { queue, partition, key } = this.#addresses[indexes[at]];
      const peek = () => this.#log.client.admin.peek(queue, partition, { offset, limit: 1 }).catch(unlessRefused);
      const page = await this.#log.throughOutage(peek);
      const fault = collision(Object(this.#jobs[indexes[at]].entry.value).task, key, page?.records[0]);
      if (fault) throw new DeadLetter(`${fault}, and rename gather ${this.#name}`);
    }
  }

  /** The deduplication window may have passed since an earlier run pushed a part of them. */
  async #missing(indexes: readonly number[]): Promise<number[]> {
    const statuses = await this.#statuses(indexes);
    await this.#log.refresh();
    return indexes.filter((index, at) => statuses[at].state === 'unknown' && !this.#endingOf(index));
  }

  /** Returns the children that were no duplicates. */
  async #push(
    queue: string,
    indexes: readonly number[],
    link: MessageHeaders,
    logId: string,
    priority: string | undefined,
  ): Promise<Set<number>> {
    const entries = indexes.map((index): PushEntry<unknown> => {
      const { partition, id, isKeyed } = this.#child(index);
      const { entry } = this.#jobs[index];
      const headers = {
        ...(priority && { [jobHeaders.priority]: priority }),
        ...entry.headers,
        ...link,
        ...(this.#isDated(index) && { [jobIdHeader]: String(this.#preparedMs) }),
        ...(!isKeyed && { [logHeader]: logId }),
        ...(this.#notifies(index) && { [eventHeader]: `${this.#plan.id}:${index}` }),
      };
      return { ...entry, headers, partition, transactionId: id };
    });
    const results: PushResult[] = [];
    const push = async (batch: readonly PushEntry<unknown>[]): Promise<PushResult[]> => {
      // After a freeze, another worker may have enqueued these children, and their keys may be forgotten.
      while (this.#log.mayHaveLostLease) await this.#log.confirmLease();
      return await this.#log.client.jobs.pushAwaited(queue, batch);
    };
    await this.#log.throughOutage(() => pushInBatches(entries, push, results));
    return new Set(indexes.filter((_, at) => results[at].status !== 'duplicate'));
  }

  /** Tells jobs that existed already of their further parent. */
  async #claim(indexes: readonly number[], link: MessageHeaders, id = this.#plan.id): Promise<void> {
    const { jobs } = this.#log.client;
    const claim = (index: number) =>
      this.#log.throughOutage(() =>
        jobs.sendEvent(messageNameOf(this.#addresses[index]), claimPrefix + id, link).catch(unlessRefused),
      );
    await sendInParts(indexes, (part) => Promise.all(part.map(claim)), { itemsMax: 100 });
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
    const parents = new Parents(this.#log.client, () => {});
    for (const own of this.#byQueue(indexes).values()) {
      const children = own.map((index) => this.#child(index));
      await this.#log.throughOutage(() => parents.cancel(children, [this.#log.name.id]).catch(unlessRefused));
    }
    await this.#store(indexes.map((index) => [index, 'timed_out', null]));
    return null;
  }

  async #store(all: readonly Ending[]): Promise<void> {
    const endings: Ending[] = [];
    for (const ending of all) {
      const [index, outcome, value] = ending;
      // A result may fill an entry by itself.
      if (outcome !== 'succeeded' || Buffer.byteLength(stringifyJson(value) as string) < checkpointBytesMax)
        endings.push(ending);
      else await this.#log.store(noticeName(outcome, `${this.#plan.id}:${index}`), value, 'event');
    }
    for (let start = 0, end = 0; start < endings.length; start = end) {
      for (let bytes = 0; end < endings.length && bytes < checkpointBytesMax; end += 1) {
        bytes += Buffer.byteLength(stringifyJson(endings[end]) as string) + 1;
      }
      await sendInParts(endings.slice(start, end), async (part) => {
        await this.#log.store(entryName('children', this.#plan.id, this.#checkpoints), part);
        this.#checkpoints += 1;
      });
    }
    for (const ending of endings) this.#endings.set(ending[0], ending);
  }

  async #outcomeOf(index: number): Promise<ChildOutcome> {
    const [, outcome, value] = this.#endingOf(index) as Ending;
    const id = encodeId({ ...this.#addresses[index], ...(this.#isDated(index) && { preparedMs: this.#preparedMs }) });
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

function hashOf(jobs: readonly PreparedJob[]): string {
  const hash = createHash('sha256');
  for (const job of jobs) {
    // A getter may have another value in each run, so the hints do not count.
    const { js: _hints, ...payload } = Object(job.entry.value);
    hash.update(JSON.stringify([job.addressWith(''), withSortedKeys(payload)]));
  }
  return hash.digest('hex').slice(0, 32);
}

const withPlainKey = (job: PreparedJob): PreparedJob => ({
  ...job,
  addressWith: (key) => job.plainAddress ?? job.addressWith(key),
});

/** A child that names no account has its parent's, so that erasing or pausing the customer reaches it. */
function inAccount(job: PreparedJob, account: string | undefined): PreparedJob {
  if (account === undefined || job.ref.account !== null) return job;
  const moved = (address: JobAddress): JobAddress => ({
    ...address,
    partition: escapeAccount(account) + address.partition.slice(address.partition.indexOf(separator)),
  });
  return {
    ...job,
    addressWith: (key) => moved(job.addressWith(key)),
    plainAddress: job.plainAddress && moved(job.plainAddress),
  };
}
