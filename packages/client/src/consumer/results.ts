/** The results that come with acks. One that cannot be kept is logged, and its message is acked without it. */
import { type AckItem, isDeeperThan, limits } from '@lanemq/protocol';
import { durationSeconds } from '../duration.ts';
import { errorText, type Log } from '../log.ts';
import { badArgument, shown } from '../transport/answers.ts';
import { jsonOf } from '../transport/snapshot.ts';

/** Options of `keepResults`. */
export interface ResultOptions {
  /** How long results and progress are kept, such as `'10m'`. Default `'1h'`. */
  readonly ttl?: string;
  /** The handler returns JSON text, which is stored byte for byte. */
  readonly asText?: boolean;
}

export interface ResultSettings {
  readonly ttlSeconds: number;
  readonly asText: boolean;
}

/** An ack whose result is JSON text already. */
export interface OutgoingAck extends AckItem {
  resultText?: string;
}

/** Levels of a request above a result, with some to spare. */
const depthMax = limits.jsonDepthMax - 10;

/** @throws LaneError `bad_argument` */
export function resultSettings({ ttl, asText = false }: ResultOptions): ResultSettings {
  const ttlSeconds = ttl === undefined ? limits.resultTtlSecondsDefault : durationSeconds('ttl', ttl);
  if (ttlSeconds >= 1 && ttlSeconds <= limits.kvTtlSecondsMax) return { ttlSeconds, asText };
  throw badArgument(`the ttl of results must be from 1s to 100 years, got ${shown(ttl)}`);
}

export function withResult(
  log: Log,
  item: AckItem,
  result: unknown,
  settings: ResultSettings,
  isChecked = false,
): OutgoingAck {
  if (result === undefined || result === null) return item;
  try {
    const resultText = isChecked ? String(result) : textOf(result, settings.asText);
    return resultText.trim() === 'null' ? item : { resultText, resultTtlSeconds: settings.ttlSeconds, ...item };
  } catch (error) {
    logDropped(log, item, errorText(error));
    return item;
  }
}

/** Throws for what would make the broker refuse the whole request. */
function textOf(result: unknown, asText: boolean): string {
  const text = asText ? result : jsonOf(result, 'it');
  if (typeof text !== 'string')
    throw new TypeError(`a value of type ${typeof result} is not JSON${asText ? ' text' : ''}`);
  const { logValueBytesMax: max } = limits;
  if (text.length > max || (text.length > max / 3 && new TextEncoder().encode(text).length > max)) {
    throw new RangeError(`it has more than ${max} bytes`);
  }
  if (asText) JSON.parse(text);
  if (isDeeperThan(text, depthMax)) throw new RangeError('it is nested too deeply');
  return text;
}

export function ackText<Item extends OutgoingAck>(ack: Item): string {
  if (ack.resultText === undefined) return jsonOf(ack) as string;
  return `${JSON.stringify({ ...ack, resultText: undefined }).slice(0, -1)},"result":${ack.resultText}}`;
}

/** Logs the results of successful acks that the broker has not stored. `rows` has one per item. */
export function checkResults(
  log: Log,
  items: readonly OutgoingAck[],
  rows: readonly { readonly success: boolean; readonly resultError?: string | null; readonly cancelled?: true }[],
): void {
  for (const [index, item] of items.entries()) {
    if (item.resultText === undefined || !rows[index].success || rows[index].cancelled) continue;
    const { resultError } = rows[index];
    if (resultError != null) logDropped(log, item, resultError);
  }
}

export function logDropped(log: Log, { transactionId, partitionId }: AckItem, error: string): void {
  const text = `the result of message ${transactionId} was not stored: ${error}`;
  log.error('result.dropped', text, { transactionId, partitionId, error });
}
