/** The steps and waits of one run, and the decision to suspend it. */
import { AsyncLocalStorage } from 'node:async_hooks';
import timers from 'node:timers';
import type { StandardSchema, TracingApi } from '@lanemq/client';
import { errorTypeOf, limits } from '@lanemq/protocol';
import type { App } from '../tasks/app.ts';
import { storageKey } from '../tasks/current-job.ts';
import { DeadLetter, EventTimeout, Suspended } from '../tasks/errors.ts';
import { checkName } from '../tasks/job-format.ts';
import type { Child, GatherOptions } from '../tasks/steps.ts';
import { copyOf, type Stored, unmarked } from '../values/hints.ts';
import { isValidator, read } from '../values/json.ts';
import { checkOptions } from '../values/options.ts';
import { type Duration, millis, sleep, startTimer } from '../values/time.ts';
import { Gather } from './gather.ts';
import { JobLog } from './job-log.ts';
import type { JobRun } from './job-run.ts';
import { chunkText, type OutputSink, OutputWriter } from './output-writer.ts';
import { decoded, storable } from './stored-values.ts';

/** A wait that is not over. */
export interface Wait {
  readonly kind: 'sleep' | 'event' | 'children';
  readonly name: string;
  /** By the broker's clock. */
  readonly endMs: number;
  readonly untilEvents?: number;
}

export interface Suspension {
  readonly waits: readonly Wait[];
  readonly delayMs: number;
  readonly untilEvents: number | undefined;
}

interface StepContext {
  readonly job: JobRun;
  /** The steps that the code is in, the innermost first. */
  readonly steps: readonly string[];
}

export const current: AsyncLocalStorage<StepContext> = Reflect.get(globalThis, storageKey) ?? new AsyncLocalStorage();
Reflect.set(globalThis, storageKey, current);

/** What a call returns in place of its value when it has to wait. */
class Blocked {
  /** Resolves only if the wait ends in this run. */
  readonly resumed: Promise<void>;

  constructor(resumed: Promise<void>) {
    this.resumed = resumed;
  }
}

const watchMs = 500;
/** How long the error of a step may take to reach the handler before a wait beside it suspends the job. */
const cleanupMs = 2000;
/** A copy, because fake timers replace the global, and may patch the module too. */
const { setImmediate } = timers;
const never = (): Promise<never> => new Promise(() => {});

/** A duration that is computed from a deadline is negative once that has passed. */
const waitMillis = (name: string, duration: Duration): number =>
  millis(name, Number.isFinite(duration) ? Math.max(0, Number(duration)) : duration);

/** Turns an invalid argument into a `DeadLetter`, because a retry would pass the same one. */
function checked<T>(check: () => T): T {
  try {
    return check();
  } catch (cause) {
    throw cause instanceof TypeError ? new DeadLetter(cause.message, { cause }) : cause;
  }
}

async function inSpan(tracing: TracingApi, name: string, work: () => Promise<unknown>): Promise<unknown> {
  const { trace, context } = tracing;
  const options = { kind: 0, attributes: { 'lanemq.step': name }, links: [] };
  const span = trace.getTracer('@lanemq/client').startSpan(`step ${name}`, options, context.active());
  try {
    return await context.with(trace.setSpan(context.active(), span), work);
  } catch (error) {
    if (error instanceof Suspended || Symbol.for('lanemq.RetryLater') in Object(error)) throw error;
    span.setAttributes({ 'error.type': errorTypeOf(error) });
    if (error instanceof Error) span.recordException(error);
    span.setStatus({ code: 2 });
    throw error;
  } finally {
    span.end();
  }
}

export class StepRunner {
  /** Set once the run is suspended. */
  suspension: Suspension | null = null;
  readonly #rejected = new Set<string>();
  readonly #app: App;
  readonly #job: JobRun;
  readonly #log: JobLog;
  /** Each name in use, with the steps around its call. */
  readonly #names = new Map<string, readonly string[]>();
  /** Each with the function that resumes its call. */
  readonly #waits = new Map<Wait, () => void>();
  readonly #sink: OutputSink | undefined;
  #output: OutputSink | null = null;
  #calls = 0;
  #cleanup: ReturnType<typeof setTimeout> | undefined;
  #onIdle: (() => void) | null = null;
  #isWatching = false;
  #isEnding = false;
  #hasEnded = false;

  constructor(app: App, job: JobRun, sink?: OutputSink) {
    this.#sink = sink;
    this.#app = app;
    this.#job = job;
    this.#log = new JobLog(app.client, job);
  }

