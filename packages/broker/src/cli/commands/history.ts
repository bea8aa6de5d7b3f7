/** `lanemq export` and `lanemq import`: a queue's records as JSON Lines. */
import { createHash } from 'node:crypto';
import type { FileHandle } from 'node:fs/promises';
import { LaneError } from '@lanemq/client';
import { type FetchedRecord, limits } from '@lanemq/protocol';
import { terminalJson } from '../../platform/config/mod.ts';
import { type Call, callCommand, queueOperand } from '../call.ts';
import { type HistoryFormat, importHeader, originalTimeHeader, readHistory } from '../history-file.ts';
import { HistoryImport, type IndexedRecord } from '../history-import.ts';
import { openInput } from '../history-input.ts';
import { OffsetCheck } from '../history-offsets.ts';
import { count } from '../printer.ts';
import { SeenKeys } from '../seen-keys.ts';
import { UsageError } from '../values.ts';

const batchRecordsMax = 4000;
/** Keeps a request below the 1 MB body limit that is common in proxies. */
const batchBytesMax = 768 * 1024;
/** Of an item, without its names, headers and payload. */
const itemBytes = 160;
const linesPerWrite = 1000;

/** The offsets that a partition had when the export began, and that it still lacks. */
type Unread = Map<string, { next: number; readonly last: number }>;

/** In the order of the feed. It lacks the links that a queue has got as a reading queue, so those are fetched. */
async function* recordsOf(
  { client, terminal }: Call,
  queue: string,
  unread: Unread,
): AsyncGenerator<Iterable<readonly [string, FetchedRecord<string>]>> {
  const onMissed = (): void =>
    terminal.err('lanemq export: retention or a repair has removed records before they were exported');
  try {
    for await (const { entries } of client.feedExactly({ queues: [queue], follow: false, onMissed })) {
      const page: [string, FetchedRecord<string>][] = [];
      for (const entry of entries) {
        // The feed takes `*` and `?` in the name for a pattern.
        if (entry.queue !== queue) continue;
        const { partition, offset } = entry;
        const range = unread.get(partition);
        if (range !== undefined && range.next < offset) {
          yield page.splice(0);
          for await (const fetched of client.records(queue, new Map([[partition, range.next]]))) {
            if (fetched[1].offset >= offset) break;
            yield [fetched];
          }
        }
        if (range !== undefined && offset < range.last) range.next = offset + 1;
        else unread.delete(partition);
        page.push([partition, entry]);
      }
      yield page;
    }
  } catch (error) {
    if (!(error instanceof LaneError && error.code === 'reading_queue')) throw error;
  }
  const offsets = new Map(unread.entries().map(([partition, { next }]) => [partition, next]));
  for await (const fetched of client.records(queue, offsets)) yield [fetched];
}

async function exportQueue(call: Call): Promise<undefined> {
  const { client, given, terminal } = call;
  const queue = given.required('queue');
  const lines: string[] = [];
  let [total, characters] = [0, 0];
  /** False when the output has failed, or its reader is gone. */
  const write = async (): Promise<boolean> => {
    const text = lines.splice(0).join('\n');
    characters = 0;
    if (text !== '') terminal.out(terminal.columns === null ? text : terminalJson(text));
    if (terminal.columns === null) terminal.progress?.(`${count(total, 'record')} exported`);
    return (await terminal.flush?.()) ?? true;
  };
  const unread: Unread = new Map();
  for await (const partitions of client.partitionPages(queue)) {
    for (const { name, logStart, lastOffset } of partitions) {
      if (logStart <= lastOffset) unread.set(name, { next: logStart, last: lastOffset });
      // A partition that was truncated to nothing has no record that would carry its offset.
      else if (logStart > 0) lines.push(JSON.stringify({ partition: name, logStartOffset: logStart }));
    }
    if (!(await write())) return;
  }
  for await (const records of recordsOf(call, queue, unread)) {
    for (const [partition, { offset, transactionId, ts, dueAt, headers, payload, cancelled }] of records) {
      if (cancelled) continue;
      const record = { offset, transactionId, ts, dueAt };
      const { [importHeader]: _, ...own } = headers ?? {};
      const fields = JSON.stringify({ partition, ...record, ...(Object.keys(own).length > 0 && { headers: own }) });
      // In JSON, a line break can only stand between tokens.
      lines.push(`${fields.slice(0, -1)},"payload":${payload.replace(/[\r\n]/g, ' ')}}`);
      total++;
      characters += payload.length;
      if ((lines.length >= linesPerWrite || characters > batchBytesMax) && !(await write())) return;
    }
  }
  await write();
  terminal.progress?.(null);
}

