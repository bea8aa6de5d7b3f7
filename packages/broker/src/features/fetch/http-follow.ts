/**
 * GET /api/v1/resources/queues/{queue}/partitions/{partition}/events: the messages of a lane as server-sent events, read by offset,
 * without a lease. One fetch follows the other; each waits until there is something.
 *
 * Offsets repeat after a restore, and in a partition that was deleted and created again; stamps do not. So a client's position is
 * `offset@stamp`: no record up to that offset is newer than that stamp. A newer one proves that the client has read another history.
 * The id of a message event is its offset. The position follows as an id without data, which the client sends back when it reconnects.
 */

import { limits } from '@lanemq/protocol';
import { joinLines, writeMissedEvent } from '../../answers/mod.ts';
import { type BlockReader, ByteWriter } from '../../codec/mod.ts';
import type { Refusal } from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import type { Call } from '../../http/call.ts';
import { BadParameter } from '../../http/exchange/bad-input.ts';
import { EventStream } from '../../http/exchange/event-stream.ts';
import { QueryParameters } from '../../http/exchange/query-parameters.ts';
import { writeFetchedRecord } from './fetch-json.ts';
import { fetchInShard, fetchOffsets } from './operations.ts';
import type { FetchReply, FoundOffset, PartitionBounds } from './views.ts';

export function followLane(call: Call): void {
  new LaneEvents(call).ignoreBody().admitted()?.start();
}

const offsetForm = /^\d{1,15}$/;
const positionForm = /^(-1|\d{1,15})(?:@(\d{1,16}))?$/;

class LaneEvents extends EventStream implements FetchReply {
  readonly #writer = new ByteWriter(1024);
  /** Offset of the next message to read. */
  #next = 0;
  /** Offset behind all that was sent. */
  #sent = 0;
  /** No record before `#next`, and none before `#sent`, is newer than these stamps; 0 = unknown. */
  #nextUs = 0;
  #sentUs = 0;
  /** The queue was deleted: nothing more will come. */
  #isGone = false;
  /** The client has had messages before this offset. */
  #isContinued = false;
  #cancelFetch: (() => void) | null = null;

  start(): void {
    const from = this.#from();
    if (from === null) return;
    const { engine, supervisor } = this.services;
    const [queue, partition] = this.call.names;
    let found: FoundOffset | undefined;
    supervisor.handedOver(this);
    const reply: Reply<readonly FoundOffset[]> = {
      caller: this.caller,
      encode: (offsets) => {
        [found] = offsets;
      },
      send: (failure) => {
        if (failure !== null) this.refuse(failure);
        else if (found === undefined || found.error !== null) this.fail('not_found', 'there is no such queue');
        else this.#begin(from, found);
      },
    };
    const stampUs = this.#nextUs > 0 ? this.#nextUs + 1 : engine.nowUs();
    this.invoke(fetchOffsets, [{ queue, partition, stampUs }], reply);
  }

