/** Dead letters: what failed, why, and may it go again? */

import type { DeadLetter, DeadLetterQueue, Redrive } from '@lanemq/client';
import type { DeadLetterPage } from '@lanemq/protocol';
import type { FlagFacts } from '../arguments.ts';
import {
  type Call,
  callCommand,
  destroyFlags,
  groupFlag,
  isWanted,
  laneOperand,
  limitFlag,
  queueOperand,
} from '../call.ts';
import { matchesText, taskColumn, whereFlag } from '../message-search.ts';
import { age, count, groupText } from '../printer.ts';
import { UsageError } from '../values.ts';

/** One filter for listing, replaying and deleting. */
const filterFlags: readonly FlagFacts[] = [
  { ...groupFlag, meaning: 'Filter by consumer group.' },
  { flag: '--error', value: 'text', meaning: 'Filter by a substring of the error.' },
  { flag: '--cause', value: 'text', meaning: 'Filter by exactly one cause from `dead --causes`.' },
  { flag: '--from', value: 'time', meaning: 'Failed at this time or later: ISO, or 2h for two hours ago.' },
  { flag: '--to', value: 'time', meaning: 'Failed at this time or earlier.' },
];

/** Tables show control characters as escapes. */
function causeOf(given: Call['given']): string | undefined {
  return given.text('--cause')?.replace(/\\u([\da-f]{4})/g, (escaped, code: string) => {
    const character = String.fromCharCode(Number.parseInt(code, 16));
    return /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/u.test(character) ? character : escaped;
  });
}

function selected({ client, given }: Call): DeadLetterQueue {
  const lane = given.text('lane');
  const queue = client.queue(given.required('queue'));
  let letters = (lane === undefined ? queue : queue.partition(lane)).dlq(given.text('--group'));
  const [error, from, to] = [given.text('--error'), given.time('--from', 'ago'), given.time('--to', 'ago')];
  if (error !== undefined) letters = letters.error(error);
  const cause = causeOf(given);
  if (cause !== undefined) letters = letters.cause(cause);
  if (from !== undefined) letters = letters.from(from);
  return to === undefined ? letters : letters.to(to);
}

async function showCauses({ client, given, printer }: Call): Promise<void> {
  given.refuseBeside('--causes', ['lane', '--where', ...filterFlags.map(({ flag }) => flag)]);
  const { signatures, rowsNow, sample } = await client.admin.getDeadLetterCauses(given.required('queue'), {
    keepStatusCodes: true,
    top: given.number('--limit', 1, 1000) ?? 100,
  });
  printer.say(
    rowsNow === 0 ? 'there are no dead letters' : `${count(rowsNow, 'dead letter')}; causes of the newest ${sample}`,
  );
  printer.rows(signatures, { COUNT: ({ n }) => n, CAUSE: ({ text }) => text }, Number.POSITIVE_INFINITY);
  if (signatures.reduce((sum, { n }) => sum + n, 0) < sample) printer.say('there are more causes: raise --limit');
}

function search({ client, given }: Call, limit: number): Promise<DeadLetterPage> {
  return client.admin.listDeadLetters({
    queue: given.required('queue'),
    partition: given.text('lane'),
    consumerGroup: given.text('--group'),
    error: given.text('--error'),
    cause: causeOf(given),
    from: given.time('--from', 'ago'),
    to: given.time('--to', 'ago'),
    where: given.required('--where'),
    limit,
  });
}

async function showRows(call: Call): Promise<void> {
  const limit = call.given.number('--limit', 1, 1000) ?? 100;
  const isSearch = call.given.has('--where');
  const page: DeadLetterPage = await (isSearch ? search(call, limit) : selected(call).limit(limit).get());
  const { messages, total } = page;
  if (isSearch) call.printer.say(matchesText(page));
  else call.printer.say(total === 0 ? 'there are no dead letters' : count(total, 'dead letter'));
  call.printer.rows(messages, {
    FAILED: ({ failedAt }: DeadLetter) => age(failedAt),
    LANE: ({ partition }) => partition,
    OFFSET: ({ offset }) => offset,
    GROUP: ({ consumerGroup }) => groupText(consumerGroup),
    ...taskColumn(messages),
    ERROR: ({ errorMessage }) => errorMessage,
    ID: ({ id }) => id,
  });
}

export const dead = callCommand({
  name: 'dead',
  topic: 'trouble',
  summary: 'List the dead-letter queue (DLQ), newest first, or count its errors.',
  operands: [queueOperand, laneOperand],
  flags: [{ flag: '--causes', meaning: 'Show the most frequent errors.' }, ...filterFlags, whereFlag, limitFlag],
  run: async (call) => {
    await (call.given.has('--causes') ? showCauses(call) : showRows(call));
  },
});

