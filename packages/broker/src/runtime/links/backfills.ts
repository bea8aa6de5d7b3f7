/**
 * Backfills give a new reader the retained matches of its sources. Until a reader has caught up, pushes are not routed to it:
 * the scan finds them in their turn. Progress is logged with the links, so a backfill resumes after a restart or failover.
 */
import { isGone, type NeedsLoad, type Queue, type Refusal, storageRefusal } from '../../core/mod.ts';
import { ObjectStoreError } from '../../platform/ports/mod.ts';
import { SimpleOperation } from '../loop/operations.ts';
import type { Session } from '../loop/session.ts';
import { bucketUnreadable } from '../reads/failed-read.ts';
import { UpkeepSteps } from '../upkeep/upkeep-steps.ts';
import { downstreamOf, LinkPlan } from './link-plan.ts';
import { type Batch, type ScanStep, SourceScan } from './source-scan.ts';
import { linkItems } from './stored-messages.ts';

/** Work of one slice, see `ScanStep`. */
const sliceWork = 2 * 1024 * 1024;
const retryMs = 2000;

const diskFull: Refusal = { ok: false, code: 'storage_full', message: 'the disk is full' };

/** The longest time for which a request waits for a backfill. */
export const backfillWaitMs = 10_000;

function isQuota(stop: Refusal | NeedsLoad | null): boolean {
  return stop?.ok === false && (stop.code === 'quota_exceeded' || stop.code === 'storage_quota_exceeded');
}

/** One attempt at a backfill, from its logged progress. */
class Attempt {
  readonly scan: SourceScan;
  readonly #session: Session;
  readonly #queue: Queue;
  readonly #steps: Generator<ScanStep, never>;
  readonly #batches: Batch[] = [];
  #reading: Promise<unknown> | null = null;
  #work = 0;

  constructor(session: Session, queue: Queue, upkeep: UpkeepSteps) {
    this.#session = session;
    this.#queue = queue;
    this.scan = new SourceScan(session, () => !upkeep.isStopped && queue.backfill !== null);
    const { nextUs = 0, routed } = queue.backfill ?? {};
    const fromUs = ({ number }: Queue): number =>
      Math.max(nextUs, routed?.queues.includes(number) ? routed.untilUs : 0);
    this.#steps = this.scan.steps(queue.route?.sources.map((each) => each.queue) ?? [], fromUs);
  }

