/** The cancellation of a pop. Its ID does not say where it went, so every shard of the tenant is told. */
import { decidePopCancel, type PopId } from '../../core/mod.ts';
import { idempotent, type Operation } from '../operation.ts';

export const cancel: Operation<PopId, null> = {
  peer: idempotent('cancelPop'),
  async merge(shards, id) {
    await shards.askAll(shards.of(null), cancel, id);
    return null;
  },
  run: (session, id, reply) =>
    session.decide(() => {
      const { context, idempotency, parkedPops } = session;
      idempotency.trim();
      decidePopCancel(context, id);
      parkedPops.wakeCopies(context.tenant, id);
      return null;
    }, reply),
};
