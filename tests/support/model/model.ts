/**
 * What the manual promises about jobs. The model has a record for each job and schedule, and knows nothing of partitions,
 * cursors or leases. Workers are concurrent, so it says what may happen, not what will.
 *
 * `apply` throws for an event that must never happen. `disagreement` and `outstanding` name what must come right in time.
 */
import assert from 'node:assert/strict';
import type {
  Args,
  Behaviour,
  Calls,
  Effect,
  Enqueued,
  Event,
  Filter,
  JobOptions,
  Row,
  ScheduleOptions,
  Start,
  Status,
  View,
} from './events.ts';
import type { History } from './generator.ts';

/** A job or a version of a schedule. */
interface Cancellable {
  readonly id: string;
  readonly label: string;
  mayBeCancelled?: boolean;
  cancels?: number;
}

export interface Job extends Cancellable, Args {
  readonly task: string;
  readonly account: string | null;
  readonly key: string | undefined;
  readonly lane: string;
  readonly header: string | undefined;
  readonly options: JobOptions;
  /** Its place in its call. */
  readonly index: number;
  readonly enqueuedMs: number;
  /** The option that it has taken for each choice. */
  readonly effects: Map<string, string>;
  /** The job that had its key before, until the call has returned. */
  holder: Job | undefined;
  dueMs: number;
  /** The due time that applies once `reschedule` has returned. */
  movedMs?: number;
  /** It expires between these two times. */
  expiresFromMs: number;
  expiresMs: number;
  runs: number;
  /** By its last status. */
  phase?: string;
  /** The outcome that a status has shown. */
  seen?: string | null;
  isDelayed: boolean;
  isCancelled?: boolean;
  isErased?: boolean;
  hasEvent?: boolean;
  mustNotStart?: boolean;
  /** Its lease may have expired at a worker. */
  mayBeLost?: boolean;
}

interface Schedule extends Cancellable, ScheduleOptions {
  readonly firstMs: number;
  hasFired?: boolean;
}

interface Run {
  readonly id: string;
  readonly pid: number;
  readonly lane: string;
  mayOverlap: boolean;
}

type Rules = { readonly [Name in keyof Calls]?: (call: Calls[Name]) => unknown };

const never = Number.POSITIVE_INFINITY;
const hourMs = 3_600_000;
const forgetMs = hourMs;
/** The processes of a history read their clocks at different moments. */
const slackMs = 3000;
const unfinished = ['queued', 'delayed', 'running', 'retrying', 'waiting'];
/** Behaviours that need a single run, unless there is a fault. */
const runsOnce: readonly Behaviour[] = ['return', 'work', 'hold'];
/** The choices that a job has made once it has succeeded. */
const choices: Partial<Record<Behaviour, readonly string[]>> = {
  fallback: ['payment', 'shipment'],
  detail: ['payment'],
  holdAfterDetail: ['payment'],
  loop: ['mail 0', 'mail 1', 'mail 2'],
  raceSteps: ['purchase'],
  raceWaits: ['purchase'],
};

const millis = (duration: string | undefined, absent = 0): number =>
  duration ? Number.parseFloat(duration) * 1000 : absent;
const mayFail = ({ does }: Job): boolean => does === 'fail';
const applyRule = <Name extends keyof Calls>(rules: Rules, name: Name, call: Calls[Name]): unknown =>
  rules[name]?.(call);
const matches = (job: Job, { account, task }: Filter): boolean =>
  job.task !== 'unserved' && (!account || job.account === account) && (!task || job.task === task);

export class Model {
  /** By ID, in the order of their first calls. */
  readonly jobs = new Map<string, Job>();
  readonly schedules = new Map<string, Schedule>();
  /** By process ID. */
  readonly workers = new Map<number, { readonly slots: number; racingStarts: number }>();
  readonly pausedAccounts = new Set<string | null>();
  isPaused = false;
  /** An event happens between these two times. */
  nowMs = 0;
  latestMs = 0;
  readonly #history: History;
  /** Every version of a schedule, by the label in its arguments. */
  readonly #versions = new Map<string, Schedule>();
  /** When a run with each label last started. */
  readonly #startedMs = new Map<string, number>();
  readonly #startedIds = new Set<string>();
  /** By account: the pause of a `RetryLater`, from a moment after a status has shown it. */
  readonly #blocks = new Map<string | null, { readonly fromMs: number; readonly untilMs: number }>();
  #runs: Run[] = [];
  /** A fault or a jump of the time may have taken a job from its worker. */
  #hasDisruption = false;
  #hasFault = false;
  #hasLostWorker = false;
  #descending: Job[] = [];

