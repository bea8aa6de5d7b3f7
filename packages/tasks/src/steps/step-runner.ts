/**
 * The steps and waits of one run of a job. `#run` has the stages of a call, and `end` those with which the run ends.
 *
 * A job keeps no stack between runs. Each run starts the task afresh, and the job's log makes it retrace the earlier
 * ones. For that, the runner promises:
 *
 * - A step whose value is stored, or whose error is kept, does not run again. The task gets a value only after it is
 *   stored, so nothing can depend on a value that a crash would lose.
 * - The task gets the endings of its calls in the same order in every run, because that order decides its races.
 * - The task gets a step's error as the copy that is stored, also in the first run, so a `catch` always decides alike.
 * - A caught error is stored before any new call acts on it. Otherwise a crash in the fallback would let the next run
 *   take the first branch too.
 * - The job is suspended only when every call in progress is a blocked wait, so that no step is left half done.
 * - A misuse fails the job even if the task catches its error, since the call was skipped.
 *
 * It assumes of the task:
 *
 * - A name means the same call in every run. Names are all that a deploy leaves intact.
 * - Code outside steps may be repeated, and chooses its calls from the arguments and from what calls have returned or
 *   thrown. The runner cannot see that code, so it waits a limited time for a call that the log predicts.
 * - A step that has thrown had no effect, and one that a crash has cut short may be repeated. The log cannot tell how
 *   far either got.
 */
import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import type { StandardSchema, TracingApi } from '@lanemq/client';
import { entryName, errorTypeOf } from '@lanemq/protocol';
import type { App } from '../tasks/app.ts';
import { storageKey } from '../tasks/current-job.ts';
import { DeadLetter, EventTimeout, Suspended } from '../tasks/errors.ts';
import { checkName } from '../tasks/job-format.ts';
import type { Child, GatherOptions, WaitOptions } from '../tasks/steps.ts';
import { copyOf, type Stored } from '../values/hints.ts';
import { isValidator, read, withNumbers } from '../values/json.ts';
import { checkBooleans, checkOptions } from '../values/options.ts';
import { type Duration, millisLeft, timeOf, type When } from '../values/time.ts';
import { AwaitProbe } from './await-probe.ts';
import { BlockedWaits, type Suspension } from './blocked-waits.ts';
import { CaughtErrors, isRetryLater } from './caught-errors.ts';
import { type Call, Endings, setImmediate } from './endings.ts';
import { Gather, releaseChildren } from './gather.ts';
import { JobLog } from './job-log.ts';
import type { JobRun } from './job-run.ts';
import { withOriginals } from './original-errors.ts';
import { chunkText, type OutputSink, OutputWriter } from './output-writer.ts';
import { hidesClass } from './restored-error.ts';
import { StepOutput } from './step-output.ts';
import { decoded, storable } from './stored-values.ts';
import { claimRejection } from './stray-errors.ts';
import { checkEvent, checkSleep, type Over, type Wait } from './waits.ts';
import { WatchedPromise, watchWait } from './watched-promise.ts';

export type { Suspension };

/**
 * - `running`: any call may start.
 * - `ending`: the handler has returned, thrown or been suspended. Steps in progress finish, with the steps inside them.
 * - `ended`: no call starts.
 */
type State = 'running' | 'ending' | 'ended';

interface StepContext {
  readonly job: JobRun;
  /** The steps that the code is in, the innermost first. */
  readonly steps: readonly string[];
}

export const current: AsyncLocalStorage<StepContext> = Reflect.get(globalThis, storageKey) ?? new AsyncLocalStorage();
Reflect.set(globalThis, storageKey, current);

const frozenNote =
  "With frozen intrinsics, instanceof cannot find the class of a step's error, so no catch can handle it. Move the catch inside the step.";
const never = (): Promise<never> => new Promise(() => {});