  /** Scans until it needs the disk or has done `workMax`. True when nothing is left. */
  #advance(workMax: number): boolean {
    while (this.#reading === null && this.#work < workMax) {
      const { value } = this.#steps.next();
      if (value === 'end') return true;
      if (typeof value === 'number') this.#work += value;
      else if (value instanceof Promise) {
        this.#reading = value;
        // It is awaited after the decision.
        value.catch(() => undefined);
      } else this.#batches.push(value);
    }
    return false;
  }

  async read(upkeep: UpkeepSteps): Promise<void> {
    this.#work = 0;
    do {
      await this.#reading;
      this.#reading = null;
      upkeep.goOn();
      this.#advance(sliceWork);
    } while (this.#reading !== null);
  }

  /** Writes the links of what was read, and of what was pushed since. */
  decide(ignoresQuotas: boolean): Refusal | NeedsLoad | null {
    const { context, host, state, access, turns } = this.#session;
    const { backfill, number, tenant } = this.#queue;
    if (backfill === null) return null;
    let stop: Refusal | NeedsLoad | null = host.isDiskFull() ? diskFull : storageRefusal(state.tenants, tenant);
    if (ignoresQuotas && isQuota(stop)) stop = state.tenants.memory.exhausted;
    const isAtEnd = this.#advance(2 * sliceWork);
    let { nextUs, read } = backfill;
    while (stop === null && this.#batches.length > 0) {
      const [batch] = this.#batches;
      stop = this.#link(batch, ignoresQuotas);
      if (stop !== null) break;
      this.#batches.shift();
      access.end();
      nextUs = batch.stampUs + 1;
      read += batch.messages.length;
    }
    turns.addWork(this.#work);
    const progress =
      isAtEnd && stop === null ? null : { ...backfill, nextUs, read, total: Math.max(read, backfill.total) };
    if (progress?.nextUs !== backfill.nextUs) context.journal.backfill({ queue: number, progress });
    return stop;
  }

  #link({ stampUs, runs, messages }: Batch, ignoresQuotas: boolean): Refusal | NeedsLoad | null {
    const { state, nowUs } = this.#session.context;
    const due = Float64Array.from(messages, ({ originPid, originOffset }) => {
      const row = state.due.size === 0 ? -1 : state.due.find(originPid, originOffset);
      if (row < 0 || state.due.isCancelled(row) || !state.due.isWaiting(row, nowUs)) return 0;
      return state.due.dueUsOf(row) * (state.due.isDate(row) ? 1 : -1);
    });
    const live = runs.map((run) => ({ ...run, items: run.items.filter((item) => !isGone(state, messages[item])) }));
    const plan = new LinkPlan(this.#session, { ...linkItems(this.#session, messages), due }, stampUs);
    const readers = [this.#queue, ...downstreamOf([{ queue: this.#queue }])];
    const stop = plan.plan(live, readers, { bytes: 0, partitions: 0, positions: 0, delayed: 0 });
    if (stop !== null && !(ignoresQuotas && isQuota(stop))) return stop;
    plan.emit();
    return null;
  }
}

interface Job {
  readonly upkeep: UpkeepSteps;
  readonly waiters: Set<() => void>;
  attempt: Attempt | null;
  error: string | undefined;
  ignoresQuotas?: boolean;
}

export class Backfills {
  readonly #session: Session;
  readonly #jobs = new Map<Queue, Job>();
  readonly #running = new Set<Promise<void>>();
  #isStopped = false;

  constructor(session: Session) {
    this.#session = session;
  }

  /** Runs the backfills that the state asks for. */
  start(): void {
    for (const queue of this.#session.state.links.backfilling) {
      if (this.#isStopped || this.#jobs.has(queue)) continue;
      const upkeep = new UpkeepSteps(this.#session.host.scheduler);
      const job: Job = { upkeep, waiters: new Set(), attempt: null, error: undefined };
      this.#jobs.set(queue, job);
      const running: Promise<void> = this.#run(queue, job).then(() => void this.#running.delete(running));
      this.#running.add(running);
    }
  }

  async #run(queue: Queue, job: Job): Promise<void> {
    const { upkeep } = job;
    let { route } = queue;
    while (queue.backfill !== null && !upkeep.isStopped) {
      try {
        await (job.error === undefined ? upkeep.pause() : upkeep.wait(retryMs));
        if (job.attempt === null || route !== queue.route) job.attempt = new Attempt(this.#session, queue, upkeep);
        ({ route } = queue);
        const { attempt } = job;
        await attempt.read(upkeep);
        await this.#decide(queue, () => (route === queue.route ? attempt.decide(job.ignoresQuotas === true) : null));
        job.error = undefined;
      } catch (error) {
        const { message } = error as Error;
        if (job.error === undefined && !upkeep.isStopped) {
          this.#session.host.log('warn', `a backfill of queue ${queue.name} is stalled: ${message}`);
        }
        job.attempt = null;
        job.error = error instanceof ObjectStoreError ? bucketUnreadable.message : message;
        for (const wake of job.waiters) wake();
      }
    }
    this.#jobs.delete(queue);
    for (const wake of job.waiters) wake();
  }

  #decide({ tenant }: Queue, decide: () => Refusal | NeedsLoad | null): Promise<void> {
    return new Promise((resolve, reject) => {
      const send = (failure: Refusal | null): void => (failure ? reject(new Error(failure.message)) : resolve());
      this.#session.submit(new SimpleOperation<null>(decide, { caller: { tenant }, encode: () => undefined, send }));
    });
  }

  /** Called for each block that is appended to a queue with readers. */
  appended({ readers }: Queue, pid: number, offset: number): void {
    if (this.#jobs.size > 0) for (const reader of readers) this.#jobs.get(reader)?.attempt?.scan.add(pid, offset);
  }

  /** Lets the tenant's running backfills finish, because a queue is unavailable until they have. */
  waiveQuotas(tenant: number): void {
    for (const [queue, job] of this.#jobs) if (queue.tenant === tenant) job.ignoresQuotas = true;
  }

  errorOf(queue: Queue): string | undefined {
    return this.#jobs.get(queue)?.error;
  }

  /** Calls `then` when the backfill ends or stalls, at the latest after `ms`. False: there is nothing to wait for. */
  wait(queue: Queue, then: () => void, ms = backfillWaitMs): boolean {
    const job = queue.backfill === null ? undefined : this.#jobs.get(queue);
    if (job === undefined || job.error !== undefined || this.#isStopped) return false;
    const wake = (): void => {
      job.waiters.delete(wake);
      cancel();
      then();
    };
    const cancel = this.#session.host.scheduler.after(ms, wake);
    job.waiters.add(wake);
    return true;
  }

  /** Ends all waits at once, and resolves when no backfill reads any more. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    for (const { upkeep, waiters } of this.#jobs.values()) {
      upkeep.stop();
      for (const wake of waiters) wake();
    }
    await Promise.all(this.#running);
  }
}