  constructor(history: History) {
    this.#history = history;
  }

  /** A call takes effect between its two events. `before` lifts restrictions, and `after` adds them. Both know its result. */
  apply(event: Event): void {
    if ('ms' in event) this.nowMs = event.ms;
    if (event.kind === 'start') this.#start(event);
    else if (event.kind === 'effect') this.#effect(event);
    else if (event.kind === 'end')
      this.#runs = this.#runs.filter(({ id, pid }) => id !== event.id || pid !== event.pid);
    else applyRule(event.kind === 'before' ? this.#before : this.#after, event.call.name, event.call);
  }

  readonly #before: Rules = {
    enqueue: (call) => {
      if (call.error) this.#checkRefusal(call);
      else for (const [index, args] of call.list.entries()) this.#enqueue(call, args, call.result[index], index);
    },
    resume: () => {
      this.isPaused = false;
      for (const account of this.pausedAccounts) this.#blocks.delete(account);
      this.pausedAccounts.clear();
    },
    retry: ({ id, result }) => {
      const job = this.job(id);
      if (job.seen === 'failed' && !job.mayBeCancelled && !job.isErased)
        assert.ok(result, 'a failed job is not retried');
      if (result) assert.ok(mayFail(job) || this.#hasDisruption, 'a job that has not failed is retried');
      if (result) Object.assign(job, { seen: null });
    },
    runNow: ({ id, result }) => {
      const job = this.job(id);
      const isDelayed = this.latestMs + slackMs < job.dueMs && !this.#mayHaveEnded(job);
      assert.ok(result || !isDelayed, 'runNow is false for a delayed job');
      if (result) Object.assign(job, { dueMs: 0, isDelayed: false });
    },
    retryAll: ({ filter }) => {
      for (const job of this.#where(filter))
        if ((job.seen ?? 'failed') === 'failed') Object.assign(job, { seen: null });
    },
    cancel: ({ id }) => this.#mayCancel([this.job(id)]),
    withdraw: ({ id, result }) => result && this.#mayCancel([this.job(id)]),
    reschedule: ({ id, result }) => {
      const job = this.job(id);
      // A later call may bring a debounced job forward.
      if (result)
        Object.assign(job, { dueMs: 0, isDelayed: true, movedMs: job.options.debounce ? 0 : this.nowMs + 60_000 });
    },
    cancelAll: ({ filter }) => filter.dryRun || this.#mayCancel([...this.#where(filter), ...this.#versions.values()]),
    erase: ({ account }) => this.#mayCancel([...this.#where({ account }), ...this.#versions.values()]),
    send: ({ id }) => Object.assign(this.job(id), { hasEvent: true }),
    schedule: ({ id, label, options, result }) => {
      const version = { ...options, id, label, firstMs: result };
      this.#versions.set(label, version);
      this.schedules.set(id, version);
    },
    start: ({ pid, slots }) => this.workers.set(pid, { slots, racingStarts: 0 }),
    skip: ({ seconds, fetched }) => {
      this.#disrupt();
      // Workers cannot renew their leases during a skip. Only after a long one does the broker extend them.
      if (seconds > 100 || this.workers.size === 0) return;
      for (const job of this.jobs.values()) job.mayBeLost ||= fetched.has(job.label);
    },
    fault: ({ pid, keepsWorkers }) => {
      this.#disrupt();
      this.#hasFault = true;
      this.#hasLostWorker ||= !keepsWorkers;
      const worker = pid && this.workers.get(pid);
      // A worker can be frozen between its last check and the first line of a handler.
      if (worker) worker.racingStarts = worker.slots;
    },
  };

  readonly #after: Rules = {
    enqueue: () => this.#checkNewKeys(),
    pause: ({ account }) => {
      if (account) this.pausedAccounts.add(account);
      else this.isPaused = true;
    },
    cancel: ({ id, result }) => {
      const job = this.job(id);
      if (result) assert.ok(job.seen !== 'succeeded' && !job.isCancelled, 'cancel is true for a job that has ended');
      else
        assert.ok(
          job.runs > 0 || (job.cancels ?? 0) > 1 || this.#mayExpire(job),
          'cancel is false for an unstarted job',
        );
      Object.assign(job, { mustNotStart: true, ...(result && { isCancelled: true, seen: null }) });
    },
    withdraw: (call) => {
      if (this.#checkUnstarted(call)) Object.assign(this.job(call.id), { mustNotStart: true, isCancelled: true });
    },
    reschedule: (call) => {
      const job = this.job(call.id);
      if (this.#checkUnstarted(call)) job.dueMs = job.movedMs ?? 0;
    },
    cancelAll: ({ filter, listed }) => {
      if (filter.dryRun) return;
      for (const job of this.#where(filter)) {
        // A failed job is not cancelled, and can be retried later.
        const isCertain = filter.phase ? this.#wasQueued(job, listed) : !mayFail(job);
        if (isCertain) job.mustNotStart = true;
      }
    },
    erase: ({ account }) => {
      for (const job of this.#where({ account })) Object.assign(job, { mustNotStart: true, isErased: true });
      for (const [id, schedule] of this.schedules) if (schedule.account === account) this.schedules.delete(id);
      for (const run of this.#runs) run.mayOverlap = true;
      this.pausedAccounts.delete(account);
      this.#blocks.delete(account);
    },
    find: ({ id, result }) => {
      const holders = [...this.jobs.values()].filter(({ key }) => key === this.job(id).key);
      const isRight = result ? holders.some((job) => job.id === result) : holders.every((job) => this.#mayBeGone(job));
      assert.ok(isRight, 'find misses the job of its key');
    },
    unschedule: ({ id, listed, result }) => {
      const schedule = this.schedules.get(id);
      assert.equal(result, schedule !== undefined, 'unschedule is wrong about a schedule');
      assert.equal(
        listed.some((each) => each.id === id),
        result,
        'the list of schedules is wrong',
      );
      if (schedule)
        schedule.hasFired = listed.some((each) => each.id === id && each.nextMs > schedule.firstMs + slackMs);
      this.schedules.delete(id);
    },
    exit: ({ pid }) => {
      this.workers.delete(pid);
      this.#runs = this.#runs.filter((run) => run.pid !== pid);
    },
    outcome: ({ id, result: { result, phase }, output }) => {
      const job = this.job(id);
      if (phase === 'unknown' && this.#mayBeGone(job)) return;
      assert.equal(phase, job.seen, 'the updates of a job end with another phase');
      assert.equal(result, phase === 'succeeded' ? job.label : null, 'a job has the wrong result');
      if (output) assert.equal(output.at(-1), job.label, 'a job has lost its output');
    },
  };

  job(id: string): Job {
    return this.jobs.get(id) ?? assert.fail(`a job is unknown: ${id}`);
  }

  get #isSkipping(): boolean {
    return this.latestMs - this.nowMs > slackMs;
  }

  #where(filter: Filter): Job[] {
    return [...this.jobs.values()].filter((job) => matches(job, filter));
  }

  #disrupt(): void {
    this.#hasDisruption = true;
    for (const run of this.#runs) run.mayOverlap = true;
  }

  #mayCancel(records: readonly Cancellable[]): void {
    for (const each of records) Object.assign(each, { mayBeCancelled: true, cancels: (each.cancels ?? 0) + 1 });
  }

  #mayExpire(job: Job): boolean {
    return this.latestMs + slackMs >= job.expiresFromMs;
  }

  #mayHaveEnded(job: Job): boolean {
    return job.runs > 0 || job.mayBeCancelled || this.#mayExpire(job);
  }

  #mayBeGone(job: Job): boolean {
    return job.isErased || (this.#mayHaveEnded(job) && this.latestMs + slackMs >= job.enqueuedMs + forgetMs);
  }

  /** True for a job that was behind one running job for a whole call. `listed` has the jobs from before the call. */
  #wasQueued(job: Job, listed: readonly Row[]): boolean {
    const ahead = this.#runs.find(({ lane, mayOverlap }) => lane === job.lane && !mayOverlap);
    const isAhead = listed.some(({ id, phase }) => id === ahead?.id && phase === 'running');
    return isAhead && job.runs === 0 && !job.isDelayed;
  }

  /** For a call that changes only a job that has not started. Returns whether it has. */
  #checkUnstarted({ id, result }: Calls['withdraw']): boolean {
    const job = this.job(id);
    const mayBeFetched = this.workers.size > 0 || this.#hasDisruption;
    if (result) assert.ok(job.runs === 0 && !job.isCancelled, `a job is changed after its start: ${job.label}`);
    if (result === false)
      assert.ok(mayBeFetched || this.#mayHaveEnded(job), `an unstarted job is refused: ${job.label}`);
    return result;
  }

  #checkRefusal({ error = '', list, counts }: Calls['enqueue']): void {
    const { backlog, crons = [] } = this.#history;
    assert.ok(backlog && /full/.test(error), error);
    const sizes = counts.map((each) => unfinished.reduce((sum, phase) => sum + each[phase], 0));
    // These can come and go between the two counts, or be cancelled and still run.
    const parents = this.#where({}).filter(({ does }) => does === 'gather');
    const unseen = this.#versions.size + crons.length + parents.length + this.#runs.length;
    assert.ok(Math.max(...sizes) + unseen + list.length > backlog, 'a job is refused although the backlog is not full');
  }

