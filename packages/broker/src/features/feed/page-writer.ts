/** Writes the entries of a page as JSON, one position at a time. */
import { Times, writeUuid } from '../../answers/mod.ts';
import { block as header, readU64 } from '../../codec/format.ts';
import { BlockReader, ByteWriter, discard, literal, recordFlag } from '../../codec/mod.ts';
import { isGone, isListed, partitionIdIndex, type Viewer } from '../../core/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { utf8Text } from '../../runtime/loop/text.ts';
import { recordFilter } from '../../runtime/reads/record-filter.ts';
import { headersOf, messageIdOf } from '../../runtime/reads/record-view.ts';
import { writeFetchedRecord } from '../fetch/fetch-json.ts';
import { offsetReads } from '../fetch/offset-reads.ts';
import { countBefore } from './earliest-blocks.ts';
import type { FeedRequest } from './views.ts';
import type { Window } from './windows.ts';

const idIs = literal(',"id":"');
const positionIs = literal('","kind":"push","position":');
const shardIs = literal(',"shard":');
const queueIs = literal(',"queue":');
const partitionIs = literal(',"partition":');
const partitionIdIs = literal(',"partitionId":"');
const entryEnd = literal('"},');

/** A guess, for the first size of a page's memory. */
const entryBytes = 1024;
/** Messages after which the loop may serve other work. */
const messagesPerStep = 4096;
/** Messages after which a page ends although its filter has dropped them, so that the reader can store its progress. */
const examinedMax = 100_000;

export class PageWriter {
  isFull = false;
  /** See `FeedResponse.missed`. */
  readonly missed = new Set<string>();
  readonly #session: Session;
  readonly #request: FeedRequest;
  readonly #viewer: Viewer;
  readonly #times: Times;
  readonly #matches: ReturnType<typeof recordFilter> | null;
  readonly #block = new BlockReader();
  /** Each entry is followed by a comma. */
  #writer = new ByteWriter(0);
  #count = 0;
  #payloadBytes = 0;
  #examined = 0;
  #pausesAt = messagesPerStep;

  constructor(session: Session, request: FeedRequest, viewer: Viewer) {
    this.#session = session;
    this.#request = request;
    this.#viewer = viewer;
    this.#times = new Times({ timeline: session.state.timeline, nowUs: () => session.host.clock.nowUs() });
    this.#matches = request.where.length === 0 ? null : recordFilter(request.where);
  }

  /** See `FeedPage.entries`. */
  get entries(): Uint8Array[] {
    return this.#count === 0 ? [] : [this.#writer.bytes.subarray(0, this.#writer.length - 1)];
  }

