/**
 * Reads a pop answer by searching for its keys in the order of the contract, and builds the ack for all its messages.
 * Parsing the JSON would cost more than the broker's own work.
 */
import { binaryForms } from '@lanemq/protocol';
import { partitionDigits } from './push-request.ts';
import { type RawAnswer, requestHead } from './raw-connection.ts';

const idKey = '"transactionId":"';
const timeKey = '"t":"';
const numberKey = '"n":"';
const pidKey = '"partitionId":"';
const partitionKey = '"partition":"p';
const leaseKey = '"leaseId":"';
const offsetKey = '"offset":';
const openBrace = 0x7b;
const openBracket = 0x5b;
/** Bytes of a run in the binary answer of a push. */
const runBytes = 29;
/** Bytes of an item in the binary form of an ack. */
const ackItemBytes = 16;
/** Bytes of a binary answer to an ack in front of its items. */
const ackedHeadBytes = 4;

/** The messages of one answer, as columns. Reused: `read` overwrites the previous answer. */
export class PopAnswer {
  count = 0;
  partitions = new Int32Array(1024);
  offsets = new Float64Array(1024);
  /** Time of the push in microseconds, from the payload. */
  timesUs = new Float64Array(1024);
  /** The number in the payload. */
  numbers = new Float64Array(1024);
  /** The members of each message's acknowledgement, as JSON text without braces. */
  readonly ackItems: string[] = [];
  /** Id of the lease of all messages. */
  lease = '';
  /** The request that acks all messages of the answer. */
  ackRequest: Uint8Array = new Uint8Array(0);
  /** Its items: one for each message, or for each partition when the answer is binary, as the client sends them. */
  ackCount = 0;

  readonly #group: string;
  #ackBuffer = Buffer.alloc(256 * 1024);
  /** Where the items of a binary ack begin in the buffer. */
  #ackItemsAt = 0;

  constructor(group: string) {
    this.#group = group;
  }

  /** Reads an answer with status 200, or 204 as no messages. */
  read(answer: RawAnswer): void {
    this.count = 0;
    this.ackCount = 0;
    if (answer.status === 204) return;
    if (answer.status !== 200) throw new Error(`a pop answered ${answer.status}`);
    if (answer.bytes[answer.bodyStart] !== openBrace) {
      this.#readBinary(answer);
      return;
    }
    const text = answer.bytes.toString('latin1', answer.bodyStart, answer.bodyEnd);
    const lease = valueBehind(text, leaseKey, 0);
    this.lease = lease;
    let acks = '{"acknowledgments":[';
    let at = text.indexOf('"messages":');
    for (;;) {
      const idAt = text.indexOf(idKey, at);
      if (idAt < 0) break;
      this.#makeRoom();
      const i = this.count++;
      const id = quotedAt(text, idAt + idKey.length);
      const timeAt = text.indexOf(timeKey, idAt) + timeKey.length;
      this.timesUs[i] = Number(text.slice(timeAt, timeAt + 16));
      const numberAt = text.indexOf(numberKey, timeAt) + numberKey.length;
      this.numbers[i] = Number(text.slice(numberAt, numberAt + 10));
      const pidAt = text.indexOf(pidKey, numberAt) + pidKey.length;
      const pid = quotedAt(text, pidAt);
      const partitionAt = text.indexOf(partitionKey, pidAt) + partitionKey.length;
      this.partitions[i] = Number(text.slice(partitionAt, partitionAt + partitionDigits));
      at = text.indexOf(offsetKey, partitionAt) + offsetKey.length;
      this.offsets[i] = Number.parseInt(text.slice(at, at + 16), 10);
      const item = `"transactionId":"${id}","partitionId":"${pid}","leaseId":"${lease}","status":"completed"`;
      this.ackItems[i] = item;
      acks += `${i === 0 ? '' : ','}{${item}}`;
    }
    this.ackCount = this.count;
    if (this.count > 0) this.#makeAck(`${acks}],"consumerGroup":"${this.#group}"}`);
  }

