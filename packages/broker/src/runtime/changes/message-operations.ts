/** Operations on messages: push, pop, ack, transaction, lease. */

import { type Hasher, hashAckItems, hashPushItems } from '../../codec/mod.ts';
import {
  AckDecider,
  type AckItems,
  type AckOutcome,
  ackStatus,
  type Committed,
  decideExtend,
  defaultGroup,
  type ExtendOutcome,
  findQueue,
  itemStatus,
  type NeedsLoad,
  nameRefusal,
  needsLoad,
  type PopOutcome,
  type PositionChange,
  PushDecider,
  type PushItems,
  type PushOutcome,
  type Refusal,
  type RolledBack,
  responseGone,
  storesKeys,
  TransactionDecider,
  tooDistantRefusal,
} from '../../core/mod.ts';
import type { Caller, PopRequest, ReadReply, Reply, RequestNote, SentTransaction } from '../../engine/mod.ts';
import { TransactionLinks } from '../links/transaction-links.ts';
import { withoutLateClaims } from '../locks/late-grants.ts';
import { SimpleOperation } from '../loop/operations.ts';
import type { Session } from '../loop/session.ts';
import { utf8, utf8Length } from '../loop/text.ts';
import type { TurnBudget } from '../loop/turn-budget.ts';
import { HandBackOperation, PopOperation } from '../pops/pop-operation.ts';
import { loadForResults, storeResults } from './ack-results.ts';
import { withholdIfDeleted } from './erased-responses.ts';
import { isLargePush, LargePush, type LargePushHost } from './large-push.ts';
import { groupNameRefusal } from './names.ts';
import { prepareTimers } from './prepare-timers.ts';
import { storageFull } from './storage-refusals.ts';

/** Work of deciding one item, in bytes delivered in the same time. */
const pushedItemWork = 512;

export class MessageOperations implements LargePushHost {
  readonly hasher: Hasher;
  readonly turnBudget: TurnBudget;
  readonly #session: Session;
  readonly #pushDecider: PushDecider;
  readonly #ackDecider = new AckDecider();
  readonly #transactionDecider: TransactionDecider;

  constructor(session: Session) {
    this.#session = session;
    this.#pushDecider = new PushDecider(session.options.entryBytesMax);
    this.#pushDecider.failsItemsAlone = true;
    this.#transactionDecider = new TransactionDecider(session.options.entryBytesMax);
    this.hasher = session.hasher;
    this.turnBudget = session.turns.budget;
  }

