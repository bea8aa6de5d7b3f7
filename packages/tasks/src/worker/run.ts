/** One run of a job: its arguments, hooks and handler, and the outcome. It is the same in a child process. */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { RetryLater } from '@lanemq/client';
import {
  correctedHeader,
  errorTypeOf,
  fieldsText,
  isDeeperThan,
  limits,
  parseJson,
  stringifyJson,
} from '@lanemq/protocol';
import { awaitHandler } from '../steps/await-probe.ts';
import { withOriginals } from '../steps/original-errors.ts';
import { current, type Suspension } from '../steps/step-runner.ts';
import { decoded } from '../steps/stored-values.ts';
import type { Hook } from '../tasks/app.ts';
import { hookStorageKey } from '../tasks/current-job.ts';
import { DeadLetter, Retry, Suspended, TimeoutError } from '../tasks/errors.ts';
import { resultErrorKey } from '../tasks/job-format.ts';
import type { Runnable } from '../tasks/task.ts';
import { isLaneError } from '../values/classes.ts';
import { allowsToJson, encodeMarked } from '../values/encoder.ts';
import { type Stored, unmarked } from '../values/hints.ts';
import { isValidator, placesOf, read } from '../values/json.ts';
import { checkCorrection } from './corrections.ts';
import type { RunningJob } from './running-job.ts';

/** Apart from `cause`, which stays in its process, an outcome is JSON. */
export type Outcome =
  | {
      readonly type: 'completed';
      readonly result?: string;
      readonly resultError?: string;
    }
  | ({ readonly type: 'suspended' } & Suspension)
  | {
      readonly type: 'retry_later';
      readonly error: string;
      readonly delayMs: number;
      readonly pause: RetryLater['pause'];
      readonly cause?: unknown;
    }
  | {
      readonly type: 'failed';
      readonly error: string;
      readonly errorType?: string;
      readonly isRetried: boolean;
      /** In place of the backoff. */
      readonly delayMs?: number;
      readonly cause?: unknown;
    }
  | { readonly type: 'dead'; readonly error: string; readonly errorType?: string; readonly cause?: unknown };

const withoutResult: Outcome = { type: 'completed' };
const retryLaterBrand = Symbol.for('lanemq.RetryLater');
/** The client calls this member of a message on the result of an ack that the handler makes itself. */
const resultEncoderKey = Symbol.for('lanemq.resultEncoder');
const noSteps: readonly string[] = [];
const causesMax = 5;
/** Well within the broker's limit, at which the client would drop a result without a trace. */
const resultDepthMax = limits.jsonDepthMax / 2;

/** A failed connection is an AggregateError without a message. */
const causeOf = (error: unknown): unknown =>
  Object(error).name === 'AggregateError'
    ? (Object(error).cause ?? Object.values(Object(error).errors ?? [])[0])
    : Object(error).cause;

/** An error and its causes, each with the words that introduce it. */
function* chainOf(error: unknown, label = '', depth = 0): Generator<[label: string, error: unknown]> {
  if (error === undefined) return;
  // `using` throws this if a cleanup fails after the body has. It says nothing itself, and the body's error comes first.
  if (Object(error).name === 'SuppressedError' && 'suppressed' in Object(error) && depth < causesMax) {
    yield* chainOf(Object(error).suppressed, label, depth + 1);
    yield* chainOf(Object(error).error, '\nThen, during cleanup: ', depth + 1);
    return;
  }
  yield [label, error];
  if (depth + 1 < causesMax) yield* chainOf(causeOf(error), '\nCaused by: ', depth + 1);
}

function textOf(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value);
  const own = typeof value.toString === 'function' ? String(value) : '';
  if (own !== '' && !own.includes('[object ')) return own;
  return fieldsText(value) || 'an object without a message was thrown';
}

