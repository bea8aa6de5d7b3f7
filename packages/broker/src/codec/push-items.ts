/**
 * Parser of the body of a push: finds the bytes of the queue, partition, transactionId and payload of each item.
 *
 * The whole body is validated as JSON. Payloads stay the client's own bytes, never parsed and never rewritten. A
 * property that is read may occur only once. The caller has checked that the body is valid UTF-8; the core checks the
 * lengths of names.
 */
import { type AppendBody, type ConditionalMessage, limits, type PushBody } from '@lanemq/protocol';
import { type PushItems, pushHash, pushSlice } from '../core/mod.ts';
import { DeclaredFields } from './declared-fields.ts';
import type { Hasher } from './hasher.ts';
import { ItemPattern } from './item-pattern.ts';
import { ascii, JsonError, JsonScanner } from './json-scanner.ts';
import { findDoubledKey, noText, sameBytes, TextField } from './json-text.ts';
import { asciiBytes } from './json-writer.ts';
import { JsonChecker } from './kernel.ts';
import { textOf } from './utf8.ts';
import { isUuid, uuidBytes } from './uuid.ts';

export type ScannedPush =
  | { readonly ok: true; readonly items: PushItems }
  /** `message` begins with `bad push body:`; where possible it names the item and its byte position. */
  | { readonly ok: false; readonly message: string };

const stride = pushSlice.stride;
const itemDepth = 3;

/** After a push of more items than this the working array is dropped, so that a large one does not stay in memory. */
const keptItemsMax = 16_384;

const defaultPartition = asciiBytes('Default');

const bodyNames = new DeclaredFields('a push', [
  'items',
  'ignoreMaxSize',
  'appends',
  'required',
  'ordered',
] satisfies (keyof (PushBody & AppendBody))[]);
const bodyProperty = { items: 0, ignoreMaxSize: 1, appends: 2, required: 3, ordered: 4 } as const;
/** True for the first byte of `true`, `false` or `null`. */
const startsFlag = (byte: number): boolean => byte === ascii.lowerT || byte === ascii.lowerF || byte === ascii.lowerN;
/** Fields of an item that are read. */
const pushFields = [
  'queue',
  'partition',
  'transactionId',
  'payload',
  'delayMs',
  'dueAt',
  'headers',
  'expectedOffset',
  'expectedLogStartOffset',
  'expectedTs',
] as const satisfies readonly (keyof ConditionalMessage)[];
/** Queen MQ's clients may send these. A transaction keeps `traceId`, and the broker sets `producerSub` itself. */
const extras = ['traceId', 'producerSub'];
const itemNames = new DeclaredFields('an item', pushFields, extras);
/** An operation of a transaction may itself be the item. The transaction reads its `type` and `from`. */
export const operationItemNames = new DeclaredFields('a push operation', pushFields, [...extras, 'type']);
export const linkNames = new DeclaredFields('a link', pushFields, ['type', 'from']);
const property = {
  queue: 0,
  partition: 1,
  transactionId: 2,
  payload: 3,
  delayMs: 4,
  dueAt: 5,
  headers: 6,
  expectedOffset: 7,
  expectedLogStartOffset: 8,
  expectedTs: 9,
} as const;

/** The values in which the items of a batch usually differ. */
const hole = { partition: 0, transactionId: 1, payload: 2 } as const;

const traceIdName = asciiBytes('traceId');
/** A quoted UUID with every character escaped. */
const traceIdBytesMax = 2 + 36 * 6;

/** Converts a text to a time, microseconds since 1970; undefined when the text is no time. */
export type TimeReader = (text: string) => number | undefined;

const noTimes: TimeReader = () => undefined;

export class PushScan {
  private readonly bodyName: string;
  private readonly scanner = new JsonScanner(limits.jsonDepthMax);
  private rows = new Int32Array(64 * stride);
  /** Items read since the body began. */
  count = 0;
  private readonly field = new TextField();
  /** Of the last item, if it had nothing but a queue and the fields in `hole`. */
  private readonly pattern = new ItemPattern(hole.payload, (at) => this.payload(at));
  private checker: JsonChecker | null = null;
  /** Position of the appended name `Default`; −1 when it was not appended. */
  private defaultAt = -1;
  /** The first error in the structure of `items`. */
  private refusal: string | null = null;
  /** Due times of items, as in PushItems; null until an item has one. */
  private due: Float64Array | null = null;
  /** As in PushItems; null until an item has one. */
  private expectedOffsets: Float64Array | null = null;
  private expectedLogStarts: Float64Array | null = null;
  private expectedTimes: Float64Array | null = null;
  /** The items that are read next may have an `expectedOffset`. */
  allowsConditions = false;
  /** Only the items of a transaction keep their traceId. */
  private keepsTraceIds = false;
  private traceIds: Uint8Array[] | null = null;
  private ignoresMaxSize = false;
  /** The conditions of the push hold for all its partitions together. */
  private isRequired = false;
  private isOrdered = false;
  private readTime: TimeReader = noTimes;