async function inSpan(tracing: TracingApi, name: string, work: () => Promise<unknown>): Promise<unknown> {
  const { trace, context } = tracing;
  const options = { kind: 0, attributes: { 'lanemq.step': name }, links: [] };
  const span = trace.getTracer('@lanemq/client').startSpan(`step ${name}`, options, context.active());
  try {
    return await context.with(trace.setSpan(context.active(), span), work);
  } catch (error) {
    if (error instanceof Suspended || isRetryLater(error)) throw error;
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
  /** Added to the error of a failed run. */
  errorNote: string | undefined;
  #state: State = 'running';
  readonly #rejected = new Set<string>();
  readonly #app: App;
  readonly #job: JobRun;
  readonly #log: JobLog;
  /** Each name in use, with the steps around its call. */
  readonly #names = new Map<string, readonly string[]>();
  readonly #waits: BlockedWaits;
  readonly #gathers = new Map<string, Gather>();
  readonly #endings: Endings;
  readonly #caught: CaughtErrors;
  readonly #stepOutput = new StepOutput(() => this.#writer());
  /** The first misuse of a call, with the steps around it. */
  #misuse: { readonly error: unknown; readonly steps: readonly string[] } | null = null;
  /** What the run has failed with, and after how many calls. */
  #failure: { readonly error: unknown; readonly place: number } | null = null;
  /** The errors of calls that the handler may never have seen. */
  readonly #strays = new Set<{
    readonly name: string;
    readonly error: unknown;
    readonly promise?: WatchedPromise<unknown>;
  }>();
  #loaded: Promise<void> | undefined;
  readonly #sink: OutputSink | undefined;
  #output: OutputSink | null = null;
  /** Those in progress, apart from blocked waits. */
  #calls = 0;
  #onIdle: (() => void) | null = null;

  constructor(app: App, job: JobRun, sink?: OutputSink) {
    this.#sink = sink;
    this.#app = app;
    this.#job = job;
    this.#log = new JobLog(app.jobClient, job);
    this.#endings = new Endings(this.#log);
    this.#caught = new CaughtErrors(this.#log, this.#endings, job);
    this.#waits = new BlockedWaits(this.#log, this.#endings, {
      deadlineMs: job.deadlineMs,
      isSuspect: job.message.isSuspect === true,
      isIdle: () => this.#state === 'running' && this.#calls === 0,
      suspend: (suspension, name) => {
        this.#state = 'ending';
        this.suspension = suspension;
        job.suspend(new Suspended(suspension.delayMs, `the job waits for ${name}`));
      },
    });
  }

  step(name: string, work: () => unknown, options: { readonly schema?: StandardSchema } = {}): Promise<unknown> {
    const steps = [name, ...this.#steps()];
    return this.#call(name, false, async (call) => {
      this.#caught.addWork(call, true);
      if (call.failure) throw this.#caught.restore(call.failure);
      this.#checked(() => checkOptions('step()', options, ['schema']));
      if (typeof work !== 'function') throw this.#misused(`step ${name} needs a function, not its result`);
      const { schema } = options;
      const { tracing } = this.#app.options;
      if (this.#log.get(entryName('step', name)) === undefined) {
        this.#endings.reopen(call);
        await this.#caught.store(!call.isInStep);
        if (this.#log.get(entryName('rejected', name)) !== undefined) await this.#recover(call, schema);
      }
      if (this.#log.get(entryName('step', name)) === undefined) {
        const run = (): Promise<void> => this.#runStep(call, steps, work, schema);
        await (tracing ? inSpan(tracing, name, run) : run());
      }
      // A step stores a `bigint` as a string, so a large integer here was a number.
      const checkpoint = withNumbers(this.#log.get(entryName('step', name))?.value);
      return decoded(`step ${name}`, read(Object(checkpoint), schema, name));
    });
  }

  sleep(name: string, until: When, options: WaitOptions = {}): Promise<unknown> {
    const time = (): object => this.#checked(() => timeOf('a sleep', until));
    return this.#call(name, true, (call) => {
      this.#checked(() => checkOptions('sleep()', options, ['signal']));
      return this.#wait(call, options, () => checkSleep(this.#log, name, time));
    });
  }

  waitFor(
    name: string,
    options: WaitOptions & { readonly timeout: Duration; readonly schema?: StandardSchema },
  ): Promise<unknown> {
    const time = (): object => ({ ms: this.#millis('the timeout of waitFor()', options?.timeout) });
    return this.#call(name, true, (call) => {
      if (!call.isStored && this.#log.get(entryName('wait', name)) === undefined) time();
      this.#checked(() => checkOptions('waitFor()', options, ['timeout', 'schema', 'signal']));
      return this.#wait(call, options, () => checkEvent(this.#log, name, time, options.schema));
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
    return this.#call(name, true, async (call) => {
      this.#caught.addWork(call, false);
      this.#checked(() => checkOptions('gather()', options, ['timeout', 'returnOutcomes', 'signal']));
      this.#checked(() => checkBooleans({ returnOutcomes: options.returnOutcomes }));
      const stored = Object(this.#log.get(entryName('gather', name))?.value);
      const timeoutMs = this.#millis('the timeout of gather()', options.timeout ?? '30d', stored.ms);
      const jobs = await prepared;
      if (!jobs.every((job) => job?.addressWith)) throw this.#misused(`gather ${name} needs jobs from task.prepare()`);
      return await this.#wait(call, options, async () => {
        if (this.#log.get(entryName('gather', name)) === undefined) await this.#caught.store(true);
        const failed = call.failure?.error.children;
        const gather = await Gather.start(this.#log, this.#job, name, jobs, timeoutMs, failed);
        this.#gathers.set(name, gather);
        const wait = await gather.wait();
        if (wait !== null) return { kind: 'children', name, ...wait };
        return { endedMs: gather.endedMs, value: () => gather.results(options.returnOutcomes === true) };
      });
    });
  }

  write(chunk: unknown): void {
    if ((this.#state === 'ended' && !this.#job.isInHooks) || this.suspension !== null) return;
    // A step that has failed may have left work behind.
    const steps = this.#steps();
    if (steps.length > 0 && this.#names.get(steps[0]) !== steps) return;
    this.#stepOutput.write(current.getStore()?.job === this.#job ? (steps[0] ?? null) : undefined, chunkText(chunk));
  }

  /** To be called before `end` if the handler has thrown. */
  noteFailure(error: unknown): void {
    if (this.suspension !== null || this.#job.interruption !== null || this.#misuse !== null) return;
    this.#failure = { error, place: this.#endings.callsOutsideSteps };
  }

  /** Catching the error must not hide that a call was skipped. */
  throwIfMisused(): void {
    if (this.#misuse !== null) throw this.#misuse.error;
  }

  /** Hooks may write output later, so it is called again after them. */
  async end(hasReturned: boolean): Promise<void> {
    await this.#finishCalls();
    const stray = hasReturned ? [...this.#strays].find(({ promise }) => !promise?.isCaught) : undefined;
    if (stray !== undefined) this.noteFailure(stray.error);
    if (this.suspension !== null) await this.#caught.store();
    else if (hasReturned && stray === undefined) await this.#storeSuccess();
    else await this.#prepareRetry();
    await this.#output?.flush();
    if (stray === undefined) return;
    this.errorNote = `The task did not await ${stray.name}, which threw this error. ${this.errorNote ?? ''}`.trim();
    throw withOriginals(stray.error);
  }

  async #finishCalls(): Promise<void> {
    if (this.#state === 'running') this.#state = 'ending';
    this.#endings.stopExpecting();
    const mayHaveStrays = this.#calls > 0 || this.#strays.size > 0;
    if (this.#calls > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
    this.#waits.close();
    // The runtime reports unhandled rejections at the end of this turn.
    if (mayHaveStrays) await new Promise((resolve) => setImmediate(resolve));
    this.#state = 'ended';
  }

  #addStray(name: string, error: unknown): () => void {
    const stray = { name, error };
    this.#strays.add(stray);
    if (this.#state === 'ended')
      this.#app.warnOnce(`a task did not await ${name}, which threw after the run: ${error}`);
    return () => this.#strays.delete(stray);
  }

  async #storeSuccess(): Promise<void> {
    for (const [name, { promise }] of this.#job.mayHaveStopped ? [] : this.#waits.calls)
      if (!promise.isTouched) this.#misused(`${name} was never awaited: add await, or remove the call`);
    if (this.#job.message.hasLog) await this.#writer().finish();
    await this.#output?.flush();
    if (this.#misuse === null && !this.#job.mayHaveStopped) {
      await releaseChildren(this.#log, this.#job.message, this.#gathers.values());
    }
    this.#log.forget();
  }

  async #prepareRetry(): Promise<void> {
    if (this.#failure === null) return;
    const { error, place } = this.#failure;
    this.#failure = null;
    const verdict = await this.#caught.allowRetry(error, place, this.#job.message.deliveryAttempt);
    if (verdict instanceof DeadLetter) this.#misuse ??= { error: verdict, steps: [] };
    else this.errorNote ??= verdict;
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

  /** A retry would make the same mistake. */
  #misused(message: string): DeadLetter {
    const error = new DeadLetter(message);
    this.#misuse ??= { error, steps: this.#steps() };
    return error;
  }

  #checked<T>(check: () => T): T {
    try {
      return check();
    } catch (cause) {
      throw cause instanceof TypeError ? this.#misused(cause.message) : cause;
    }
  }

  /** A duration that is computed from a deadline is negative once that has passed. */
  #millis(name: string, duration: Duration, storedMs?: number): number {
    try {
      return millisLeft(name, duration);
    } catch (error) {
      if (storedMs === undefined) throw this.#misused((error as Error).message);
      return storedMs;
    }
  }

  #call(name: string, isWait: boolean, work: (call: Call) => Promise<unknown>): Promise<unknown> {
    const onUse = (): void => this.#waits.scheduleCheck();
    if (!isWait) {
      const running = this.#run(name, false, work, (error) => this.#strays.add({ name, error, promise }));
      const promise: WatchedPromise<unknown> = new WatchedPromise(running, onUse, () => true);
      return promise;
    }
    const running = this.#run(name, true, work);
    const probe = new AwaitProbe(running);
    const promise = watchWait(probe.result, running, onUse);
    if (!this.#waits.calls.has(name)) this.#waits.calls.set(name, { promise, probe });
    return promise;
  }

  /** A call is admitted, reads the log, works or replays, and then waits for its turn to end. */
  async #run(
    name: string,
    isWait: boolean,
    work: (call: Call) => Promise<unknown>,
    onStepError?: (error: unknown) => void,
  ): Promise<unknown> {
    if (this.suspension !== null && current.getStore()?.job === this.#job) return await never();
    let call: Call | undefined;
    try {
      call = this.#admit(name, isWait);
      this.#loaded ??= this.#load();
      await this.#loaded;
      const [outcome] = await Promise.allSettled([Promise.resolve(call).then(work)]);
      await this.#endings.turn(call);
      if (outcome.status === 'fulfilled') return outcome.value;
      throw this.#noteError(call, isWait, outcome.reason);
    } catch (error) {
      if (call !== undefined) onStepError?.(error);
      claimRejection(error, (reason) => this.#addStray(name, reason));
      throw error;
    } finally {
      if (call !== undefined) this.#release(call);
    }
  }

  #admit(name: string, isWait: boolean): Call {
    const outer = this.#steps();
    // The caller may hold a lock that other jobs need, so the call has to settle.
    if (this.#state === 'ended' || (this.#state === 'ending' && outer.length === 0))
      throw new DeadLetter(`${name} cannot start after the handler has ended`);
    this.throwIfMisused();
    this.#checked(() => checkName(name));
    if (isWait && outer.length > 0) throw this.#misused(`${name} cannot wait inside the step ${outer[0]}`);
    if (isWait && this.#job.onSuspend === null) throw this.#misused(`${name} cannot wait in a hook`);
    if (this.#names.has(name)) throw this.#misused(`the name ${name} is used twice in one run: add an index to it`);
    this.#job.throwIfInterrupted();
    this.#names.set(name, outer);
    const call = this.#endings.begin(name, outer.length > 0);
    if (!call.isInStep) this.#stepOutput.noteTurn();
    this.#calls += 1;
    return call;
  }

  async #load(): Promise<void> {
    await this.#stepOutput.load(this.#log);
    await this.#caught.load();
    this.#endings.index();
  }

  #release(call: Call): void {
    if (!call.isInStep) this.#stepOutput.noteTurn();
    this.#endings.leave(call);
    this.#waits.noteProgress();
    this.#leave();
  }

  /** Returns the error that the task gets. */
  #noteError(call: Call, isWait: boolean, error: unknown): unknown {
    if (!isWait && call.failure) this.#names.delete(call.name);
    // A step that runs again starts afresh, so it does not get the errors of its inner steps again.
    if (call.isInStep || this.#job.interruption !== null || this.#misuse !== null) return error;
    if (!isWait && !call.isStored && (this.#calls > 1 || this.#waits.size > 0)) this.#waits.allowCleanup();
    const copy = this.#caught.add(call, error);
    if (hidesClass(copy)) {
      // A catch could take the wrong branch, so the run fails as if there were none. An error that was kept stays kept.
      if (!call.isStored) this.noteFailure(copy);
      this.#misuse = { error: copy, steps: [] };
      this.errorNote = frozenNote;
    }
    return copy;
  }

  #leave(): void {
    assert(this.#calls > 0, 'only a call in progress can leave');
    this.#calls -= 1;
    if (this.#calls === 0) this.#onIdle?.();
    this.#waits.scheduleCheck();
  }

  async #wait(call: Call, options: WaitOptions, check: () => Promise<Wait | Over>): Promise<unknown> {
    const signal = options?.signal;
    call.signal = signal;
    if (call.failure && !call.failure.error.children) {
      await this.#endings.turn(call);
      throw signal?.aborted ? signal.reason : this.#caught.restore(call.failure);
    }
    for (;;) {
      this.#job.throwIfInterrupted();
      if (!call.isStored) signal?.throwIfAborted();
      this.#endings.setChecking(call, true);
      if (!call.isStored) await this.#caught.store();
      const state = await check();
      this.#endings.setChecking(call, false);
      if ('value' in state) return await (call.isStored ? state.value() : this.#endWait(call, state, signal));
      this.#endings.reopen(call);
      if (!signal?.aborted) await this.#block(state, signal);
    }
  }

  async #endWait(call: Call, over: Over, signal: AbortSignal | undefined): Promise<unknown> {
    await this.#endings.numberWait(call, over.endedMs);
    signal?.throwIfAborted();
    const value = over.value();
    // Unlike other errors, a timeout cannot be repaired.
    await Promise.resolve(value).catch((error) => error instanceof EventTimeout || Promise.reject(error));
    await this.#storeEnding(call, 'ended', {});
    return await value;
  }

  async #storeEnding(call: Call, kind: 'step' | 'ended', value: object): Promise<void> {
    assert(!call.isStored, 'a call has one ending');
    await this.#log.store(entryName(kind, call.name), { ...value, ...this.#endings.number(call) });
    call.isStored = true;
  }

  /** Keeps a value that its schema rejects, so that correcting the schema does not repeat the work. */
  async #check(name: string, checkpoint: Stored, schema: StandardSchema): Promise<void> {
    try {
      await decoded(`step ${name}`, read(copyOf(checkpoint), schema, name));
    } catch (error) {
      this.#rejected.add(name);
      await this.#log.store(entryName('rejected', name), checkpoint);
      throw error;
    }
  }

  /** Finishes a step with the value that an earlier run has rejected, if it fits by now. */
  async #recover(call: Call, schema: StandardSchema | undefined): Promise<void> {
    const { name } = call;
    if (this.#rejected.has(name)) return;
    const checkpoint = Object(this.#log.get(entryName('rejected', name))?.value);
    const [{ status }] = await Promise.allSettled([read(copyOf(checkpoint), schema, name)]);
    if (status === 'fulfilled') await this.#storeEnding(call, 'step', checkpoint);
    else this.#rejected.add(name);
  }

  async #runStep(
    call: Call,
    steps: readonly string[],
    work: () => unknown,
    schema: StandardSchema | undefined,
  ): Promise<void> {
    const [name] = steps;
    assert(!call.isStored && call.failure === undefined, 'a step that has ended does not run again');
    while (this.#log.mayHaveLostLease) await this.#log.confirmLease();
    this.#job.throwIfInterrupted();
    this.#names.set(name, steps);
    if (this.#output !== null || this.#log.output.parts.length > 0) this.#writer().startStep(name);
    const adopted = this.#stepOutput.start(name);
    const startMs = performance.now();
    try {
      const returned = await current.run({ job: this.#job, steps }, work);
      call.hasReturned = true;
      this.#stepOutput.stop(name);
      if (this.#misuse?.steps.includes(name)) this.throwIfMisused();
      if (this.#job.mayHaveStopped) this.#job.throwIfInterrupted();
      const ms = Math.round(performance.now() - startMs);
      const checkpoint = { ...storable(returned, 'step', `the value of step ${name}`, schema), ms };
      if (isValidator(schema)) await this.#check(name, checkpoint, schema);
      if (this.#output !== null) await this.#output.flush();
      await this.#storeEnding(call, 'step', adopted.length > 0 ? { ...checkpoint, adopted } : checkpoint);
    } catch (error) {
      if (isRetryLater(error) && error.pause !== undefined) this.#job.notePause(error);
      for (const [each, around] of this.#names) if (around.includes(name)) this.#names.delete(each);
      this.#stepOutput.stop(name);
      throw error;
    }
  }

  /** Resolves only if the wait may have ended in this run. */
  #block(wait: Wait, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      this.#waits.add(wait, signal, () => {
        if (this.#state !== 'running' && this.#calls === 0) return;
        this.#calls += 1;
        resolve();
      });
      this.#leave();
    });
  }
}
