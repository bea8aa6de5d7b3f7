/** Why does it not move, which lanes are stuck, and who works? */

import type { ConsumerRow, LaneSort, LaneStanding, RankedLane } from '@lanemq/client';
import { JobAdmin, type LaneError, lacksHandler, type ShownJob } from '@lanemq/client/operator';
import { decodeJobId, defaultGroupName, taskOf } from '@lanemq/protocol';
import {
  type Call,
  callCommand,
  countText,
  groupFlag,
  laneOperand,
  limitFlag,
  queueOperand,
  showsJobs,
} from '../call.ts';
import { age, count, groupText } from '../printer.ts';
import { escapeWord } from '../shell-words.ts';
import { exitCode } from '../terminal.ts';
import { UsageError } from '../values.ts';
import { rateText } from './partitions.ts';

const backfilling = ' (still backfilling)';

/** Names the task of the lane's next job if no worker has it. The broker only sees that workers hand the job back. */
async function withUnknownTask(
  { admin }: Call['client'],
  queue: string,
  partition: string,
  standing: LaneStanding,
): Promise<LaneStanding & { readonly unknownTask?: string }> {
  if (standing.group !== defaultGroupName || standing.head === null) return standing;
  const workers = await new JobAdmin(admin).workers();
  if (workers.workers.length === 0) return standing;
  // If the message cannot be read, the standing says so.
  const page = await admin.peek(queue, partition, { offset: standing.head, limit: 1 }).catch(() => null);
  const task = taskOf(page?.records[0]?.data);
  if (task === null || !lacksHandler({ queue, task }, workers)) return standing;
  return { ...standing, text: `No worker has the task ${task}. ${standing.text}`, unknownTask: task };
}

export const why = callCommand({
  name: 'why',
  topic: 'trouble',
  summary: 'Explain why a lane is stuck, for each consumer group.',
  details: 'Reasons are listed in the order to resolve them.',
  operands: [queueOperand, { ...laneOperand, required: true, meaning: 'Lane (partition) name.' }],
  flags: [groupFlag, { flag: '--check', meaning: 'Exit with 1 if the lane is stuck.' }],
  run: async ({ client, given, printer }) => {
    const {
      queue,
      partition,
      groups: standings,
      unmatched = [],
      rate,
      account,
      enqueuedAs,
    } = await client.admin.why(given.required('queue'), given.required('lane'), given.text('--group'));
    const groups = await Promise.all(standings.map((each) => withUnknownTask(client, queue, partition, each)));
    const isOfJobs = await showsJobs({ client, printer }, queue);
    if (groups.length + unmatched.length === 0)
      printer.say(isOfJobs ? `no worker has served ${queue} yet` : `no group reads ${queue}`);
    if (printer.isForPeople)
      for (const standing of groups) sayStanding(standing, (text) => printer.say(text), isOfJobs);
    else
      printer.rows(
        [...groups, ...unmatched.map((row) => ({ ...row, unmatched: true }))].map((row) => ({
          queue,
          partition,
          ...(rate && { rate }),
          ...(account && { account }),
          ...(enqueuedAs && { enqueuedAs }),
          ...row,
        })),
        {},
      );
    for (const { group, where, catchingUp } of unmatched) {
      printer.say(`${group}: no message of this lane has matched ${where}${catchingUp ? backfilling : ''}`);
    }
    if (account !== undefined) printer.say(`the lane belongs to the account ${enqueuedAs ?? account}`);
    if (rate !== undefined) printer.say(`the lane has ${rateText(rate)}`);
    return given.has('--check') && groups.some(({ verdict }) => verdict === 'stuck') ? exitCode.failed : exitCode.done;
  },
});

export function sayStanding(
  { group, verdict, text, reasons, deadLetters, where, catchingUp }: LaneStanding,
  say: Say,
  isOfJobs = false,
): void {
  say(`${isOfJobs && group === defaultGroupName ? '' : `${groupText(group)}: `}${verdict.replace('_', ' ')}. ${text}`);
  for (const reason of reasons.slice(1)) say(`  also: ${reason.text}`);
  if (where !== undefined) say(`  offsets and lag count only matches of ${where}${catchingUp ? backfilling : ''}`);
  if (deadLetters > 0) say(`  ${count(deadLetters, 'dead letter')} of this lane`);
}

type Say = (text: string) => void;