  constructor(bodyName = 'push body') {
    this.bodyName = bodyName;
  }

  run(body: Uint8Array, readTime: TimeReader): ScannedPush {
    const { scanner } = this;
    scanner.open(body);
    this.clear(readTime);
    this.refusal = 'it has no "items"';
    this.isRequired = true;
    try {
      scanner.finish(this.top(scanner.space(0)));
    } catch (error) {
      if (!(error instanceof JsonError)) throw error;
      this.refusal = error.message;
    }
    return this.end();
  }

  /** Begins with a body in which `caller` finds the items, and hands them to `list` and `item`; then it calls `end`. */
  begin(caller: JsonScanner, readTime: TimeReader): void {
    this.scanner.openPart(caller, caller.end);
    this.clear(readTime);
    this.keepsTraceIds = true;
  }

  private clear(readTime: TimeReader): void {
    this.readTime = readTime;
    this.checker = null;
    this.due = null;
    this.expectedOffsets = null;
    this.expectedLogStarts = null;
    this.expectedTimes = null;
    this.keepsTraceIds = false;
    this.traceIds = null;
    this.ignoresMaxSize = false;
    this.isRequired = false;
    this.isOrdered = false;
    this.count = 0;
    this.pattern.begin(0);
    this.field.appended.reset();
    this.defaultAt = -1;
    this.refusal = null;
  }

  /** What was read since `begin`. Forgets the body. */
  end(): ScannedPush {
    const { scanner } = this;
    const body = scanner.bytes;
    const result: ScannedPush =
      this.refusal === null
        ? { ok: true, items: this.items(body) }
        : { ok: false, message: `bad ${this.bodyName}: ${this.refusal}` };
    scanner.close();
    this.checker = null;
    if (this.rows.length > keptItemsMax * stride) this.rows = new Int32Array(64 * stride);
    return result;
  }

  private items(body: Uint8Array): PushItems {
    const count = this.count;
    const { appended } = this.field;
    let bytes = body;
    if (appended.length > 0) {
      bytes = new Uint8Array(body.length + appended.length);
      bytes.set(body);
      bytes.set(appended.bytes.subarray(0, appended.length), body.length);
    }
    return {
      bytes,
      count,
      slices: this.rows.slice(0, count * stride),
      hashes: new Uint32Array(count * pushHash.stride),
      due: this.due && withRoom(this.due, count),
      ...(this.expectedOffsets && { expectedOffsets: withRoom(this.expectedOffsets, count) }),
      ...(this.expectedLogStarts && { expectedLogStarts: withRoom(this.expectedLogStarts, count) }),
      ...(this.expectedTimes && { expectedTimes: withRoom(this.expectedTimes, count) }),
      ...(this.isOrdered ? { isOrdered: true } : this.expectedOffsets && this.isRequired && { isAtomic: true }),
      subject: null,
      isOwnPush: true,
      traceIds: this.traceIds,
      ...(this.ignoresMaxSize && { ignoresMaxSize: true }),
    };
  }

  private top(at: number): number {
    const scanner = this.scanner;
    const { bytes, end } = scanner;
    if (at >= end || bytes[at] !== ascii.braceOpen) {
      this.refusal = 'it is not an object';
      return scanner.value(at, 0);
    }
    let p = scanner.enter(at, ascii.braceClose);
    if (p < 0) return -1 - p;
    let seen = 0;
    let badFlag: string | null = null;
    let lists = 0;
    for (;;) {
      const nameAt = scanner.openName(p);
      const name = bodyNames.find(scanner, nameAt);
      seen = bodyNames.note(seen, name, p);
      p = scanner.colon(bodyNames.after);
      if (name < 0) bodyNames.admit(scanner, nameAt, p);
      if (name === bodyProperty.ignoreMaxSize) {
        this.ignoresMaxSize = bytes[p] === ascii.lowerT;
        if (!startsFlag(bytes[p])) badFlag = 'ignoreMaxSize';
      } else if (name === bodyProperty.required) {
        this.isRequired = bytes[p] !== ascii.lowerF;
        if (!startsFlag(bytes[p])) badFlag = 'required';
      } else if (name === bodyProperty.ordered) {
        this.isOrdered = bytes[p] === ascii.lowerT;
        if (!startsFlag(bytes[p])) badFlag = 'ordered';
      }
      if (name === bodyProperty.items || name === bodyProperty.appends) {
        this.refusal = ++lists === 1 ? null : 'it has both "items" and "appends": send one of them';
        this.allowsConditions = name === bodyProperty.appends;
        p = this.list(p);
      } else p = scanner.value(p, 1);
      p = scanner.nextProperty(p);
      if (p < 0) break;
    }
    if (badFlag !== null) this.refusal ??= `"${badFlag}" is not a boolean`;
    return -1 - p;
  }