/** Reads the whole file, so that a bad line stores nothing. */
async function survey({ terminal }: Call, queue: string, file: FileHandle, format: HistoryFormat) {
  const nameBytesMax = limits.nameBudgetBytes - limits.tenantBytes - Buffer.byteLength(queue);
  const headersBytesMax = limits.headersBytesMax - 64;
  const hash = createHash('sha256');
  const offsets = new OffsetCheck();
  let total = 0;
  for await (const entry of readHistory(file, format)) {
    const { line, partition } = entry;
    if (partition === '' || Buffer.byteLength(partition) > nameBytesMax)
      throw new UsageError(`line ${line}: the name of the lane must have 1 to ${nameBytesMax} bytes`);
    if (/\p{Surrogate}/u.test(`${partition} ${'payload' in entry && entry.transactionId}`))
      throw new UsageError(`line ${line}: the lane or the key has an unpaired surrogate`);
    if (!('payload' in entry)) {
      offsets.start(entry, line);
      continue;
    }
    const { line: _, payload, offset, ...record } = entry;
    if (Buffer.byteLength(JSON.stringify(record.headers ?? {})) > headersBytesMax)
      throw new UsageError(`line ${line}: the headers have more than ${headersBytesMax} bytes`);
    offsets.record(partition, offset, line);
    hash.update(`${JSON.stringify(record)}${payload}\n`);
    if (++total % batchRecordsMax === 0) terminal.progress?.(`${count(total, 'record')} checked`);
  }
  return { total, hash: hash.digest('base64url').slice(0, 16), starts: offsets.starts };
}

/** The records that are in memory at a time. */
async function* batchesOf(
  queue: string,
  file: FileHandle,
  format: HistoryFormat,
  keys?: SeenKeys,
): AsyncGenerator<IndexedRecord[]> {
  let batch: IndexedRecord[] = [];
  let [index, bytes] = [0, 0];
  for await (const record of readHistory(file, format)) {
    if (!('payload' in record)) continue;
    const { partition, payload, transactionId = '', headers = {} } = record;
    const size = itemBytes + Buffer.byteLength(queue + partition + transactionId + payload + JSON.stringify(headers));
    if (batch.length === batchRecordsMax || (batch.length > 0 && bytes + size > batchBytesMax)) {
      yield batch;
      [batch, bytes] = [[], 0];
    }
    const mayRepeatKey = transactionId !== '' && keys?.mayRepeat(`${partition}\n${transactionId}`) === true;
    batch.push({ ...record, index: index++, mayRepeatKey });
    bytes += size;
  }
  if (batch.length > 0) yield batch;
}

async function importFile(call: Call): Promise<undefined> {
  const { client, given, printer, terminal } = call;
  const [queue, path = '-'] = [given.required('queue'), given.text('file')];
  const keySeparator = given.text('--key-separator')?.replaceAll('\\t', '\t');
  const format = { keySeparator, partitionField: given.text('--partition-by'), renumbers: given.has('--renumber') };
  if (keySeparator !== undefined && format.partitionField !== undefined)
    throw new UsageError('pass either --key-separator or --partition-by');
  if (path === '-' && terminal.lines === null) throw new UsageError('name a file, or pipe the records in');
  await using file = await openInput(path);
  const { total, ...found } = await survey(call, queue, file, format);
  const history = new HistoryImport(client, queue, found);
  try {
    if (await history.needsCheck())
      for await (const batch of batchesOf(queue, file, format)) await history.check(batch);
    await history.createTruncated();
    for await (const batch of batchesOf(queue, file, format, new SeenKeys(total))) {
      await history.store(batch);
      const end = batch[0].index + batch.length;
      if (end < total) terminal.progress?.(`${end.toLocaleString('en-US')} of ${count(total, 'record')} imported`);
    }
  } catch (error) {
    terminal.progress?.(null);
    terminal.err(
      `lanemq import: ${count(history.stored, 'record')} stored; remove the cause below, and repeat the command with the same file`,
    );
    throw error;
  }
  terminal.progress?.(null);
  const { stored, rekeyed } = history;
  const known = total > stored ? `, ${total - stored} imported before` : '';
  const repeated = rekeyed > 0 ? `, ${rekeyed} with a new key because their lane had used it` : '';
  printer.result({ queue, records: total, stored, rekeyed }, `${count(stored, 'record')} stored${known}${repeated}`);
}

export const exportCommand = callCommand({
  name: 'export',
  topic: 'messages',
  summary: 'Print all records of a queue as JSON Lines. Does not affect consumers.',
  details:
    'Each line has partition, offset, transactionId, ts, any headers, and the exact payload.\n' +
    'Records are in the order of their commits, in a spread queue within each shard. Cancelled ones are left out.',
  operands: [queueOperand],
  run: exportQueue,
});

export const importCommand = callCommand({
  name: 'import',
  topic: 'messages',
  summary: 'Append the records of a file to a queue: an export, or a Kafka topic.',
  details:
    'Repeating the command with the same file stores nothing twice. A bad line stores nothing.\n' +
    'Records are stored in the order of the file. A lane takes the records of only one file.\n' +
    'An export keeps its offsets, and is refused if they have a gap or a repeat.\n' +
    'A pipe is copied into a temporary file first.\n' +
    `A record keeps its time in the header ${originalTimeHeader}.`,
  operands: [
    queueOperand,
    {
      name: 'file',
      meaning: 'JSON Lines in UTF-8 or UTF-16, such as an export or the output of kcat -J. Default: standard input.',
    },
  ],
  flags: [
    {
      flag: '--key-separator',
      value: 'text',
      meaning:
        "Each line is a key, this text and a JSON value, as kcat -K and Kafka's console consumer print them. Use '\\t' for a tab.",
    },
    {
      flag: '--partition-by',
      value: 'field',
      meaning: 'Each line is a payload, and this field names its lane, such as order.id.',
    },
    { flag: '--renumber', meaning: "Give the records of an export their lane's next offsets, in place of their own." },
  ],
  run: importFile,
});
