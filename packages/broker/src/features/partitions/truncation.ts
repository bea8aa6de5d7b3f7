/**
 * Truncates a partition. The cuts are found first, outside any decision. Dead letters then go, a bounded number per turn, and
 * the slice that finds none left removes the records.
 */
import type { PartitionTruncation } from '@lanemq/protocol';
import {
  type Cut,
  decideTruncate,
  dependentsOf,
  eraseRunsBefore,
  findQueue,
  hasReadersRefusal,
  isBehindCut,
  LinkRelease,
  linkTracesRefusal,
  type NeedsLoad,
  needsLoad,
  purgeLettersBefore,
  type Queue,
  type Refusal,
  refusal,
  removeDeadLetters,
} from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import { slotOfName } from '../../runtime/changes/names.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { SlicedOperation, type Unfinished, unfinished } from '../../runtime/loop/sliced-operation.ts';
import { failedRead } from '../../runtime/reads/failed-read.ts';
import { findCuts, slotsToCut } from './cuts.ts';
import type { TruncationRequest } from './views.ts';

const lettersPerSlice = 250;

export class Truncation extends SlicedOperation<PartitionTruncation> {
  readonly #session: Session;
  readonly #request: TruncationRequest;
  /** The result of the last search, and the `#bounds` from before it. */
  #found: { readonly bounds: string; readonly cuts: readonly Cut[]; readonly error?: unknown } | null = null;
  #links: LinkRelease | null = null;
  #deadLetters = 0;

  constructor(session: Session, request: TruncationRequest, reply: Reply<PartitionTruncation>) {
    super(session.turns.budget, reply);
    this.#session = session;
    this.#request = request;
  }

  protected slice(): PartitionTruncation | Refusal | NeedsLoad | Unfinished {
    const session = this.#session;
    const { context, state } = session;
    const { queue: name, partition, before, force } = this.#request;
    if (force) session.turns.startWindow.follow();
    const queue = findQueue(context, name);
    if (queue === undefined) return refusal('queue_not_found', `queue ${name} does not exist`);
    const slot = slotOfName(session, queue, partition);
    const [start, end] = slot < 0 ? [0, 0] : [state.partitions.logStart[slot], state.partitions.nextOffset[slot]];
    if (before > end)
      return refusal('conflict', `${name}/${partition} ends before ${before}: its next offset is ${end}`);
    const result = (): PartitionTruncation => {
      const [logStartOffset, messages] = [Math.max(start, before), Math.max(0, before - start)];
      return { queue: name, partition, logStartOffset, messages, deadLetters: this.#deadLetters };
    };
    const isNew = (cut: Pick<Cut, 'pid' | 'before'>): boolean => cut.before > (state.truncatedBefore.get(cut.pid) ?? 0);
    if (slot < 0 || !isNew({ pid: state.partitions.pid[slot], before })) return result();
    const filling = queue.filtered.find(({ backfill }) => backfill !== null);
    if (filling) return refusal('retry', `the filter of group ${filling.group} is still searching the stored messages`);
    const found = this.#cuts(slot);
    if ('ok' in found) return found;
    const cuts = found.filter(isNew);
    // Once rows are gone, a refusal would be untrue.
    const unpassed = force || this.changed ? null : this.#unlessPassed(queue, cuts);
    const refused = unpassed ?? (this.changed ? null : linkTracesRefusal(context, queue));
    if (refused !== null) return refused;
    this.changed = true;
    const letters = cuts.reduce((sum, cut) => sum + purgeLettersBefore(context, cut, lettersPerSlice), 0);
    this.#deadLetters += letters;
    if (letters >= lettersPerSlice) return unfinished;
    this.#links ??= new LinkRelease(context, queue, [cuts[0].pid], before);
    const released = this.#links.step(context, (pin) => {
      this.#deadLetters += removeDeadLetters(context, pin);
    });
    if (released === 'more') return unfinished;
    if (released !== 'done' || !cuts.every((cut) => eraseRunsBefore(context, cut))) return needsLoad;
    for (const cut of cuts) decideTruncate(context, cut);
    if (force) session.turns.startWindow.revoke();
    return result();
  }

  /** What the cuts depend on. Appends change a cut only if it is at the end, which `#cuts` checks. */
  #bounds(slot: number): string {
    const { state } = this.#session;
    const { pid, logStart } = state.partitions;
    return slotsToCut(state, slot)
      .map((each) => `${pid[each]}:${logStart[each]}`)
      .join();
  }

  #cuts(slot: number): readonly Cut[] | Refusal | NeedsLoad {
    const session = this.#session;
    const { state } = session;
    const bounds = this.#bounds(slot);
    const { logStart, nextOffset } = state.partitions;
    // A cut that retention has passed removes no record, so it needs no stamp, and an empty partition has none.
    const isOvertaken = ({ pid, before, keptSinceUs }: Cut): boolean =>
      keptSinceUs === 0 && logStart[state.slotOf(pid)] < before && before < nextOffset[state.slotOf(pid)];
    const found = this.#found;
    if (found?.bounds === bounds && !found.cuts.some(isOvertaken))
      return 'error' in found ? failedRead(session, 'the partition could not be read', found.error) : found.cuts;
    this.facts.awaited = findCuts(session, slot, this.#request.before)
      .then((cuts) => ({ bounds, cuts }))
      .catch((error: unknown) => ({ bounds, cuts: [], error }))
      .then((result) => {
        this.#found = result;
      });
    return needsLoad;
  }

  #unlessPassed(queue: Queue, cuts: readonly Cut[]): Refusal | NeedsLoad | null {
    const { context, state } = this.#session;
    const { partition, before } = this.#request;
    for (const cut of cuts) {
      for (const subscription of state.queueOfSlot(state.slotOf(cut.pid)).subscriptions) {
        const isBehind = isBehindCut(context, subscription, cut);
        if (isBehind === undefined) return needsLoad;
        if (!isBehind) continue;
        const fault = `group ${subscription.group} has not passed the records of ${queue.name}/${partition} before ${before}`;
        return refusal('conflict', `${fault}: wait for it, or let it lose them with force`);
      }
    }
    return hasReadersRefusal(queue.name, dependentsOf(context, queue));
  }
}
