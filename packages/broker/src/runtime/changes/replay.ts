/**
 * Replay: a dead letter is delivered again and removed, in one log entry. Either way no failures are charged.
 *
 *   to its group    only the group that gave up the record gets it again: the same record, with its transactionId,
 *                   message id and offset
 *   to all groups   the payload is pushed again, with the transactionId `dlq:<id of the dead letter>`: every group of
 *                   the destination gets it, also groups that had consumed it. A filtered group that gave it up, and whose
 *                   filter rejects the copy, gets the record itself
 *
 * A destination in another shard takes two entries: the push there, and once that is durable, the removal here.
 */
import { hashPushItems, recordFlag, utf8BytesMax, writeUtf8 } from '../../codec/mod.ts';
import {
  type BlockView,
  type DeadLetterRecord,
  decideGiveBack,
  decidePlace,
  discardLetter,
  findQueue,
  headersOfCopy,
  historyRefusal,
  idText,
  isCancelled,
  isGone,
  itemStatus,
  type NeedsLoad,
  needsLoad,
  PushDecider,
  type PushItems,
  type PushOutcome,
  pushSlice,
  type Queue,
  type Refusal,
  shardInQueue,
  shardOf,
  timerGroup,
} from '../../core/mod.ts';
import type { ReplayOutcome, ReplayTarget, Siblings } from '../../engine/mod.ts';
import { ItemFields } from '../links/item-fields.ts';
import type { Session } from '../loop/session.ts';
import { utf8, utf8Text } from '../loop/text.ts';
import { messageIdOf } from '../reads/record-view.ts';

export const gone = { result: 'gone' } as const;

const decider = new PushDecider();

function refused(code: Refusal['code'], message: string): ReplayOutcome {
  return { result: 'refused', refusal: { ok: false, code, message } };
}

const originGone = refused('not_found', 'the payload is gone from the queue that the message was pushed to');
const cancelled = refused('conflict', 'the message was cancelled: delete its dead letter');

/** Nobody consumes as the group of timers, so their dead letters go to all groups. */
const timerTarget: ReplayTarget = { toAllGroups: true, queue: null, partition: null };

export function allGroupsRefusal({ name }: Queue): Refusal {
  const message = `${name} is a reading queue, so only the group that failed a message can get it again: omit toAllGroups, or name another queue`;
  return { ok: false, code: 'reading_queue', message };
}

/** Refuses to push a dead letter into the history that has its message. */
export function copyRefusal(source: Queue | undefined): Refusal | null {
  return historyRefusal(source, 'a second copy of an event: omit toAllGroups, or name another queue');
}