/** The error comes first, for lists of dead letters. Its other fields are left out, since they often hold secrets. */
export function describe(error: unknown): string {
  try {
    const parts: string[] = [];
    for (const [label, each] of chainOf(error)) {
      const { stack, name, message } = Object(each);
      const head = message == null ? textOf(each) : `${name ?? 'Error'}: ${textOf(message)}`;
      const frames = String(stack).match(/^\s+at .*/gm) ?? [];
      parts.push([label + head.slice(0, 1000), ...frames].join('\n'));
    }
    return (parts.join('') || 'undefined was thrown').slice(0, limits.errorTextBytesMax);
  } catch {
    return 'the task threw a value that cannot be described';
  }
}

function isRetried({ retryOn }: Runnable, error: unknown): boolean {
  if (retryOn === undefined) return true;
  try {
    return [retryOn].flat().some((each) => {
      const isClass = each.prototype !== undefined && 'message' in each.prototype;
      return isClass ? error instanceof each : (each as (error: unknown) => boolean)(error);
    });
  } catch {
    return true;
  }
}

function outcomeOfError(task: Runnable, cause: unknown, note: string | undefined): Outcome {
  const noted = (text: string): string =>
    note ? text.replace(/$/m, () => `\n${note}`).slice(0, limits.errorTextBytesMax) : text;
  if (retryLaterBrand in Object(cause)) {
    const { message, delayMs, pause } = cause as RetryLater;
    return { type: 'retry_later', error: noted(message), delayMs, pause, cause };
  }
  const error = noted(describe(cause));
  if (cause instanceof DeadLetter) return { type: 'dead', error, errorType: errorTypeOf(cause), cause };
  return {
    type: 'failed',
    error,
    errorType: errorTypeOf(cause),
    ...(cause instanceof Retry ? { isRetried: true, delayMs: cause.delayMs } : { isRetried: isRetried(task, cause) }),
    cause,
  };
}

const resultErrorOf = (error: unknown): string =>
  (error instanceof DeadLetter ? error.message : describe(error)).split('\n')[0].slice(0, 500);

/** The work is done, so an unusable result must not make it run again. */
async function outcomeOfValue({ output }: Runnable, value: unknown, bytesMax: number): Promise<Outcome> {
  try {
    const result = stringifyJson(
      encodeMarked(value, 'result', allowsToJson(output), 'invalid result', bytesMax),
    ) as string;
    const bytes = Buffer.byteLength(result);
    if (bytes > bytesMax) throw new Error(`it has ${bytes} bytes, and the limit is ${bytesMax}`);
    if (isDeeperThan(result, resultDepthMax)) {
      throw new Error(`it has more than ${resultDepthMax} levels`);
    }
    if (isValidator(output)) await decoded('invalid result: it', read(unmarked(parseJson(result)), output, 'result'));
    return { type: 'completed', result };
  } catch (error) {
    const resultError = resultErrorOf(error);
    return { type: 'completed', result: JSON.stringify({ [resultErrorKey]: resultError }), resultError };
  }
}

