/** Logs one line for each finished job, which outlives the job at the broker. The Python worker writes the same fields. */
import type { LaneClientOptions } from '@lanemq/client';
import { setImmediate } from '../steps/endings.ts';
import { accountOf, addressOf, encodeId } from '../tasks/job-format.ts';
import type { Job } from '../tasks/task.ts';

export type JobOutcome = 'succeeded' | 'failed' | 'cancelled';

/** A value of logfmt. Quoting keeps a name from forging a field or a line. */
function quoted(text: string): string {
  if (/^[\w.:@/-]+$/.test(text)) return text;
  return JSON.stringify(text).replace(
    /[\x7f-\x9f\u2028\u2029]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

export class JobLines {
  readonly #options: Pick<LaneClientOptions, 'logger' | 'structuredLogs'>;
  /** A write to the console is a system call, which costs as much as a short job. So the lines of one turn share one. */
  #pending = '';

  constructor(options: Pick<LaneClientOptions, 'logger' | 'structuredLogs'>) {
    this.#options = options;
  }

  add(task: string, job: Job['message'], outcome: JobOutcome, elapsedMs: number): void {
    const { logger, structuredLogs } = this.#options;
    if (logger === null) return;
    const { queue, deliveryAttempt: attempt } = job;
    const id = encodeId(addressOf(job));
    const account = accountOf(job.partition);
    const durationMs = Math.round(elapsedMs);
    const names = `queue=${quoted(queue)} task=${quoted(task)} account=${quoted(account ?? '')}`;
    const message = `lanemq: job finished: outcome=${outcome} ${names} attempt=${attempt} duration_ms=${durationMs} id=${id}`;
    if (structuredLogs)
      (logger ?? console).info({ event: 'job', message, id, queue, task, account, outcome, attempt, durationMs });
    else if (logger !== undefined) logger.info(message);
    else if (this.#pending !== '') this.#pending += `\n${message}`;
    else {
      this.#pending = message;
      setImmediate(() => this.flush());
    }
  }

  flush(): void {
    const { logger = console } = this.#options;
    if (this.#pending !== '') logger?.info(this.#pending);
    this.#pending = '';
  }
}
