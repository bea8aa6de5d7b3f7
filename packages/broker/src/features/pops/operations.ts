/** The cancellation of a pop. Its ID does not say where it went, so every shard of the tenant is told. */
import { decidePopCancel, idText, type PopId } from '../../core/mod.ts';
import { idempotent, type Operation } from '../operation.ts';

interface Cancellation extends PopId {
  /** The ID of the lease that the client has received. Other copies of the pop may have leases in other shards. */
  readonly keep: string | null;
}

export const cancel: Operation<Cancellation, null> = {
  peer: idempotent('cancelPop'),
  async merge(shards, id) {
    await shards.askAll(shards.of(null), cancel, id);
    return null;
  },
  run: (session, id, reply) =>
    session.decide(() => {
      const { context, idempotency, parkedPops } = session;
      idempotency.trim();
      decidePopCancel(context, id, (leaseStamp) => idText(context.state.identity, leaseStamp, 0, 0) === id.keep);
      parkedPops.wakeCopies(context.tenant, id);
      return null;
    }, reply),
};