  /** Reads the form that `binaryForms.popped` describes. */
  #readBinary({ bytes, bodyStart }: RawAnswer): void {
    let at = bodyStart + 8 + bytes.readUInt32LE(bodyStart + 4);
    this.lease = valueBehind(bytes.toString('latin1', bodyStart + 8, at), leaseKey, 0);
    let claims = bytes.readUInt32LE(at);
    this.#beginAck(claims);
    for (at += 4; claims > 0; claims--) {
      const pidAt = at;
      const nameEnd = at + 10 + bytes.readUInt16LE(at + 8);
      const partition = Number(bytes.toString('latin1', nameEnd - partitionDigits, nameEnd));
      let blocks = bytes.readUInt32LE(nameEnd + 5);
      for (at = nameEnd + 9; blocks > 0; blocks--) {
        const firstOffset = bytes.readUInt32LE(at);
        const count = bytes.readUInt32LE(at + 32);
        const ends = at + 36;
        const data = ends + count * 4;
        at = data;
        for (let index = 0; index < count; index++) {
          this.#makeRoom();
          const i = this.count++;
          const ownIdBytes = bytes[at] === 0 ? 0 : bytes.readUInt16LE(at + 1);
          const payloadAt = at + 1 + (ownIdBytes === 0 ? 0 : 2 + ownIdBytes);
          this.partitions[i] = partition;
          this.offsets[i] = firstOffset + index;
          this.timesUs[i] = decimalAt(bytes, payloadAt + 1 + timeKey.length, 16);
          this.numbers[i] = decimalAt(bytes, payloadAt + 1 + timeKey.length + 16 + 2 + numberKey.length, 10);
          at = data + bytes.readUInt32LE(ends + index * 4);
        }
      }
      this.#addAck(bytes, pidAt, this.offsets[this.count - 1]);
    }
  }

  /** Begins the binary form of the ack, which has one item for each partition. */
  #beginAck(items: number): void {
    const names = [this.#group, this.lease];
    const bodyBytes = names.reduce((sum, name) => sum + 2 + name.length, 4) + items * ackItemBytes;
    const { ack: type, acked: accept } = binaryForms;
    const head = requestHead('POST', '/api/v1/ack/batch', bodyBytes, { type, accept });
    const length = head.length + bodyBytes;
    if (length > this.#ackBuffer.length) this.#ackBuffer = Buffer.alloc(length * 2);
    const buffer = this.#ackBuffer;
    let at = buffer.write(`${head}LAB1`, 0, 'latin1');
    for (const name of names) {
      buffer.writeUInt16LE(name.length, at);
      at += 2 + buffer.write(name, at + 2, 'latin1');
    }
    this.#ackItemsAt = at;
    this.ackRequest = buffer.subarray(0, length);
  }

  /** Adds the item of a partition, whose number is at `pidAt` of the answer. */
  #addAck(answer: Buffer, pidAt: number, offset: number): void {
    const at = this.#ackItemsAt + this.ackCount * ackItemBytes;
    answer.copy(this.#ackBuffer, at, pidAt, pidAt + 8);
    this.#ackBuffer.writeBigUInt64LE(BigInt(offset), at + 8);
    this.ackCount++;
  }

  #makeAck(body: string): void {
    const request = requestHead('POST', '/api/v1/ack/batch', body.length) + body;
    if (request.length > this.#ackBuffer.length) this.#ackBuffer = Buffer.alloc(request.length * 2);
    const length = this.#ackBuffer.write(request, 0, 'latin1');
    this.ackRequest = this.#ackBuffer.subarray(0, length);
  }

  #makeRoom(): void {
    if (this.count < this.partitions.length) return;
    const size = this.partitions.length * 2;
    this.partitions = grown(this.partitions, new Int32Array(size));
    this.offsets = grown(this.offsets, new Float64Array(size));
    this.timesUs = grown(this.timesUs, new Float64Array(size));
    this.numbers = grown(this.numbers, new Float64Array(size));
  }
}

/** Number of successful items in an ack answer. */
export function confirmedCount(answer: RawAnswer): number {
  if (answer.status !== 200) throw new Error(`an ack answered ${answer.status}`);
  // The binary answer has no refusals.
  if (answer.bytes[answer.bodyStart] !== openBracket) return answer.bodyEnd - answer.bodyStart - ackedHeadBytes;
  return countOf(answer, '"success":true');
}

/** Number of newly stored items in a push answer. */
export function queuedCount(answer: RawAnswer): number {
  return pushedCount(answer, 'queued');
}

/** Number of items with a given status in a push answer. */
export function pushedCount(answer: RawAnswer, status: 'queued' | 'duplicate'): number {
  if (answer.status !== 201) throw new Error(`a push answered ${answer.status}`);
  const { bytes, bodyStart, bodyEnd } = answer;
  if (bytes[bodyStart] !== openBracket) {
    let count = 0;
    for (let at = bodyStart + 8; at < bodyEnd; at += runBytes)
      if (bytes[at + 4] === (status === 'queued' ? 0 : 1)) count += bytes.readUInt32LE(at);
    return count;
  }
  return countOf(answer, `"status":"${status}"`);
}

function countOf(answer: RawAnswer, word: string): number {
  const text = answer.bytes.toString('latin1', answer.bodyStart, answer.bodyEnd);
  let count = 0;
  for (let at = text.indexOf(word); at >= 0; at = text.indexOf(word, at + word.length)) count += 1;
  return count;
}

function decimalAt(bytes: Buffer, at: number, digits: number): number {
  let value = 0;
  for (let i = at; i < at + digits; i++) value = value * 10 + bytes[i] - 48;
  return value;
}

function valueBehind(text: string, key: string, from: number): string {
  return quotedAt(text, text.indexOf(key, from) + key.length);
}

function quotedAt(text: string, start: number): string {
  return text.slice(start, text.indexOf('"', start));
}

function grown<Column extends Int32Array | Float64Array>(from: Column, to: Column): Column {
  to.set(from);
  return to;
}
