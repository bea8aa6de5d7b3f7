/** The check of a job whose arguments an operator has corrected. */
import { jobHeaders } from '@lanemq/protocol';
import { DeadLetter } from '../tasks/errors.ts';
import { laneOfUnique } from '../tasks/find-job.ts';
import { laneOf } from '../tasks/job-format.ts';
import { EncodedOptions } from '../tasks/job-options.ts';
import type { Declaration, Job } from '../tasks/task.ts';

/** Undefined where the declaration leaves it open. */
async function declaredPlace(task: Declaration, args: unknown): Promise<Record<string, string | undefined>> {
  const [account, lane] = [task.account, task.lane].map((choose) => choose && String(choose(args)));
  const key = new EncodedOptions(task, {}).headersFor(task.name, args)[jobHeaders.unique];
  return { account, lane: lane ?? (key && (await laneOfUnique(key))) };
}

/** In the place of its old arguments, a job would escape the order, pause and erasure of the customer that it now names. */
export async function checkCorrection(task: Declaration, job: Job, args: unknown): Promise<void> {
  const declared = await declaredPlace(task, args).catch((cause: unknown) => {
    throw new DeadLetter('invalid arguments: the task finds no account, lane or key in them', { cause });
  });
  for (const [option, name] of Object.entries({ account: job.account, lane: laneOf(job.message.partition) })) {
    if (declared[option] === undefined || declared[option] === name) continue;
    throw new DeadLetter(
      `invalid arguments: they belong to another ${option}, so enqueue the job from your application`,
    );
  }
}
