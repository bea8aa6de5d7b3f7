/** A consumer's handler that posts each message to an endpoint, and turns the response into an ack. */
import { isUtf8 } from 'node:buffer';
import { type HandlerContext, type LaneClient, type Message, RetryLater } from '@lanemq/client';
import { errorText } from '../error-text.ts';
import type { Endpoint, EndpointResponse } from './endpoint.ts';

export type DeliveryCounts = Record<'acked' | 'deferred' | 'dead_lettered' | 'nacked', number>;

const jsonType = /^application\/([a-z0-9.+-]+\+)?json\s*(;|$)/i;
const errorBytesMax = 500;
/** A deferral uses no retry, so without a pause it would spin. */
const deferralMsMin = 1000;

/** The JSON text of a response. A part of a body can be valid JSON too. */
function resultOf(
  { headers, body, truncation }: EndpointResponse,
  onDropped: (cause: string) => void,
): string | undefined {
  if (!jsonType.test(String(headers['content-type']))) return undefined;
  const fault = truncation ?? (isUtf8(body) ? null : 'it is not UTF-8');
  // The decoder drops a byte order mark.
  if (fault === null) return new TextDecoder().decode(body) || undefined;
  onDropped(fault);
  return undefined;
}

/** The handler resolves with the JSON text of a response that acks the message, for `keepResults({ asText: true })`. */
export function deliveryHandler(
  client: LaneClient,
  endpoint: Endpoint,
  counts: DeliveryCounts,
  onDroppedResult: (message: Message, cause: string) => void,
) {
  return async (message: Message, { signal }: HandlerContext): Promise<string | undefined> => {
    const response = await endpoint.post(message, signal).catch((cause: unknown) => {
      counts.nacked++;
      throw new Error(`no response from the endpoint: ${errorText(cause)}`);
    });
    const { status, headers, body } = response;
    const isDeadLetter = String(headers['lanemq-dead-letter']).toLowerCase() === 'true';
    if (status >= 200 && status < 300 && !isDeadLetter) {
      counts.acked++;
      return resultOf(response, (cause) => onDroppedResult(message, cause));
    }
    const error = `HTTP ${status}${body.length === 0 ? '' : `: ${body.toString('utf8', 0, errorBytesMax)}`}`;
    if (isDeadLetter) {
      await client.ack(message, 'dlq', { error });
      counts.dead_lettered++;
      return undefined;
    }
    const delayMs = status === 429 || status === 503 ? retryAfterMs(String(headers['retry-after'])) : Number.NaN;
    if (Number.isNaN(delayMs)) {
      counts.nacked++;
      throw new Error(error);
    }
    counts.deferred++;
    throw new RetryLater(Math.max(deferralMsMin, delayMs), error);
  };
}

/** Seconds or an HTTP date; otherwise NaN. The asctime form of a date names no zone, and means GMT. */
function retryAfterMs(text: string): number {
  if (/^\d+(\.\d+)?$/.test(text)) return Number(text) * 1000;
  if (!/^[A-Z][a-z]{2}.* \d\d:\d\d:\d\d /.test(text)) return Number.NaN;
  return Date.parse(text.endsWith('GMT') ? text : `${text} GMT`) - Date.now();
}
