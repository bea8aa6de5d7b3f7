/** Calls that name a message by an ID alone, and must not act on a message of another queue. */
import { isLaneError } from '../errors.ts';
import { queryOf } from '../transport/answers.ts';
import type { Answer, Call, Transport } from '../transport/transport.ts';

/** Adds the queue to a call without a query. Brokers before 0.6 refuse the parameter, and get the call without it. */
export async function sendWithinQueue(transport: Transport, queue: string, call: Call): Promise<Answer> {
  try {
    return await transport.send({ ...call, path: call.path + queryOf({ queue: queue || null }) });
  } catch (error) {
    if (!isLaneError(error, 'bad_request') || !error.message.endsWith('no query parameter queue')) throw error;
    return transport.send(call);
  }
}
