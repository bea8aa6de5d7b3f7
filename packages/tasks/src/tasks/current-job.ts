/** The job and step in which code is running. A worker provides the storage, since it is a part of Node. */
import { DeadLetter } from './errors.ts';
import type { JobAddress } from './job-format.ts';

export interface RunningIn {
  /** True if the job cannot end before this lane has moved on. */
  holdsLane(address: JobAddress): boolean;
}

/** Shared by all copies of the package. */
export const storageKey = Symbol.for('lanemq.currentJob.1');

/** True if waiting for an unfinished job of this lane would never end. */
export function holdsLane(address: JobAddress): boolean {
  const storage: { getStore(): { readonly job: RunningIn } | undefined } | undefined = Reflect.get(
    globalThis,
    storageKey,
  );
  return storage?.getStore()?.job.holdsLane(address) === true;
}

export const ownLaneError = ({ queue, partition }: JobAddress): DeadLetter =>
  new DeadLetter(
    `a job cannot wait for a job in its own lane or in that of a parent (${partition} of queue ${queue}): give it another lane`,
  );