/** Columns of ranked lanes, for `lanes` and `top`. */
export const laneColumns = {
  LANE: ({ partition }: RankedLane) => partition,
  GROUP: ({ standing }: RankedLane) => standing && groupText(standing.group),
  STATE: ({ standing }: RankedLane) => (hasOnlyFailed(standing) ? 'failed' : standing?.verdict),
  OLDEST: ({ standing }: RankedLane) => age(standing?.oldestAt),
  LAG: ({ standing }: RankedLane) => standing && (standing.head === null ? 0 : standing.behind + 1),
  WHY: ({ standing }: RankedLane) =>
    standing && hasOnlyFailed(standing) ? count(standing.deadLetters, 'dead letter') : standing?.text,
};

function hasOnlyFailed(standing: RankedLane['standing']): boolean {
  return standing?.verdict === 'caught_up' && standing.deadLetters > 0;
}

const laneSorts: readonly LaneSort[] = ['stuck', 'leased', 'waiting'];

export const lanes = callCommand({
  name: 'lanes',
  topic: 'trouble',
  summary: 'List the lanes (partitions) of a queue, stuck ones first or by name.',
  details: 'Shows at most 100 lanes. Use `lanemq why` for details of one.',
  operands: [queueOperand],
  flags: [
    { flag: '--stuck', meaning: 'Lanes failing or leased the longest (default).' },
    { flag: '--leased', meaning: 'Leased lanes, oldest lease first.' },
    { flag: '--waiting', meaning: 'Ready lanes, in delivery order.' },
    { flag: '--prefix', value: 'text', completes: 'lane', meaning: 'Filter by name prefix.' },
    groupFlag,
    limitFlag,
  ],
  run: async ({ client, given, printer }) => {
    const [sort, ...others] = laneSorts.filter((each) => given.has(`--${each}`));
    const prefix = given.text('--prefix');
    if (others.length > 0 || (sort !== undefined && prefix !== undefined)) {
      throw new UsageError('choose one of --stuck, --leased, --waiting and --prefix');
    }
    const [group, limit] = [given.text('--group'), given.number('--limit', 1, 100)];
    const ranking = await client.admin.rankLanes(given.required('queue'), {
      ...(sort === undefined ? {} : { sort }),
      ...(prefix === undefined ? {} : { prefix }),
      ...(group === undefined ? {} : { group }),
      ...(limit === undefined ? {} : { limit }),
    });
    const state = prefix === undefined ? ` ${ranking.sort}` : `, their names beginning with ${prefix}`;
    printer.say(`${countText(ranking.total, ranking.totalIsExact, 'lane')}${state}`);
    const hasGroups = ranking.lanes.some(({ standing }) => standing && standing.group !== defaultGroupName);
    const isOfJobs = !hasGroups && (await showsJobs({ client, printer }, given.required('queue')));
    const { LANE, STATE, OLDEST, LAG: JOBS, WHY } = laneColumns;
    printer.rows(ranking.lanes, isOfJobs ? { LANE, STATE, OLDEST, JOBS, WHY } : laneColumns);
  },
});

export const workers = callCommand({
  name: 'workers',
  topic: 'trouble',
  summary: 'List the workers of tasks, and other active consumers with the lanes they lease.',
  details: 'The table has one row for each worker of tasks. JSON has one for each consumer, queue and group.',
  operands: [{ ...queueOperand, required: false, meaning: 'One queue. Default: all.' }],
  flags: [groupFlag, limitFlag],
  run: async ({ client, given, printer }) => {
    const [queue, group, limit] = [given.text('queue'), given.text('--group'), given.number('--limit', 1, 1000)];
    const { consumers, total, leasesNotKnown } = await client.admin.listConsumers({ queue, group, limit });
    const showsTasks = printer.isForPeople && (group ?? defaultGroupName) === defaultGroupName;
    const ofTasks = (showsTasks ? (await new JobAdmin(client.admin).workers()).workers : []).filter(({ queues }) =>
      queues.some((each) => each.queue === (queue ?? each.queue)),
    );
    const others = consumers.filter(
      (row) =>
        row.group !== defaultGroupName ||
        !ofTasks.some(({ name, queues }) => name === row.consumer && queues.some((each) => each.queue === row.queue)),
    );
    // Nothing tells whether two consumers without a name are one process.
    const names = new Set(others.map((row) => row.consumer ?? row));
    for (const { name } of ofTasks) names.delete(name);
    const processes = ofTasks.length + names.size;
    printer.say(
      processes === 0 ? 'there are no active consumers' : countText(processes, total === consumers.length, 'worker'),
    );
    if (showsTasks)
      printer.rows(ofTasks.slice(0, limit), {
        WORKER: ({ name }) => name,
        RUNNING: ({ queues }) => queues.reduce((sum, { running }) => sum + running, 0),
        SLOTS: ({ slots }) => slots,
        QUEUES: ({ queues }) =>
          queues
            .map((each) => each.queue)
            .sort()
            .join(', '),
      });
    printer.rows(others, {
      WORKER: ({ consumer, address }: ConsumerRow) => consumer ?? address ?? 'unknown',
      QUEUE: ({ queue }) => queue,
      GROUP: ({ group }) => groupText(group),
      SINCE: ({ since }) => age(since),
      WAITING: ({ waiting }) => waiting,
      LANES: ({ leasedLanes }) => leasedLanes,
      OLDEST: ({ lanes: [oldest] }) => oldest?.partition,
    });
    if (leasesNotKnown > 0) {
      printer.say(`${count(leasesNotKnown, 'lease')} from before the last broker restart: owner unknown`);
    }
  },
});

