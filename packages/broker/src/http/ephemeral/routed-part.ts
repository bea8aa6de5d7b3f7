import { queueName } from '../../cluster/transport/peer/peer-headers.ts';
import { partName } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { headerOf } from '../exchange/client-request.ts';

/** The name of the part of the queue that this member has claimed for a request. Outside a cluster, that of the queue. */
export function routedPart({ request }: Call, queue: string): string {
  return request.forwardedFor === null ? queue : partName(queue, Number(headerOf(request, queueName) ?? 0));
}
