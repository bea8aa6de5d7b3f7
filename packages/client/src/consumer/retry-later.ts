/** How a handler asks for a delay. */
import {
  durationMsOf,
  epochMsOf,
  limits,
  type PointInTime,
  type TemporalDuration,
  unixSecondsMistake,
  type WireMessage,
} from '@lanemq/protocol';
import type { ClientContext } from '../context.ts';
import { errorText } from '../log.ts';
import { badArgument, pathSegment, shown } from '../transport/answers.ts';
import { cutError } from './ack-errors.ts';

/** Unlike `instanceof`, this also recognises the class of another copy of the SDK. */
const brand = Symbol.for('lanemq.RetryLater');

/**
 * Thrown by a handler to get its message again after `delayMs`. It is no failure: it uses no retry, and reaches neither
 * `onError` nor the log. The partition waits, and the worker is free for others. A batch handler delays every partition
 * of its batch that it has not acked.
 *
 * @example
 * await client
 *   .queue<Order>('orders')
 *   .group('billing')
 *   .each()
 *   .consume(({ deliveryAttempt }) => {
 *     if (deliveryAttempt === 1) throw new RetryLater(30_000, 'the bank is busy');
 *   }, { signal });
 */
export class RetryLater extends Error {
  override readonly name = 'RetryLater';
  /** Whole milliseconds, from 0 to 366 days. */
  readonly delayMs: number;
  /** What else waits for that long, on every worker. */
  readonly pause: 'account' | 'queue' | undefined;

  /**
   * @param delayMs milliseconds, a duration such as `30s`, a time, or the text of a `Retry-After` header, in which `'120'` means seconds. It is rounded up, and clamped to its range, since it often
   * comes from another service. Below 100 ms, it grows with each further delivery of the message, up to a minute. With `pause`, it starts at a second
   * @param reason shown as the last error by `status()` and `why`
   * @param options `pause` also pauses the message's account or queue, for all groups. A step's pause also begins if another error fails the run. In a task, the caught error of a step as `cause` makes the next run repeat that step
   * @throws LaneError `bad_argument` when `delayMs` is none of these, or is a number that is a timestamp.
   */
  constructor(
    delayMs: number | TemporalDuration | PointInTime,
    reason = 'the handler asked for a delay',
    options?: { readonly cause?: unknown; readonly pause?: 'account' | 'queue' | undefined },
  ) {
    super(reason, options);
    const ms = delayOf(delayMs);
    const { cause: _, pause, ...others } = options ?? {};
    if (![undefined, 'account', 'queue'].includes(pause) || Object.keys(others).length > 0)
      throw badArgument("the only options of RetryLater are cause, and pause with 'account' or 'queue'");
    if (typeof reason === 'object' && reason !== null && 'pause' in reason)
      throw badArgument('the options of RetryLater come third: new RetryLater(delay, reason, { pause })');
    this.pause = pause;
    this.delayMs = Math.min(limits.dueDelayMsMax, Math.max(0, Math.ceil(ms)));
    Object.defineProperty(this, brand, { value: true });
  }
}

function delayOf(given: unknown): number {
  const atMs = epochMsOf(given);
  const mistake = atMs === undefined ? undefined : unixSecondsMistake('the time of RetryLater', atMs);
  if (mistake !== undefined) throw badArgument(mistake);
  if (atMs !== undefined) return atMs - Date.now();
  const isSeconds = typeof given === 'string' && /^\s*\d+(\.\d+)?\s*$/.test(given);
  const ms = isSeconds ? 1000 * Number(given) : durationMsOf(given);
  if (ms === undefined) {
    const forms = "a number of milliseconds, a duration such as '30s' or a time with its zone";
    throw badArgument(`RetryLater needs ${forms}, got ${shown(given)}`);
  }
  const isTimestamp = (value: number): boolean => Math.abs(value - Date.now()) < limits.dueDelayMsMax;
  if (ms > limits.dueDelayMsMax && (isTimestamp(ms) || isTimestamp(ms / 1000)))
    throw badArgument(`the delay ${given} is a timestamp: subtract Date.now(), or pass a Date`);
  return ms;
}

export function isRetryLater(error: unknown): error is RetryLater {
  return typeof error === 'object' && error !== null && brand in error;
}

/** What a `RetryLater` asks for, also as JSON from a child process. */
export type Delay = Pick<RetryLater, 'delayMs' | 'message'> & Partial<Pick<RetryLater, 'pause'>>;

export type Delayed = Pick<WireMessage, 'partition' | 'deliveryAttempt'> & { readonly queue: string };

export interface DelayNack {
  readonly delayMs: number;
  readonly error: string;
}

const shortDelayMs = 100;
const firstBackoffMs = 10;
/** Each message of a backlog begins its own backoff, so the first pause decides how often they all call. */
const firstPauseMs = 1000;

/**
 * Begins the pause that a handler has asked for, if any, and resolves with the fields of the nack. Call it before
 * the nack, or the free slot would start the next message. A short delay is usually a missing header, so its repeats
 * back off. Never rejects: if the pause fails, the message's error says so.
 */
export async function beginDelay(
  { transport, log }: ClientContext,
  { queue, partition, deliveryAttempt }: Delayed,
  { delayMs: askedMs, message: reason, pause }: Delay,
): Promise<DelayNack> {
  const firstMs = pause === undefined ? firstBackoffMs : firstPauseMs;
  const backoffMs = Math.min(limits.backoffWaitMsMax, firstMs * 2 ** (deliveryAttempt - 1));
  const delayMs = askedMs < shortDelayMs ? Math.max(askedMs, Math.ceil(backoffMs * (1 - Math.random() / 4))) : askedMs;
  if (pause === undefined) return { delayMs, error: reason };
  const body = { delayMs, reason: cutError(reason), ...(pause === 'account' && { partition }) };
  const path = `/api/v1/resources/queues/${pathSegment(queue)}/consumers/pause`;
  try {
    await transport.send({ method: 'POST', path, body, hasKey: false });
    return { delayMs, error: reason };
  } catch (error) {
    const failure = `RetryLater could not pause the ${pause}: ${errorText(error)}`;
    log.error('pause.failed', failure, { queue, partition });
    return { delayMs, error: `${failure}\n${reason}` };
  }
}

/** The `delayMs` of an ack. Rounds up, to at least 0. @throws LaneError `bad_argument` */
export function wholeDelay(delayMs: unknown): number {
  if (typeof delayMs === 'number' && delayMs <= limits.dueDelayMsMax) return Math.max(0, Math.ceil(delayMs));
  throw badArgument(`delayMs must be a number from 0 to ${limits.dueDelayMsMax} (366 days), got ${shown(delayMs)}`);
}
