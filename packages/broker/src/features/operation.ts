/** An operation is a value: what it does in one shard, how other shards call it, and how their results are merged. */
import type { Reply, RowsReply } from '../engine/mod.ts';
import type { RoutedOperation } from '../routing/merge/asked-shards.ts';
import type { Listed } from '../routing/merge/listed.ts';
import type { Session } from '../runtime/loop/session.ts';

export { idempotent, once, read } from '../routing/operation.ts';

/** `R` is the reply that `run` needs, and `Sent` what the operation returns to another shard. */
export type Operation<In, Out, R = Reply<Out>, Sent = Out> = RoutedOperation<In, Out, R, Sent, Session>;

/** An operation whose rows are encoded in pieces. Use it with `gathering` and `replyInPieces`. */
export type ListOperation<In, Row, End> = Operation<In, End, RowsReply<Row, End>, Listed<Row, End>>;

/** Private state of a feature. It is created on first use, and dropped with the session. */
export function perSession<State>(create: (session: Session) => State): (session: Session) => State {
  const states = new WeakMap<Session, State>();
  return (session) => {
    if (!states.has(session)) states.set(session, create(session));
    return states.get(session) as State;
  };
}