  /** Adds the items of the array at `at`. Returns the position behind it. Throws JsonError. */
  list(at: number): number {
    const scanner = this.scanner;
    const { bytes, end } = scanner;
    if (at >= end || bytes[at] !== ascii.bracketOpen) {
      this.refusal ??= '"items" is not an array';
      return scanner.value(at, 1);
    }
    let p = scanner.enter(at, ascii.bracketClose);
    if (p < 0) return -1 - p;
    for (;;) {
      if (this.count < limits.pushItemsMax) p = this.item(p);
      else {
        this.refusal ??= `it has more than ${limits.pushItemsMax} items`;
        p = scanner.value(p, 2);
      }
      p = scanner.nextElement(p);
      if (p < 0) return -1 - p;
    }
  }

  /** Returns the position behind the payload at `at`. Throws JsonError. */
  private payload(at: number): number {
    const { scanner } = this;
    this.checker ??= new JsonChecker(scanner.bytes, scanner.end);
    const after = scanner.bytes[at] === ascii.braceOpen ? this.checker.skip(at) : -1;
    return after < 0 ? scanner.value(at, itemDepth) : after;
  }

  /** Adds the item that has matched the pattern of the last one. False: a name is empty or too long, so it has to be read in full. */
  private addMatched(): boolean {
    const { starts, ends } = this.pattern;
    const [partitionStart, partitionEnd] = [starts[hole.partition], ends[hole.partition]];
    const [idStart, idEnd] = [starts[hole.transactionId], ends[hole.transactionId]];
    if (partitionStart === partitionEnd || idStart === idEnd || starts[hole.payload] < 0) return false;
    if (idStart >= 0 && idEnd - idStart > limits.transactionIdBytesMax) return false;
    const row = this.count++ * stride;
    if (row + stride > this.rows.length) this.growRows();
    const { rows } = this;
    for (let at = row; at < row + stride; at++) rows[at] = rows[at - stride];
    const lastStart = rows[row + pushSlice.partitionStart];
    const lastEnd = rows[row + pushSlice.partitionEnd];
    // Later steps tell by the position that two names are the same.
    const isLast = lastEnd - lastStart === partitionEnd - partitionStart && lastEnd < partitionStart;
    if (partitionStart >= 0 && !(isLast && this.scanner.repeats(partitionStart, lastStart, lastEnd))) {
      rows[row + pushSlice.partitionStart] = partitionStart;
      rows[row + pushSlice.partitionEnd] = partitionEnd;
    }
    if (idStart >= 0) {
      rows[row + pushSlice.idStart] = idStart;
      rows[row + pushSlice.idEnd] = idEnd;
    }
    rows[row + pushSlice.payloadStart] = starts[hole.payload];
    rows[row + pushSlice.payloadEnd] = ends[hole.payload];
    return true;
  }

