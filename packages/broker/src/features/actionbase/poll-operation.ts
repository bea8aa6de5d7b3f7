/**
 * A poll of a partition, which may wait: an empty page is answered only when the wait is over, a message enters the
 * range, or the queue was removed.
 */

import { decidePoll, edgeContextOf, type PollCommand, type PollOutcome, storedValues } from '../../core/mod.ts';
import type { ReadReply } from '../../engine/mod.ts';
import { Wait } from '../../runtime/loop/parked.ts';
import type { Session } from '../../runtime/loop/session.ts';
import type { WaitingPoll } from '../../runtime/reads/poll-waiters.ts';
import { ValueReadOperation } from '../../runtime/reads/value-read.ts';
import type { PolledPage } from './views.ts';

export class PollOperation extends ValueReadOperation<PollOutcome> implements WaitingPoll {
  readonly partition: number;
  /** Number of the table with the queue's messages, known once the poll was decided. */
  table = -1;
  readonly #wait: Wait<WaitingPoll>;

  constructor(session: Session, command: PollCommand, waitMs: number, reply: ReadReply<PolledPage>) {
    super(
      session,
      () => decidePoll(edgeContextOf(session.context), command),
      ({ page }) => storedValues(page),
      reply,
    );
    this.partition = command.partition;
    this.#wait = new Wait(session, session.parkedPolls, this, waitMs);
  }

  protected override putsAside({ page, table, dueMs }: PollOutcome): boolean {
    if (page.count > 0) return false;
    const { nowUs, timeUs } = edgeContextOf(this.session.context);
    this.table = table;
    return this.#wait.park(dueMs * 1000 + nowUs - timeUs);
  }

  /** The client has gone. */
  cancel(): void {
    this.#wait.cancel();
  }
}
