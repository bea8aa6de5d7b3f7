/** The jobs of tasks: list, show, retry, run and cancel them, and send them events. */

import {
  BulkJobs,
  explainJob,
  firstLine,
  isCountable,
  isPaused,
  type JobAction,
  JobAdmin,
  JobCorrection,
  type JobSelection,
  jobActions,
  type LaneError,
  mayBeForgotten,
  pauseText,
  type ShownJob,
  waitsOf,
} from '@lanemq/client/operator';
import { jobPhases } from '@lanemq/protocol';
import type { FlagFacts } from '../arguments.ts';
import { type Call, callCommand, destroyFlags, isWanted } from '../call.ts';
import { findJob } from '../job-operand.ts';
import { parseJson } from '../json-input.ts';
import { age, count, cut, shortName } from '../printer.ts';
import { type ExitCode, exitCode } from '../terminal.ts';
import { UsageError } from '../values.ts';

const actions = ['list', 'show', ...Object.keys(jobActions), 'send'];
const order: readonly string[] = jobPhases;
export const queueFlag: FlagFacts = {
  flag: '--queue',
  value: 'name',
  completes: 'queue',
  isSingle: true,
  meaning: 'Only this queue. Default: all queues of tasks.',
};
export const customerFlag: FlagFacts = {
  flag: '--account',
  value: 'name',
  isSingle: true,
  meaning: 'Only this customer.',
};
const filterFlags: readonly FlagFacts[] = [
  queueFlag,
  customerFlag,
  { flag: '--task', value: 'name', meaning: 'Only this task.' },
  { flag: '--phase', value: 'name', meaning: 'Only this phase, such as queued, running, waiting or failed.' },
  { flag: '--where', value: 'filter', meaning: 'Only jobs with certain arguments, such as "data.args.doc = 7".' },
  { flag: '--from', value: 'time', meaning: 'Enqueued at this time or later: ISO, or 2h for two hours ago.' },
  { flag: '--to', value: 'time', meaning: 'Enqueued at this time or earlier.' },
];
const filters = filterFlags.map(({ flag }) => flag);
const done: Readonly<Record<JobAction, string>> = { retry: 'retried', run: 'run now', cancel: 'cancelled' };

export const jobs = callCommand({
  name: 'jobs',
  topic: 'tasks',
  summary: 'List, show, retry and cancel the jobs of tasks, or send one an event.',
  details:
    '`retry` runs failed jobs again, and `run` ends the wait of delayed and retrying jobs.\n' +
    'Without a job ID, these and `cancel` change all jobs that match the filters, after a confirmation.\n' +
    '`send` gives a job the event that it waits for: `lanemq jobs send ID approval true`.',
  operands: [
    { name: 'action', meaning: `${actions.join(', ')}. Default: list.` },
    { name: 'job', meaning: "A job ID, or the ID of a Django task's result." },
    { name: 'event', meaning: 'For send: the name of the event.' },
    { name: 'value', meaning: 'For send: its value, as JSON. Default: null.' },
  ],
  flags: [
    ...filterFlags.map((facts) => ({ ...facts, isSingle: true })),
    {
      flag: '--args',
      value: 'json',
      meaning:
        'For retry with a job ID: replace the job by a new one with these arguments, in the same account and lane.',
    },
    { flag: '--all', meaning: 'Allow --yes without a job ID or a filter.' },
    { flag: '--limit', value: 'count', meaning: 'Maximum number of jobs in a list. Default 20.' },
    ...destroyFlags,
  ],
  run: async (call) => {
    const { given } = call;
    const admin = new JobAdmin(call.client.admin);
    const [action = 'list', id] = [given.text('action'), given.text('job')];
    if (!actions.includes(action)) throw new UsageError(`the action must be one of ${actions.join(', ')}`);
    if (action !== 'list' && given.has('--limit')) throw new UsageError('--limit applies only to a list');
    if (action !== 'send' && given.has('event')) throw new UsageError(`unexpected argument ${given.text('event')}`);
    if (given.has('--args') && (action !== 'retry' || id === undefined))
      throw new UsageError('--args applies only to the retry of one job');
    const isSelection = ['--all', ...filters].some((flag) => given.has(flag));
    if (id === undefined) {
      if (action === 'show' || action === 'send') throw new UsageError(`${action} needs a job ID`);
      // In `lanemq jobs cancel $ID --yes`, the shell drops a variable that is not set.
      if (action !== 'list' && !isSelection && given.has('--yes'))
        throw new UsageError('nothing was changed: with --yes, give a job ID, a filter or --all');
      const selection = await selectionOf(call, admin);
      return action === 'list' ? list(call, admin, selection) : changeAll(call, admin, action as JobAction, selection);
    }
    if (action === 'list' || isSelection) throw new UsageError('a job ID cannot go with a list, a filter or --all');
    const job = await findJob(admin, id);
    if (given.has('--args')) return rerun(call, admin, job);
    if (action === 'send') return send(call, admin, job);
    return action === 'show' ? show(call, admin, job) : change(call, admin, action as JobAction, job);
  },
});

