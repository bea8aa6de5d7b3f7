/** Reads the binary answer of a pop: see `binaryForms` in the protocol. */
import type { Delivery, MessageHeaders, WireMessage } from '@lanemq/protocol';
import { idsFrom, uuidText } from '../producer/id-series.ts';
import { zstd } from '../transport/zstd.ts';

const magic = 0x3142504c;
const idBytes = 16;
const flag = { transactionId: 1, traceId: 2, producerSub: 4, dueAt: 32, headers: 64 } as const;
const frameBit = 2 ** 31;
const framedHeadersFlag = 8;
const ascii = { space: 0x20, quote: 0x22, comma: 0x2c, open: 0x5b, backslash: 0x5c, close: 0x5d } as const;

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
const encoder = new TextEncoder();

/** A message whose texts and payload are still to be read. */
type OpenMessage = { -readonly [Name in keyof WireMessage]: WireMessage[Name] } & { payloadText?: string };

type BlockFields = Pick<
  WireMessage,
  'createdAt' | 'partitionId' | 'partition' | 'leaseId' | 'consumerGroup' | 'deliveryAttempt'
>;

/**
 * Messages live until their ack. V8 would notice that of an object literal, and allocate it in the old generation, from where it
 * keeps its payload alive until a full collection. It does not do so for a class.
 */
class PoppedMessage implements OpenMessage {
  id: string;
  transactionId: string;
  traceId = null;
  data = null;
  producerSub = null;
  createdAt: string;
  partitionId: string;
  partition: string;
  leaseId: string;
  consumerGroup: BlockFields['consumerGroup'];
  deliveryAttempt: number;
  offset: number;

  constructor(block: BlockFields, id: string, offset: number) {
    this.id = id;
    this.transactionId = id;
    this.createdAt = block.createdAt;
    this.partitionId = block.partitionId;
    this.partition = block.partition;
    this.leaseId = block.leaseId;
    this.consumerGroup = block.consumerGroup;
    this.deliveryAttempt = block.deliveryAttempt;
    this.offset = offset;
  }
}

type Head = Omit<Delivery, 'messages'> & {
  readonly queues?: readonly string[];
  readonly deadlines?: readonly (readonly [offset: number, us: number])[][];
  readonly logs?: readonly number[][];
};

/**
 * The answer as the JSON form has it. `parse` reads many payloads at once, as a list. @throws RangeError when the answer is cut off, and what
 * `parse` throws.
 */
export function readPopped(bytes: Uint8Array, parse: (json: string) => unknown, keepsTexts = false): Partial<Delivery> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  if (view.getUint32(0, true) !== magic) throw new RangeError('invalid pop response');
  let at = 8 + view.getUint32(4, true);
  const { queues, deadlines, logs, ...others } = JSON.parse(decoder.decode(bytes.subarray(8, at))) as Head;
  const { leaseId, consumerGroup } = others;
  const messages: OpenMessage[] = [];
  const values = new ValueList(parse);
  let claims = view.getUint32(at, true);
  for (at += 4; claims > 0; claims--) {
    const partitionId = String(view.getBigUint64(at, true));
    const partition = textAt(bytes, view, at + 8);
    const queue = queues?.[queues.length - claims];
    const deadlinesUs = deadlines && new Map(deadlines[deadlines.length - claims]);
    const withLogs = logs?.[logs.length - claims];
    at += 10 + view.getUint16(at + 8, true);
    const deliveryAttempt = view.getUint32(at, true);
    const isRedriven = view.getUint8(at + 4) === 1;
    let blocks = view.getUint32(at + 5, true);
    for (at += 9; blocks > 0; blocks--) {
      const firstOffset = numberAt(view, at);
      const createdAt = creationText(numberAt(view, at + 8));
      const block = { createdAt, partitionId, partition, leaseId, consumerGroup, deliveryAttempt };
      const idOf = idsFrom(bytes, at + 16);
      const count = view.getUint32(at + 16 + idBytes, true);
      const first = messages.length;
      const records = { block, firstOffset, idOf, count: count % frameBit, values, messages, keepsTexts };
      at = (count < frameBit ? readRecords : readFrame)(bytes, view, at + 20 + idBytes, records);
      for (let i = first; i < messages.length; i++) {
        const message = messages[i];
        if (queue !== undefined) message.queue = queue;
        if (isRedriven) message.redriven = true;
        if (withLogs?.includes(message.offset)) message.hasLog = true;
        const deadlineUs = deadlinesUs?.get(message.offset);
        if (deadlineUs !== undefined) message.expiresAt = deadlineText(deadlineUs);
      }
    }
  }
  const read = values.end();
  let next = 0;
  for (const message of messages) {
    if (message.transactionId === '') message.transactionId = read[next++] as string;
    message.data = read[next++];
  }
  return { ...others, messages };
}

