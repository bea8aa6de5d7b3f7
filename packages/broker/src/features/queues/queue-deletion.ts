/** Deletes a queue. */

import {
  decideDeleteQueue,
  dependentsOf,
  findQueue,
  hasReadersRefusal,
  LinkRelease,
  type NeedsLoad,
  needsLoad,
  type Refusal,
  widthOf,
} from '../../core/mod.ts';
import type { DeleteQueueOutcome, Reply } from '../../engine/mod.ts';
import { refusals, SimpleOperation } from '../../runtime/loop/operations.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { SlicedOperation, type Unfinished, unfinished } from '../../runtime/loop/sliced-operation.ts';

const timersPerSlice = 2000;

type Finish = () => DeleteQueueOutcome | Refusal | NeedsLoad | Unfinished;

/** For a queue that others link to, or with many timers. Those of a spread queue go with it, and removing millions at once would stall the shard. */
class SlicedQueueDeletion extends SlicedOperation<DeleteQueueOutcome> {
  readonly #session: Session;
  readonly #queue: string;
  readonly #finish: Finish;

  constructor(session: Session, queue: string, finish: Finish, reply: Reply<DeleteQueueOutcome>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#queue = queue;
    this.#finish = finish;
  }

  protected slice(): ReturnType<Finish> {
    const { context, placements } = this.#session;
    // A later coordinator has fenced the queue, and relies on whether it exists now.
    if (placements.isStale(this.caller))
      return { ...refusals.outcomeUnknown, message: 'the deletion was interrupted: send it again' };
    const { state, journal, tenant } = context;
    const queue = state.timers.queue(tenant, this.#queue);
    if (queue === undefined || queue.timers <= timersPerSlice || widthOf(context, queue.name) === 0) {
      const outcome = this.#finish();
      this.changed ||= outcome === unfinished;
      return outcome;
    }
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
  const check = (): DeleteQueueOutcome | Refusal => {
    const found = findQueue(context, queue);
    const readers = found === undefined || mode === 'force' ? [] : dependentsOf(context, found);
    return hasReadersRefusal(queue, readers) ?? { existed: found !== undefined };
  };
  const decide = (): DeleteQueueOutcome | Refusal => {
    const checked = check();
    if ('ok' in checked || mode === 'check') return checked;
    decideDeleteQueue(context, queue);
    if (messages.encryptedQueues.has(queue)) messages.noteEncrypted();
    return checked;
  };
  const known = findQueue({ state: context.state, tenant: reply.caller.tenant }, queue);
  // Without force, a queue is deleted only when no link to it is left.
  const isLinked = mode === 'force' && known !== undefined && dependentsOf(context, known).length > 0;
  const links = isLinked ? new LinkRelease(context, known, null) : null;
  const finish: Finish = () => {
    const released = links?.step(context) ?? 'done';
    return released === 'done' ? decide() : released === 'more' ? unfinished : needsLoad;
  };
  const isLarge = (context.state.timers.queue(reply.caller.tenant, queue)?.timers ?? 0) > timersPerSlice;
  session.submit(
    (isLarge || isLinked) && mode !== 'check'
      ? new SlicedQueueDeletion(session, queue, finish, reply)
      : new SimpleOperation(decide, reply),
  );
}