  step(name: string, work: () => unknown, options: { readonly schema?: StandardSchema } = {}): Promise<unknown> {
    const steps = [name, ...this.#steps()];
    return this.#call(name, false, async () => {
      checked(() => checkOptions('step()', options, ['schema']));
      if (typeof work !== 'function') throw new DeadLetter(`step ${name} needs a function, not its result`);
      const { schema } = options;
      const { tracing } = this.#app.options;
      if (this.#log.get(`rejected:${name}`) !== undefined) await this.#recover(name, schema);
      if (this.#log.get(`step:${name}`) === undefined) {
        const run = (): Promise<void> => this.#runStep(steps, work, schema);
        await (tracing ? inSpan(tracing, name, run) : run());
      }
      return decoded(`step ${name}`, read(Object(this.#log.get(`step:${name}`)?.value), schema, name));
    });
  }

  sleep(name: string, until: Duration | Date): Promise<unknown> {
    return this.#call(name, true, async () => {
      const isDate = typeof until === 'object' && Number.isFinite(until?.getTime?.());
      const time = isDate
        ? { until: until.getTime() }
        : { ms: checked(() => waitMillis('a sleep', until as Duration)) };
      const { at, value } = await this.#log.store(`sleep:${name}`, time);
      const endMs = Object(value).until ?? Date.parse(at) + Object(value).ms;
      return this.#isOver(name, endMs) ? undefined : this.#block({ kind: 'sleep', name, endMs });
    });
  }

  waitFor(name: string, options: { readonly timeout: Duration; readonly schema?: StandardSchema }): Promise<unknown> {
    return this.#call(name, true, async () => {
      const ms = checked(() => waitMillis('the timeout of waitFor()', options?.timeout));
      checked(() => checkOptions('waitFor()', options, ['timeout', 'schema']));
      if (this.#log.get(name, 'event') === undefined) {
        // An event that arrives from now on makes the broker end the suspension at once.
        const untilEvents = this.#log.events + 1;
        const { at, value } = await this.#log.store(`wait:${name}`, { ms });
        const endMs = Date.parse(at) + Object(value).ms;
        if (!this.#isOver(name, endMs)) return this.#block({ kind: 'event', name, endMs, untilEvents });
      }
      // The timeout takes the event's name, so the broker decides which of them came first.
      const { outside, value } = await this.#log.store(name, null, 'event');
      if (!outside) throw new EventTimeout(`the event ${name} did not come in time`);
      return decoded(`the event ${name}`, read(unmarked(value), options.schema, name));
    });
  }