function textAt(bytes: Uint8Array, view: DataView, at: number): string {
  return decoder.decode(bytes.subarray(at + 2, at + 2 + view.getUint16(at, true)));
}

/** The records of one block, and where they go. A message whose `transactionId` is among the values has an empty one until then. */
interface Records {
  readonly block: BlockFields;
  readonly firstOffset: number;
  readonly idOf: (index: number) => string;
  readonly count: number;
  readonly values: ValueList;
  readonly messages: OpenMessage[];
  readonly keepsTexts: boolean;
}

/** Returns the position behind the block. */
function readRecords(bytes: Uint8Array, view: DataView, ends: number, records: Records): number {
  const { block, firstOffset, idOf, count, values, messages, keepsTexts } = records;
  const data = ends + count * 4;
  let at = data;
  values.use(bytes, view);
  for (let i = 0; i < count; i++) {
    const flags = view.getUint8(at++);
    const message: OpenMessage = new PoppedMessage(block, idOf(i), firstOffset + i);
    if ((flags & flag.transactionId) !== 0) {
      const end = at + 2 + view.getUint16(at, true);
      message.transactionId = '';
      values.addText(at + 2, end);
      at = end;
    }
    if ((flags & flag.traceId) !== 0) {
      message.traceId = uuidText(bytes, at);
      at += idBytes;
    }
    if ((flags & flag.producerSub) !== 0) {
      message.producerSub = textAt(bytes, view, at);
      at += 2 + view.getUint16(at, true);
    }
    if ((flags & flag.dueAt) !== 0) at += 8;
    if ((flags & flag.headers) !== 0) {
      message.headers = JSON.parse(textAt(bytes, view, at)) as MessageHeaders;
      at += 2 + view.getUint16(at, true);
    }
    const end = data + view.getUint32(ends + i * 4, true);
    values.add(at, end);
    if (keepsTexts) message.payloadText = decoder.decode(bytes.subarray(at, end));
    at = end;
    messages.push(message);
  }
  return at;
}

/** Like `readRecords`, for a block that is a zstd frame. */
function readFrame(body: Uint8Array, bodyView: DataView, subjectAt: number, records: Records): number {
  const { block, firstOffset, idOf, count, values, messages, keepsTexts } = records;
  const producerSub = textAt(body, bodyView, subjectAt) || null;
  const sizeAt = subjectAt + 2 + bodyView.getUint16(subjectAt, true);
  const size = bodyView.getUint32(sizeAt, true);
  const frameEnd = sizeAt + 8 + bodyView.getUint32(sizeAt + 4, true);
  // With a spare byte, zlib needs no second buffer.
  const bytes = zstd()?.zstdDecompressSync(body.subarray(sizeAt + 8, frameEnd), { chunkSize: size + 1 });
  if (bytes?.length !== size) throw new RangeError('invalid frame in a pop response');
  const view = new DataView(bytes.buffer, bytes.byteOffset, size);
  values.use(bytes, view);
  for (let i = 0, start = 0; i < count; i++) {
    const end = start + 4 + view.getUint32(start, true);
    const idAt = start + 5;
    const hasId = bytes[idAt + 6] >>> 4 === 7 && bytes[idAt + 8] >>> 6 === 2;
    const message: OpenMessage = new PoppedMessage(block, hasId ? uuidText(bytes, idAt) : idOf(i), firstOffset + i);
    const textStart = idAt + idBytes + 2;
    let at = textStart + view.getUint16(textStart - 2, true);
    if (at > textStart) {
      message.transactionId = '';
      values.addText(textStart, at);
    }
    message.producerSub = producerSub;
    if ((bytes[start + 4] & framedHeadersFlag) !== 0) {
      if (view.getUint16(at + 2, true) > 0) message.headers = framedHeaders(bytes, view, at + 2);
      at += 2 + view.getUint16(at, true);
    }
    values.add(at, end);
    if (keepsTexts) message.payloadText = decoder.decode(bytes.subarray(at, end));
    start = end;
    messages.push(message);
  }
  return frameEnd;
}

