/** Operations on one partition. Each runs in the shard that has the partition. */
import type { MessageCancellation, PartitionDeletion, PartitionRate, ProgressResult } from '@lanemq/protocol';
import type { Reply } from '../../engine/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { readInSteps } from '../browse/stepped-read.ts';
import type { Operation } from '../operation.ts';
import { decideCancel } from './cancellation.ts';
import { Deletion } from './deletion.ts';
import { type Found, locate } from './located-message.ts';
import { decideProgress } from './progress.ts';
import { decideRate } from './rate.ts';
import { StatusRead } from './status.ts';
import type { DeletionRequest, MessageName, ProgressRequest, RateRequest, StatusRequest, StatusView } from './views.ts';

/** Safe to repeat. Without `force`, a partition of a queue that others read or link to is refused. */
export const deletePartition: Operation<DeletionRequest, PartitionDeletion> = {
  run: (session, request, reply) => session.submit(new Deletion(session, request, reply)),
};

export const setRate: Operation<RateRequest, PartitionRate> = {
  run: (session, request, reply) => session.decide(() => decideRate(session, request), reply),
};

export const cancelMessage: Operation<MessageName, MessageCancellation> = {
  run: (session, name, reply) =>
    withMessage(session, name, reply, (message) => session.decide(() => decideCancel(session, name, message), reply)),
};

export const messageStatus: Operation<StatusRequest, StatusView> = {
  run(session, request, reply) {
    const read = new StatusRead(session, request, reply, (next) => withMessage(session, request, reply, next));
    read.search();
    return () => read.cancel();
  },
};

export const reportProgress: Operation<ProgressRequest, ProgressResult> = {
  run: (session, request, reply) => session.decide(() => decideProgress(session, request), reply),
};

/** Searches for the message, then calls `next`, or sends the refusal. */
function withMessage(
  session: Session,
  name: MessageName,
  reply: Pick<Reply<never>, 'caller' | 'send'>,
  next: (message: Found | null) => void,
): void {
  // The search changes nothing, so it must not write the request's audit entry.
  const { audit, ...caller } = reply.caller;
  let message: Found | null = null;
  const searched: Reply<Found | null> = {
    caller,
    encode: (located) => {
      message = located;
    },
    send: (failure) => (failure === null ? next(message) : reply.send(failure)),
  };
  readInSteps(session, 'a message', searched, () => locate(session, caller, name));
}
