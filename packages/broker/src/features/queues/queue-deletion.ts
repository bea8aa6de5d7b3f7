/** Deletes a queue. */

import {
  decideDeleteQueue,
  dependentsOf,
  dutiesOf,
  findQueue,
  hasReadersRefusal,
  LinkRelease,
  linkTracesRefusal,
  type NeedsLoad,
  needsLoad,
  type Refusal,
  removeDeadLetters,
} from '../../core/mod.ts';
import type { DeleteQueueOutcome, Reply } from '../../engine/mod.ts';
import { refusals, SimpleOperation } from '../../runtime/loop/operations.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { SlicedOperation, type Unfinished, unfinished } from '../../runtime/loop/sliced-operation.ts';

const kinds = dutiesOf('queueDeletion').flatMap(({ rows }) => rows ?? []);

type Mode = 'force' | 'protect' | 'check';

function decideDeletion({ context, turns }: Session, name: string, mode: Mode): DeleteQueueOutcome | Refusal {
  const queue = findQueue(context, name);
  const refusal = hasReadersRefusal(name, queue === undefined || mode === 'force' ? [] : dependentsOf(context, queue));
  if (refusal === null && mode !== 'check') {
    turns.startWindow.revokeIn(queue);
    decideDeleteQueue(context, name);
  }
  return refusal ?? { existed: queue !== undefined };
}

/** For a queue that others link to, or with rows that are deleted first. Timers can exist without their queue. */
class SlicedQueueDeletion extends SlicedOperation<DeleteQueueOutcome> {
  readonly #session: Session;
  readonly #queue: string;
  readonly #mode: Mode;
  #links: LinkRelease | undefined;

  constructor(session: Session, queue: string, mode: Mode, reply: Reply<DeleteQueueOutcome>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#queue = queue;
    this.#mode = mode;
  }

  protected slice(): DeleteQueueOutcome | Refusal | NeedsLoad | Unfinished {
    const { placements } = this.#session;
    // A later coordinator has fenced the queue, and relies on whether it exists now.
    if (placements.isStale(this.caller))
      return { ...refusals.outcomeUnknown, message: 'the deletion was interrupted: send it again' };
    const { context } = this.#session;
    const refusal = this.changed ? null : linkTracesRefusal(context, findQueue(context, this.#queue));
    if (refusal !== null) return refusal;
    const timers = this.#timerCount;
    const released = this.#deleteRows();
    if (released === 'done') {
      const outcome = decideDeletion(this.#session, this.#queue, this.#mode);
      return 'existed' in outcome && (this.changed || this.#timerCount < timers) ? { existed: true } : outcome;
    }
    this.changed ||= released === 'more';
    return released === 'more' ? unfinished : needsLoad;
  }

  get #timerCount(): number {
    return this.#session.state.timers.countOf(this.caller.tenant);
  }

  /** Without force, a queue is deleted only when no link to it is left. The dead letters of links go too. */
  #deleteRows(): ReturnType<LinkRelease['step']> {
    const { context } = this.#session;
    const queue = findQueue(context, this.#queue);
    const hasDependents = queue !== undefined && dependentsOf(context, queue).length > 0;
    if (hasDependents && this.#mode !== 'force') return 'done';
    if (!kinds.every((rows) => rows.deleteSlice(context, this.#queue))) return 'more';
    if (queue === undefined || !hasDependents) return 'done';
    this.#links ??= new LinkRelease(context, queue, null);
    return this.#links.step(context, (pin) => removeDeadLetters(context, pin));
  }
}

/** `protect` refuses a queue that others read or link to, and `check` does only that. */
export function submitDeletion(session: Session, queue: string, mode: Mode, reply: Reply<DeleteQueueOutcome>): void {
  const { state } = session;
  const { tenant } = reply.caller;
  const isLinked = (findQueue({ state, tenant }, queue)?.linkHolds.length ?? 0) > 0;
  const isLarge = kinds.some((rows) => rows.needsSlices({ state, tenant }, queue));
  session.submit(
    (isLarge || isLinked) && mode !== 'check'
      ? new SlicedQueueDeletion(session, queue, mode, reply)
      : new SimpleOperation(() => decideDeletion(session, queue, mode), reply),
  );
}