  gather(
    name: string,
    children: Iterable<Child>,
    options: GatherOptions & { readonly returnOutcomes?: boolean } = {},
  ): Promise<unknown> {
    const prepared = Promise.all(children);
    // It is awaited only after the log has been read.
    prepared.catch(() => {});
    return this.#call(name, true, async () => {
      checked(() => checkOptions('gather()', options, ['timeout', 'returnOutcomes']));
      const timeoutMs = checked(() => waitMillis('the timeout of gather()', options.timeout ?? '30d'));
      const jobs = await prepared;
      if (!jobs.every((job) => job?.addressWith)) throw new DeadLetter(`gather ${name} needs jobs from task.prepare()`);
      const gather = await Gather.start(this.#log, this.#job.message, name, jobs, timeoutMs);
      const wait = await gather.wait();
      if (wait !== null) return this.#block({ kind: 'children', name, ...wait });
      return await gather.results(options.returnOutcomes === true);
    });
  }

  write(chunk: unknown): void {
    if ((this.#hasEnded && !this.#job.isInHooks) || this.suspension !== null) return;
    // A step that has failed may have left work behind.
    const steps = this.#steps();
    if (steps.length === 0 || this.#names.get(steps[0]) === steps)
      this.#writer().write(steps[0] ?? null, chunkText(chunk));
  }

  /** Waits for the calls in progress, and stores the output. No call starts from now on. */
  async end(hasSucceeded: boolean): Promise<void> {
    this.#isEnding = true;
    if (this.#calls > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
    this.#hasEnded = true;
    clearTimeout(this.#cleanup);
    if (hasSucceeded && this.#job.message.hasLog) await this.#writer().finish();
    await this.#output?.flush();
  }

  get isInStep(): boolean {
    return this.#steps().length > 0;
  }

  #steps(): readonly string[] {
    const context = current.getStore();
    return context?.job === this.#job ? context.steps : [];
  }

  #writer(): OutputSink {
    this.#output ??= this.#sink ?? new OutputWriter(this.#log);
    return this.#output;
  }

  #call(name: string, isWait: boolean, work: () => Promise<unknown>): Promise<unknown> {
    const result = this.#run(name, isWait, work);
    // A wait may be awaited long after its call, and a late call never. An unhandled rejection would end the worker.
    if (isWait || this.#isEnding) result.catch(() => {});
    return result;
  }

  async #run(name: string, isWait: boolean, work: () => Promise<unknown>): Promise<unknown> {
    const outer = this.#steps();
    // A step that is still running needs its inner steps to finish.
    if (this.#hasEnded || (this.#isEnding && outer.length === 0)) {
      if (this.suspension !== null && current.getStore()?.job === this.#job) return await never();
      // The caller may hold a lock that other jobs need, so the call has to settle.
      throw new DeadLetter(`${name} cannot start after the handler has ended`);
    }
    checked(() => checkName(name));
    if (isWait && outer.length > 0) throw new DeadLetter(`${name} cannot wait inside the step ${outer[0]}`);
    if (isWait && this.#job.onSuspend === null) throw new DeadLetter(`${name} cannot wait in a hook`);
    if (this.#names.has(name)) throw new DeadLetter(`the name ${name} is used twice in one run: add an index to it`);
    this.#names.set(name, outer);
    for (;;) {
      this.#job.throwIfInterrupted();
      this.#calls += 1;
      let value: unknown;
      try {
        await this.#log.load();
        value = await work();
        if (!(value instanceof Blocked)) return value;
      } finally {
        this.#calls -= 1;
        if (this.#calls === 0) this.#onIdle?.();
        // The code after this call gets its turn first, and may start another.
        if (this.#waits.size > 0) setImmediate(() => this.#suspendIfIdle());
      }
      await value.resumed;
    }
  }

  /** Keeps a value that its schema rejects, so that correcting the schema does not repeat the work. */
  async #check(name: string, checkpoint: Stored, schema: StandardSchema): Promise<void> {
    try {
      await decoded(`step ${name}`, read(copyOf(checkpoint), schema, name));
    } catch (error) {
      this.#rejected.add(name);
      await this.#log.store(`rejected:${name}`, checkpoint);
      throw error;
    }
  }

  /** Finishes a step with the value that an earlier run has rejected, if it fits by now. */
  async #recover(name: string, schema: StandardSchema | undefined): Promise<void> {
    if (this.#rejected.has(name)) return;
    const checkpoint = Object(this.#log.get(`rejected:${name}`)?.value);
    const [{ status }] = await Promise.allSettled([read(copyOf(checkpoint), schema, name)]);
    if (status === 'fulfilled') await this.#log.store(`step:${name}`, checkpoint);
    else this.#rejected.add(name);
  }

  async #runStep(steps: readonly string[], work: () => unknown, schema: StandardSchema | undefined): Promise<void> {
    const [name] = steps;
    this.#job.throwIfInterrupted();
    this.#names.set(name, steps);
    if (this.#output !== null || this.#log.output.parts.length > 0) this.#writer().startStep(name);
    const startMs = performance.now();
    try {
      const returned = await current.run({ job: this.#job, steps }, work);
      if (this.#job.mayHaveStopped) this.#job.throwIfInterrupted();
      const ms = Math.round(performance.now() - startMs);
      const checkpoint = { ...storable(returned, 'step', `the value of step ${name}`, schema), ms };
      if (isValidator(schema)) await this.#check(name, checkpoint, schema);
      if (this.#output !== null) await this.#output.flush();
      await this.#log.store(`step:${name}`, checkpoint);
    } catch (error) {
      for (const [each, around] of this.#names) if (around.includes(name)) this.#names.delete(each);
      if (steps.length === 1 && (this.#calls > 1 || this.#waits.size > 0)) this.#allowCleanup();
      throw error;
    }
  }

  /** An error that is still on its way cannot be told from one that the task has caught, so the time is limited. */
  #allowCleanup(): void {
    clearTimeout(this.#cleanup);
    this.#cleanup = startTimer(() => {
      this.#cleanup = undefined;
      this.#suspendIfIdle();
    }, cleanupMs);
  }

  #isOver(name: string, endMs: number): boolean {
    return this.#log.nowMs >= endMs || this.#log.get(`skipped:${name}`) !== undefined;
  }

  #block(wait: Wait): Blocked {
    return new Blocked(new Promise((resume) => this.#waits.set(wait, resume)));
  }

  /** Resumes the waits that end while steps are running, since such a step may need one of them to finish. */
  async #watchWaits(): Promise<void> {
    this.#isWatching = true;
    while (this.#calls > 0 && this.#waits.size > 0) {
      await sleep(watchMs);
      if (this.#calls > 0) await this.#log.refresh().catch(() => {});
      if (this.#calls === 0) break;
      for (const [wait, resume] of this.#waits) {
        const isOver = this.#log.nowMs >= wait.endMs || this.#log.events >= (wait.untilEvents ?? Infinity);
        if (!isOver && this.#job.interruption === null) continue;
        this.#waits.delete(wait);
        resume();
      }
    }
    this.#isWatching = false;
  }

  #suspendIfIdle(): void {
    if (this.#calls > 0 && !this.#isWatching) void this.#watchWaits();
    if (this.#calls > 0 || this.#isEnding || this.#waits.size === 0 || this.#cleanup !== undefined) return;
    const waits = [...this.#waits.keys()];
    const endMs = waits.reduce((first, wait) => Math.min(first, wait.endMs), Number.POSITIVE_INFINITY);
    const delayMs = Math.min(limits.dueDelayMsMax, Math.max(0, Math.ceil(endMs - this.#log.nowMs)));
    const [untilEvents] = waits.flatMap((wait) => wait.untilEvents ?? []).sort((a, b) => a - b);
    this.#isEnding = true;
    this.suspension = { waits, delayMs, untilEvents };
    this.#job.suspend(new Suspended(delayMs, `the job waits for ${waits[0].name}`));
  }
}