  #enqueue({ task, options, endMs }: Calls['enqueue'], args: Args, { id, isNew }: Enqueued, index: number): void {
    const { account = null, lane, unique, debounce, delay, delayUntil, expires } = options;
    const name = options.key ?? (unique ?? debounce)?.key;
    const key = name && JSON.stringify([task, account, lane, name]);
    const joined = this.jobs.get(id);
    const times = { expiresFromMs: this.nowMs + millis(expires, never), expiresMs: endMs + millis(expires, never) };
    if (isNew !== null) assert.equal(isNew, joined === undefined, 'isNew is wrong');
    if (joined) {
      assert.ok(key && joined.key === key, 'a call has joined the job of another key');
      assert.ok(!joined.isErased, 'a call has joined an erased job');
      if (options.key) return;
      assert.ok(!joined.seen && !joined.isCancelled, 'a key is not freed by the end of its job');
      if (unique?.until !== 'finished') assert.equal(joined.runs, 0, 'a call has joined a job that has started');
      joined.expiresMs = Math.max(joined.expiresMs, times.expiresMs);
      joined.expiresFromMs = Math.max(joined.expiresFromMs, times.expiresFromMs);
      if (debounce) Object.assign(joined, args, { header: options.headers?.label });
      return;
    }
    const holder = key ? [...this.jobs.values()].findLast((job) => job.key === key) : undefined;
    const dueMs = delayUntil ?? this.nowMs + millis(delay ?? debounce?.period);
    this.jobs.set(id, {
      ...{ id, task, account, key, holder, index, options, dueMs, ...args, ...times },
      lane: lane ? JSON.stringify([account, lane]) : options.key ? id : (key ?? id),
      header: options.headers?.label,
      effects: new Map(),
      isDelayed: dueMs > this.nowMs,
      enqueuedMs: this.nowMs,
      runs: 0,
    });
  }

  /** Runs when the call has returned, because the earlier job may end during it. */
  #checkNewKeys(): void {
    for (const job of this.jobs.values()) {
      const { holder, options } = job;
      job.holder = undefined;
      if (!holder) continue;
      // Once a worker may have fetched a job, a call cannot tell whether it has started.
      const mayBeFetched = options.unique?.until !== 'finished' && (this.workers.size > 0 || this.#hasDisruption);
      const isFree = options.key ? this.#mayBeGone(holder) : mayBeFetched || this.#mayHaveEnded(holder);
      assert.ok(isFree, `a key has two jobs: ${holder.label} and ${job.label}`);
    }
  }

  #start({ id, label, account, header, pid }: Start): void {
    const [job, version] = [this.jobs.get(id), this.#versions.get(label)];
    const isFirst = !this.#startedIds.has(id);
    const lane = job?.lane ?? (version ? JSON.stringify([account, version.id, 'schedule']) : id);
    const refuse = (isWrong: unknown, text: string): void => assert.ok(!isWrong, `${text}: ${label}`);
    const worker = this.workers.get(pid) ?? assert.fail(`a worker starts a job after its exit: ${label}`);
    if (worker.racingStarts-- <= 0) {
      refuse(this.isPaused || this.pausedAccounts.has(account), 'a job starts during a pause');
      const { fromMs, untilMs } = this.#blocks.get(account) ?? { fromMs: never, untilMs: 0 };
      refuse(this.nowMs > fromMs && this.latestMs + slackMs < untilMs, 'a job starts during the pause of a RetryLater');
      refuse(job?.mustNotStart, 'a job starts after its cancellation');
      refuse(
        this.#runs.some((run) => run.lane === lane && !run.mayOverlap),
        'two runs of a lane overlap',
      );
      refuse(job?.seen, 'a job starts after its end');
    }
    // A job that a lost worker held may have started, and so runs again.
    if (isFirst && !this.#hasLostWorker && !job?.mayBeLost) {
      refuse(this.nowMs > (job?.expiresMs ?? never) + slackMs, 'a job first starts after it has expired');
      const lateMs = (this.nowMs + slackMs) % hourMs;
      refuse(
        !this.#isSkipping && lateMs > millis(version?.expires, never) + 2 * slackMs,
        'a scheduled run starts too late',
      );
    }
    if (job) {
      assert.deepEqual([label, account, header], [job.label, job.account, job.header], 'a run has the wrong arguments');
      refuse(this.latestMs + slackMs < job.dueMs, 'a job starts before it is due');
      refuse(!isFirst && runsOnce.includes(job.does) && !this.#hasDisruption, 'a job runs twice without a fault');
      if (isFirst) this.#checkOrder(job);
      job.runs += 1;
    }
    this.#runs.push({ id, pid, lane, mayOverlap: this.#isSkipping });
    this.#startedIds.add(id);
    this.#startedMs.set(label, this.latestMs);
  }

  /** A crash may repeat a step, but nothing may make a job take a second branch. */
  #effect({ id, choice, option }: Effect): void {
    const { effects, label } = this.job(id);
    const taken = effects.get(choice);
    assert.equal(taken ?? option, option, `a job takes two branches: ${label}, ${taken} and ${option}`);
    assert.ok(taken === undefined || this.#hasDisruption, `a step runs twice without a fault: ${label}, ${choice}`);
    effects.set(choice, option);
  }

  #checkOrder(job: Job): void {
    for (const earlier of this.jobs.values()) {
      if (earlier === job) break;
      const isAhead = earlier.lane === job.lane && !earlier.options.debounce;
      assert.ok(!isAhead || this.#mayHaveEnded(earlier), `a job overtakes another in its lane: ${job.label}`);
    }
    // Workers may swap jobs of different lanes, but that never reverses a whole series.
    const last = this.#descending.at(-1);
    this.#descending = last?.options === job.options && last.index > job.index ? [...this.#descending, job] : [job];
    assert.ok(this.#descending.length < 8, 'jobs that are due at one moment run in reverse');
  }

  /** The reason why a job cannot have this status, if there is one. */
  #objection(job: Job, { phase, error, waitsFor }: Status): string | false {
    if (phase === 'unknown') return !this.#mayBeGone(job) && 'a job is unknown too soon';
    if (job.isErased) return 'an erased job is kept';
    if (job.isCancelled) return phase !== 'cancelled' && 'a cancelled job has another phase';
    if (job.seen) return phase !== job.seen && 'the outcome of a job has changed';
    if (job.mustNotStart && unfinished.includes(phase)) return 'a cancellation has missed a job';
    const isPossible: Record<string, boolean | undefined> = {
      queued: true,
      delayed: job.isDelayed || job.runs > 0,
      // A jump of the time can make a worker give up a pop that the broker has served.
      running: this.#hasDisruption || this.#runs.some(({ id }) => id === job.id),
      retrying: job.runs > 0 || this.#hasDisruption,
      waiting: job.runs > 0 && Boolean(waitsFor?.length),
      succeeded:
        job.runs > 0 &&
        !['fail', 'gatherUnserved'].includes(job.does) &&
        (job.does !== 'wait' || job.hasEvent) &&
        (choices[job.does] ?? []).every((choice) => job.effects.has(choice)),
      failed: job.does === 'fail' || (job.does === 'gather' && /cancelled|full|unknown/.test(`${error}`)),
      cancelled: job.mayBeCancelled,
      // In a lane, a job can run before the end of its predecessor is stored. After a crash, nothing tells of that run.
      expired:
        this.#mayExpire(job) &&
        (job.runs === 0 ||
          ['retryLater', 'pauseAccount'].includes(job.does) ||
          (job.lane !== job.id && (this.#hasFault || job.mayBeLost))),
    };
    return !isPossible[phase] && `a job is wrongly ${phase}`;
  }

  /** Compares what the API shows with itself and with the model. Jobs change between its reads, so a caller tries again. */
  disagreement({ listed, counts, statuses, account, ofAccount, schedules }: View): string | null {
    const shown = new Map(listed.map((row) => [row.id, row]));
    const ids = (rows: readonly { readonly id: string }[]): string => String(rows.map(({ id }) => id).sort());
    for (const [phase, count] of Object.entries(counts)) {
      if (listed.filter((row) => row.phase === phase).length !== count) return `counts and lists disagree: ${phase}`;
    }
    if (ids(ofAccount) !== ids(listed.filter((row) => row.account === account))) return "an account's list is wrong";
    if (ids(schedules) !== ids([...this.schedules.values()])) return 'the list of schedules is wrong';
    const lanes = new Map<string, Job[]>();
    const statusOf = ({ id, task }: Job): Status =>
      (task === 'unserved' ? statuses : shown).get(id) ?? { phase: 'unknown' };
    for (const job of this.jobs.values()) {
      const status = statusOf(job);
      const other = statuses.get(job.id)?.phase ?? status.phase;
      if (other !== status.phase) return `a status and the list disagree: ${job.label}, ${other}, ${status.phase}`;
      const objection = this.#objection(job, status);
      if (objection) return `${objection}: ${job.label} ${JSON.stringify(status)}`;
      if (status.pause?.by === 'RetryLater')
        this.#blocks.set(job.account, { fromMs: this.nowMs + 1000, untilMs: Date.parse(`${status.pause.until}`) });
      if (shown.has(job.id) && unfinished.includes(status.phase))
        lanes.set(job.lane, [...(lanes.get(job.lane) ?? []), { ...job, ...status }]);
    }
    const slots = [...this.workers.values()].reduce((sum, worker) => sum + worker.slots, 0);
    const mayStart = slots > this.#runs.length && !this.isPaused && !this.#hasFault;
    for (const [lane, jobs] of lanes) {
      if (jobs.filter(({ phase }) => phase === 'running').length > 1) return `two jobs of a lane are running: ${lane}`;
      const isPaused = this.pausedAccounts.has(jobs[0].account) || statusOf(jobs[0]).pause?.by === 'RetryLater';
      const isReady = jobs.every(({ phase }) => phase === 'queued') && !isPaused;
      if (mayStart && isReady && !this.#runs.some((run) => run.lane === lane))
        return `a free slot does not find a ready job: ${jobs[0].label}`;
    }
    for (const job of this.jobs.values()) {
      job.phase = statusOf(job).phase;
      if (!unfinished.includes(job.phase)) job.seen = job.phase;
    }
    return null;
  }

  /** After the last fault at `sinceMs`: something that still has to happen, by the last status of each job. */
  outstanding(sinceMs: number): string | null {
    for (const job of this.jobs.values()) {
      const waitsForEver =
        job.task === 'unserved' ? job.expiresMs === never : job.does === 'gatherUnserved' && job.phase === 'waiting';
      if (!job.seen && !waitsForEver) return `a job never ends: ${job.label} is ${job.phase}`;
      if (job.task === 'unserved' && job.phase === 'expired') return `an expired job is never forgotten: ${job.label}`;
    }
    for (const label of [...[...this.schedules.values()].map((each) => each.label), ...(this.#history.crons ?? [])]) {
      if ((this.#startedMs.get(label) ?? 0) <= sinceMs) return `a schedule never fires again: ${label}`;
    }
    const versions = [...this.#versions.values()];
    for (const [index, { id, label, hasFired, expires, mayBeCancelled }] of versions.entries()) {
      const later = versions.slice(index).filter((each) => each.id === id);
      const isOwed = hasFired && !expires && !mayBeCancelled && !this.#history.backlog;
      if (isOwed && !later.some((each) => this.#startedMs.has(each.label)))
        return `a schedule has fired, but no run has its arguments: ${label}`;
    }
    return null;
  }
}
