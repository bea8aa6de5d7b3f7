/** The task's name, if a payload has the job format of the SDKs: `task`, and optionally `args`. */
export function taskOf(payload: unknown): string | null {
  const task = (payload as { readonly task?: unknown } | null | undefined)?.task;
  return typeof task === 'string' ? task : null;
}

/** With the value `1`, it declares that the message's queue is a task queue. The broker does not store it. */
export const taskQueueHeader = 'lanemq-task-queue';

/** In a child job: its parent's queue, partition and ID, as a JSON array. */
export const parentHeader = 'lanemq-parent';

/** A later job may have the same key, so the job's ID has the message ID (`message`), or a dated key (its Unix time in ms). */
export const jobIdHeader = 'lanemq-job-id';
/** The message ID of the running job that has enqueued this one with its own key. */
export const followsHeader = 'lanemq-follows';
/**
 * An operator has written the job's arguments. Only a worker can tell whether they still fit its account, lane and unique key.
 * The value is that key of the old job, or `1`.
 */
export const correctedHeader = 'lanemq-corrected';

/** Names a job before it has a message ID: by its key, and the time at which it was prepared. */
export const datedKey = (key: string, preparedMs: number): string => `${key}@lanemq:${preparedMs}`;

/** Any other name is returned as `key`. */
export function parseDatedKey(name: string): { readonly key: string; readonly preparedMs?: number } {
  const match = /@lanemq:(\d{1,15})$/.exec(name);
  return match === null ? { key: name } : { key: name.slice(0, match.index), preparedMs: Number(match[1]) };
}

/** The time in a job's dated key, if its ID has one. */
export function preparedMsOf(headers: Readonly<Record<string, string>> | null | undefined): number | undefined {
  const value = headers?.[jobIdHeader] ?? '';
  return /^\d{1,15}$/.test(value) ? Number(value) : undefined;
}

const isObject = (value: unknown): value is Record<string, unknown> => typeof value === 'object' && value !== null;

/** What the path of a hint leads to. Null stands for every index or key. Any producer can write a path, so it follows only own properties. */
export const partsAt = (root: unknown, path: readonly (string | number | null)[]): unknown[] =>
  path.reduce(
    (found: unknown[], key) =>
      found
        .filter(isObject)
        .flatMap((each) => (key === null ? Object.values(each) : Object.hasOwn(each, key) ? [each[key]] : [])),
    [root],
  );
