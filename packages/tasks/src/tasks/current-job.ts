/** The job and step in which code is running. A worker provides the storage, since it is a part of Node. */
import type { Message, MessageHeaders } from '@lanemq/client';
import { followsHeader } from '@lanemq/protocol';
import { DeadLetter } from './errors.ts';
import type { JobAddress } from './job-format.ts';
import type { Job } from './task.ts';

export interface RunningIn {
  readonly message: Pick<Message, 'id' | 'queue' | 'partition' | 'transactionId' | 'headers'>;
  /** True if the job cannot end before this lane has moved on. */
  holdsLane(address: JobAddress): boolean;
  /** True until the job has ended, for its own app. An older copy of the package lacks it. */
  needsApp?(app: object): boolean;
}

/** Shared by all copies of the package. */
export const storageKey = Symbol.for('lanemq.currentJob.1');
/** Hooks have a storage of their own, because their steps, output and programs are not those of the handler. */
export const hookStorageKey = Symbol.for('lanemq.hookedJob.1');

function runningIn(key: symbol = storageKey): RunningIn | undefined {
  const storage: { getStore(): { readonly job: RunningIn } | undefined } | undefined = Reflect.get(globalThis, key);
  return storage?.getStore()?.job;
}

/** The job whose handler or hook has called this code, however indirectly. Null outside a job. */
export const currentJob = (): Job | null => ((runningIn() ?? runningIn(hookStorageKey)) as Job | undefined) ?? null;

/** True if this code runs in an unfinished job of the app. */
export const isInJobOf = (app: object): boolean => (runningIn() ?? runningIn(hookStorageKey))?.needsApp?.(app) === true;

/** True if waiting for an unfinished job of this lane would never end. */
export function holdsLane(address: JobAddress): boolean {
  return runningIn()?.holdsLane(address) === true;
}

/** The headers with which the running job passes its own key on to a new one. Undefined for any other address. */
export function successorHeaders({ queue, partition, key }: JobAddress): MessageHeaders | undefined {
  const message = runningIn()?.message;
  const isOwn = message?.transactionId === key && message.partition === partition && message.queue === queue;
  return isOwn ? { [followsHeader]: message.id } : undefined;
}

export const currentHeader = (name: string): string | undefined => runningIn()?.message.headers?.[name];

export const ownLaneError = ({ queue, partition }: JobAddress): DeadLetter =>
  new DeadLetter(
    `a job cannot wait for a job in its own lane or in that of a parent (${partition} of queue ${queue}): give it another lane`,
  );