  /** The offset to begin with, or an end of the lane; null when the request is refused. */
  #from(): number | 'all' | 'new' | null {
    const { 'last-event-id': lastId } = this.request.headers;
    const [, offset, stampUs = 0] = positionForm.exec(String(lastId)) ?? [];
    if (offset !== undefined) {
      this.#nextUs = Number(stampUs);
      this.#isContinued = true;
      return Number(offset) + 1;
    }
    try {
      const parameters = new QueryParameters(this.call.query);
      const from = parameters.name('from') ?? 'new';
      const [unknown] = parameters.warnings();
      if (unknown !== undefined) throw new BadParameter(unknown);
      if (from === 'new' || from === 'all') return from;
      this.#isContinued = true;
      if (offsetForm.test(from)) return Number(from);
      throw new BadParameter('from must be new, all or an offset');
    } catch (error) {
      if (!(error instanceof BadParameter)) throw error;
      this.fail('bad_request', error.message);
      return null;
    }
  }

  /** @param found the first record that is newer than the client's position */
  #begin(from: number | 'all' | 'new', found: FoundOffset): void {
    const { offset, logStart, highWatermark, stamps } = found;
    const hasPosition = this.#nextUs > 0;
    this.#next = typeof from === 'number' ? from : from === 'all' ? logStart : highWatermark;
    if (!hasPosition) this.#nextUs = stamps?.lastUs ?? 0;
    this.#sent = this.#next;
    this.#sentUs = this.#nextUs;
    const firstNew = offset < 0 ? highWatermark : offset;
    if (hasPosition && firstNew < this.#next) this.#skipTo(firstNew, found, 'restarted');
    this.open();
  }

  /** Continues at another offset, and tells the client why. */
  #skipTo(offset: number, { stamps }: PartitionBounds, reason: 'restarted' | 'removed' | null): void {
    this.#next = offset;
    this.#nextUs = stamps?.lastUs ?? 0;
    if (reason === null) return;
    writeMissedEvent(this.#writer, reason);
    this.#writer.text(this.#position(offset, this.#nextUs));
  }

  /** Lines that set the client's `Last-Event-ID` to the place before the offset `next`. */
  #position(next: number, stampUs: number): string {
    return `id: ${next - 1}@${stampUs}\n\n`;
  }

  protected sendMore(): void {
    if (this.#cancelFetch !== null) return;
    this.#sent = this.#next;
    this.#sentUs = this.#nextUs;
    if (this.#writer.length > 0) this.sendEvents(this.#writer.take());
    else if (this.#isGone) this.endWait();
    else this.#fetch();
  }

  #fetch(): void {
    const [queue, partition] = this.call.names;
    const maxBytes = limits.followerBytesMax;
    const request = {
      entries: [{ queue, partition, offset: this.#next, maxBytes }],
      maxWaitMs: limits.fetchWaitMsMax,
      minBytes: 1,
      maxBytes,
    };
    this.#cancelFetch = () => undefined;
    const cancel = this.invoke(fetchInShard, request, this);
    if (this.#cancelFetch !== null) this.#cancelFetch = cancel ?? this.#cancelFetch;
  }

  // The answer of a fetch

  get bytes(): number {
    return this.#writer.length;
  }

  begin(): Refusal | null {
    this.#next = this.#sent;
    this.#nextUs = this.#sentUs;
    this.#writer.reset();
    return null;
  }

  openEntry(): void {
    // There is one entry, whose records are events.
  }

  record(block: BlockReader, index: number, bytes: Uint8Array, start: number, end: number, dueUs: number): void {
    const writer = this.#writer;
    const { engine, times } = this.services;
    this.#next = block.firstOffset + index + 1;
    this.#nextUs = block.stampUs;
    this.#isContinued = true;
    writer.text(`id: ${this.#next - 1}\ndata: `);
    const from = writer.length;
    writeFetchedRecord(writer, engine.identity, times, block, index, bytes, start, end, dueUs);
    joinLines(writer, from);
    writer.text('\n\n');
    writer.text(this.#position(this.#next, this.#nextUs));
  }

  closeEntry(_index: number, bounds: PartitionBounds): void {
    const { error, logStart, highWatermark, stamps } = bounds;
    if (this.#sent > 0 && this.#sentUs > 0 && (stamps?.createdAtUs ?? 0) > this.#sentUs) {
      // The partition was deleted and created again between two fetches.
      this.#writer.reset();
      this.#skipTo(logStart, bounds, 'restarted');
      return;
    }
    switch (error) {
      case null:
        return;
      case 'RECORD_DAMAGED':
        this.#skipTo(this.#next + 1, bounds, 'removed');
        return;
      case 'OFFSET_OUT_OF_RANGE': {
        // Beyond its end lies what the client has read of an earlier queue of this name.
        const isAnother = this.#next > highWatermark;
        this.#skipTo(logStart, bounds, isAnother ? 'restarted' : this.#isContinued ? 'removed' : null);
        return;
      }
      default:
        this.#isGone = true;
    }
  }

  hasRoom(): boolean {
    return this.services.supervisor.hasRoomForAnswer();
  }

  send(failure: Refusal | null): void {
    this.#cancelFetch = null;
    if (failure !== null) this.endWait();
    else if (this.isOpen && !this.isWriting) this.sendMore();
  }

  protected signOfLife(): string {
    return this.#position(this.#sent, this.#sentUs);
  }

  protected ended(): void {
    this.#cancelFetch?.();
    this.#cancelFetch = null;
  }
}
