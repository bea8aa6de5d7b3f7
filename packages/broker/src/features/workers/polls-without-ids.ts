/** What the heartbeats of 0.10's workers ask for, because their pops have no IDs. Only a rolling upgrade from that release needs it. */
import type { HeartbeatBody } from '@lanemq/protocol';
import { decideExtend, idText, leaseStampOf, leasesOfWorker } from '../../core/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { utf8 } from '../../runtime/loop/text.ts';
import { idempotent, type Operation } from '../operation.ts';

export interface PollFields {
  readonly stopping?: boolean | undefined;
  readonly knownLeases?: readonly string[] | undefined;
  readonly unreadMs?: number | undefined;
}

type Sender = Required<Pick<HeartbeatBody, 'name' | 'ttlSeconds'>> & PollFields;

interface PollsEnd extends Sender {
  readonly queues: readonly string[];
}

export function pollsEndOf({
  name,
  ttlSeconds,
  knownLeases,
  unreadMs,
  queues,
}: Sender & Pick<HeartbeatBody, 'queues'>): PollsEnd {
  return { name, ttlSeconds, ...(knownLeases && { knownLeases, unreadMs }), queues: queues.map(({ queue }) => queue) };
}

/**
 * A blocked worker has not read the responses to the polls that ended before, so it cannot renew their leases. They are extended
 * rather than released, because the worker may read them at any moment.
 * Returns their IDs, with which the worker renews them from then on, since a new leader would not know their holder.
 */
export function endPolls({ context, parkedPops }: Session, request: PollsEnd): string[] {
  const { name, ttlSeconds, knownLeases, unreadMs = Infinity, queues } = request;
  for (const queue of queues) parkedPops.endOfWorker(context.tenant, queue, name);
  if (knownLeases === undefined) return [];
  const ids = knownLeases.map(utf8);
  const known = new Set(ids.map((id) => leaseStampOf(context.state.identity, id, 0, id.length)));
  const unread: string[] = [];
  for (const leaseStamp of leasesOfWorker(context, name, queues)) {
    if (known.has(leaseStamp) || leaseStamp < context.nowUs - unreadMs * 1000) continue;
    if (decideExtend(context, leaseStamp, ttlSeconds).renewed > 0)
      unread.push(idText(context.state.identity, leaseStamp, 0, 0));
  }
  return unread;
}

/** For each shard of a tenant with spread queues. A poll of such a queue lasts for as long as it waits in any shard. */
export const endWorkerPolls: Operation<PollsEnd, string[]> = {
  peer: idempotent('endWorkerPolls'),
  run: (session, request, reply) => session.decide(() => endPolls(session, request), reply),
};
