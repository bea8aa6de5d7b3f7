/** Finds a job by its ID, a customer by its whole name, and tasks by a part of theirs. */
import { tasksOf } from '@lanemq/client/operator';
import { decodeJobId } from '@lanemq/protocol';
import type { Hit } from '../frame/search.tsx';
import { type Application, jobAdmin, jobLink, jobsLink } from './questions.ts';

const tasksMax = 10;

export async function findJobs(application: Application | undefined, text: string): Promise<Hit[]> {
  try {
    return [{ link: jobLink(text), kind: 'job', name: `${text.slice(0, 24)}…`, within: decodeJobId(text).queue }];
  } catch {
    if (application === undefined) return [];
  }
  const hits = tasksOf(application)
    .filter(({ task }) => task.toLowerCase().includes(text.toLowerCase()))
    .slice(0, tasksMax)
    .map(({ queue, task }): Hit => ({ link: jobsLink({ queue, task }), kind: 'task', name: task, within: queue }));
  const counts = await jobAdmin.value.counts({ queues: application.queues, account: text }).catch(() => ({}));
  if (Object.keys(counts).length > 0)
    hits.unshift({ link: jobsLink({ account: text }), kind: 'customer', name: text, within: null });
  return hits;
}
