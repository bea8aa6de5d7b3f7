/** Says why a job has not ended, in the terms of tasks. */
import { counted, defaultGroupName, type WaitReason, type Why, type WorkerList } from '@lanemq/protocol';
import type { PausedCustomer, ShownJob } from './job-admin.ts';

export interface JobWait {
  readonly kind: string;
  readonly name: string;
}

/** Any client can suspend a message, with any value. */
export function waitsOf({ phase, waitsFor }: ShownJob): JobWait[] {
  const waits: unknown[] = phase === 'waiting' && Array.isArray(waitsFor) ? waitsFor : [];
  return waits.map(Object).filter(({ kind, name }) => typeof kind === 'string' && typeof name === 'string');
}

export const firstLine = (text: string | null | undefined): string => text?.trim().split('\n', 1)[0] ?? '';

/** Workers of tasks report an error with every failure, so an attempt without one has lost its lease. */
export const failureText = (error: string | null | undefined): string =>
  error == null
    ? 'its lease expired, so its worker may have crashed or frozen'
    : firstLine(error) || 'no error message';

export const hasWorker = (workers: WorkerList['workers'], queue: string, task: string): boolean =>
  workers.some(({ queues }) => queues.some((each) => each.queue === queue && each.tasks.includes(task)));

/** True if workers serve the job's queue, and none of them has its task. */
export function lacksHandler({ queue, task }: Pick<ShownJob, 'queue' | 'task'>, { workers }: WorkerList): boolean {
  const serving = workers.flatMap(({ queues }) => queues.filter((each) => each.queue === queue));
  return task !== null && serving.length > 0 && !serving.some(({ tasks }) => tasks.includes(task));
}

const customerIs = (name: string | null): string =>
  name === null ? 'The jobs without a customer are' : `The customer ${name} is`;

/** @param subject replaces the customer's name */
export function pauseText(pause: PausedCustomer, subject = customerIs(pause.customer)): string {
  return `${subject} paused in ${pause.queues.join(', ')}${termsText(pause)}.`;
}

function termsText({ until, by, reason }: Pick<PausedCustomer, 'until' | 'by' | 'reason'>): string {
  const end = until === null ? '' : ` until ${until.slice(0, 19).replace('T', ' ')} UTC`;
  return `${end}${by ? ` by ${by}` : ''}${reason ? `: ${reason}` : ''}`;
}

/** True if a pause of its customer will keep the job from starting. */
export function isPaused({ final, phase, queue, account }: ShownJob, pauses: readonly PausedCustomer[]): boolean {
  return (
    !final &&
    phase !== 'running' &&
    pauses.some(({ customer, queues }) => customer === account && queues.includes(queue))
  );
}

/** Null for a job that has ended. Without `why`, it has only what the job's status tells. */
export function explainJob(job: ShownJob, workers: WorkerList, why?: Why): string | null {
  if (job.final) return null;
  if (job.phase === 'running') return `It runs on ${job.worker ?? 'a worker'}.`;
  const own = explainWait(job, workers, why)?.trim();
  if (job.pause === undefined) return own || null;
  // A pause holds the job even after its own wait has ended.
  const queue = `The queue ${job.queue} is`;
  const subject = { queue, group: queue, account: customerIs(job.account), partition: 'Its lane is' }[job.pause.scope];
  return `${own ?? ''} ${subject} paused${termsText(job.pause)}.`.trim();
}

function explainWait(job: ShownJob, workers: WorkerList, why: Why | undefined): string | null {
  if (lacksHandler(job, workers)) return `No worker has the task ${job.task}.`;
  if (job.phase === 'waiting') return `It waits for ${waitsOf(job).map(waitText).join(' and ') || 'an event'}.`;
  if (job.phase === 'delayed') return 'It is delayed.';
  if (job.phase === 'retrying' && job.nextDeliveryAt !== null)
    return `It will be retried after attempt ${job.attempts}.`;
  if (why === undefined) return null;
  const standing = why.groups.find(({ group }) => group === defaultGroupName);
  if (standing === undefined) return `No worker has served the queue ${job.queue} yet.`;
  const [reason] = standing.reasons;
  const isBehind = standing.head !== null && standing.head !== job.offset;
  if (!isBehind) return reason === undefined ? null : reasonText(job, reason);
  const ahead = { leased: 'is running', retrying: 'is being retried', suspended: 'is waiting', due: 'is delayed' };
  const state = Object.entries(ahead).find(([kind]) => kind === reason?.kind)?.[1];
  if (state !== undefined) return `It waits for an earlier job of its lane, which ${state}.`;
  return `It waits for an earlier job of its lane. ${reason === undefined ? '' : reasonText(job, reason)}`;
}

function waitText({ kind, name }: JobWait): string {
  return `${kind === 'event' ? 'the event' : kind === 'children' ? 'the children of' : 'the end of the sleep'} ${name}`;
}

function reasonText({ queue, account }: ShownJob, reason: WaitReason): string {
  const customer = customerIs(account);
  switch (reason.kind) {
    case 'no_worker':
      return `No worker serves the queue ${queue}.`;
    case 'queue_paused':
    case 'group_paused':
    case 'account_paused':
    case 'partition_paused':
      // The job's status names these.
      return '';
    case 'leased_partitions':
      return `The queue ${queue} is at its limit of ${counted(reason.limit, 'running job')}.`;
    case 'rate':
      return `The queue ${queue} is at its limit of ${counted(reason.limit, 'job')} per second.`;
    case 'account_leased_partitions':
      return `${customer} at the limit of ${counted(reason.limit, 'running job')}.`;
    case 'account_rate':
      return `${customer} at the limit of ${counted(reason.limit, 'job')} per second.`;
    case 'in_line': {
      if (reason.suspect) return 'It may have crashed a worker, so it waits for one that has no other such job.';
      if (reason.otherAccounts === 'higher_priority') return 'Customers with a higher priority come first.';
      if (reason.behindPriority !== undefined)
        return `Jobs with a higher priority, up to ${reason.behindPriority}, come first.`;
      const jobs = reason.lanesBefore === 1 ? '1 job' : `${reason.lanesBefore.toLocaleString('en-US')} jobs`;
      const others = `${jobs}${reason.otherAccounts ? ' of its customer' : ''}`;
      return `It waits for a free slot${reason.lanesBefore === 0 ? '' : `, behind at most ${others}`}.`;
    }
    default:
      return reason.text;
  }
}