/** A token for one account may read its jobs, but neither their queue nor why a lane waits. */
function ignoreForbidden(error: LaneError): undefined {
  if (error.status !== 403) throw error;
}

/** The queue of `--queue`, or else all queues of tasks. */
export async function queuesOf({ client, given }: Call, admin: JobAdmin): Promise<string[]> {
  const queue = given.text('--queue');
  if (queue === undefined) return await admin.taskQueues();
  await client.admin.getQueue(queue, { partitionsLimit: 1 }).catch(ignoreForbidden);
  return [queue];
}

async function selectionOf(call: Call, admin: JobAdmin): Promise<JobSelection> {
  const { given } = call;
  const empty = filters.find((flag) => given.text(flag) === '');
  if (empty !== undefined) throw new UsageError(`${empty} is empty: give it a value, or omit it`);
  const [, account, task, phase, where] = filters.map((flag) => given.text(flag));
  if (phase !== undefined && !jobPhases.some((each) => each === phase))
    throw new UsageError(`--phase must be one of ${jobPhases.join(', ')}`);
  const [from, to] = [given.time('--from', 'ago'), given.time('--to', 'ago')];
  if (from !== undefined && to !== undefined && from > to) throw new UsageError('--from is later than --to');
  return { queues: await queuesOf(call, admin), account, task, phase, where, from, to };
}

async function list({ given, printer }: Call, admin: JobAdmin, selection: JobSelection): Promise<undefined> {
  const pages = admin.list(selection);
  const rows = await pages.next(given.number('--limit', 1, 1_000_000) ?? 20);
  if (printer.isForPeople && isCountable(selection)) {
    const counts = Object.entries(await admin.counts(selection)).sort(
      ([a], [b]) => order.indexOf(a) - order.indexOf(b),
    );
    if (counts.length > 0) printer.say(counts.map(([phase, jobs]) => count(jobs, phase, phase)).join(', '));
  }
  const pauses = printer.isForPeople ? await admin.pausedCustomers(selection.queues) : [];
  for (const pause of pauses)
    if (pause.customer === selection.account || rows.some((job) => isPaused(job, [pause])))
      printer.say(pauseText(pause));
  const columns = {
    TASK: ({ task }: ShownJob) => shortName(task),
    ACCOUNT: ({ account }: ShownJob) => shortName(account),
    PHASE: ({ phase }: ShownJob) => phase,
    AGE: ({ enqueuedAt }: ShownJob) => age(enqueuedAt),
    ATTEMPTS: ({ attempts }: ShownJob) => attempts,
    DETAIL: ({ lastError, args }: ShownJob) => cut(firstLine(lastError) || JSON.stringify(args), 40),
    ID: ({ id }: ShownJob) => id,
  };
  printer.rows(rows, columns, Number.POSITIVE_INFINITY);
  if (rows.length === 0 && printer.isForPeople) {
    printer.say('no job matches');
    const retention = mayBeForgotten(selection) ? await admin.retentionText(selection.queues) : '';
    if (retention !== '') printer.say(retention);
  } else if (!pages.isDone) printer.say('these are the newest: raise --limit for more');
}

async function show({ printer }: Call, admin: JobAdmin, job: ShownJob): Promise<undefined> {
  const lane = job.final ? undefined : await admin.broker.why(job.queue, job.partition).catch(ignoreForbidden);
  const why = job.final ? null : explainJob(job, await admin.workers(), lane);
  printer.result({ ...job, why }, `${job.task ?? 'a message'} in ${job.queue}: ${job.phase}${why ? `. ${why}` : ''}`);
  const fields = [
    'account',
    'lane',
    'args',
    'attempts',
    'priority',
    'worker',
    'enqueuedAt',
    'startedAt',
    'finishedAt',
    'nextDeliveryAt',
  ] as const;
  for (const name of [...fields, 'progress', 'result', 'resultError'] as const) {
    const value = job[name];
    if (value != null) printer.say(`  ${name}: ${typeof value === 'string' ? value : JSON.stringify(value)}`);
  }
  for (const { attempt, error } of job.errors ?? []) printer.say(`  attempt ${attempt} failed: ${firstLine(error)}`);
  for (const line of job.lastError?.split('\n') ?? []) printer.say(`  | ${line}`);
}