function redriveText({ id, state, moved, duplicates, failed, lastError }: Redrive): string {
  const extra = `${duplicates > 0 ? `, ${duplicates} duplicates` : ''}${failed > 0 ? `, ${failed} failed: ${lastError}` : ''}`;
  return `redrive ${id} is ${state}: ${count(moved, 'message')} replayed${extra}`;
}

async function startRedrive(call: Call): Promise<void> {
  const { given, printer } = call;
  const [max, perSecond] = [given.number('--max', 1, 1e9), given.number('--per-second', 0.001, 1e6)];
  const options = { ...(max === undefined ? {} : { max }), ...(perSecond === undefined ? {} : { perSecond }) };
  if (given.has('--dry-run')) {
    const matched = await selected(call).countRedrive(options);
    printer.result(
      { dryRun: true, matched },
      `${count(matched, 'dead letter')} would be replayed; nothing was changed`,
    );
    return;
  }
  const redrive = await selected(call).redrive(options);
  const more = redrive.state === 'running' ? `; lanemq redrive --id ${redrive.id} shows its progress` : '';
  printer.result(redrive, `${redriveText(redrive)}${more}`);
}

async function followRedrive({ client: { admin }, given, printer }: Call): Promise<void> {
  const cancelled = given.text('--cancel');
  if (cancelled !== undefined) {
    given.refuseBeside('--cancel', ['--dry-run']);
    const queue = given.text('queue');
    if (queue !== undefined && (await admin.getRedrive(cancelled)).queue !== queue)
      throw new UsageError(`the redrive ${cancelled} is not of the queue ${queue}: nothing was changed`);
  }
  const state = await (cancelled === undefined
    ? admin.getRedrive(given.required('--id'))
    : admin.cancelRedrive(cancelled));
  printer.result(state, redriveText(state));
}

async function includes(letters: DeadLetterQueue, id: string): Promise<boolean> {
  for (let offset = 0; ;) {
    const { messages } = await letters.offset(offset).get();
    if (messages.some((letter) => letter.id === id)) return true;
    if (messages.length === 0) return false;
    offset += messages.length;
  }
}

async function replayLetter(call: Call): Promise<void> {
  const { given, printer } = call;
  given.refuseBeside('--letter', ['--dry-run']);
  const [letters, id] = [selected(call), given.required('--letter')];
  // The broker checks only the queue, lane and group of a replay.
  const isFiltered = ['--error', '--cause', '--from', '--to'].some((flag) => given.has(flag));
  if (isFiltered && !(await includes(letters, id)))
    throw new UsageError(`no dead letter ${id} matches the filter: nothing was changed`);
  const replayed = await letters.replay(id);
  printer.result(replayed, `${groupText(replayed.consumerGroup)} gets it again in ${replayed.partition}`);
}

export const redrive = callCommand({
  name: 'redrive',
  topic: 'trouble',
  summary: 'Redeliver dead letters to their consumer groups, in order.',
  details: 'Returns once the redrive has started. It continues in the background.',
  operands: [{ ...queueOperand, required: false }, laneOperand],
  flags: [
    ...filterFlags,
    { flag: '--letter', value: 'id', meaning: 'Replay only this dead letter, by its id in `lanemq dead`.' },
    { flag: '--max', value: 'count', meaning: 'Maximum messages to replay.' },
    { flag: '--per-second', value: 'count', meaning: 'Rate limit. Default: unlimited.' },
    { flag: '--dry-run', meaning: 'Only count them.' },
    { flag: '--id', value: 'id', meaning: 'Show the progress of this redrive.' },
    { flag: '--cancel', value: 'id', meaning: 'Cancel this redrive. Messages already replayed are not affected.' },
  ],
  run: async (call) => {
    const { given } = call;
    if (given.has('--id') || given.has('--cancel')) await followRedrive(call);
    else if (!given.has('queue')) throw new UsageError('<queue> is required, or --id, or --cancel');
    else await (given.has('--letter') ? replayLetter(call) : startRedrive(call));
  },
});

export const purge = callCommand({
  name: 'purge',
  topic: 'trouble',
  summary: 'Permanently delete dead letters.',
  operands: [queueOperand, laneOperand],
  flags: [...filterFlags, ...destroyFlags],
  run: async (call) => {
    // What fails while the question is open is neither counted nor deleted.
    const [newest] = (await selected(call).limit(1).get()).messages;
    const letters = selected(call).to(newest?.failedAt ?? new Date(0).toISOString());
    const matched = await letters.countPurge();
    const name = call.given.required('queue');
    const sentence = `this deletes ${count(matched, 'dead letter')} of ${name}`;
    if (!(await isWanted(call, { sentence, counts: { dryRun: true, matched }, name, isGrave: false }))) return;
    const deleted = await letters.purge();
    call.printer.result({ deleted }, `${count(deleted, 'dead letter')} deleted`);
  },
});
