/**
 * Memory for the messages of all ephemeral queues.
 *
 * The broker stands still while V8 collects garbage, and each object that stays for a while is copied then, up to twice. So payloads
 * lie together in blocks of bytes, and the objects of messages that are gone are used again.
 */
import { EphemeralMessage, type EphemeralPartition } from './message-list.ts';

const blockBytes = 64 * 1024;
/** Most messages in a block. */
const blockLength = 1024;
/** A larger payload has a block of its own. */
const sharedBytesMax = blockBytes / 4;
/** When a smaller share of a full block is in use, the rest of its payloads move to another one. */
const usedShareMin = 1 / 4;
/** Most objects that are kept to be used again. */
const unusedMax = 16 * 1024;

/** Payloads of several messages, one after the other. What was written never changes. */
export class PayloadBlock {
  readonly bytes: Uint8Array;
  length = 0;
  /** Bytes of messages that are not gone. */
  usedBytes = 0;
  /** Nothing more is written. */
  isFull = false;
  /** Messages whose payloads were written here. Some may be gone or have moved. */
  messages: EphemeralMessage[] = [];

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

export class MessageMemory {
  /** Takes the place of a block where there is none. */
  readonly #noBlock = new PayloadBlock(new Uint8Array(0));
  /** The block that is being filled. */
  #block = this.#noBlock;
  readonly #unused: EphemeralMessage[] = [];

  /** Makes a message with a copy of the payload bytes[start, end). */
  store(
    bytes: Uint8Array,
    start: number,
    end: number,
    { sequence, partition }: { readonly sequence: number; readonly partition: EphemeralPartition },
  ): EphemeralMessage {
    const message = this.#unused.pop() ?? new EphemeralMessage(partition, this.#noBlock);
    message.sequence = sequence;
    message.partition = partition;
    message.bytes = end - start;
    this.#write(message, bytes, start);
    return message;
  }

  #write(message: EphemeralMessage, source: Uint8Array, start: number): void {
    const { bytes } = message;
    const payload = new Uint8Array(source.buffer, source.byteOffset + start, bytes);
    if (bytes > sharedBytesMax) {
      message.block = new PayloadBlock(payload.slice());
      message.start = 0;
      return;
    }
    if (this.#block.length + bytes > this.#block.bytes.length || this.#block.messages.length >= blockLength) {
      const full = this.#block;
      this.#block = new PayloadBlock(new Uint8Array(blockBytes));
      full.isFull = true;
      this.#emptyIfHardlyUsed(full);
    }
    const block = this.#block;
    block.bytes.set(payload, block.length);
    block.messages.push(message);
    message.block = block;
    message.start = block.length;
    block.length += bytes;
    block.usedBytes += bytes;
  }

  /** Otherwise one message that stays could keep the memory of a thousand. */
  #emptyIfHardlyUsed(block: PayloadBlock): void {
    if (block.usedBytes >= block.length * usedShareMin) return;
    const { messages } = block;
    block.messages = [];
    for (const message of messages) if (message.block === block) this.#write(message, block.bytes, message.start);
  }

  /** Frees the payload of a message that is gone. */
  free(message: EphemeralMessage): void {
    const { block } = message;
    message.block = this.#noBlock;
    block.usedBytes -= message.bytes;
    if (block.isFull) this.#emptyIfHardlyUsed(block);
  }

  /** Takes a message that is gone and to which nothing refers any more. */
  reuse(message: EphemeralMessage): void {
    if (this.#unused.length < unusedMax) this.#unused.push(message);
  }
}
