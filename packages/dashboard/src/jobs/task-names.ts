/** The names of tasks. The broker knows them only from live workers and recent runs, so the newest jobs add theirs. */
import { mapInTurns, tasksOf } from '@lanemq/client/operator';
import { useLive } from '../live/poller.ts';
import { type Application, jobAdmin } from './questions.ts';

const sampleMillis = 60_000;
const sampledJobs = 100;

/** By queue. A name stays for as long as the page is open. */
const known = new Map<string, Set<string>>();
/** When each queue was last sampled. Every action reads the page again, which need not repeat that. */
const sampledAt = new Map<string, number>();

function remember(jobs: readonly { readonly queue: string; readonly task: string | null }[]): void {
  for (const { queue, task } of jobs) if (task !== null) known.set(queue, (known.get(queue) ?? new Set()).add(task));
}

export function useTaskNames(application: Application, queues: readonly string[]): string[] {
  const sampled = useLive(
    JSON.stringify(['task names', queues]),
    () =>
      mapInTurns(queues, async (queue) => {
        if (Date.now() - (sampledAt.get(queue) ?? 0) < sampleMillis / 2) return;
        for (const phase of Object.keys(await jobAdmin.value.counts({ queues: [queue] })))
          remember(await jobAdmin.value.list({ queues: [queue], phase }).next(sampledJobs));
        sampledAt.set(queue, Date.now());
      }),
    sampleMillis,
  );
  // Reading the signal draws the view again after each sample.
  void sampled.value.value;
  remember(tasksOf(application));
  return queues.flatMap((queue) => [...(known.get(queue) ?? [])]);
}
