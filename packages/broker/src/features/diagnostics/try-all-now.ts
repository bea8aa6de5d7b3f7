/** Ends the waits for a retry of a group in all lanes of a queue, as after an outage. Leased and suspended messages are left alone. */

import { currentRecord, findQueue, type Subscription, waitsUntilUs } from '../../core/mod.ts';
import type { GroupOnQueue, Reply } from '../../engine/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { SlicedOperation, type Unfinished, unfinished } from '../../runtime/loop/sliced-operation.ts';
import { comparedPerRow } from '../../runtime/loop/walk.ts';
import { tryLaneNow } from './try-now.ts';
import type { TriedLanes } from './views.ts';

/** Lanes that one slice changes. */
const sliceLanes = 1000;

export class TryAllNow extends SlicedOperation<TriedLanes> {
  readonly #session: Session;
  readonly #place: GroupOnQueue;
  #claim = 0;
  #lanes = 0;

  constructor(session: Session, place: GroupOnQueue, reply: Reply<TriedLanes>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#place = place;
  }

  protected slice(): TriedLanes | Unfinished {
    const { context, state } = this.#session;
    const { cursors } = state;
    const queue = findQueue(context, this.#place.queue)?.forGroup(this.#place.group);
    if (queue === undefined) return { missing: 'queue', lanes: this.#lanes };
    const subscription = queue.subscription(this.#place.group);
    if (subscription === undefined) return { missing: 'group', lanes: this.#lanes };
    for (let cost = 0; cost < sliceLanes; cost += 1 / comparedPerRow) {
      if (this.#claim >= cursors.claimLimit) return { missing: null, lanes: this.#lanes };
      const row = cursors.rowOfClaim(this.#claim++);
      if (row < 0 || cursors.subscription[row] !== subscription.number || !this.#waits(subscription, row)) continue;
      this.changed = true;
      tryLaneNow(this.#session, subscription, cursors.slot[row]);
      this.#lanes++;
      cost++;
    }
    return unfinished;
  }

  #waits(subscription: Subscription, row: number): boolean {
    const { context, state } = this.#session;
    const { cursors } = state;
    const { nowUs } = context;
    if (cursors.hasLiveLease(row, nowUs) || cursors.isSuspension(cursors.claim[row])) return false;
    const next = currentRecord(state, subscription, row, nowUs);
    return waitsUntilUs(subscription.queue, cursors, cursors.claim[row], next) > nowUs;
  }
}