export function decideReplay(session: Session, row: DeadLetterRecord, asked: ReplayTarget): ReplayOutcome | NeedsLoad {
  const target = row.group === timerGroup && !asked.toAllGroups ? timerTarget : asked;
  const { context } = session;
  const { state, blocks } = context;
  const source = state.queueByNumber.get(row.queueNumber);
  const slot = state.slotOf(row.pid);
  if (source === undefined || slot < 0) return gone;
  if (!target.toAllGroups) return decideToGroup(session, row, source, slot);
  // Nothing can be pushed to a reading queue, and pushing is the default.
  if (source.route !== null && (target.queue ?? target.partition) === null) {
    if (target.isDefault) return decideToGroup(session, row, source, slot);
    return { result: 'refused', refusal: allGroupsRefusal(source) };
  }
  const copied = copyRefusal(source);
  if (copied !== null && (target.queue ?? source.name) === source.name) {
    const isOwnPlace = target.isDefault && (target.queue ?? target.partition) === null;
    return isOwnPlace ? decideToGroup(session, row, source, slot) : { result: 'refused', refusal: copied };
  }
  if (session.host.isDiskFull())
    return refused('storage_full', 'storage is full: nothing is pushed until space is free again');
  const queue = target.queue ?? source.name;
  const own = state.queueOfSlot(slot);
  const filtered = own.group !== null && queue === source.name ? own.subscription(row.group) : undefined;
  // Nothing may have to be loaded after the push.
  if (filtered !== undefined && decidePlace(context, filtered, slot) < 0) return needsLoad;
  const view = blocks.open(slot, row.pid, row.offset);
  if (view === undefined) return needsLoad;
  const { stampUs } = view;
  const payload = clearPayload(session, view, row.offset);
  // The message of a timer's dead letter is stored as cancelled, so that no group gets it before the replay.
  if (row.group !== timerGroup && isCancelled(state, row.pid, row.offset, view)) return cancelled;
  if (isGone(state, view)) return originGone;
  if (payload === null) {
    return refused(
      'encryption_key_missing',
      'the payload is encrypted, and the broker has no key: start it with LANEMQ_ENCRYPTION_KEY',
    );
  }
  const original = transactionIdOf(session, view, row);
  const id = idText(state.identity, row.stampUs, row.pid, row.index);
  const partition = target.partition ?? row.partition ?? state.partitions.nameText(slot);
  const headers = view.headersStart < 0 ? noHeaders : view.bytes.subarray(view.headersStart, view.headersEnd);
  const subject = view.subjectStart < 0 ? null : view.bytes.slice(view.subjectStart, view.subjectEnd);
  const traceIds = view.traceStart < 0 ? null : [view.bytes.slice(view.traceStart, view.traceStart + 16)];
  const copy = oneItem(queue, partition, `dlq:${id}`, payload, headersOfCopy(headers));
  // A payload that was stored in clear text was the own push of a plain queue.
  const plain = { ...copy, subject, traceIds, isOwnPush: (view.flags & recordFlag.encrypted) === 0 };
  const isRemote = session.access.facts.remotePush?.id === id || isElsewhere(session, queue, partition);
  const outcome = isRemote ? pushElsewhere(session, id, { queue, partition }, plain) : pushHere(session, plain);
  if (outcome.ok === 'needs-load') return outcome;
  if (outcome.ok === false) return { result: 'refused', refusal: outcome };
  if (outcome.statuses[0] === itemStatus.error) return refused('body_too_large', 'the payload is too large to store');
  // In another shard, a duplicate is the copy from a replay that was interrupted before it removed the dead letter.
  const isMoved = isRemote || outcome.statuses[0] === itemStatus.queued;
  if (isMoved && filtered !== undefined && !matches(session, own, partition, plain)) {
    decideGiveBack(context, filtered, slot, row, stampUs);
  } else if (isMoved) discardLetter(context, row, 'replayed');
  return {
    result: isMoved ? 'moved' : 'duplicate',
    id,
    queue,
    partition,
    group: row.group,
    originalTransactionId: original,
    transactionId: `dlq:${id}`,
    messageId: idText(
      { ...state.identity, shard: shardOf(outcome.pids[0]) },
      outcome.stamps[0],
      outcome.pids[0],
      outcome.indexes[0],
    ),
    offset: outcome.offsets[0],
  };
}

/** True when the filter of a group's hidden queue accepts the item. */
function matches({ state }: Session, hidden: Queue, partition: string, plain: PushItems): boolean {
  const fields = new ItemFields({ ...plain, links: { identity: state.identity, origins: [] } }, null);
  const run = { queue: hidden, name: utf8(partition), hash: 0, items: [0] };
  return (hidden.route?.sources[0]?.predicates ?? []).every((predicate) => {
    const value = fields.column(predicate.field)(0, run);
    return value !== undefined && predicate.test(value);
  });
}

function pushHere({ context, hasher, tally }: Session, items: PushItems): PushOutcome | Refusal | NeedsLoad {
  hashPushItems(items, hasher);
  const outcome = decider.decide(context, items);
  if (outcome.ok === true && outcome.statuses[0] !== itemStatus.error) tally.countPushed(outcome);
  return context.state.tenants.limits.isWaiting ? needsLoad : outcome;
}

function isElsewhere({ context, host, state }: Session, name: string, partition: string): boolean {
  if (host.siblings === undefined) return false;
  const queue = findQueue(context, name);
  if (queue === undefined) return state.tenants.isGuest(context.tenant);
  const bytes = utf8(partition);
  return queue.spread > 0 && shardInQueue(queue, bytes, 0, bytes.length) !== state.identity.shard;
}