  /** Adds the item at `at`. Returns the position behind it. Throws JsonError. */
  item(at: number, names = itemNames): number {
    const scanner = this.scanner;
    const { bytes, end } = scanner;
    const { field, pattern } = this;
    const after = names === itemNames ? pattern.match(scanner, at) : -1;
    if (after >= 0 && this.addMatched()) return after;
    pattern.begin(at);
    let isUsual = names === itemNames;
    if (at >= end || bytes[at] !== ascii.braceOpen) {
      this.refuse(at, 'is not an object');
      this.count++;
      return scanner.value(at, 2);
    }
    let queueStart: number = noText.missing;
    let queueEnd = 0;
    let partitionStart: number = noText.missing;
    let partitionEnd = 0;
    let idStart: number = noText.missing;
    let idEnd = 0;
    let payloadStart = names === linkNames ? 0 : -1;
    let payloadEnd = 0;
    let delayAt = -1;
    let delayEnd = 0;
    let dueAt = -1;
    let dueEnd = 0;
    let headersStart = 0;
    let headersEnd = 0;
    let seen = 0;
    let p = scanner.enter(at, ascii.braceClose);
    while (p >= 0) {
      const nameAt = scanner.openName(p);
      const name = names.find(scanner, nameAt);
      seen = names.note(seen, name, p);
      p = scanner.colon(names.after);
      const valueAt = p;
      isUsual &&= name >= 0 && name <= property.payload;
      switch (name) {
        case property.queue:
          p = field.read(scanner, p, itemDepth);
          queueStart = field.exactStart;
          queueEnd = field.end;
          break;
        case property.partition:
          p = field.read(scanner, p, itemDepth);
          partitionStart = field.exactStart;
          partitionEnd = field.end;
          pattern.addString(scanner, hole.partition, valueAt, p);
          break;
        case property.transactionId:
          p = field.read(scanner, p, itemDepth);
          idStart = field.exactStart;
          idEnd = field.end;
          pattern.addString(scanner, hole.transactionId, valueAt, p);
          break;
        case property.payload:
          payloadStart = p;
          p = this.payload(p);
          payloadEnd = p;
          pattern.add(hole.payload, valueAt, p);
          break;
        case property.delayMs:
          delayAt = p;
          p = scanner.value(p, itemDepth);
          delayEnd = p;
          break;
        case property.dueAt:
          dueAt = p;
          p = scanner.value(p, itemDepth);
          dueEnd = p;
          break;
        case property.headers:
          headersStart = p;
          p = scanner.value(p, itemDepth);
          headersEnd = p;
          break;
        case property.expectedOffset:
        case property.expectedLogStartOffset:
        case property.expectedTs:
          p = this.condition(at, pushFields[name], p);
          break;
        default:
          names.admit(scanner, nameAt, p);
          p = this.otherField(nameAt, names.after - 1, p);
      }
      p = scanner.nextProperty(p);
    }
    p = -1 - p;
    if (isUsual) pattern.complete(p);
    if (queueStart < 0) this.refuseText(at, 'queue', queueStart);
    else if (queueStart === queueEnd) this.refuse(at, 'has an empty "queue"');
    if (payloadStart < 0) this.refuse(at, 'has no "payload"');
    if (partitionStart < noText.missing) {
      this.refuseText(at, 'partition', partitionStart);
    } else if (partitionStart < 0 || partitionStart === partitionEnd) {
      if (this.defaultAt < 0) this.appendDefault();
      partitionStart = this.defaultAt;
      partitionEnd = partitionStart + defaultPartition.length;
    }
    if (idStart < noText.missing) {
      this.refuseText(at, 'transactionId', idStart);
    } else if (idStart < 0 || idStart === idEnd) {
      // An empty id cannot tell messages apart, so it counts as none.
      idStart = -1;
      idEnd = -1;
    } else if (idEnd - idStart > limits.transactionIdBytesMax) {
      this.refuse(at, `has a "transactionId" of more than ${limits.transactionIdBytesMax} bytes`);
    }
    if (
      (this.isNoted(this.expectedLogStarts) || this.isNoted(this.expectedTimes)) &&
      !this.isNoted(this.expectedOffsets)
    )
      this.refuse(at, 'has a condition that needs an "expectedOffset"');
    if (delayAt >= 0 && dueAt >= 0) this.refuse(at, 'has both "delayMs" and "dueAt": send one of them');
    else if (delayAt >= 0) this.noteDue(this.delayOf(at, textOf(bytes, delayAt, delayEnd)));
    else if (dueAt >= 0) this.noteDue(this.timeOf(at, textOf(bytes, dueAt, dueEnd)));
    if (headersEnd > headersStart && !this.acceptsHeaders(at, bytes, headersStart, headersEnd))
      headersEnd = headersStart;
    const row = this.count * stride;
    if (row + stride > this.rows.length) this.growRows();
    const rows = this.rows;
    rows[row + pushSlice.queueStart] = queueStart;
    rows[row + pushSlice.queueEnd] = queueEnd;
    rows[row + pushSlice.partitionStart] = partitionStart;
    rows[row + pushSlice.partitionEnd] = partitionEnd;
    rows[row + pushSlice.idStart] = idStart;
    rows[row + pushSlice.idEnd] = idEnd;
    rows[row + pushSlice.payloadStart] = payloadStart;
    rows[row + pushSlice.payloadEnd] = payloadEnd;
    rows[row + pushSlice.headersStart] = headersStart;
    rows[row + pushSlice.headersEnd] = headersEnd;
    this.count++;
    return p;
  }

