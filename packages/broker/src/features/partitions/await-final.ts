/** Waits until one of several messages is final. Each counts as a waiting request. */
import type { Cancel } from '../../engine/mod.ts';
import { type Operation, read } from '../operation.ts';
import { StatusRead } from './status.ts';
import type { GroupMessageName } from './views.ts';

export interface AwaitedMessages {
  readonly entries: readonly (GroupMessageName & { readonly waitIfUnknown: boolean })[];
  readonly waitMs: number;
}

export const awaitFinal: Operation<AwaitedMessages, null> = {
  peer: read('awaitFinal'),
  run(session, { entries, waitMs }, reply): Cancel {
    let isOver = false;
    const cancel = (): void => {
      isOver = true;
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
    for (const each of reads) each.start();
    return cancel;
  },
};
