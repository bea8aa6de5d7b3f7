/** Dead letters for the list route, with their payloads, which may have to be read from disk. */

import { limits } from '@lanemq/protocol';
import { type BlockReader, recordFlag } from '../../codec/mod.ts';
import type { Queue } from '../../core/mod.ts';
import { type BrokerState, type DeadLetterRecord, idText, isVisible, openError } from '../../core/mod.ts';
import type { PayloadCipher } from '../../platform/ports/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { utf8Text } from '../../runtime/loop/text.ts';
import type { Walk } from '../../runtime/loop/walk.ts';
import { causeRefusal, isFiltering, matchesFilter } from '../../runtime/reads/letter-filter.ts';
import type { ReadPace } from '../../runtime/reads/read-pace.ts';
import { recordFilter } from '../../runtime/reads/record-filter.ts';
import { headersOf, messageIdOf } from '../../runtime/reads/record-view.ts';
import type { StoreAccess } from '../../runtime/store/store-access.ts';
import type { DeadLetterFilter, DeadLetterPage, DeadLetterView } from './views.ts';

export interface FoundDeadLetters {
  readonly rows: readonly DeadLetterRecord[];
  readonly total: number;
}

/** A page of the matching dead letters, newest first, and their total number. */
export function* findDeadLetters(session: Session, filter: DeadLetterFilter): Walk<FoundDeadLetters> {
  const refused = causeRefusal(session, filter);
  if (refused !== null) return refused;
  const { state, tenant, scope } = session.context;
  const queue = filter.queue === null ? null : state.queues.get(tenant, filter.queue);
  const hasLabel = (each?: Queue): boolean => filter.namespace === undefined || each?.namespace === filter.namespace;
  const isWanted = (each?: Queue): boolean => isVisible({ tenant, scope }, each) && hasLabel(each);
  if (queue === undefined || (queue !== null && !hasLabel(queue))) return { rows: [], total: 0 };
  const selection = {
    queueNumber: queue?.number ?? null,
    group: filter.group,
    isWanted: (queueNumber: number) => isWanted(state.queueByNumber.get(queueNumber)),
    ...(isFiltering(filter) ? { matches: (row: DeadLetterRecord) => matchesFilter(state, row, filter) } : {}),
  };
  return yield* state.deadLetters.page(selection, filter.offset, filter.limit);
}

/** Ends when the page has its limit of payload bytes. */
export async function readDeadLetters(letters: AsyncIterable<ReadLetter>): Promise<DeadLetterView[]> {
  const views: DeadLetterView[] = [];
  let pageBytes = 0;
  for await (const { view, bytes } of letters) {
    views.push(view);
    pageBytes += bytes;
    if (pageBytes >= limits.deadLetterPageBytes) break;
  }
  return views;
}

/** Reads until the page is full and one more match is found, or the search has reached its limits. `count` is that of all candidates. */
export async function searchDeadLetters(
  letters: AsyncIterable<ReadLetter>,
  count: number,
  { where = [], offset, limit }: DeadLetterFilter,
): Promise<DeadLetterPage> {
  const matches = recordFilter(where);
  const rows: DeadLetterView[] = [];
  let [total, pageBytes, scannedBytes] = [0, 0, 0];
  for await (const { view, bytes } of letters) {
    if (scannedBytes >= limits.messagesScannedBytes) return { rows, total, totalIsExact: false };
    scannedBytes += bytes;
    if (!matches(view) || total++ < offset) continue;
    if (rows.length === limit || pageBytes >= limits.deadLetterPageBytes) return { rows, total, totalIsExact: false };
    rows.push(view);
    pageBytes += bytes;
  }
  return { rows, total, totalIsExact: count <= limits.messagesScannedMax };
}

interface ReadLetter {
  readonly view: DeadLetterView;
  /** Of its payload and headers. */
  readonly bytes: number;
}

/** Leaves out dead letters of queues deleted meanwhile. */
export async function* withPayloads(
  state: BrokerState,
  access: StoreAccess,
  cipher: PayloadCipher | null,
  pace: ReadPace,
  rows: readonly DeadLetterRecord[],
): AsyncGenerator<ReadLetter> {
  // Messages that failed together were often pushed together, and share a block.
  let last: BlockReader | null = null;
  for (const row of rows) {
    const slot = state.slotOf(row.pid);
    const queue = state.queueByNumber.get(row.queueNumber);
    if (slot < 0 || queue === undefined) continue;
    // Both names are taken before the read: the queue can be deleted during it.
    const partition = row.partition ?? state.partitions.nameText(slot);
    if (last === null || !holds(last, row)) {
      last = await access.readBlock(slot, row.pid, row.offset).catch((error: unknown) => {
        // The block may have been removed during the read, with its queue.
        if (state.slotOf(row.pid) === slot) throw error;
        return null;
      });
      await pace.read(last?.length ?? 0);
    }
    if (last === null) continue;
    const block = last;
    const view = viewOf(state, cipher, row, queue.name, partition, block);
    yield { view, bytes: block.payloadEnd - block.payloadStart + block.headersEnd - block.headersStart };
  }
}

function holds({ pid, firstOffset, count }: BlockReader, row: DeadLetterRecord): boolean {
  return pid === row.pid && row.offset >= firstOffset && row.offset < firstOffset + count;
}

function viewOf(
  state: BrokerState,
  cipher: PayloadCipher | null,
  row: DeadLetterRecord,
  queue: string,
  partition: string,
  block: BlockReader,
): DeadLetterView {
  const index = row.offset - block.firstOffset;
  block.select(index);
  const messageId = messageIdOf(state.identity, block, index);
  return {
    id: idText(state.identity, row.stampUs, row.pid, row.index),
    queue,
    partition,
    pid: row.pid,
    group: row.group,
    offset: row.offset,
    messageId,
    transactionId: block.idStart < 0 ? messageId : utf8Text(block.bytes.subarray(block.idStart, block.idEnd)),
    createdAtUs: block.stampUs,
    failedAtUs: row.stampUs,
    retryCount: row.retryCount,
    error: openError(state, row.error),
    headers: headersOf(block),
    isEncrypted: (block.flags & recordFlag.encrypted) !== 0,
    payload: clearPayload(block, cipher),
  };
}

function clearPayload(block: BlockReader, cipher: PayloadCipher | null): Uint8Array {
  if ((block.flags & recordFlag.encrypted) === 0) return block.bytes.subarray(block.payloadStart, block.payloadEnd);
  if (cipher === null) throw new Error('the payload is encrypted, and the broker was started without a key');
  return cipher.decrypt(block.bytes, block.payloadStart, block.payloadEnd);
}
