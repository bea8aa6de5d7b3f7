/** `lanemq push`: one message, or a streaming import that can be resumed. */

import { LaneError, type PushResult } from '@lanemq/client';
import { isTooLarge, type MessageHeaders, type NewMessage, sendInParts } from '@lanemq/protocol';
import { type Call, callCommand, laneOperand, queueOperand } from '../call.ts';
import { importIds } from '../import-ids.ts';
import { checkDepth, jsonRecords, parseJson, payloadDepthMax, textRecords } from '../json-input.ts';
import { count } from '../printer.ts';
import { UsageError } from '../values.ts';

const batchMessagesMax = 500;
/** Keeps a request below the 1 MB body limit that is common in proxies. */
const batchBytesMax = 512 * 1024;
const progressInterval = 10_000;

interface Batch {
  readonly items: readonly NewMessage[];
  /** The input line on which each item ends, and then that of the next message if there is one. */
  readonly lastLines: readonly number[];
}

/** The broker checks names and values. */
function parseHeaders(text: string): MessageHeaders {
  checkDepth(text, '--headers', payloadDepthMax);
  try {
    return JSON.parse(text) as MessageHeaders;
  } catch {
    throw new UsageError('--headers must be a JSON object, such as {"type":"created"}');
  }
}

async function* batches(call: Call, fromLine: number): AsyncGenerator<Batch> {
  const { given, terminal } = call;
  const id = given.text('--id');
  const ids = id === undefined ? undefined : importIds(id);
  const [delayMs, isText] = [given.duration('--delay'), given.has('--text')];
  const headers = given.has('--headers') ? { headers: parseHeaders(given.required('--headers')) } : {};
  const message = (text: string, index: number, line?: number): NewMessage => ({
    queue: given.required('queue'),
    partition: given.required('lane'),
    payload: isText ? text : parseJson(text, line, payloadDepthMax),
    ...(ids === undefined ? {} : { transactionId: ids(index) }),
    ...headers,
    ...(delayMs === undefined ? {} : { delayMs }),
  });
  if (given.has('payload')) return yield { items: [message(given.required('payload'), 0)], lastLines: [1] };
  if (terminal.lines === null) throw new UsageError('give a payload, or one on each line of the standard input');
  const items: NewMessage[] = [];
  const lastLines: number[] = [];
  let [index, bytes] = [-1, 0];
  for await (const { text, line, lastLine } of (isText ? textRecords : jsonRecords)(terminal.lines)) {
    // Skipped messages count, so that a resumed import generates the same ids.
    index++;
    if (lastLine < fromLine) continue;
    const size = Buffer.byteLength(text) + Buffer.byteLength(given.text('--headers') ?? '');
    if (items.length === batchMessagesMax || (items.length > 0 && bytes + size > batchBytesMax)) {
      yield { items: items.splice(0), lastLines: [...lastLines.splice(0), lastLine] };
    }
    bytes = (items.length === 0 ? 0 : bytes) + size;
    items.push(message(text, index, line));
    lastLines.push(lastLine);
  }
  if (items.length > 0) yield { items, lastLines };
}

/** All items have one lane, so a batch that exceeds a log entry has stored none of them. */
const splitsAfter = (error: unknown): boolean => isTooLarge(error) || Object(error).code === 'items_refused';

async function pushAll(call: Call): Promise<undefined> {
  const { client, given, printer, terminal } = call;
  let resumeLine = given.number('--from-line', 1, Number.MAX_SAFE_INTEGER) ?? 1;
  let [sent, known, isMidLine] = [0, 0, false];
  const summary = () => `${count(sent - known, 'message')} stored${known > 0 ? `, ${known} known already` : ''}`;
  // Only a JSON array has to wait for the end.
  const collected: PushResult[] | null = given.text('--output') === 'json' ? [] : null;
  try {
    for await (const { items, lastLines } of batches(call, resumeLine)) {
      const send = async (part: readonly NewMessage[], start: number): Promise<void> => {
        const results = await client.pushExactly(part);
        const end = start + part.length;
        isMidLine = lastLines[end] === lastLines[end - 1];
        resumeLine = lastLines[end - 1] + (isMidLine ? 0 : 1);
        sent += results.length;
        known += results.filter(({ status }) => status === 'duplicate').length;
        if (collected !== null) collected.push(...results);
        else if (!printer.isForPeople) printer.rows(results, {});
        if (sent % progressInterval < results.length) terminal.err(`lanemq push: ${summary()} so far`);
      };
      await sendInParts(items, send, { splitsAfter });
    }
  } catch (error) {
    const mayRepeat = error instanceof LaneError && error.outcomeUnknown && !given.has('--id');
    let risk = mayRepeat ? ` (up to ${batchMessagesMax} messages may then be stored twice)` : '';
    if (isMidLine && !given.has('--id')) risk += ' (the first messages of that line are then stored twice)';
    if (sent > 0)
      terminal.err(`lanemq push: ${summary()}; fix the error below, then resume with --from-line ${resumeLine}${risk}`);
    else if (!(error instanceof LaneError)) terminal.err('lanemq push: no messages were stored');
    throw error;
  }
  printer.say(summary());
  if (collected !== null) printer.rows(collected, {});
}

export const push = callCommand({
  name: 'push',
  topic: 'messages',
  summary: 'Push one message, or one per line of standard input.',
  details:
    'Success means the messages are durable. Retrying with the same --id is idempotent.\n' +
    'Input is JSON Lines or pretty-printed JSON, in UTF-8 or UTF-16. Numbers keep every digit.',
  operands: [
    queueOperand,
    { ...laneOperand, required: true, meaning: 'Lane (partition key), such as a customer ID.' },
    { name: 'payload', meaning: 'JSON payload. Default: one per line of standard input.' },
  ],
  flags: [
    { flag: '--text', meaning: 'Treat payloads as strings, not JSON.' },
    {
      flag: '--id',
      value: 'text',
      meaning: 'Deduplication key (transactionId). Later messages get #item-1, #item-2 and so on appended.',
    },
    { flag: '--delay', value: 'time', meaning: 'Delivery delay, such as 10m.' },
    { flag: '--headers', value: 'json', meaning: 'Headers of each message: a JSON object of strings.' },
    { flag: '--from-line', value: 'number', meaning: 'Resume an import at this line of standard input.' },
  ],
  run: pushAll,
});
