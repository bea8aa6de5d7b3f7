/** `lanemq message`: the status, task and log of one message. */

import { type DeliveryStatus, LaneError } from '@lanemq/client';
import { type LogEntry, taskOf } from '@lanemq/protocol';
import { type Call, callCommand, groupFlag, queueOperand } from '../call.ts';
import { type Columns, count } from '../printer.ts';
import { exitCode } from '../terminal.ts';
import { idOperand, laneOf, requiredLane } from './partitions.ts';

const entriesShown = 50;

const entryColumns: Columns<LogEntry> = {
  '#': ({ position }) => position,
  TIME: ({ at }) => at,
  KIND: ({ kind }) => kind,
  NAME: ({ name }) => name || '-',
  VALUE: ({ value }) => JSON.stringify(value),
};

function waitText({ suspension, nextDeliveryAt }: DeliveryStatus): string[] {
  if (nextDeliveryAt === null) return [];
  if (suspension === undefined) return [`next delivery at ${nextDeliveryAt}`];
  const events =
    suspension.untilEvents === null ? '' : `, or until its log has ${count(suspension.untilEvents, 'event')}`;
  return [`suspended until ${nextDeliveryAt}${events}`];
}

function statusText(id: string, status: DeliveryStatus): string {
  const { state, outcome, attempts, progress, result } = status;
  const isPlain = outcome === undefined || outcome === state;
  return [
    `${id} is ${state}`,
    ...(isPlain ? [] : [`outcome: ${outcome}`]),
    ...(attempts ? [count(attempts, 'attempt')] : []),
    ...waitText(status),
    ...(progress === undefined ? [] : [`progress: ${JSON.stringify(progress)}`]),
    ...(result === undefined ? [] : [`result: ${JSON.stringify(result)}`]),
  ].join('; ');
}

/** A token that may read a status may still lack the right to payloads or logs. */
async function ifAllowed<Value>({ printer }: Call, what: string, read: Promise<Value>): Promise<Value | null> {
  try {
    return await read;
  } catch (error) {
    if (!(error instanceof LaneError) || error.status !== 403) throw error;
    printer.say(`the token may not read its ${what}`);
    return null;
  }
}

async function readLog({ client, given }: Call, parameters: { from: number; kind?: string }): Promise<LogEntry[]> {
  const [queue, lane, id] = [given.required('queue'), given.required('lane'), given.required('id')];
  const entries: LogEntry[] = [];
  for (let { from } = parameters; ;) {
    const page = await client.admin.getMessageLog(queue, lane, id, {
      ...parameters,
      from,
      group: given.text('--group'),
    });
    for (const entry of page.entries) entries.push(entry);
    if (page.next >= page.length) return entries;
    from = page.next;
  }
}

/** A dead letter can outlast its message. */
async function readPayload({ client: { admin } }: Call, status: DeliveryStatus): Promise<unknown> {
  const { queue, partition, group, offset, state } = status;
  if (offset === null) return undefined;
  const { records } = await admin.peek(queue, partition, { group, offset, limit: 1 });
  if (records[0]?.offset === offset) return records[0].data;
  if (state !== 'dead') return undefined;
  const { messages } = await admin.listDeadLetters({ queue, partition, consumerGroup: group, limit: 1000 });
  return messages.find((letter) => letter.offset === offset)?.data;
}

function sayError({ printer }: Call, title: string, error: string): void {
  const lines = error.trimEnd().split(/\r?\n/);
  printer.say(lines.length === 1 ? `${title}: ${lines[0]}` : `${title}:`);
  if (lines.length > 1) for (const line of lines) printer.say(`    ${line}`);
}

async function showDetails(call: Call, status: DeliveryStatus): Promise<void> {
  const { printer } = call;
  const payload = await ifAllowed(call, 'payload', readPayload(call, status));
  if (taskOf(payload) !== null) {
    printer.say(`task: ${taskOf(payload)}`);
    printer.say(`arguments: ${JSON.stringify((payload as { args?: unknown }).args ?? {})}`);
  }
  const from = Math.max(0, (status.log?.length ?? 0) - entriesShown);
  const entries = (status.log && (await ifAllowed(call, 'log', readLog(call, { from })))) ?? [];
  const failures = from > 0 && entries.length > 0 ? await readLog(call, { from: 0, kind: 'failure' }) : entries;
  const errors = failures
    .filter(({ kind }) => kind === 'failure')
    .slice(-entriesShown)
    .map(({ at, value }) => ({ at, ...(value as { attempt: number; error: string | null }) }));
  for (const { at, attempt, error } of errors) sayError(call, `attempt ${attempt} failed at ${at}`, error ?? '-');
  const { lastError } = status;
  if (lastError !== null && !errors.at(-1)?.error?.startsWith(lastError.slice(0, 100)))
    sayError(call, 'last error', lastError);
  if (from > 0 && entries.length > 0)
    printer.say(`the log has ${count(from, 'earlier entry', 'earlier entries')}: --log lists all`);
  printer.rows(
    entries.filter(({ kind }) => kind !== 'failure'),
    entryColumns,
  );
}

export const messageStatus = callCommand({
  name: 'message',
  topic: 'messages',
  summary: 'Show the status, outcome, task, errors and log of a message in a consumer group.',
  details: 'Exits with 5 if the message is unknown. With --wait, exits with 1 unless it has succeeded.',
  operands: [queueOperand, requiredLane, idOperand],
  flags: [
    { ...groupFlag, meaning: 'Consumer group. Default: the default group.' },
    { flag: '--wait', value: 'time', meaning: 'Wait this long for it to be completed, dead or cancelled.' },
    { flag: '--log', meaning: 'List all entries of its log instead.' },
  ],
  run: async (call) => {
    const { given, printer } = call;
    const [id, group, wait] = [given.required('id'), given.text('--group'), given.duration('--wait')];
    const lane = laneOf(call);
    const status = await (group === undefined ? lane : lane.group(group)).status(id, { wait: wait ?? false });
    if (given.has('--log')) {
      printer.say(statusText(id, status));
      printer.rows(status.log ? await readLog(call, { from: 0 }) : [], entryColumns, Number.POSITIVE_INFINITY);
    } else {
      printer.result(status, statusText(id, status));
      if (printer.isForPeople) await showDetails(call, status);
    }
    if (status.state === 'unknown') return exitCode.nothing;
    const hasSucceeded = status.state === 'completed' && (status.outcome ?? 'succeeded') === 'succeeded';
    return wait === undefined || hasSucceeded ? exitCode.done : exitCode.failed;
  },
});
