/** `lanemq export` and `lanemq import`: a queue's records as JSON Lines. */
import { createHash } from 'node:crypto';
import { stat } from 'node:fs/promises';
import { limits } from '@lanemq/protocol';
import { terminalJson } from '../../platform/config/mod.ts';
import { type Call, callCommand, queueOperand } from '../call.ts';
import { type HistoryFormat, importHeader, originalTimeHeader, readHistory } from '../history-file.ts';
import { HistoryImport, type IndexedRecord } from '../history-import.ts';
import { count } from '../printer.ts';
import { UsageError } from '../values.ts';

const batchRecordsMax = 4000;
/** Keeps a request below the 1 MB body limit that is common in proxies. */
const batchBytesMax = 768 * 1024;
/** Of an item, without its names, headers and payload. */
const itemBytes = 160;
const linesPerWrite = 1000;

async function exportQueue({ client, given, terminal }: Call): Promise<undefined> {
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
  // The feed takes a missing queue for an empty one.
  await client.partitionPages(queue).next();
  const onMissed = (): void => terminal.err('lanemq export: retention has removed records before they were exported');
  for await (const { entries } of client.feedExactly({ queues: [queue], follow: false, onMissed })) {
    for (const { partition, offset, transactionId, ts, dueAt, headers, payload, ...entry } of entries) {
      // The feed takes `*` and `?` in the name for a pattern.
      if (entry.cancelled || entry.queue !== queue) continue;
      const record = { offset, transactionId, ts, dueAt };
      const { [importHeader]: _, ...own } = headers ?? {};
      const fields = JSON.stringify({ partition, ...record, ...(Object.keys(own).length > 0 && { headers: own }) });
      // In JSON, a line break can only stand between tokens.
      lines.push(`${fields.slice(0, -1)},"payload":${payload.replace(/[\r\n]/g, ' ')}}`);
      total++;
      characters += payload.length;
      if ((lines.length === linesPerWrite || characters > batchBytesMax) && !(await write())) return;
    }
  }
  await write();
  terminal.progress?.(null);
}

/** Reads the whole file, so that a bad line stores nothing. The hash is that of its records, whatever its encoding. */
async function survey({ terminal }: Call, queue: string, path: string, format: HistoryFormat) {
  const file = await stat(path).catch((error: Error) => Promise.reject(new UsageError(error.message)));
  if (!file.isFile()) throw new UsageError(`${path} must be a regular file, because it is read more than once`);
  const nameBytesMax = limits.nameBudgetBytes - limits.tenantBytes - Buffer.byteLength(queue);
  const headersBytesMax = limits.headersBytesMax - 64;
  const hash = createHash('sha256');
  let total = 0;
  for await (const { line, payload, ...record } of readHistory(path, format)) {
    if (record.partition === '' || Buffer.byteLength(record.partition) > nameBytesMax)
      throw new UsageError(`line ${line}: the name of the lane must have 1 to ${nameBytesMax} bytes`);
    if (/\p{Surrogate}/u.test(`${record.partition} ${record.transactionId}`))
      throw new UsageError(`line ${line}: the lane or the key has an unpaired surrogate`);
    if (Buffer.byteLength(JSON.stringify(record.headers ?? {})) > headersBytesMax)
      throw new UsageError(`line ${line}: the headers have more than ${headersBytesMax} bytes`);
    hash.update(`${JSON.stringify(record)}${payload}\n`);
    if (++total % batchRecordsMax === 0) terminal.progress?.(`${count(total, 'record')} checked`);
  }
  return { total, hash: hash.digest('base64url').slice(0, 16) };
}

/** The records of one request by partition, and the number of records so far. */
async function* batchesOf(
  queue: string,
  path: string,
  format: HistoryFormat,
): AsyncGenerator<[batch: Map<string, IndexedRecord[]>, end: number]> {
  let batch = new Map<string, IndexedRecord[]>();
  let [index, records, bytes] = [0, 0, 0];
  for await (const record of readHistory(path, format)) {
    const { partition, payload, transactionId = '', headers = {} } = record;
    const size = itemBytes + Buffer.byteLength(queue + partition + transactionId + payload + JSON.stringify(headers));
    if (records === batchRecordsMax || (records > 0 && bytes + size > batchBytesMax)) {
      yield [batch, index];
      [batch, records, bytes] = [new Map(), 0, 0];
    }
    if (!batch.has(partition)) batch.set(partition, []);
    batch.get(partition)?.push({ ...record, index: index++ });
    records++;
    bytes += size;
  }
  if (records > 0) yield [batch, index];
}

async function importFile(call: Call): Promise<undefined> {
  const { client, given, printer, terminal } = call;
  const [queue, path] = [given.required('queue'), given.required('file')];
  const keySeparator = given.text('--key-separator')?.replaceAll('\\t', '\t');
  const format = { keySeparator, partitionField: given.text('--partition-by') };
  if (keySeparator !== undefined && format.partitionField !== undefined)
    throw new UsageError('pass either --key-separator or --partition-by');
  const { total, hash } = await survey(call, queue, path, format);
  const history = new HistoryImport(client, queue, hash);
  try {
    if (await history.needsCheck())
      for await (const [batch] of batchesOf(queue, path, format)) await history.check(batch);
    for await (const [batch, end] of batchesOf(queue, path, format)) {
      await history.store(batch);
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
    'A lane takes the records of only one file, and numbers them from its next offset.\n' +
    `An exported record keeps its time in the header ${originalTimeHeader}.`,
  operands: [queueOperand, { name: 'file', required: true, meaning: 'JSON Lines, in UTF-8 or UTF-16.' }],
  flags: [
    {
      flag: '--key-separator',
      value: 'text',
      meaning: "Each line is a key, this text and a JSON value, as kcat -K prints them. Use '\\t' for a tab.",
    },
    {
      flag: '--partition-by',
      value: 'field',
      meaning: 'Each line is a payload, and this field names its lane, such as order.id.',
    },
  ],
  run: importFile,
});