async function callHandler({ input, handler, declaration }: Runnable, job: RunningJob): Promise<unknown> {
  // The step would wait for the handler, and the handler's end for the step.
  if (job.steps?.isInStep) throw new DeadLetter('a hook cannot call next() inside a step');
  let { args = {}, js } = job.message.data as { readonly args?: unknown } & Pick<Stored, 'js'>;
  if (typeof args !== 'object' || args === null || Array.isArray(args)) {
    throw new DeadLetter('invalid arguments: they must be an object');
  }
  if (isValidator(input) || js !== undefined) {
    args = await read({ value: args, js }, input, 'arguments').catch((error: unknown) => {
      if (!(isLaneError(error) && error.code === 'bad_payload')) throw error;
      throw new DeadLetter(`invalid arguments: ${placesOf(error) || 'the object'}: rejected by the task's schema`);
    });
  }
  if (job.message.headers?.[correctedHeader] !== undefined) {
    checkCorrection(declaration, job, args);
    await job.confirmCorrection();
  }
  // After a slow hook or schema, another worker may have the job already.
  job.throwIfInterrupted();
  let value: unknown;
  try {
    value = await new Promise((resolve, reject) => {
      job.onSuspend = reject;
      awaitHandler(current.run({ job, steps: noSteps }, handler, args, job)).then(resolve, reject);
    });
  } catch (cause) {
    job.steps?.noteFailure(cause);
    // A job whose output is incomplete must not be suspended, but another failure comes first.
    await job.end(false)?.catch((error: unknown) => (cause instanceof Suspended ? Promise.reject(error) : null));
    job.steps?.throwIfMisused();
    if (cause instanceof Suspended) job.suspension = job.steps?.suspension ?? null;
    const reason = job.interruption?.reason;
    const isLate = reason instanceof TimeoutError && cause !== reason;
    throw withOriginals(isLate ? new TimeoutError(reason.message, { cause }) : cause);
  }
  const hasStopped = job.interruption?.reason instanceof TimeoutError || job.mayHaveStopped;
  const ending = job.end(!hasStopped);
  if (ending !== undefined) await ending;
  job.steps?.throwIfMisused();
  if (hasStopped) job.throwIfInterrupted();
  return value;
}

/** Waits for the job whatever the hook does, so that a hook can neither hide an error nor free the lane early. */
async function callHook(hook: Hook, job: RunningJob, next: () => Promise<unknown>): Promise<unknown> {
  let running: Promise<unknown> | undefined;
  let settled: Promise<unknown> | undefined;
  try {
    await hook(job, () => {
      running ??= next();
      settled ??= running.catch(() => {});
      return running;
    });
  } finally {
    await settled;
  }
  if (running === undefined) throw new Error('a hook returned without calling next()');
  return await running;
}

type Call = (task: Runnable, job: RunningJob) => Promise<unknown>;

function callHooks(
  hooks: readonly Hook[],
  index: number,
  task: Runnable,
  job: RunningJob,
  call: Call,
): Promise<unknown> {
  if (index === hooks.length) return call(task, job);
  return callHook(hooks[index], job, () => callHooks(hooks, index + 1, task, job, call));
}

const hooked: AsyncLocalStorage<{ job: RunningJob }> =
  Reflect.get(globalThis, hookStorageKey) ?? new AsyncLocalStorage();
Reflect.set(globalThis, hookStorageKey, hooked);

/** Also stores the steps and output of the hooks. */
async function callWithHooks(hooks: readonly Hook[], task: Runnable, job: RunningJob, call: Call): Promise<unknown> {
  job.isInHooks = true;
  const running = hooked.run({ job }, callHooks, hooks, 0, task, job, call).finally(() => {
    job.isInHooks = false;
  });
  const value = await running.catch(async (error: unknown) => {
    await job.end(false)?.catch(() => {});
    throw error;
  });
  await job.end(false);
  return value;
}

/** Never rejects. */
export async function run(
  task: Runnable,
  job: RunningJob,
  hooks: readonly Hook[],
  call: Call = callHandler,
): Promise<Outcome> {
  job.caughtErrors = task.caughtErrors;
  job.deadlineMs = job.startedAtMs + 0.9 * (task.timeoutMs ?? Infinity);
  // V8 would allocate a function that is assigned straight to a property in the old generation.
  const encodeResult = (value: unknown) => outcomeOfValue(task, value, job.resultBytesMax);
  Object(job.message)[resultEncoderKey] = encodeResult;
  try {
    const value = await (hooks.length === 0 ? call(task, job) : callWithHooks(hooks, task, job, call));
    return value === undefined || value === null
      ? withoutResult
      : await outcomeOfValue(task, value, job.resultBytesMax);
  } catch (error) {
    // A hook may have wrapped the error.
    const { suspension } = job;
    if (suspension) return { type: 'suspended', ...suspension };
    return outcomeOfError(task, withOriginals(error), job.steps?.errorNote);
  }
}