  /** Reads the value at `valueAt`, for the item at `at`. Returns the position after it. */
  private condition(at: number, name: string, valueAt: number): number {
    const after = this.scanner.value(valueAt, itemDepth);
    const text = textOf(this.scanner.bytes, valueAt, after);
    if (text === 'null') return after;
    const offset = wholeNumber(text);
    if (!this.allowsConditions) {
      const place = this.keepsTraceIds
        ? 'an operation of the type "append"'
        : 'the list "appends", in place of "items"';
      this.refuse(at, `has an "${name}": put it into ${place}`);
    } else if (name === 'expectedTs') {
      const time = text.startsWith('"') ? this.readTime(JSON.parse(text) as string) : undefined;
      if (time === undefined) this.refuse(at, `has an "${name}" that is not an ISO-8601 time: ${shown(text)}`);
      else this.expectedTimes = this.noted(this.expectedTimes, time);
    } else if (!Number.isSafeInteger(offset) || offset < 0)
      this.refuse(at, `has an "${name}" that is not a non-negative integer: ${shown(text)}`);
    else if (name === 'expectedOffset') this.expectedOffsets = this.noted(this.expectedOffsets, offset);
    else this.expectedLogStarts = this.noted(this.expectedLogStarts, offset);
    return after;
  }

  /** Reads the value at `at` of a field outside `pushFields`. Returns the position after it. */
  private otherField(nameStart: number, nameEnd: number, at: number): number {
    const { bytes } = this.scanner;
    const after = this.scanner.value(at, itemDepth);
    const isTraceId = this.keepsTraceIds && sameBytes(bytes, nameStart, nameEnd, traceIdName, 0, traceIdName.length);
    const value: unknown = isTraceId && after - at <= traceIdBytesMax ? JSON.parse(textOf(bytes, at, after)) : null;
    if (isUuid(value)) {
      this.traceIds ??= [];
      this.traceIds[this.count] = uuidBytes(value);
    }
    return after;
  }

  /** True when the item has headers to store; false for `null`, an empty object, and refused headers. */
  private acceptsHeaders(at: number, bytes: Uint8Array, start: number, end: number): boolean {
    if (end - start > limits.headersBytesMax) {
      this.refuse(at, `has "headers" of more than ${limits.headersBytesMax} bytes`);
      return false;
    }
    const headers: unknown = JSON.parse(textOf(bytes, start, end));
    if (headers === null) return false;
    if (typeof headers !== 'object' || Array.isArray(headers)) {
      this.refuse(at, 'has "headers" that are not an object');
      return false;
    }
    const values = Object.values(headers);
    if (values.every((value) => typeof value === 'string')) {
      // JSON.parse keeps only the last of several equal keys. Each member has two strings and so four quotes; more
      // quotes mean that a key is doubled.
      if (quotesIn(bytes, start, end) !== values.length * 4) {
        const doubled = findDoubledKey(bytes.subarray(start, end), limits.jsonDepthMax);
        if (doubled !== undefined) throw new JsonError('doubled', start + doubled.position, doubled.reason);
      }
      return values.length > 0;
    }
    this.refuse(at, 'has "headers" with a value that is not a string');
    return false;
  }

  private noteDue(due: number): void {
    if (!Number.isNaN(due)) this.due = this.noted(this.due, due);
  }

  /** The list with a value for the current item. */
  private noted(list: Float64Array | null, value: number): Float64Array {
    const values = list !== null && this.count < list.length ? list : withRoom(list, Math.max(16, this.count * 2));
    values[this.count] = value;
    return values;
  }

  private isNoted(list: Float64Array | null): boolean {
    return list !== null && this.count < list.length && !Number.isNaN(list[this.count]);
  }

  /** A delay as stored in PushItems; NaN when it is refused. */
  private delayOf(at: number, text: string): number {
    // A delay is often computed, so it may have a fraction, or have passed already.
    const delayMs = Math.min(Math.max(0, Math.ceil(Number(text))), Number.MAX_VALUE);
    if (delayMs >= 0) return -1 - delayMs * usPerMs;
    this.refuse(at, `has a "delayMs" that is not a number of milliseconds: ${shown(text)}`);
    return Number.NaN;
  }

