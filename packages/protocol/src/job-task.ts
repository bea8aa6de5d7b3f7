/** The task's name, if a payload has the job format of the SDKs: `task`, and optionally `args`. */
export function taskOf(payload: unknown): string | null {
  const task = (payload as { readonly task?: unknown } | null | undefined)?.task;
  return typeof task === 'string' ? task : null;
}

/** The job's ID has the message ID in place of the key, which a later job may have too. */
export const jobIdHeader = 'lanemq-job-id';
/** The message ID of the running job that has enqueued this one with its own key. */
export const followsHeader = 'lanemq-follows';
