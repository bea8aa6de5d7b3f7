/** The check of a job whose arguments an operator has corrected. */
import { correctedHeader, jobHeaders } from '@lanemq/protocol';
import { DeadLetter } from '../tasks/errors.ts';
import { laneOf } from '../tasks/job-format.ts';
import { EncodedOptions } from '../tasks/job-options.ts';
import type { Declaration, Job } from '../tasks/task.ts';

/** Undefined where the declaration leaves it open. */
function declaredPlace(task: Declaration, args: unknown): Record<string, string | undefined> {
  try {
    const [account, lane] = [task.account, task.lane].map((choose) => choose && String(choose(args)));
    return { account, lane, key: new EncodedOptions(task, {}).headersFor(task.name, args)[jobHeaders.unique] };
  } catch (cause) {
    throw new DeadLetter('invalid arguments: the task finds no account, lane or key in them', { cause });
  }
}

/** In the place of its old arguments, a job would escape the order, pause and erasure of the customer that it now names. */
export function checkCorrection(task: Declaration, job: Job, args: unknown): void {
  const declared = declaredPlace(task, args);
  const key = job.headers[correctedHeader];
  const place = { account: job.account, lane: laneOf(job.message.partition), ...(key !== '1' && { key }) };
  for (const [option, name] of Object.entries(place)) {
    if (declared[option] === undefined || declared[option] === name) continue;
    throw new DeadLetter(
      `invalid arguments: they belong to another ${option}, so enqueue the job from your application`,
    );
  }
}
