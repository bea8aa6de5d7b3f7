/** The records of a file for `lanemq import`: the lines of an export, or what Kafka's tools print. */
import { createReadStream } from 'node:fs';
import { limits, type MessageHeaders } from '@lanemq/protocol';
import * as v from 'valibot';
import { decodeLines } from '../platform/config/mod.ts';
import { ExactNumber } from './exact-numbers.ts';
import { checkDepth, jsonRecords, parseJson, payloadDepthMax, textRecords } from './json-input.ts';
import { withQuotedField } from './json-tokens.ts';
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
}

/** Without either, the file is an export. */
export interface HistoryFormat {
  readonly keySeparator: string | undefined;
  readonly partitionField: string | undefined;
}

const exported = v.object({
  partition: v.string(),
  payload: v.string(),
  transactionId: v.optional(v.pipe(v.string(), v.nonEmpty(), v.maxBytes(limits.transactionIdBytesMax))),
  headers: v.nullish(v.record(v.string(), v.string())),
  ts: v.optional(v.string()),
  dueAt: v.optional(v.pipe(v.string(), v.isoTimestamp())),
});

function fromExport(text: string, line: number): HistoryRecord {
  checkJson(text, line, payloadDepthMax + 1);
  const fields = JSON.parse(withQuotedField(text, 'payload', 1));
  const parsed = v.safeParse(exported, fields, { abortEarly: true });
  if (!parsed.success) {
    const [issue] = parsed.issues;
    const remedy = 'for a file that `lanemq export` did not write, pass --key-separator or --partition-by';
    throw new UsageError(`line ${line}: ${v.getDotPath(issue) ?? 'the record'}: ${issue.message}; ${remedy}`);
  }
  const { ts, ...record } = parsed.output;
  // A record that is imported a second time keeps its first time.
  return { ...record, headers: { ...(ts !== undefined && { [originalTimeHeader]: ts }), ...fields.headers } };
}

/** How kcat, the console consumer and `kcat -Z` print a null key, or the value of a tombstone. */
const printedNulls = ['', 'null', 'NULL'];

function afterKey(text: string, line: number, separator: string): HistoryRecord {
  const at = text.indexOf(separator);
  if (at < 0) throw new UsageError(`line ${line}: it has no key separator ${JSON.stringify(separator)}`);
  const partition = text.slice(0, at);
  if (printedNulls.includes(partition))
    throw new UsageError(
      `line ${line}: the record has no key; give it one, or print only the values and pass --partition-by`,
    );
  const value = text.slice(at + separator.length).trim();
  const payload = printedNulls.includes(value) ? 'null' : value;
  checkJson(payload, line, payloadDepthMax);
  return { partition, payload };
}

function byField(payload: string, line: number, path: string): HistoryRecord {
  const value = path
    .split('.')
    .reduce((parent, name) => Object(parent)[name], parseJson(payload, line, payloadDepthMax));
  if (typeof value === 'string' || typeof value === 'number' || value instanceof ExactNumber)
    return { partition: `${value}`, payload };
  throw new UsageError(`line ${line}: the field ${path} must be a string or a number`);
}

function checkJson(text: string, line: number, depthMax: number): void {
  // A shorter text cannot be nested that deeply.
  if (text.length > depthMax) checkDepth(text, `line ${line}`, depthMax);
  try {
    JSON.parse(text);
  } catch (error) {
    throw new UsageError(`line ${line}: invalid JSON (${(error as Error).message})`);
  }
}

/** @throws UsageError */
export async function* readHistory(
  path: string,
  { keySeparator, partitionField }: HistoryFormat,
): AsyncGenerator<HistoryRecord & { readonly line: number }> {
  const lines = decodeLines(createReadStream(path));
  for await (const { text, line } of (keySeparator === undefined ? jsonRecords : textRecords)(lines)) {
    if (keySeparator !== undefined) yield { ...afterKey(text, line, keySeparator), line };
    else
      yield { ...(partitionField === undefined ? fromExport(text, line) : byField(text, line, partitionField)), line };
  }
}
