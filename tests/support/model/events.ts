/** What the model is told: the calls of a history with their results, and what the workers do. */

/** What the handler of a job does. application.ts and its twin implement each. */
export type Behaviour =
  | 'return'
  | 'work'
  | 'hold'
  | 'fail'
  | 'failOnce'
  | 'retryLater'
  | 'pauseAccount'
  | 'sleep'
  | 'wait'
  | 'gather'
  | 'gatherUnserved'
  | 'fallback'
  | 'detail'
  | 'holdAfterDetail'
  | 'loop'
  | 'raceSteps'
  | 'raceWaits';

export interface Args {
  readonly label: string;
  readonly does: Behaviour;
}

/** Durations are in seconds, as in `60s`. */
export interface JobOptions {
  readonly account?: string;
  readonly lane?: string;
  readonly key?: string;
  readonly unique?: { readonly key: string; readonly until: 'started' | 'finished' };
  readonly debounce?: { readonly key: string; readonly period: string; readonly maxWait?: string };
  readonly delay?: string;
  readonly delayUntil?: number;
  readonly expires?: string;
  readonly priority?: number;
  readonly retries?: number;
  readonly backoff?: string;
  readonly timeout?: string;
  readonly headers?: { readonly label: string };
}

/** What a history says about an enqueue beside its options. */
export interface EnqueueFields {
  readonly task?: 'a' | 'b' | 'unserved';
  readonly does?: Behaviour;
  readonly count?: number;
  /** The index of the job that holds, in a series. */
  readonly holdsAt?: number;
  /** In seconds. */
  readonly dueIn?: number;
  readonly via?: 'transaction' | null;
}

export interface ScheduleOptions {
  readonly every?: string;
  readonly cron?: string;
  readonly coalesce?: boolean;
  readonly expires?: string;
  readonly account?: string;
}

export interface Filter {
  readonly account?: string;
  readonly task?: string;
  readonly phase?: string;
  readonly dryRun?: boolean;
}

export interface Status {
  readonly phase: string;
  readonly error?: string | null;
  readonly waitsFor?: readonly unknown[] | null;
  readonly pause?: { readonly until: string | null; readonly by: string | null } | null;
}

export interface Row extends Status {
  readonly id: string;
  readonly account: string | null;
}

export type Counts = Readonly<Record<string, number>>;

export interface ListedSchedule {
  readonly id: string;
  readonly nextMs: number;
}

export interface Enqueued {
  readonly id: string;
  /** Null in a transaction. */
  readonly isNew: boolean | null;
}

interface OnJob<Result> {
  readonly id: string;
  readonly result: Result;
}

/** The arguments and the result of each call, by its name. */
export interface Calls {
  enqueue: {
    readonly task: string;
    readonly list: readonly Args[];
    readonly options: JobOptions;
    readonly result: readonly Enqueued[];
    readonly error?: string;
    /** Before and after the call, if the queue has a backlog limit. */
    readonly counts: readonly Counts[];
    readonly endMs: number;
  };
  cancel: OnJob<boolean>;
  /** A cancellation with `unlessStarted`. */
  withdraw: OnJob<boolean>;
  /** To a minute from now. */
  reschedule: OnJob<boolean>;
  retry: OnJob<boolean>;
  runNow: OnJob<boolean>;
  send: OnJob<boolean>;
  find: OnJob<string | null>;
  outcome: OnJob<{ readonly result: unknown; readonly phase: string }> & { readonly output: false | unknown[] };
  /** `listed` is from before the call. */
  cancelAll: { readonly filter: Filter; readonly listed: readonly Row[] };
  retryAll: { readonly filter: Filter };
  pause: { readonly account?: string };
  resume: object;
  erase: { readonly account: string };
  schedule: OnJob<number> & { readonly label: string; readonly options: ScheduleOptions };
  unschedule: OnJob<boolean> & { readonly listed: readonly ListedSchedule[] };
  start: { readonly pid: number; readonly slots: number };
  exit: { readonly pid: number };
  /** `fetched` has the labels of the jobs that have reached a worker. */
  skip: { readonly seconds: number; readonly fetched: ReadonlySet<string> };
  fault: { readonly pid?: number; readonly keepsWorkers?: boolean };
  /** It only lets the model catch up with the workers. */
  look: object;
}

export type Call<Name extends keyof Calls = keyof Calls> = { [Each in Name]: { name: Each } & Calls[Each] }[Name];

export interface Start {
  readonly kind: 'start';
  readonly id: string;
  readonly label: string;
  readonly account: string | null;
  readonly header: string | undefined;
  readonly pid: number;
}

/** A step has acted on the outside world. A job has several options for a choice, and must keep to one. */
export interface Effect {
  readonly kind: 'effect';
  readonly id: string;
  readonly choice: string;
  readonly option: string;
}

export type Event =
  | Start
  | Effect
  | { readonly kind: 'end'; readonly id: string; readonly pid: number }
  | { readonly kind: 'before' | 'after'; readonly call: Call; readonly ms: number };

/** What the API shows, from several reads. */
export interface View {
  readonly listed: readonly Row[];
  readonly counts: Counts;
  readonly statuses: ReadonlyMap<string, Status>;
  readonly account: string;
  readonly ofAccount: readonly Row[];
  readonly schedules: readonly ListedSchedule[];
}