/** Another shard's response to the push of the dead letter `id`. */
export interface RemotePush {
  readonly id: string;
  readonly outcome: PushOutcome | Refusal;
}

function pushElsewhere(
  { access: { facts }, context, host, state }: Session,
  id: string,
  { queue, partition }: { readonly queue: string; readonly partition: string },
  items: PushItems,
): PushOutcome | Refusal | NeedsLoad {
  if (facts.remotePush?.id === id) return facts.remotePush.outcome;
  const { name } = state.tenants.of(context.tenant);
  facts.awaited = (host.siblings as Siblings).push(name, queue, partition, items).then((outcome) => {
    facts.remotePush = { id, outcome };
  });
  return needsLoad;
}

function decideToGroup(
  session: Session,
  row: DeadLetterRecord,
  source: Queue,
  slot: number,
): ReplayOutcome | NeedsLoad {
  const { context } = session;
  const { state, blocks } = context;
  const subscription = state.queueOfSlot(slot).subscription(row.group);
  if (subscription === undefined) {
    return refused(
      'not_found',
      `the group ${row.group} is not on the queue ${source.name} any more and cannot get the message again; toAllGroups pushes it for every group`,
    );
  }
  const view = blocks.open(slot, row.pid, row.offset);
  if (view === undefined) return needsLoad;
  const index = row.offset - view.firstOffset;
  const transactionId = transactionIdOf(session, view, row);
  const messageId = messageIdOf(state.identity, view, index);
  if (isCancelled(state, row.pid, row.offset, view)) return cancelled;
  if (isGone(state, view)) return originGone;
  if (!decideGiveBack(context, subscription, slot, row, view.stampUs)) return needsLoad;
  return {
    result: 'moved',
    id: idText(state.identity, row.stampUs, row.pid, row.index),
    queue: source.name,
    partition: row.partition ?? state.partitions.nameText(slot),
    group: row.group,
    originalTransactionId: transactionId,
    transactionId,
    messageId,
    offset: row.offset,
  };
}

/** The payload in plain text, valid as long as the view; null when it is encrypted and the broker has no key. */
function clearPayload(session: Session, view: BlockView, offset: number): Uint8Array | null {
  view.select(offset - view.firstOffset);
  const { bytes, payloadStart, payloadEnd, flags } = view;
  if ((flags & recordFlag.encrypted) === 0) return bytes.subarray(payloadStart, payloadEnd);
  return session.host.cipher === null ? null : session.host.cipher.decrypt(bytes, payloadStart, payloadEnd);
}

/** The transactionId of a dead letter's record; `view` is its block. */
export function transactionIdOf(session: Session, view: BlockView, row: DeadLetterRecord): string {
  const index = row.offset - view.firstOffset;
  view.select(index);
  if (view.idStart >= 0) return utf8Text(view.bytes.subarray(view.idStart, view.idEnd));
  return messageIdOf(session.state.identity, view, index);
}

/** True when this is the transactionId or the message id of a dead letter's record; `view` is its block. */
export function hasName(session: Session, view: BlockView, row: DeadLetterRecord, name: string): boolean {
  if (transactionIdOf(session, view, row) === name) return true;
  return messageIdOf(session.state.identity, view, row.offset - view.firstOffset) === name;
}

const noHeaders = new Uint8Array(0);

function oneItem(
  queue: string,
  partition: string,
  transactionId: string,
  payload: Uint8Array,
  headers: Uint8Array,
): PushItems {
  const texts = [queue, partition, transactionId];
  const textBytesMax = texts.reduce((sum, text) => sum + utf8BytesMax(text), 0);
  const bytes = new Uint8Array(textBytesMax + payload.length + headers.length);
  const slices = new Int32Array(pushSlice.stride);
  let at = 0;
  let field = 0;
  const end = (next: number): void => {
    slices[field++] = at;
    slices[field++] = next;
    at = next;
  };
  // In the order of the fields of pushSlice.
  for (const text of texts) end(writeUtf8(bytes, at, text));
  for (const part of [payload, headers]) {
    bytes.set(part, at);
    end(at + part.length);
  }
  return { bytes, count: 1, slices, hashes: new Uint32Array(4) };
}
