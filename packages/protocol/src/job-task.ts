/** The task's name, if a payload has the job format of the SDKs: `task`, and optionally `args`. */
export function taskOf(payload: unknown): string | null {
  const task = (payload as { readonly task?: unknown } | null | undefined)?.task;
  return typeof task === 'string' ? task : null;
}
