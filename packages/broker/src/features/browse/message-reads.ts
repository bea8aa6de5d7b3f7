/** Reads stored messages: a search, one message by its name, and a peek into a partition. */

import { limits, uniqueIdPrefix } from '@lanemq/protocol';
import { findQueue, isErased } from '../../core/mod.ts';
import type { Caller, PartitionRef, Reply } from '../../engine/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { utf8 } from '../../runtime/loop/text.ts';
import { ReadPace } from '../../runtime/reads/read-pace.ts';
import { recordFilter } from '../../runtime/reads/record-filter.ts';
import { type RecordView, viewRecord } from '../../runtime/reads/record-view.ts';
import type { Sight } from '../../runtime/reads/sight.ts';
import { stampsOf } from '../../runtime/reads/sight.ts';
import { slotOfRef } from '../../runtime/reads/slot-of-ref.ts';
import { type Candidates, findCandidates, mayBeNamed, RecordSearch } from './message-search.ts';
import { type Address, findRecord, readFrom, viewDetail, viewMessages, viewPeek } from './message-views.ts';
import { found, readInSteps, walked } from './stepped-read.ts';
import { readJobOfCall, readJobOfKey } from './unique-job-reads.ts';
import type { MessageDetail, MessageFilter, MessagePage, MessageView, PeekRequest, PeekView } from './views.ts';

/** Records read between two looks at the state. */
const searchStepRecords = 500;

export function readMessages(session: Session, filter: MessageFilter, reply: Reply<MessagePage>): void {
  const { access, host, state } = session;
  readInSteps(session, 'messages', reply, async () => {
    const candidates = await walked<Candidates>(session, reply.caller, (sight) =>
      findCandidates(sight, filter, (name) => hashOf(session, name).low),
    );
    const { transactionId } = filter;
    const test = transactionId === null ? () => true : mayBeNamed(transactionId, hashOf(session, utf8(transactionId)));
    const search = new RecordSearch(state, access, host.cipher, new ReadPace(host.scheduler), candidates, test);
    return searchPage(session, reply.caller, filter, candidates, search);
  });
}

/** Reads until the page is full and one further message is found, or the search is over. */
async function searchPage(
  session: Session,
  caller: Caller,
  filter: MessageFilter,
  candidates: Candidates,
  search: RecordSearch,
): Promise<MessagePage> {
  const rows: MessageView[] = [];
  let matched = 0;
  let bytes = 0;
  const wanted = filter.offset + filter.limit + 1;
  const matches = recordFilter(filter.where ?? []);
  while (matched < wanted && !search.isOver && !search.isExhausted && bytes < limits.messagesPageBytes) {
    const { transactionId } = filter;
    const records = await search.next(
      transactionId === null && filter.where === undefined
        ? Math.min(wanted - matched, searchStepRecords)
        : searchStepRecords,
      limits.messagesPageBytes - bytes,
    );
    const named = transactionId === null ? records : records.filter((each) => each.transactionId === transactionId);
    if (named.length === 0) continue;
    const viewed = await walked(session, caller, (sight) => viewMessages(sight, named));
    for (const row of viewed.rows) {
      if ((filter.status !== null && row.status !== filter.status) || !matches(row)) continue;
      const isShown = matched >= filter.offset && rows.length < filter.limit && bytes < limits.messagesPageBytes;
      if (isShown) {
        rows.push(row);
        bytes += row.payload?.length ?? 0;
      }
      matched++;
    }
  }
  return { rows, total: matched, totalIsExact: search.isOver && !candidates.isCut, mode: candidates.mode };
}

export function readMessage(
  session: Session,
  partition: PartitionRef,
  transactionId: string,
  reply: Reply<MessageDetail | null>,
): void {
  readInSteps(session, 'a message', reply, async () => {
    const address = await walked(session, reply.caller, (sight) =>
      found(addressOf(sight, slotOfRef(sight, partition))),
    );
    if (address === null) return null;
    const call = await findIn(session, address, transactionId);
    const record = call && (await readJobOfCall(session, call));
    return record === null ? null : walked(session, reply.caller, (sight) => viewDetail(sight, record));
  });
}

/** The record with this transactionId, message ID or unique key. It may have been merged into a job: see `readJobOfCall`. */
export async function findIn(
  session: Session,
  address: Address,
  id: string,
  jobKeys: Session['jobKeys'] | null = null,
): Promise<RecordView | null> {
  const { access, host, state } = session;
  const pace = new ReadPace(host.scheduler);
  const job =
    id.startsWith(uniqueIdPrefix) && (await readJobOfKey(session, address.pid, id.slice(uniqueIdPrefix.length)));
  if (job) return job;
  return findRecord(state, access, host.cipher, pace, (text) => hashOf(session, text), address, id, jobKeys);
}

/** The link with this transactionId, if its origin was erased. `findIn` misses it, because reads blank its ID. */
export async function findErasedLink(session: Session, address: Address, id: string): Promise<RecordView | null> {
  const { access, host, state } = session;
  const { slot, pid } = address;
  const { high, low } = hashOf(session, utf8(id));
  const offset = await access.findId(pid, high, low);
  if (offset === undefined || state.slotOf(pid) !== slot) return null;
  const block = await access.readBlockIfKept(state, slot, pid, offset);
  const record = block && viewRecord(state.identity, host.cipher, block, offset - block.firstOffset);
  return record?.origin && isErased(state, pid, offset, record.origin) ? record : null;
}

export function readPeek(session: Session, request: PeekRequest, reply: Reply<PeekView | null>): void {
  const { access, host, state } = session;
  readInSteps(session, 'a partition', reply, async () => {
    const address = await walked(session, reply.caller, (sight) =>
      found(addressOf(sight, slotOf(session, sight, request))),
    );
    if (address === null) return null;
    const from = Math.max(address.logStart, request.offset ?? 0);
    const records = await readFrom(
      state,
      access,
      host.cipher,
      new ReadPace(host.scheduler),
      address,
      from,
      request.limit,
    );
    return walked(session, reply.caller, () =>
      viewPeek(session.context, stampsOf(session), request, address.pid, from, records),
    );
  });
}

function hashOf(session: Session, text: Uint8Array): { high: number; low: number } {
  const { hasher } = session;
  hasher.hash(text, 0, text.length);
  return { high: hasher.high, low: hasher.low };
}

function slotOf(session: Session, sight: Sight, { queue, partition, group }: PeekRequest): number {
  const name = utf8(partition);
  const number = findQueue(sight, queue)?.forGroup(group).number;
  return number === undefined
    ? -1
    : sight.state.partitions.find(number, hashOf(session, name).low, name, 0, name.length);
}

export function addressOf({ state }: Pick<Sight, 'state'>, slot: number): Address | null {
  if (slot < 0) return null;
  const { pid, logStart, nextOffset } = state.partitions;
  return { slot, pid: pid[slot], logStart: logStart[slot], end: nextOffset[slot] };
}
