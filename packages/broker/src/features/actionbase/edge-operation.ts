/** What the operations on edge tables and on queue/v1 share. */
import { type EdgeContext, edgeContextOf, type Refusal } from '../../core/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import type { Operation } from '../operation.ts';

export const edgeDiskFull: Refusal = {
  ok: false,
  code: 'storage_full',
  message: 'the disk is over its watermark: nothing was stored',
  retryAfterSeconds: 1,
};

/** An operation that is one decision about edges. */
export function edgeOperation<In, Out extends object>(
  decide: (context: EdgeContext, input: In, session: Session) => Out | Refusal,
): Operation<In, Out> {
  return {
    run: (session, input, reply) =>
      session.decide<Out>(() => decide(edgeContextOf(session.context), input, session), reply),
  };
}
