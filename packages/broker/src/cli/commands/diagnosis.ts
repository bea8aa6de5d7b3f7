/** Why does it not move, which lanes are stuck, and who works? */

import type { ConsumerRow, LaneSort, LaneStanding, RankedLane } from '@lanemq/client';
import { callCommand, countText, groupFlag, laneOperand, limitFlag, queueOperand } from '../call.ts';
import { age, count, groupText } from '../printer.ts';
import { exitCode } from '../terminal.ts';
import { UsageError } from '../values.ts';
import { rateText } from './partitions.ts';

const backfilling = ' (still backfilling)';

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
      groups,
      unmatched = [],
      rate,
      account,
      enqueuedAs,
    } = await client.admin.why(given.required('queue'), given.required('lane'), given.text('--group'));
    if (groups.length + unmatched.length === 0) printer.say(`no group reads ${queue}`);
    if (printer.isForPeople) for (const standing of groups) sayStanding(standing, (text) => printer.say(text));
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
): void {
  say(`${groupText(group)}: ${verdict.replace('_', ' ')}. ${text}`);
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
    printer.rows(ranking.lanes, laneColumns);
  },
});

export const workers = callCommand({
  name: 'workers',
  topic: 'trouble',
  summary: 'List active consumers and the lanes they lease.',
  operands: [{ ...queueOperand, required: false, meaning: 'One queue. Default: all.' }],
  flags: [groupFlag, limitFlag],
  run: async ({ client, given, printer }) => {
    const { consumers, total, leasesNotKnown } = await client.admin.listConsumers({
      queue: given.text('queue'),
      group: given.text('--group'),
      limit: given.number('--limit', 1, 1000),
    });
    printer.say(total === 0 ? 'there are no active consumers' : count(total, 'worker'));
    printer.rows(consumers, {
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

export const find = callCommand({
  name: 'find',
  topic: 'trouble',
  summary: 'Find a queue, a group, a lane in every queue, or a message by its id.',
  details: 'A transactionId search covers the newest 10,000 messages.',
  operands: [
    {
      name: 'text',
      required: true,
      meaning: 'Part of a queue or group name, a full lane name, a message ID or a transactionId.',
    },
  ],
  run: async ({ client, given, printer }) => {
    const text = given.required('text');
    const { queues, groups, lanes: found, message, isComplete } = await client.admin.find(text);
    const named = await client.admin.listMessages({ transactionId: text, from: '1970-01-01T00:00:00Z', limit: 20 });
    const messages = message === null ? named.messages : [message];
    const rows = [
      ...queues.map((queue) => ({ kind: 'queue', queue })),
      ...groups.map((row) => ({ kind: 'group', ...row })),
      ...found.map((row) => ({ kind: 'lane', ...row })),
      ...messages.map((row) => ({ kind: 'message', ...row })),
    ] as readonly Readonly<Record<string, unknown>>[];
    printer.rows(rows, {
      KIND: ({ kind }) => kind,
      QUEUE: ({ queue }) => queue,
      GROUP: ({ group }) => group && groupText(String(group)),
      LANE: ({ partition }) => partition,
      OFFSET: ({ offset }) => offset,
    });
    if (rows.length === 0) printer.say('no matches');
    if (!isComplete) printer.say('there are more matches: narrow the search');
    return rows.length === 0 ? exitCode.nothing : exitCode.done;
  },
});