  private timeOf(at: number, text: string): number {
    const dueUs = text.startsWith('"') ? this.readTime(JSON.parse(text) as string) : wholeNumber(text) * usPerMs;
    // A text may be a time before 1970, which counts as passed. A negative number is refused: it is more likely a wrong
    // delay.
    if (dueUs !== undefined && (dueUs >= 0 || text.startsWith('"'))) return Math.max(dueUs, 0);
    this.refuse(at, `has a "dueAt" that is neither an ISO-8601 time nor milliseconds since 1970: ${shown(text)}`);
    return Number.NaN;
  }

  private appendDefault(): void {
    const { appended } = this.field;
    this.defaultAt = this.scanner.end + appended.length;
    appended.raw(defaultPartition);
  }

  private growRows(): void {
    const larger = new Int32Array(this.rows.length * 2);
    larger.set(this.rows);
    this.rows = larger;
  }

  private refuseText(at: number, name: string, why: number): void {
    if (why === noText.missing) this.refuse(at, `has no "${name}"`);
    else if (why === noText.wrongType) this.refuse(at, `has a "${name}" that is not a string`);
    else this.refuse(at, `has a "${name}" with an unpaired surrogate`);
  }

  private refuse(at: number, what: string): void {
    this.refusal ??= `item ${this.count} (at byte ${at}) ${what}`;
  }
}

const usPerMs = 1000;

/** The values with room for `count` items; new items have none. */
function withRoom(values: Float64Array | null, count: number): Float64Array {
  if (values !== null && values.length >= count) return values;
  const larger = new Float64Array(count).fill(Number.NaN);
  if (values !== null) larger.set(values);
  return larger;
}

/** Characters of a text shown in an error. */
const shownLengthMax = 64;

function shown(text: string): string {
  return text.length > shownLengthMax ? `${text.slice(0, shownLengthMax)}…` : text;
}

/** The value of a JSON text that is a whole number; NaN for any other text. */
function wholeNumber(text: string): number {
  const value = /^-?\d/.test(text) ? Number(text) : Number.NaN;
  return Number.isInteger(value) ? value : value === Number.POSITIVE_INFINITY ? Number.MAX_VALUE : Number.NaN;
}

const scan = new PushScan();

/**
 * Parses a push body. Only `items.bytes` refers to the body: it is the body itself, or a copy of it when text had to be
 * appended. `readTime` converts a `dueAt` that is a text. The arrays are new and belong to the caller; `hashes` is
 * still empty.
 */
export function scanPushBody(body: Uint8Array, readTime: TimeReader = noTimes): ScannedPush {
  return scan.run(body, readTime);
}

/**
 * Fills `items.hashes` for the items [from, to), by default all: the hash of each item's partition name (without the
 * queue) and of its transactionId.
 */
export function hashPushItems(items: PushItems, hasher: Hasher, from = 0, to = items.count): void {
  const { bytes, slices, hashes } = items;
  let start = -1;
  let end = -1;
  let high = 0;
  let low = 0;
  for (let i = from; i < to; i++) {
    const row = i * stride;
    const out = i * pushHash.stride;
    const nameStart = slices[row + pushSlice.partitionStart];
    const nameEnd = slices[row + pushSlice.partitionEnd];
    if (
      start < 0 ||
      !((nameStart === start && nameEnd === end) || sameBytes(bytes, nameStart, nameEnd, bytes, start, end))
    ) {
      hasher.hash(bytes, nameStart, nameEnd);
      high = hasher.high;
      low = hasher.low;
    }
    start = nameStart;
    end = nameEnd;
    hashes[out + pushHash.partitionHigh] = high;
    hashes[out + pushHash.partitionLow] = low;
    const idStart = slices[row + pushSlice.idStart];
    if (idStart >= 0) {
      hasher.hash(bytes, idStart, slices[row + pushSlice.idEnd]);
      hashes[out + pushHash.idHigh] = hasher.high;
      hashes[out + pushHash.idLow] = hasher.low;
    } else {
      hashes[out + pushHash.idHigh] = 0;
      hashes[out + pushHash.idLow] = 0;
    }
  }
}

/** Number of quotes that begin or end a string. */
function quotesIn(bytes: Uint8Array, start: number, end: number): number {
  let quotes = 0;
  for (let p = start; p < end; p++) {
    if (bytes[p] === ascii.backslash) p++;
    else if (bytes[p] === ascii.quote) quotes++;
  }
  return quotes;
}
