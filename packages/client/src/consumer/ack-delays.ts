/** The `delayMs` of acks: checks it, and detects brokers that would ignore it. */
import { type AckBody, type AckItem, limits } from '@lanemq/protocol';
import { LaneError } from '../errors.ts';
import { badArgument, shown } from '../transport/answers.ts';
import type { Transport } from '../transport/transport.ts';

/** Rounds up, to at least 0. @throws LaneError `bad_argument` */
export function wholeDelay(delayMs: unknown): number {
  if (typeof delayMs === 'number' && delayMs <= limits.dueDelayMsMax) return Math.max(0, Math.ceil(delayMs));
  throw badArgument(`delayMs must be a number from 0 to ${limits.dueDelayMsMax} (366 days), got ${shown(delayMs)}`);
}

const probed = new WeakSet<Transport>();
/** A broker that reads `delayMs` refuses this with 400. Any other finds no such partition, and changes nothing. */
const probe: AckBody = {
  acknowledgments: [{ transactionId: 'probe', partitionId: 'probe', status: 'retry', delayMs: -1 }],
};

/** At a client's first delay, warns if the broker ignores delays, which its response to the ack does not show. Never rejects. */
export function checkDelaySupport(transport: Transport, items: readonly AckItem[]): Promise<void> | undefined {
  if (probed.has(transport) || items.every(({ delayMs }) => delayMs === undefined)) return undefined;
  probed.add(transport);
  return transport.send({ method: 'POST', path: '/api/v1/ack/batch', body: probe, attempts: 1 }).then(
    () =>
      transport.log.alert('delay.ignored', 'the broker ignores delayMs and RetryLater, and retries early: upgrade it'),
    (error: unknown) => {
      if (error instanceof LaneError && error.retriable) probed.delete(transport);
    },
  );
}
