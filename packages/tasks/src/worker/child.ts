/** The main program of a child process; see processes.ts. */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import { Worker as Thread } from 'node:worker_threads';
import { parseJson, stringifyJson } from '@lanemq/protocol';
import type { App } from '../tasks/app.ts';
import { withRunOptions } from '../tasks/job-options.ts';
import type { Job, Runnable } from '../tasks/task.ts';
import { within } from '../values/time.ts';
import { ChildOutput } from './child-output.ts';
import { childMark, loadApp } from './load-app.ts';
import { machineMs } from './machine-clock.ts';
import { groupMembers } from './process-group.ts';
import type { ChildEvent, ChildRequest } from './processes.ts';
import { ProgressThrottle } from './progress-throttle.ts';
import { describe, run } from './run.ts';
import { RunningJob } from './running-job.ts';

const send = (event: ChildEvent): void => void process.send?.({ lanemq: event }, () => {});

function progress(value: unknown): void {
  try {
    send({ type: 'progress', json: stringifyJson(value) ?? 'null' });
  } catch (error) {
    process.emitWarning(`progress was not stored: ${describe(error)}`);
  }
}

let app: App;
const output = new ChildOutput();
/** The run whose code is executing, also in the timers and promises that it has left behind. */
const runs = new AsyncLocalStorage<{ readonly task: string; hasEnded: boolean }>();
/** This process, and the programs that importing the app has started. */
let initialMembers: ReadonlySet<string> | null = null;
let hasStrayError = false;

/** In doubt true, which costs only a new process. */
const hasPrograms = (): boolean => !(initialMembers !== null && groupMembers()?.isSubsetOf(initialMembers));

/**
 * An uncaught error would end the process, and so fail the job that is running. If it comes from a run that has ended,
 * that job may finish, and the process is replaced before the next. Other errors are left to Node and the application.
 */
function onUncaught(error: unknown): void {
  const origin = runs.getStore();
  if (!origin?.hasEnded) return;
  hasStrayError = true;
  process.once('uncaughtException', () => {});
  process.stderr.write(
    `lanemq: a finished job of task ${origin.task} has left an uncaught error: ${describe(error)}\n`,
  );
}

async function serve(request: ChildRequest): Promise<void> {
  if (request.type === 'ping') return hasStrayError ? process.disconnect?.() : send({ type: 'ready' });
  if (request.type === 'stored') return output.onReply(request);
  if (request.type === 'load') {
    app = await loadApp(request.module);
    app.testConnection = request.testConnection;
    const missing = request.tasks.find(([queue, name]) => !app.queues.get(queue)?.tasks.get(name)?.runnable);
    if (missing !== undefined) throw new Error(`importing ${request.module} gives task ${missing[1]} no handler`);
    initialMembers = groupMembers();
    send({ type: 'ready' });
    return;
  }
  const { traceHeaders } = request;
  const message = parseJson(request.message) as Job['message'];
  const task = app.queues.get(message.queue)?.tasks.get(request.task)?.runnable as Runnable;
  const throttle = new ProgressThrottle(progress);
  // The worker takes each event for one of the running job, but an earlier job may have left a step behind.
  const state = { task: task.name, hasEnded: false };
  const job = new RunningJob(app, request.task, message, {
    // An interruption kills the process, so the signal never aborts.
    signal: new AbortController().signal,
    progress: (value) => throttle.report(value),
    output,
    onPause: (pause) => state.hasEnded || send({ type: 'pause', pause }),
    get leaseLeftMs() {
      return request.leaseEndMs - machineMs();
    },
  });
  job.resultBytesMax = request.resultBytesMax;
  job.failures = request.failures;
  job.retriesLeft = request.retriesLeft;
  const { tracing } = app.options;
  const start = () => runs.run(state, () => run(withRunOptions(task, message.headers), job, app.hooks));
  const context = tracing?.propagation.extract(tracing.context.active(), traceHeaders);
  const outcome = await (tracing?.context.with(context, start) ?? start());
  throttle.close();
  state.hasEnded = true;
  const sent = !('cause' in outcome) ? outcome : { ...outcome, cause: undefined };
  const mustEnd = outcome.type !== 'completed' && hasPrograms();
  send({ type: 'outcome', outcome: sent, rssBytes: process.memoryUsage.rss(), mustEnd });
}

/** A worker that was killed cannot end the programs that jobs have started, so the last exit handler does. */
function exit(): void {
  if (process.platform !== 'win32') process.on('exit', () => process.kill(-process.pid, 'SIGKILL'));
  process.exit();
}

Reflect.set(globalThis, childMark, true);
// A service manager signals every process, but only the worker knows when the grace time ends.
process.on('SIGTERM', () => {}).on('SIGINT', () => {});
// Closing the app sends the messages that jobs have buffered. The worker kills the child after two seconds.
process.on('disconnect', () => void within(1750, Promise.resolve(app?.close())).then(exit));
process.on('uncaughtExceptionMonitor', onUncaught);
process.on('message', (request: ChildRequest) => {
  // With `enterWith`, a job would otherwise change the async context of the channel, and so that of later jobs.
  const served = new AsyncResource('LaneMQ').runInAsyncScope(serve, null, request);
  served.catch((error: unknown) => send({ type: 'error', error: describe(error) }));
});

// If the worker is killed, a busy job would go on beside its next run. Only another thread can notice that.
const watchdog = `setInterval(() => {
  if (process.ppid !== ${Number(process.argv[2])}) process.kill(-process.pid, 'SIGKILL');
}, 200)`;
new Thread(watchdog, { eval: true, execArgv: [], env: {} }).unref();