/** Null if the text is not the ID of a job. */
async function findJob({ admin }: Call['client'], id: string): Promise<ShownJob | null> {
  try {
    decodeJobId(id);
  } catch {
    return null;
  }
  return new JobAdmin(admin).show(id);
}

type Found = Readonly<Record<string, unknown>>;

interface Findings {
  readonly rows: Found[];
  /** False: there are more matches than rows. */
  readonly isComplete: boolean;
  /** The search for a transactionId ended before the oldest message. */
  readonly isCut: boolean;
}

async function findNames({ admin }: Call['client'], text: string): Promise<Findings> {
  const { queues, groups, lanes: found, message, isComplete } = await admin.find(text);
  const named = await admin.listMessages({ transactionId: text, from: '1970-01-01T00:00:00Z', limit: 20 });
  const messages = message === null ? named.messages : [message];
  const rows = [
    ...queues.map((queue) => ({ kind: 'queue', queue })),
    ...groups.map((row) => ({ kind: 'group', ...row })),
    ...found.map((row) => ({ kind: 'lane', ...row })),
    ...messages.map((row) => ({ kind: 'message', ...row })),
  ];
  const hasMore = message === null && named.total > messages.length;
  return { rows, isComplete: isComplete && !hasMore, isCut: message === null && !hasMore && !named.totalIsExact };
}

export const find = callCommand({
  name: 'find',
  topic: 'trouble',
  summary: 'Find a queue, a group, a lane in every queue, or a job or message by its ID.',
  details: 'A transactionId search covers the newest 10,000 messages.',
  operands: [
    {
      name: 'text',
      required: true,
      meaning: 'Part of a queue or group name, a full lane name, a job ID, a message ID or a transactionId.',
    },
  ],
  run: async ({ client, given, printer, terminal }) => {
    const text = given.required('text');
    const [search, lookup] = await Promise.allSettled([findNames(client, text), findJob(client, text)]);
    const job = lookup.status === 'fulfilled' ? lookup.value : null;
    const { rows, isComplete, isCut } =
      search.status === 'fulfilled' ? search.value : { rows: [] as Found[], isComplete: true, isCut: false };
    if (job !== null) rows.push({ kind: 'job', ...job });
    // A lane may be named after a job that is gone, and a job's ID may be too long for a name.
    for (const each of [lookup, search])
      if (each.status === 'rejected' && (rows.length === 0 || (each.reason as LaneError).retriable)) throw each.reason;
    printer.rows(rows, {
      KIND: ({ kind }) => kind,
      QUEUE: ({ queue }) => queue,
      ...(job && {
        TASK: ({ task }: Found) => task,
        ACCOUNT: ({ account }: Found) => account,
        PHASE: ({ phase }: Found) => phase,
      }),
      GROUP: ({ group }) => group && groupText(String(group)),
      LANE: ({ partition }) => partition,
      OFFSET: ({ offset }) => offset,
    });
    if (job !== null) printer.say(`for details: lanemq jobs show ${text}`);
    if (rows.length === 0) printer.say(isCut ? 'no matches so far' : 'no matches');
    // Whoever reads a pipe must learn of an incomplete search too.
    if (isCut && rows.every(({ kind }) => kind === 'message')) {
      terminal.err('only the newest messages were searched for this transactionId');
      terminal.err(`to search all of one lane: lanemq message QUEUE LANE ${escapeWord(text)}`);
    }
    if (!isComplete) terminal.err('there are more matches: narrow the search');
    return rows.length === 0 ? exitCode.nothing : exitCode.done;
  },
});