function framedHeaders(bytes: Uint8Array, view: DataView, countAt: number): MessageHeaders {
  const headers: [string, string][] = [];
  for (let left = view.getUint16(countAt, true), at = countAt + 2; left > 0; left--) {
    const valueAt = at + 1 + bytes[at];
    headers.push([decoder.decode(bytes.subarray(at + 1, valueAt)), textAt(bytes, view, valueAt)]);
    at = valueAt + 2 + view.getUint16(valueAt, true);
  }
  return Object.fromEntries(headers);
}

/** V8 maps new memory for every string of more than 128 KiB, so lists are kept shorter. Responses are read one at a time. */
const listBytes = new Uint8Array(60_000);
const listView = new DataView(listBytes.buffer);

/** Parses the values of an answer as JSON lists: to read them one by one takes several times as long. */
class ValueList {
  #source: Uint8Array = listBytes;
  readonly #parse: (json: string) => unknown;
  readonly #lists: unknown[][] = [];
  #sourceView: DataView = listView;
  #bytes = listBytes;
  #view = listView;
  #length = 0;

  constructor(parse: (json: string) => unknown) {
    this.#parse = parse;
  }

  /** Sets the source of the next values. */
  use(source: Uint8Array, view: DataView): void {
    this.#source = source;
    this.#sourceView = view;
  }

  /** Adds the JSON text source[start, end). */
  add(start: number, end: number): void {
    this.#begin(end - start);
    this.#bytes.set(this.#source.subarray(start, end), this.#length);
    this.#length += end - start;
  }

  /** Adds the text source[start, end). */
  addText(start: number, end: number): void {
    this.#begin(end - start + 2);
    const source = this.#source;
    const bytes = this.#bytes;
    let at = this.#length;
    bytes[at++] = ascii.quote;
    const from = this.#sourceView;
    const to = this.#view;
    let i = start;
    for (; i + 4 <= end && isPlain(from.getInt32(i, true)); i += 4, at += 4)
      to.setInt32(at, from.getInt32(i, true), true);
    for (; i < end; i++) {
      const byte = source[i];
      if (byte < ascii.space || byte === ascii.quote || byte === ascii.backslash) {
        this.#addEscaped(decoder.decode(source.subarray(start, end)));
        return;
      }
      bytes[at++] = byte;
    }
    bytes[at++] = ascii.quote;
    this.#length = at;
  }

  end(): unknown[] {
    this.#parseList();
    return ([] as unknown[]).concat(...this.#lists);
  }

  #parseList(): void {
    if (this.#length === 0) return;
    this.#ensure(1);
    this.#bytes[this.#length++] = ascii.close;
    const parse = this.#parse;
    this.#lists.push(parse(decoder.decode(this.#bytes.subarray(0, this.#length))) as unknown[]);
    this.#length = 0;
  }

  #addEscaped(text: string): void {
    const json = encoder.encode(JSON.stringify(text));
    this.#ensure(json.length);
    this.#bytes.set(json, this.#length);
    this.#length += json.length;
  }

  /** Writes what separates a value of `count` bytes from the one before, and makes room for it. */
  #begin(count: number): void {
    if (this.#length + count + 2 > listBytes.length) this.#parseList();
    this.#ensure(count + 2);
    this.#bytes[this.#length] = this.#length === 0 ? ascii.open : ascii.comma;
    this.#length++;
  }

  #ensure(count: number): void {
    if (this.#length + count <= this.#bytes.length) return;
    const larger = new Uint8Array(Math.max(this.#length + count, this.#bytes.length * 2));
    larger.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = larger;
    this.#view = new DataView(larger.buffer);
  }
}

/** True only if none of four bytes is a control character, a quote or a backslash, each of which makes a subtraction borrow. */
function isPlain(four: number): boolean {
  const borrows = (four - 0x20202020) | ((four ^ 0x22222222) - 0x01010101) | ((four ^ 0x5c5c5c5c) - 0x01010101);
  return (borrows & 0x80808080) === 0;
}

function numberAt(view: DataView, at: number): number {
  return view.getUint32(at, true) + view.getUint32(at + 4, true) * 2 ** 32;
}

/** Formats ISO times with microseconds. Formatting a date is slow, and neighbouring messages are mostly from the same second. */
function timeFormatter(): (us: number) => string {
  let formatted = { second: -1, text: '' };
  return (us) => {
    const second = Math.floor(us / 1e6);
    if (second !== formatted.second) formatted = { second, text: new Date(second * 1000).toISOString().slice(0, -4) };
    return `${formatted.text}${String(us % 1e6).padStart(6, '0')}Z`;
  };
}

const creationText = timeFormatter();
const deadlineText = timeFormatter();