  /** Frees the entries at once. Left to the garbage collector, the pages of a long read cause many full collections. */
  discard(): void {
    discard(this.#writer.bytes);
    this.#writer = new ByteWriter(0);
    this.#count = 0;
  }

  /** Adds the positions from `fromUs` to before `endUs` until the page is full, or the window has lost its bytes. Resolves with the first one that it lacks. */
  async add({ bytes, view, stamps, starts }: Window, fromUs: number, endUs: number): Promise<number> {
    const { maxRecords, maxBytes } = this.#request;
    const block = this.#block;
    this.#writer.ensure(Math.min(2 * bytes.length, maxBytes, maxRecords * entryBytes));
    const pidAt = (start: number): number => (start < 0 ? 0 : readU64(view, start + header.pidAt));
    for (let next = countBefore(stamps, fromUs); next < stamps.length && stamps[next] < endUs;) {
      const stampUs = stamps[next];
      if (this.isFull || bytes.length === 0) return stampUs;
      const first = next;
      let isSorted = true;
      while (stamps[++next] === stampUs) isSorted &&= pidAt(starts[next - 1]) <= pidAt(starts[next]);
      // Segments and packs order the blocks of a position differently.
      if (!isSorted) starts.subarray(first, next).sort((a, b) => pidAt(a) - pidAt(b));
      const count = this.#count;
      const payloadBytes = this.#payloadBytes;
      const { length } = this.#writer;
      for (let row = first; row < next && bytes.length > 0; row++) {
        if (starts[row] < 0) continue;
        block.open(bytes, view, starts[row]);
        if (block.hasLinks) await this.#writeLinks(block);
        else this.#writeBlock(block, 0, block.count);
        this.#examined += block.count;
        if (this.#examined < this.#pausesAt) continue;
        this.#pausesAt = this.#examined + messagesPerStep;
        await offsetReads(this.#session).pause();
      }
      this.isFull = count > 0 && this.#payloadBytes > maxBytes;
      if (this.isFull || bytes.length === 0) {
        this.#count = count;
        this.#payloadBytes = payloadBytes;
        this.#writer.length = length;
        return stampUs;
      }
      this.isFull = this.#count >= maxRecords || this.#examined >= examinedMax;
    }
    return endUs;
  }

  async #writeLinks({ pid, firstOffset, count }: BlockReader): Promise<void> {
    const { state, access } = this.#session;
    for (let offset = firstOffset; offset < firstOffset + count;) {
      const slot = state.slotOf(pid);
      if (slot < 0) return;
      offset = Math.max(offset, state.partitions.logStart[slot]);
      const part = offset < firstOffset + count ? await access.readBlockIfKept(state, slot, pid, offset) : null;
      if (part === null) continue;
      this.#writeBlock(part, offset - part.firstOffset, part.count);
      offset = part.firstOffset + part.count;
    }
  }

  #writeBlock(block: BlockReader, from: number, to: number): void {
    const { state } = this.#session;
    const { identity, partitions, due } = state;
    const { pid, firstOffset, stampUs } = block;
    const slot = state.slotOf(pid);
    if (slot < 0) return;
    const writer = this.#writer;
    // Where the fields are that all entries of the block share.
    let sharedStart = 0;
    let sharedEnd = 0;
    for (let index = Math.max(from, partitions.logStart[slot] - firstOffset); index < to; index++) {
      let { bytes, payloadStart: start, payloadEnd: end } = block.select(index);
      // A link with the stamp of its origin is left from the time when its queue was a reading queue.
      if (block.originPid !== 0 && (isGone(state, block) || block.originUs === stampUs)) continue;
      const dueUs = due.shownUs(pid, firstOffset + index, state.lastStampUs);
      // Nothing in a history can be cancelled, so this is what a repair has left of a lost event.
      if (dueUs < 0 && state.queueOfSlot(slot).isHistory) {
        this.missed.add(state.queueOfSlot(slot).name);
        continue;
      }
      if ((block.flags & recordFlag.encrypted) !== 0) {
        bytes = offsetReads(this.#session).decrypt(bytes, start, end);
        [start, end] = [0, bytes.length];
      }
      if (this.#matches?.(this.#searched(block, slot, index, bytes.subarray(start, end))) === false) continue;
      writeFetchedRecord(writer, identity, this.#times, block, index, bytes, start, end, dueUs);
      // The entry continues where the fetched record has its closing brace.
      writer.length--;
      if (block.originPid !== 0) this.#writeOrigin(block);
      writer.literal(idIs);
      if (block.messageIdStart >= 0) writeUuid(writer, block.bytes, block.messageIdStart);
      else writer.id(identity, stampUs, pid, index);
      if (sharedEnd > 0) writer.copy(writer.bytes, sharedStart, sharedEnd);
      else {
        sharedStart = writer.length;
        this.#writeShared(slot, stampUs);
        sharedEnd = writer.length;
      }
      this.#count++;
      this.#payloadBytes += end - start + block.headersEnd - block.headersStart;
    }
  }

  #writeShared(slot: number, stampUs: number): void {
    const { state } = this.#session;
    const { identity, partitions } = state;
    const writer = this.#writer;
    writer.literal(positionIs);
    writer.integer(stampUs);
    if (identity.shard > 0) {
      writer.literal(shardIs);
      writer.integer(identity.shard);
    }
    writer.literal(queueIs);
    writer.jsonText(state.queueOfSlot(slot).name);
    writer.literal(partitionIs);
    writer.jsonBytes(partitions.names, partitions.nameStart(slot), partitions.nameEnd(slot));
    writer.literal(partitionIdIs);
    writer.id(identity, partitions.createdAtUs[slot], partitions.pid[slot], partitionIdIndex);
    writer.literal(entryEnd);
  }

  #writeOrigin({ originPid, originOffset: offset }: BlockReader): void {
    const { state } = this.#session;
    const slot = state.slotOf(originPid);
    const link = { queue: state.queueOfSlot(slot).name, partition: state.partitions.nameText(slot), offset };
    if (isListed(this.#viewer, link.queue)) this.#writer.text(`,"link":${JSON.stringify(link)}`);
  }

  #searched(block: BlockReader, slot: number, index: number, payload: Uint8Array) {
    const { state } = this.#session;
    return {
      payload,
      queue: state.queueOfSlot(slot).name,
      get partition() {
        return state.partitions.nameText(slot);
      },
      get headers() {
        return headersOf(block);
      },
      get transactionId() {
        const { bytes, idStart, idEnd } = block;
        return idStart < 0 ? messageIdOf(state.identity, block, index) : utf8Text(bytes.subarray(idStart, idEnd));
      },
    };
  }
}
