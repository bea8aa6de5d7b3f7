/**
 * Waits until one of several messages is final. Each counts as a waiting request.
 *
 * Nothing watches the other messages until the client's next request, so a queue that might forget them by then is refused.
 */
import type { Cancel } from '../../engine/mod.ts';
import { type Operation, read } from '../operation.ts';
import { StatusRead } from './status.ts';
import type { GroupMessageName } from './views.ts';

export interface AwaitedMessages {
  readonly entries: readonly (GroupMessageName & { readonly waitIfUnknown: boolean })[];
  readonly waitMs: number;
}

const nextRequestUs = 10_000_000;
/** A search takes several times the memory of a wait. */
const searchesAtOnce = 64;

export const awaitFinal: Operation<AwaitedMessages, null> = {
  peer: read('awaitFinal'),
  run(session, { entries, waitMs }, reply): Cancel {
    const names = [...new Set(entries.map(({ queue }) => queue))];
    const queues = () => names.flatMap((name) => session.state.queues.get(reply.caller.tenant, name) ?? []);
    const refused = queues().find((queue) => queue.forgetsSoon);
    if (refused !== undefined) {
      const message = `queue ${refused.name} may remove a finished message within a minute: wait for each status by itself`;
      session.decide<null>(() => ({ ok: false, code: 'conflict', message }), reply);
      return () => {};
    }
    let isOver = false;
    const cancel = (): void => {
      isOver = true;
      const untilUs = session.host.clock.nowUs() + nextRequestUs;
      for (const queue of queues()) session.schedule.expiry.awaitedUntilUs.set(queue, untilUs);
      for (const each of reads) each.cancel();
    };
    const send: typeof reply.send = (failure) => {
      if (isOver) return;
      cancel();
      if (failure === null) reply.encode(null);
      reply.send(failure);
    };
    const first = { caller: reply.caller, encode: () => {}, send };
    const reads = entries.map((entry) => new StatusRead(session, { waitMs, ...entry }, first, { output: () => ({}) }));
    let started = 0;
    const startNext = (): void => {
      if (!isOver && started < reads.length) reads[started++].startSearch(startNext);
    };
    for (let count = 0; count < searchesAtOnce; count++) startNext();
    return cancel;
  },
};
