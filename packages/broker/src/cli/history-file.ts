/** The records of a file for `lanemq import`: the lines of an export, or what Kafka's tools print. */
import type { FileHandle } from 'node:fs/promises';
import { limits, type MessageHeaders } from '@lanemq/protocol';
import * as v from 'valibot';
import { decodeLines } from '../platform/config/mod.ts';
import { ExactNumber } from './exact-numbers.ts';
import { arrayFault, formatFault } from './history-input.ts';
import { checkDepth, jsonRecords, parseJson, payloadDepthMax, textRecords } from './json-input.ts';
import { withQuotedField } from './json-tokens.ts';
import { columnReader, fromKcat, type KafkaRecord } from './kafka-output.ts';
import { UsageError } from './values.ts';

export const originalTimeHeader = 'lanemq-original-time';
/** Names the imported file and the record's place in it. */
export const importHeader = 'lanemq-import';

export interface HistoryRecord {
  readonly partition: string;
  /** JSON text, as the file has it. */
  readonly payload: string;
  readonly transactionId?: string | undefined;
  readonly headers?: MessageHeaders | undefined;
  readonly dueAt?: string | undefined;
  /** The offset that it keeps. Missing = it gets its partition's next one. */
  readonly offset?: number | undefined;
}

/** A line of an export without a record. It says where a partition starts, which matters most if no record is left. */
export interface PartitionStart {
  readonly partition: string;
  readonly logStartOffset: number;
}

export interface HistoryFormat {
  /** Without this and `partitionField`, the file is an export or the output of `kcat -J`. */
  readonly keySeparator: string | undefined;
  readonly partitionField: string | undefined;
  /** True: the offsets of an export are left out. */
  readonly renumbers: boolean;
}

type Fields = Readonly<Record<string, unknown>>;

const offset = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const partitionStart = v.object({ partition: v.string(), logStartOffset: offset });
const exported = v.object({
  partition: v.string(),
  payload: v.string(),
  transactionId: v.optional(v.pipe(v.string(), v.nonEmpty(), v.maxBytes(limits.transactionIdBytesMax))),
  headers: v.nullish(v.record(v.string(), v.string())),
  ts: v.optional(v.string()),
  dueAt: v.optional(v.pipe(v.string(), v.isoTimestamp())),
  offset: v.optional(offset),
});

function fromExport(fields: Fields, text: string, line: number): HistoryRecord | PartitionStart {
  if (!('payload' in fields) && v.is(partitionStart, fields)) return v.parse(partitionStart, fields);
  const parsed = v.safeParse(exported, JSON.parse(withQuotedField(text, 'payload', 1)), { abortEarly: true });
  if (!parsed.success) {
    const [issue] = parsed.issues;
    const remedy = 'unless `lanemq export` or `kcat -J` wrote the file, pass --key-separator or --partition-by';
    throw new UsageError(`line ${line}: ${v.getDotPath(issue) ?? 'the record'}: ${issue.message}; ${remedy}`);
  }
  const { ts, ...record } = parsed.output;
  return { ...record, headers: withTime(ts, fields['headers'] as MessageHeaders | undefined) };
}

/** A record that is imported a second time keeps its first time. */
function withTime(time: string | undefined, headers: MessageHeaders | undefined): MessageHeaders {
  return { ...(time !== undefined && { [originalTimeHeader]: time }), ...headers };
}

function fromKafka({ key, value, time, headers }: KafkaRecord, line: number, path: string | undefined): HistoryRecord {
  const partition = path === undefined ? key : fieldOf(value, line, path, key !== null);
  if (partition === null)
    throw new UsageError(
      `line ${line}: the record has no key; give it one, or print only the values and pass --partition-by`,
    );
  if (path === undefined) checkedJson(value, line, payloadDepthMax);
  return { partition, payload: value, ...((time ?? headers) && { headers: withTime(time, headers) }) };
}

function fieldOf(payload: string, line: number, path: string, hasKey: boolean): string {
  const value = path
    .split('.')
    .reduce((parent, name) => Object(parent)[name], parseJson(payload, line, payloadDepthMax));
  if (typeof value === 'string' || typeof value === 'number' || value instanceof ExactNumber) return `${value}`;
  const remedy = hasKey ? ' in the payload; without --partition-by, the key of kcat names the lane' : '';
  throw new UsageError(`line ${line}: the field ${path} must be a string or a number${remedy}`);
}

function checkedJson(text: string, line: number, depthMax: number): unknown {
  // A shorter text cannot be nested that deeply.
  if (text.length > depthMax) checkDepth(text, `line ${line}`, depthMax);
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new UsageError(`line ${line}: invalid JSON (${(error as Error).message})`);
  }
}

function readerOf({ keySeparator, partitionField }: HistoryFormat) {
  const readColumns = columnReader(keySeparator ?? '\t', keySeparator !== undefined);
  return (text: string, line: number): HistoryRecord | PartitionStart => {
    if (keySeparator !== undefined || (partitionField !== undefined && !text.startsWith('{'))) {
      const record = readColumns(text);
      if (record !== null) return fromKafka(record, line, partitionField);
      throw new UsageError(`line ${line}: it has no key separator ${JSON.stringify(keySeparator)}`);
    }
    const fields: Fields = Object(checkedJson(text, line, payloadDepthMax + 1));
    const record = fromKcat(fields, text, line) ?? (partitionField === undefined ? null : { key: null, value: text });
    return record === null ? fromExport(fields, text, line) : fromKafka(record, line, partitionField);
  };
}

/** Refuses an array at its first line, since reading to its end could take all memory. */
async function* unlessArray(lines: AsyncIterable<string>): AsyncGenerator<string> {
  let isFirst = true;
  for await (const line of lines) {
    if (isFirst && line.trimStart().startsWith('[')) throw new UsageError(arrayFault);
    isFirst &&= line.trim() === '';
    yield line;
  }
}

/** @throws UsageError */
export async function* readHistory(
  file: FileHandle,
  format: HistoryFormat,
): AsyncGenerator<(HistoryRecord | PartitionStart) & { readonly line: number }> {
  const { keySeparator, partitionField = '', renumbers } = format;
  const lines = decodeLines(file.createReadStream({ start: 0, autoClose: false }));
  // A field that is a number selects from a payload that is an array.
  const values = keySeparator !== undefined || /^\d+(\.|$)/.test(partitionField) ? lines : unlessArray(lines);
  const read = readerOf(format);
  let isFirst = true;
  for await (const { text, line } of (keySeparator === undefined ? jsonRecords : textRecords)(values)) {
    let record: HistoryRecord | PartitionStart;
    try {
      record = read(text, line);
    } catch (error) {
      const fault = isFirst && formatFault(text, keySeparator);
      throw fault ? new UsageError(`${(error as Error).message}; ${fault}`) : error;
    }
    isFirst = false;
    if (!renumbers) yield { ...record, line };
    else if ('payload' in record) yield { ...record, offset: undefined, line };
  }
}