  push(items: PushItems, reply: Reply<PushOutcome>): void {
    const tooFast = this.#session.pace.store(reply.caller.tenant, items.count);
    if (tooFast !== null) {
      reply.send(tooFast);
      return;
    }
    const note = reply.caller.request;
    // Its conditions keep it from being stored twice, and the key would be recorded again with each of its many parts.
    if (items.isOrdered) note?.ignore();
    else if (note !== undefined) {
      note.isPush = true;
      note.needsResponse = note.id.sequence === 0;
    }
    if (isLargePush(items)) {
      if (note !== undefined) note.hasParts = true;
      this.#session.submit(new LargePush(this, items, reply));
      return;
    }
    const readyItems = this.#preparing(items, note);
    this.#session.submit(
      new SimpleOperation(() => {
        const ready = readyItems();
        return 'ok' in ready ? ready : this.#decidePush(ready, note);
      }, reply),
    );
  }

  /** The items as they are decided on. They are hashed once, however often that is. */
  #preparing(items: PushItems, note?: RequestNote): () => PushItems | Refusal {
    let isHashed = false;
    return () => {
      if (this.#lacksDiskSpace(note)) return storageFull;
      if (!isHashed) hashPushItems(items, this.hasher);
      isHashed = true;
      return items;
    };
  }

  /** The repetition of a push stores nothing, and must not be told that nothing was stored. */
  #lacksDiskSpace(note: RequestNote | undefined): boolean {
    return this.#session.host.isDiskFull() && note?.isRepeat !== true;
  }

  refuseWhole(items: PushItems, { request }: Caller): Refusal | null {
    if (this.#lacksDiskSpace(request)) return storageFull;
    return items.due ? tooDistantRefusal(this.#session.context, items, items.due) : null;
  }

  decidePart(items: PushItems, { request: note, tenant }: Caller): PushOutcome | Refusal | NeedsLoad {
    const outcome = this.#decidePush(items, note);
    if (outcome.ok === true && note?.isRepeat === false) {
      const { context, idempotency } = this.#session;
      this.#pushDecider.reportAsQueued(context, items, idempotency.stampsOf(note, tenant));
      idempotency.storedPart(note, tenant, this.#pushDecider.isDeduplicated);
    }
    return outcome;
  }

  /** A push that was applied before stores nothing. It gets its first outcome if all its messages are still known. */
  #repeatPush(items: PushItems, note: RequestNote): PushOutcome | Refusal | NeedsLoad {
    const { context, idempotency } = this.#session;
    const stamps = idempotency.stampsOf(note, context.tenant);
    // If another copy is still storing the later parts, the client would take them for refused and send them again.
    const outcome = this.#pushDecider.planRetry(context, items, note.hasParts ? [] : stamps);
    // What has a conflict now may have been stored, and removed since.
    const isLost = outcome.ok === true && (hasQueued(outcome) || this.#pushDecider.conflict !== 'none');
    if (isLost) return responseGone(note.id);
    if (outcome.ok === true) this.#pushDecider.reportAsQueued(context, items, stamps);
    return outcome;
  }

  #decidePush(items: PushItems, note: RequestNote | undefined): PushOutcome | Refusal | NeedsLoad {
    const { access, context, tally, turns } = this.#session;
    turns.addWork(items.count * pushedItemWork);
    const outcome = note?.isRepeat ? this.#repeatPush(items, note) : this.#pushDecider.decide(context, items);
    const { conflict, isDeduplicated } = this.#pushDecider;
    if (note !== undefined && (!isDeduplicated || conflict !== 'none')) note.needsResponse = true;
    if (conflict === 'stale' && outcome.ok === true && !note?.hasParts && !hasQueued(outcome)) note?.ignore();
    if (outcome.ok === true && note?.isRepeat !== true) tally.countPushed(outcome);
    // The ids fetched for this part are of no use to the next part of a large push.
    if (outcome.ok !== 'needs-load') access.end();
    return outcome;
  }

  handBack(leaseStamp: number, caller: Caller): void {
    this.#session.submit(new HandBackOperation(this.#session, caller, leaseStamp));
  }

  pop(request: PopRequest, reply: ReadReply<PopOutcome>): () => void {
    const { options, pace, parkedPops } = this.#session;
    const operation = new PopOperation(this.#session, request, reply);
    if (request.wait && pace.hasShareOf(reply.caller.tenant, parkedPops.count, options.parkedPopsMax)) {
      reply.send({
        ok: false,
        code: 'retry',
        message: `${parkedPops.count} pops are waiting, which is the limit for this tenant`,
        retryAfterSeconds: 1,
      });
    } else this.#session.submit(operation);
    return () => operation.cancel();
  }

  ack(group: string, items: AckItems, reply: Reply<AckOutcome>): void {
    const { context, tally } = this.#session;
    const groupBytes = utf8Length(group);
    const note = reply.caller.request;
    if (note !== undefined && note.id.sequence > 0 && completesLeases(items)) note.ignore();
    this.#session.submit(
      new SimpleOperation(() => {
        hashAckItems(items, this.hasher);
        const outcome = this.#ackDecider.plan(context, group, groupBytes, items, null);
        if (outcome.ok !== true) return outcome;
        if (!loadForResults(this.#session, items, outcome)) return needsLoad;
        this.#ackDecider.emit();
        tally.counters.ackedItems += outcome.count;
        return storeResults(this.#session, group, items, outcome);
      }, reply),
    );
  }

  /** `refusal`: reason why the request cannot be done now; asked whenever it is decided. */
  transact(
    request: SentTransaction,
    reply: Reply<Committed | RolledBack>,
    refusal: () => Refusal | null = () => null,
  ): void {
    const { context, tally, turns } = this.#session;
    const { acks, requiredLeases, kv } = request;
    // What a consumer sends with its acks may be a copy of their messages.
    const isOwnPush = acks.length + requiredLeases.length + request.positions.length === 0 && request.isCycle !== true;
    const tooFast = request.push === null ? null : this.#session.pace.store(reply.caller.tenant, request.push.count);
    if (tooFast !== null) {
      reply.send(tooFast);
      return;
    }
    const items = request.push && (this.#session.sealer.hasKey ? { ...request.push, isOwnPush } : request.push);
    const readyItems = items && this.#preparing(items);
    const links = request.links && new TransactionLinks(this.#session, request.links);
    for (const { items } of acks) hashAckItems(items, this.hasher);
    const hasResults = acks.some(({ items }) => items.results !== undefined);
    const positions = request.positions.map((sent): PositionChange => {
      const partition = utf8(sent.partition);
      this.hasher.hash(partition, 0, partition.length);
      return { ...sent, partition, partitionHash: this.hasher.low };
    });
    withholdIfDeleted(this.#session, reply.caller, kv, request.timers);
    const hasOtherWrites = items !== null || acks.length + positions.length + request.timers.length > 0;
    const guarded = withoutLateClaims(this.#session, kv, hasOtherWrites, reply, keyResultsOf);
    this.#session.submit(
      new SimpleOperation(() => {
        const refused = refusal();
        if (refused !== null) return refused;
        const sent = readyItems === null ? null : readyItems();
        const push = links === undefined || sent === null || 'ok' in sent ? sent : links.resolve(sent);
        if (push !== null && 'ok' in push) return push;
        for (const { queue, partition, group } of positions) {
          const tooLong =
            groupNameRefusal(queue, group) ?? nameRefusal(utf8Length(queue), partition.length, 'partition');
          if (tooLong !== null) return tooLong;
          // Streams set positions in every cycle, and must not wait for the workers of other queues.
          const target = findQueue(context, queue);
          if (target?.isTaskQueue && group === defaultGroup) turns.startWindow.revokeIn(target);
        }
        if (storesKeys(kv) && this.#session.host.isDiskFull()) return storageFull;
        const timers = prepareTimers(this.#session, request.timers, isOwnPush);
        if ('ok' in timers) return timers;
        turns.addWork((push?.count ?? 0) * pushedItemWork);
        const outcome = this.#transactionDecider.decide(context, {
          acks,
          push,
          requiredLeases,
          kv,
          timers,
          positions,
          isCycle: request.isCycle === true,
          isLoaded: hasResults
            ? (outcomes) => acks.every(({ items }, call) => loadForResults(this.#session, items, outcomes[call]))
            : undefined,
          ...(request.isTracedByAcks === true ? { isTracedByAcks: true } : {}),
        });
        if (outcome.ok === true && !outcome.isCommitted && outcome.reason === 'offset_conflict' && outcome.isStale)
          reply.caller.request?.ignore();
        if (outcome.ok === true && outcome.isCommitted) {
          for (const { count } of outcome.acks) tally.counters.ackedItems += count;
          if (outcome.push !== null) tally.countPushed(outcome.push);
          if (hasResults || outcome.acks.some(({ attempts }) => attempts !== undefined)) {
            const stored = acks.map(({ group, items }, call) =>
              storeResults(this.#session, group, items, outcome.acks[call]),
            );
            return { ...outcome, acks: stored };
          }
        }
        return outcome;
      }, guarded),
    );
  }

  extendLease(leaseStamp: number, seconds: number, reply: Reply<ExtendOutcome>, confirms = false): void {
    const { context, turns } = this.#session;
    const decide = (): ExtendOutcome => {
      if (confirms) turns.startWindow.open();
      return decideExtend(context, leaseStamp, seconds, confirms);
    };
    this.#session.submit(new SimpleOperation(decide, reply));
  }
}

function keyResultsOf(outcome: Committed | RolledBack): Committed['kv'] {
  return outcome.isCommitted ? outcome.kv : [];
}

function hasQueued({ statuses, count }: PushOutcome): boolean {
  return statuses.subarray(0, count).includes(itemStatus.queued);
}

/**
 * Such an ack needs no idempotency key. A retry finds its messages completed and succeeds. A seek or a deletion ends the
 * lease, so a late copy has no effect.
 */
function completesLeases({ count, leaseStamps, statuses }: AckItems): boolean {
  for (let i = 0; i < count; i++) if (leaseStamps[i] === 0 || statuses[i] !== ackStatus.completed) return false;
  return true;
}