async function send({ given, printer }: Call, admin: JobAdmin, job: ShownJob): Promise<ExitCode> {
  given.refuseBeside('send', ['--dry-run']);
  const name = given.text('event');
  const awaited = waitsOf(job).flatMap((wait) => (wait.kind === 'event' ? wait.name : []));
  const hint =
    awaited.length === 0 || awaited.includes(name ?? '') ? '' : `; the job waits for ${awaited.join(' and ')}`;
  if (!name) throw new UsageError(`send needs the name of an event${hint}`);
  const value = parseJson(given.text('value') ?? 'null', undefined, undefined, `write a string as '"text"'`);
  // A failed job keeps its events for a retry.
  const hasEnded = job.final && job.phase !== 'failed';
  const isSent = !hasEnded && (await admin.sendEvent(job.id, name, value, JSON.stringify));
  const obstacle = hasEnded ? `its phase is ${job.phase}` : 'the job has that event already, or its wait has timed out';
  printer.result(
    { changed: Number(isSent) },
    isSent ? `the event ${name} is sent${hint}` : `nothing was changed: ${obstacle}`,
  );
  return isSent ? exitCode.done : exitCode.nothing;
}

async function rerun(call: Call, admin: JobAdmin, job: ShownJob): Promise<undefined> {
  const args = JSON.stringify(parseJson(call.given.text('--args') ?? '', undefined, undefined, 'write an object'));
  const place = `in the same lane${job.account === null ? '' : ` of the account ${job.account}`}`;
  const sentence = `a new job of ${job.task}, ${place}, would get ${args} in place of ${JSON.stringify(job.args)}`;
  if (!(await isWanted(call, { sentence, counts: { changed: 1 }, name: job.queue, isGrave: false }))) return;
  const id = await new JobCorrection(admin).rerun(job.id, args);
  call.printer.result({ changed: 1, id }, `the new job is ${id}, ${place}; the old one is cancelled`);
}

function appliesTo(action: JobAction, phase: string | undefined): boolean {
  return jobActions[action].some((each) => each === phase) || (action === 'cancel' && phase === 'failed');
}

async function change(call: Call, admin: JobAdmin, action: JobAction, job: ShownJob): Promise<ExitCode> {
  const applies = appliesTo(action, job.phase);
  const loss = {
    sentence: `the job would be ${done[action]}`,
    counts: { changed: 1 },
    name: job.queue,
    isGrave: false,
  };
  if (applies && (action === 'cancel' || call.given.has('--dry-run')) && !(await isWanted(call, loss)))
    return exitCode.done;
  const isChanged = applies && (await admin.change(action, job.id));
  // The job may have ended while the command waited for a confirmation.
  const { phase } = applies && !isChanged ? await admin.show(job.id) : job;
  const sentence = isChanged ? `the job is ${done[action]}` : `nothing was changed: its phase is ${phase}`;
  call.printer.result({ changed: Number(isChanged) }, sentence);
  return isChanged ? exitCode.done : exitCode.nothing;
}

async function changeAll(call: Call, admin: JobAdmin, action: JobAction, selection: JobSelection): Promise<undefined> {
  if (selection.phase !== undefined && !appliesTo(action, selection.phase))
    throw new UsageError(`${action} changes only jobs that are ${jobActions[action].join(', ')}`);
  const bulk = new BulkJobs(admin);
  const previewed = await bulk.untilNow(selection);
  const confirm = (matches: number): Promise<boolean> => {
    const where = matches === 0 ? '' : ` in ${selection.queues.join(', ')}`;
    const sentence = `${count(matches, 'job')} would be ${done[action]}${where}`;
    const name = call.given.text('--queue') ?? 'all';
    return isWanted(call, { sentence, counts: { changed: matches }, name, isGrave: false });
  };
  const matches = await bulk.count(action, previewed);
  if ((matches > 0 || call.given.has('--dry-run')) && !(await confirm(matches))) return;
  // Older jobs may have entered the phase while the question was open. A cancellation leaves them out.
  const isSettled = action === 'cancel' || matches === 0 || call.given.has('--yes');
  const matchesNow = isSettled ? matches : await bulk.count(action, previewed);
  if (matchesNow > matches && !(await confirm(matchesNow))) return;
  const queues = new Set<string>();
  let changed = 0;
  if (matches > 0) for await (const total of bulk.change(action, previewed, false, queues)) changed = total;
  call.printer.result(
    { changed },
    `${count(changed, 'job')} ${done[action]}${changed === 0 ? '' : ` in ${[...queues].join(', ')}`}`,
  );
}
