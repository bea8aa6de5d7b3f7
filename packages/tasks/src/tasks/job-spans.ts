/** What the client's `send` and `process` spans say about jobs. */
import type { TracingApi } from '@lanemq/client';
import { taskOf } from '@lanemq/protocol';
import { addressOf, encodeId } from './job-format.ts';

interface FailedRun {
  readonly error: string;
  readonly errorType?: string;
  /** Missing if the run was in a child process. */
  readonly cause?: unknown;
}

/** Shared by all copies of this package. */
const runKey = Symbol.for('lanemq.failedRun');

/** Makes the span that `error` ends report the run's own error instead. */
export function standingFor(run: FailedRun, error: Error): Error {
  return Object.defineProperty(error, runKey, { value: run });
}

export function tracingOfJobs(
  { trace, context, propagation }: TracingApi,
  isTaskQueue: (name: string) => boolean,
): TracingApi {
  return {
    trace,
    context,
    propagation,
    labelsOf(queue, messages) {
      const payloads = messages.map(({ payload, data }) => payload ?? data);
      const task = taskOf(payloads[0]);
      if (task === null || payloads.some((payload) => taskOf(payload) !== task)) return undefined;
      if (!isTaskQueue(queue) && !('args' in Object(payloads[0]))) return undefined;
      const attributes: Record<string, string> = { 'lanemq.task': task };
      const [{ id, partition = '', transactionId = '', headers = null }] = messages;
      if (messages.length === 1)
        attributes['lanemq.job.id'] = encodeId(addressOf({ id, queue, partition, transactionId, headers }));
      return { name: task, attributes };
    },
    failureOf(error) {
      const run: FailedRun | undefined = Object(error)[runKey];
      if (run === undefined) return { error };
      const { errorType: type = '_OTHER', cause } = run;
      return {
        error: cause ?? Object.assign(new Error((error as Error).message), { name: type, stack: run.error }),
        type,
      };
    },
  };
}
