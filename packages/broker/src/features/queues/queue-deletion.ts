/** Deletes a queue. */

import {
  decideDeleteQueue,
  dependentsOf,
  findQueue,
  hasReadersRefusal,
  type Refusal,
  widthOf,
} from '../../core/mod.ts';
import type { DeleteQueueOutcome, Reply } from '../../engine/mod.ts';
import { refusals, SimpleOperation } from '../../runtime/loop/operations.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { SlicedOperation, type Unfinished, unfinished } from '../../runtime/loop/sliced-operation.ts';

const timersPerSlice = 2000;

/** For a queue with many timers. Those of a spread queue go with it, and removing millions at once would stall the shard. */
class SlicedQueueDeletion extends SlicedOperation<DeleteQueueOutcome> {
  readonly #session: Session;
  readonly #queue: string;
  readonly #finish: () => DeleteQueueOutcome | Refusal;

  constructor(
    session: Session,
    queue: string,
    finish: () => DeleteQueueOutcome | Refusal,
    reply: Reply<DeleteQueueOutcome>,
  ) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#queue = queue;
    this.#finish = finish;
  }

  protected slice(): DeleteQueueOutcome | Refusal | Unfinished {
    const { context, placements } = this.#session;
    // A later coordinator has fenced the queue, and relies on whether it exists now.
    if (placements.isStale(this.caller))
      return { ...refusals.outcomeUnknown, message: 'the deletion was interrupted: send it again' };
    const { state, journal, tenant } = context;
    const queue = state.timers.queue(tenant, this.#queue);
    if (queue === undefined || queue.timers <= timersPerSlice || widthOf(context, queue.name) === 0)
      return this.#finish();
    const timerKeys: string[] = [];
    state.timers.forEachFrom(queue, '', (row) => timerKeys.push(state.timers.keyOf(row)) < timersPerSlice);
    journal.timersEnded({ tenant, queue: queue.name, timerKeys, fired: false });
    this.changed = true;
    return unfinished;
  }
}

/** `protect` refuses a queue that others read or link to, and `check` does only that. */
export function submitDeletion(
  session: Session,
  queue: string,
  mode: 'force' | 'protect' | 'check',
  reply: Reply<DeleteQueueOutcome>,
): void {
  const { context, messages } = session;
  const decide = (): DeleteQueueOutcome | Refusal => {
    const found = findQueue(context, queue);
    const refusal =
      found === undefined || mode === 'force' ? null : hasReadersRefusal(queue, dependentsOf(context, found));
    if (refusal !== null || mode === 'check') return refusal ?? { existed: found !== undefined };
    const existed = decideDeleteQueue(context, queue);
    if (messages.encryptedQueues.has(queue)) messages.noteEncrypted();
    return { existed };
  };
  const isLarge = (context.state.timers.queue(reply.caller.tenant, queue)?.timers ?? 0) > timersPerSlice;
  session.submit(
    isLarge && mode !== 'check'
      ? new SlicedQueueDeletion(session, queue, decide, reply)
      : new SimpleOperation(decide, reply),
  );
}
