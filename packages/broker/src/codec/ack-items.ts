/**
 * Parser of the body of an acknowledgement. An object is one item; an object with a non-empty `acknowledgments` array
 * has as many items as the array has elements, whatever their types.
 *
 * The whole body is refused only when it is no JSON object, its group cannot be the name of a group, or a field is undeclared or invalid. An unusable
 * value of a single item is answered per item: a bad partitionId becomes pid −1, a bad transactionId the empty one, a
 * bad leaseId −1 (a lease id was sent, and no lease of this broker has it).
 *
 * A property that is read may occur only once in its object. The caller has checked that the body is UTF-8.
 */
import { type AckBody, type AckItem, limits, queueOptionTable } from '@lanemq/protocol';
import {
  type AckItems,
  type AckStatus,
  ackStatus,
  type BrokerIdentity,
  defaultGroup,
  type IdParts,
  idTextLength,
  leaseStampOf,
  parseId,
  partitionIdIndex,
  type SentResult,
  untilTimeOnly,
} from '../core/mod.ts';
import { DeclaredFields, messageFields } from './declared-fields.ts';
import type { Hasher } from './hasher.ts';
import { ItemPattern } from './item-pattern.ts';
import { ascii, JsonError, JsonScanner } from './json-scanner.ts';
import { noText, sameBytes, TextField } from './json-text.ts';
import { asciiBytes, ByteWriter } from './json-writer.ts';
import { NotedTexts } from './noted-texts.ts';
import { RepeatedText } from './repeated-text.ts';
import { textOf } from './utf8.ts';

export type ScannedAck =
  | {
      readonly ok: true;
      readonly group: string;
      readonly wantsCounts?: boolean;
      readonly items: AckItems;
      /** Unknown values of `status`, as JSON texts; the first few. */
      readonly unknownStatuses: readonly string[];
    }
  /** `message` is for people and begins with `bad ack body:`. */
  | { readonly ok: false; readonly message: string };

/** After an ack of more items than this the working arrays are dropped, so that a large one does not stay in memory. */
const keptItemsMax = 16_384;
const firstItems = 64;

/** Fields of an ack; the last three belong to the whole body. */
const ackFields = [
  'transactionId',
  'partitionId',
  'leaseId',
  'status',
  'error',
  'unhandled',
  'delayMs',
  'suspend',
  'untilEvents',
  'retryLimit',
  'waitsFor',
  'offset',
  'result',
  'resultTtlSeconds',
  'deferred',
  'consumerGroup',
  'acknowledgments',
  'answer',
] as const satisfies readonly (keyof AckItem | keyof AckBody)[];
const names = new DeclaredFields('an ack', ackFields, messageFields);
const operationNames = new DeclaredFields('an ack', ackFields, ['type', ...messageFields]);
const property = {
  transactionId: 0,
  partitionId: 1,
  leaseId: 2,
  status: 3,
  error: 4,
  unhandled: 5,
  delayMs: 6,
  suspend: 7,
  untilEvents: 8,
  retryLimit: 9,
  waitsFor: 10,
  offset: 11,
  result: 12,
  resultTtlSeconds: 13,
  deferred: 14,
  consumerGroup: 15,
  acknowledgments: 16,
  answer: 17,
} as const;

/** The values in which the items of a batch usually differ. */
const hole = { transactionId: property.transactionId, partitionId: property.partitionId } as const;

const countsWord = asciiBytes('"counts"');

/** Queen MQ's words. Any other one fails the message, which an unknown word must never complete. */
const statuses = new Map<string, AckStatus>([
  ['completed', ackStatus.completed],
  ['failed', ackStatus.failed],
  ['retry', ackStatus.retry],
  ['dlq', ackStatus.dlq],
  ['success', ackStatus.completed],
  ['acked', ackStatus.completed],
  ['ok', ackStatus.completed],
]);
const statusWords = [...statuses].map(([word, status]) => ({ word: asciiBytes(word), status }));

export function ackStatusOf(word: string): AckStatus {
  return word === '' ? ackStatus.completed : (statuses.get(word.toLowerCase()) ?? ackStatus.failed);
}

/** An item while it is read. Texts are positions in the body, or behind its end in the appended bytes. */
interface OpenItem {
  idStart: number;
  idEnd: number;
  pid: number;
  leaseStamp: number;
  status: AckStatus;
  errorStart: number;
  errorEnd: number;
  /** The client fetched the message and never began it. Only used for `retry`. */
  isUnhandled: boolean;
  isDeferred: boolean;
  /** −1 = none. */
  delayMs: number;
  /** Position of `suspend` if it is true; −1 = it is not. */
  suspendAt: number;
  /** −1 = none. */
  untilEvents: number;
  /** JSON text. */
  waitsFor: string | null;
  /** −1 = none. */
  retryLimit: number;
  /** −1 = none. */
  offset: number;
  /** −1 = none. */
  resultStart: number;
  resultEnd: number;
  resultTtlSeconds: number;
}

function openItem(): OpenItem {
  return {
    idStart: -1,
    idEnd: 0,
    pid: -1,
    leaseStamp: 0,
    status: ackStatus.completed,
    errorStart: -1,
    errorEnd: 0,
    isUnhandled: false,
    isDeferred: false,
    delayMs: -1,
    suspendAt: -1,
    untilEvents: -1,
    waitsFor: null,
    retryLimit: -1,
    offset: -1,
    resultStart: -1,
    resultEnd: 0,
    resultTtlSeconds: limits.resultTtlSecondsDefault,
  };
}

function clearItem(item: OpenItem): void {
  item.idStart = -1;
  item.idEnd = 0;
  item.pid = -1;
  item.leaseStamp = 0;
  item.status = ackStatus.completed;
  item.errorStart = -1;
  item.errorEnd = 0;
  item.isUnhandled = false;
  item.isDeferred = false;
  item.delayMs = -1;
  item.suspendAt = -1;
  item.untilEvents = -1;
  item.waitsFor = null;
  item.retryLimit = -1;
  item.offset = -1;
  item.resultStart = -1;
  item.resultTtlSeconds = limits.resultTtlSecondsDefault;
}

const noIdentity: BrokerIdentity = { shard: 0, saltHigh: 0, saltLow: 0, seedHigh: 0, seedLow: 0 };

const severalGroups = 'it names several consumer groups: send one request for each';

class TooManyItems extends Error {
  constructor() {
    super(`more than ${limits.ackItemsMax} acknowledgments: send them in several requests`);
  }
}

export class AckScan {
  private readonly scanner = new JsonScanner(limits.jsonDepthMax);
  private identity: BrokerIdentity = noIdentity;
  private readonly field = new TextField();
  private readonly outer = openItem();
  private readonly inner = openItem();
  private readonly pattern = new ItemPattern();
  private groupStart = -1;
  private groupEnd = 0;
  private readonly groups = new RepeatedText();

  private count = 0;
  private readonly ids = new ByteWriter(4096);
  private ends = new Int32Array(firstItems + 1);
  private pids = new Float64Array(firstItems);
  private leaseStamps = new Float64Array(firstItems);
  private statuses = new Uint8Array(firstItems);
  private errors: (string | null)[] = [];
  /** Null until an item has a delay. */
  private delaysMs: number[] | null = null;
  /** Null until an item suspends. */
  private suspensions: number[] | null = null;
  private waitsFor: (string | null)[] | null = null;
  /** Null until an item has a retry limit. */
  private retryLimits: number[] | null = null;
  /** Null until an item is deferred. */
  private deferrals: boolean[] | null = null;
  /** Null until an item has an offset. */
  private offsetHints: number[] | null = null;
  /** Null until an item has a result. */
  private results: (SentResult | null)[] | null = null;

  /** Position and stamp of the last leaseId: the items of one batch mostly have the same lease. */
  private leaseStart = -1;
  private leaseEnd = -1;
  private wantsCounts = false;
  private leaseStamp = 0;
  private readonly parts: IdParts = { stampUs: 0, number: 0, index: 0 };
  private readonly unknownStatuses = new NotedTexts();
  /** The group that the items of a batch name, as popped messages do; null = none does. */
  private itemGroup: string | null = null;
  private readonly names: DeclaredFields;

  /** @param isOperation the items are operations of a transaction, which reads their `type` and group */
  constructor(isOperation = false) {
    this.names = isOperation ? operationNames : names;
  }

  run(body: Uint8Array, identity: BrokerIdentity): ScannedAck {
    this.scanner.open(body);
    this.clear(identity);
    clearItem(this.outer);
    const result = this.scan();
    this.end();
    return result;
  }

  /** Begins with a body in which `caller` finds the items, and hands them to `item`. Then it takes them, and calls `end`. */
  begin(caller: JsonScanner, identity: BrokerIdentity): void {
    this.scanner.openPart(caller, caller.end);
    this.clear(identity);
  }

  private clear(identity: BrokerIdentity): void {
    this.identity = identity;
    this.field.appended.reset();
    this.wantsCounts = false;
    this.groupStart = noText.missing;
    this.itemGroup = null;
    this.leaseStart = -1;
    this.clearItems();
  }

  /** Adds the item at `at`, of whatever type it is. Returns the position behind it. Throws JsonError. */
  item(at: number): number {
    const { scanner, pattern, inner } = this;
    let after = pattern.match(scanner, at);
    if (after >= 0) this.fillHoles(inner);
    else {
      clearItem(inner);
      pattern.begin(at);
      const isObject = at < scanner.end && scanner.bytes[at] === ascii.braceOpen;
      after = isObject ? this.object(at, inner, 3) : scanner.value(at, 2);
      if (isObject) pattern.complete(after);
    }
    this.close(inner, at);
    return after;
  }

  /** Turns the last item into the one that has matched its pattern. */
  private fillHoles(item: OpenItem): void {
    const { starts, ends } = this.pattern;
    if (starts[hole.partitionId] >= 0) item.pid = this.partition(starts[hole.partitionId], ends[hole.partitionId]);
    if (starts[hole.transactionId] < 0) return;
    item.idStart = starts[hole.transactionId];
    item.idEnd = ends[hole.transactionId];
  }

  /** The items since `begin`, and the notes on them. */
  take(): Pick<ScannedAck & { ok: true }, 'items' | 'unknownStatuses'> {
    const unknownStatuses = this.unknownStatuses.take();
    return { items: this.items(), unknownStatuses };
  }

  /** Forgets the body. */
  end(): void {
    // Drops the texts noted for a body that was refused.
    this.unknownStatuses.take();
    this.scanner.close();
    this.clearItems();
    if (this.pids.length > keptItemsMax) this.allocate(firstItems);
  }

  private scan(): ScannedAck {
    const scanner = this.scanner;
    const { bytes, end } = scanner;
    try {
      const at = scanner.space(0);
      const isObject = at < end && bytes[at] === ascii.braceOpen;
      scanner.finish(isObject ? this.object(at, this.outer, 1) : scanner.value(at, 0));
      if (!isObject) return { ok: false, message: 'bad ack body: it is not an object' };
      if (this.count === 0) this.close(this.outer, at);
    } catch (error) {
      if (!(error instanceof JsonError || error instanceof TooManyItems)) throw error;
      return { ok: false, message: `bad ack body: ${error.message}` };
    }
    if (this.groupStart < noText.missing) {
      const why = this.groupStart === noText.wrongType ? 'is not a string' : 'contains an unpaired surrogate';
      return { ok: false, message: `bad ack body: "consumerGroup" ${why}` };
    }
    const isNamed = this.groupStart >= 0 && this.groupEnd > this.groupStart;
    const group = isNamed ? this.textAt(this.groupStart, this.groupEnd) : (this.itemGroup ?? defaultGroup);
    if (group !== (this.itemGroup ?? group)) return { ok: false, message: `bad ack body: ${severalGroups}` };
    return { ok: true, group, wantsCounts: this.wantsCounts, ...this.take() };
  }

  private items(): AckItems {
    const count = this.count;
    return {
      count,
      bytes: this.ids.take(),
      ends: this.ends.slice(0, count + 1),
      hashes: new Uint32Array(count * 2),
      pids: this.pids.slice(0, count),
      leaseStamps: this.leaseStamps.slice(0, count),
      statuses: this.statuses.slice(0, count),
      errors: this.errors,
      ...(this.delaysMs !== null && { delaysMs: this.delaysMs }),
      ...(this.suspensions !== null && { suspensions: this.suspensions }),
      ...(this.waitsFor !== null && { waitsFor: this.waitsFor }),
      ...(this.retryLimits !== null && { retryLimits: this.retryLimits }),
      ...(this.deferrals !== null && { deferrals: this.deferrals }),
      ...(this.results !== null && { results: this.results }),
      ...(this.offsetHints !== null && { offsetHints: this.offsetHints }),
      offsets: null,
    };
  }

  /** Reads the object at `at` with the properties of an item. The outermost object (depth 1) has three more. */
  private object(at: number, item: OpenItem, depth: number): number {
    const scanner = this.scanner;
    const { field, names } = this;
    const { bytes } = scanner;
    let seen = 0;
    // A field of an item, which beside `acknowledgments` would not apply to them.
    let ownName = -1;
    let p = scanner.enter(at, ascii.braceClose);
    while (p >= 0) {
      const nameAt = scanner.openName(p);
      const name = names.find(scanner, nameAt);
      seen = names.note(seen, name, p);
      const valueAt = scanner.colon(names.after);
      if (depth === 1 && name >= 0 && name < property.consumerGroup && bytes[valueAt] !== ascii.lowerN) ownName = name;
      if (name >= 0 && name <= property.error) {
        p = field.read(scanner, valueAt, depth);
        if (name === property.status) this.takeStatus(item, valueAt, p);
        else this.assign(name, item);
        if (depth > 1 && name <= hole.partitionId) this.pattern.addString(scanner, name, valueAt, p);
      } else if (name === property.consumerGroup) {
        p = field.read(scanner, valueAt, depth);
        this.takeGroup(depth, valueAt);
      } else if (name === property.acknowledgments && depth === 1) p = this.list(valueAt);
      else {
        p = scanner.value(valueAt, depth);
        if (name < 0) names.admit(scanner, nameAt, valueAt);
        else if (bytes[valueAt] !== ascii.lowerN) this.takeValue(name, item, valueAt, p, depth, at);
      }
      p = scanner.nextProperty(p);
    }
    if (ownName >= 0 && this.count > 0)
      throw new JsonError('field', at, `${ackFields[ownName]} is beside "acknowledgments": put it into each of them`);
    return -1 - p;
  }

  /** Sets a property that is not a string from the JSON text [from, to), which is not null. */
  private takeValue(name: number, item: OpenItem, from: number, to: number, depth: number, itemAt: number): void {
    const { bytes } = this.scanner;
    switch (name) {
      case property.offset:
        item.offset = this.decimal(from, to);
        break;
      case property.unhandled:
        item.isUnhandled = readFlag(bytes, from, 'unhandled');
        break;
      case property.deferred:
        item.isDeferred = readFlag(bytes, from, 'deferred');
        break;
      case property.delayMs:
        item.delayMs = readDelay(bytes, from, to, itemAt);
        break;
      case property.suspend:
        if (readFlag(bytes, from, 'suspend')) item.suspendAt = from;
        break;
      case property.untilEvents:
        item.untilEvents = readCount(bytes, from, to, 'untilEvents');
        break;
      case property.retryLimit:
        item.retryLimit = readCount(bytes, from, to, 'retryLimit');
        break;
      case property.waitsFor:
        if (to - from > limits.waitsForBytesMax)
          throw new JsonError('value', from, `"waitsFor" has more than ${limits.waitsForBytesMax} bytes`);
        item.waitsFor = textOf(bytes, from, to);
        break;
      case property.result:
        item.resultStart = from;
        item.resultEnd = to;
        break;
      case property.resultTtlSeconds:
        item.resultTtlSeconds = readTtl(bytes, from, to);
        break;
      default:
        if (depth > 1) throw new JsonError('field', from, `${ackFields[name]} belongs to the body, not to one ack`);
        this.wantsCounts = sameBytes(bytes, from, to, countsWord, 0, countsWord.length);
        if (!this.wantsCounts) throw new JsonError('value', from, '"answer" must be "counts", or be omitted');
    }
  }

  /** Notes the group from the text just read. */
  private takeGroup(depth: number, valueAt: number): void {
    const { exactStart: start, end } = this.field;
    if (depth === 1) {
      this.groupStart = start;
      this.groupEnd = end;
    } else if (this.names === names && start !== noText.missing && start !== end) {
      if (start < 0) throw new JsonError('value', valueAt, '"consumerGroup" is not the name of a group');
      const group = this.textAt(start, end);
      this.itemGroup ??= group;
      if (group !== this.itemGroup) throw new JsonError('value', valueAt, severalGroups);
    }
  }

  /** Sets the status of the item from the text just read, which is the JSON text [from, to) of the body. */
  private takeStatus(item: OpenItem, from: number, to: number): void {
    const { start, end } = this.field;
    if (start === noText.missing || start === end) return;
    if (start < 0) throw new JsonError('value', from, '"status" must be "completed", "failed", "retry" or "dlq"');
    const bytes = this.bytesAt(start);
    const at = this.offset(start);
    for (const { word, status } of statusWords) {
      if (word.length !== end - start || !equalsIgnoringCase(bytes, at, word)) continue;
      item.status = status;
      return;
    }
    item.status = ackStatus.failed;
    this.unknownStatuses.note(this.scanner.bytes, from, to);
  }

  private list(at: number): number {
    const scanner = this.scanner;
    const { bytes, end } = scanner;
    this.clearItems();
    if (at >= end || bytes[at] !== ascii.bracketOpen) return scanner.value(at, 1);
    let p = scanner.enter(at, ascii.bracketClose);
    while (p >= 0) {
      if (this.count === limits.ackItemsMax) throw new TooManyItems();
      p = scanner.nextElement(this.item(p));
    }
    return -1 - p;
  }

  /** Sets the property `name` of the item from the text just read. */
  private assign(name: number, item: OpenItem): void {
    const { start, end } = this.field;
    switch (name) {
      case property.transactionId:
        item.idStart = this.field.exactStart;
        item.idEnd = end;
        break;
      case property.partitionId:
        item.pid = start < 0 ? -1 : this.partition(start, end);
        break;
      case property.leaseId:
        item.leaseStamp = start === noText.missing || start === end ? 0 : start < 0 ? -1 : this.lease(start, end);
        break;
      default:
        item.errorStart = start;
        item.errorEnd = end;
    }
  }

  private close(item: OpenItem, at: number): void {
    refuseMisplaced(item, at);
    if (this.count >= this.pids.length) this.allocate(this.count * 2);
    const i = this.count++;
    if (item.idStart >= 0)
      this.ids.copy(this.bytesAt(item.idStart), this.offset(item.idStart), this.offset(item.idEnd));
    this.ends[i + 1] = this.ids.length;
    this.pids[i] = item.pid;
    this.leaseStamps[i] = item.leaseStamp;
    this.statuses[i] = item.isUnhandled && item.status === ackStatus.retry ? ackStatus.unhandled : item.status;
    this.errors.push(this.errorText(item.errorStart, item.errorEnd));
    if (item.offset >= 0) this.offsetHints ??= new Array<number>(i).fill(-1);
    this.offsetHints?.push(item.offset);
    this.closeSuspension(item, i);
    const defers = item.delayMs >= 0 && (item.status === ackStatus.failed || item.status === ackStatus.retry);
    if (defers) this.delaysMs ??= new Array<number>(i).fill(-1);
    this.delaysMs?.push(defers ? item.delayMs : -1);
    const hasLimit = item.retryLimit >= 0 && item.status === ackStatus.failed;
    if (hasLimit) this.retryLimits ??= new Array<number>(i).fill(-1);
    this.retryLimits?.push(hasLimit ? item.retryLimit : -1);
    if (item.isDeferred) this.deferrals ??= new Array<boolean>(i).fill(false);
    this.deferrals?.push(item.isDeferred);
    const hasResult = item.resultStart >= 0 && item.status === ackStatus.completed;
    if (hasResult) this.results ??= new Array<SentResult | null>(i).fill(null);
    this.results?.push(hasResult ? this.resultOf(item) : null);
  }

  private closeSuspension(item: OpenItem, index: number): void {
    const { suspendAt, untilEvents, status } = item;
    if (suspendAt >= 0) {
      if (status !== ackStatus.retry || item.isUnhandled)
        throw new JsonError('value', suspendAt, '"suspend" needs the status retry, without "unhandled"');
      if (item.delayMs < 0 && untilEvents < 0)
        throw new JsonError('value', suspendAt, '"suspend" needs "delayMs" or "untilEvents"');
      if (item.delayMs < 0) item.delayMs = limits.dueDelayMsMax;
      this.suspensions ??= new Array<number>(index).fill(-1);
    }
    this.suspensions?.push(suspendAt < 0 ? -1 : untilEvents < 0 ? untilTimeOnly : untilEvents);
    if (item.waitsFor !== null) this.waitsFor ??= new Array<string | null>(index).fill(null);
    this.waitsFor?.push(suspendAt < 0 ? null : item.waitsFor);
  }

  private resultOf({ resultStart, resultEnd, resultTtlSeconds }: OpenItem): SentResult {
    const fits = resultEnd - resultStart <= limits.logValueBytesMax;
    return { text: fits ? textOf(this.scanner.bytes, resultStart, resultEnd) : null, ttlSeconds: resultTtlSeconds };
  }

  /** The error text, cut at a character when it is longer than the limit; null when there is none. */
  private errorText(start: number, end: number): string | null {
    if (start < 0) return null;
    const bytes = this.bytesAt(start);
    const from = this.offset(start);
    let to = this.offset(end);
    if (to - from > limits.errorTextBytesMax) {
      to = from + limits.errorTextBytesMax;
      // Bytes 10xxxxxx continue a character that began before them.
      while (to > from && (bytes[to] & 0xc0) === 0x80) to--;
    }
    return textOf(bytes, from, to);
  }

  /** Pid of a partition, given by its number in decimal, or by its UUID as shown in partitions and messages. */
  private partition(start: number, end: number): number {
    if (end - start === idTextLength) {
      const { parts } = this;
      const from = this.offset(start);
      const isId = parseId(this.identity, this.bytesAt(start), from, from + idTextLength, parts);
      return isId && parts.index === partitionIdIndex ? parts.number : -1;
    }
    return this.decimal(start, end);
  }

  private decimal(start: number, end: number): number {
    if (start === end) return -1;
    const bytes = this.bytesAt(start);
    const to = this.offset(end);
    let value = 0;
    for (let p = this.offset(start); p < to; p++) {
      const digit = bytes[p] - ascii.zero;
      if (digit < 0 || digit > 9) return -1;
      value = value * 10 + digit;
      if (value > Number.MAX_SAFE_INTEGER) return -1;
    }
    return value;
  }

  private lease(start: number, end: number): number {
    const body = this.scanner.bytes;
    if (start >= body.length)
      return leaseStampOf(this.identity, this.field.appended.bytes, this.offset(start), this.offset(end));
    if (this.leaseStart >= 0 && sameBytes(body, start, end, body, this.leaseStart, this.leaseEnd))
      return this.leaseStamp;
    this.leaseStart = start;
    this.leaseEnd = end;
    this.leaseStamp = leaseStampOf(this.identity, body, start, end);
    return this.leaseStamp;
  }

  private textAt(start: number, end: number): string {
    return this.groups.of(this.bytesAt(start), this.offset(start), this.offset(end));
  }

  /** The bytes that hold a position. From the end of the body on, positions refer to the appended bytes. */
  private bytesAt(start: number): Uint8Array {
    return start < this.scanner.end ? this.scanner.bytes : this.field.appended.bytes;
  }

  private offset(position: number): number {
    return position < this.scanner.end ? position : position - this.scanner.end;
  }

  private clearItems(): void {
    this.count = 0;
    this.pattern.begin(0);
    this.ids.reset();
    // The caller owns the errors of its answer.
    this.errors = [];
    this.delaysMs = null;
    this.results = null;
    this.suspensions = null;
    this.waitsFor = null;
    this.retryLimits = null;
    this.deferrals = null;
    this.offsetHints = null;
  }

  private allocate(size: number): void {
    const kept = Math.min(this.count, size);
    const { ends, pids, leaseStamps, statuses } = this;
    this.ends = new Int32Array(size + 1);
    this.pids = new Float64Array(size);
    this.leaseStamps = new Float64Array(size);
    this.statuses = new Uint8Array(size);
    this.ends.set(ends.subarray(0, kept + 1));
    this.pids.set(pids.subarray(0, kept));
    this.leaseStamps.set(leaseStamps.subarray(0, kept));
    this.statuses.set(statuses.subarray(0, kept));
  }
}

/** Throws JsonError for a field that shows that the sender meant another status. */
function refuseMisplaced(item: OpenItem, at: number): void {
  if (item.status !== ackStatus.completed) {
    if (item.resultStart >= 0) throw new JsonError('field', at, '"result" needs the status completed');
  } else if (item.delayMs >= 0 || item.retryLimit >= 0 || item.isUnhandled) {
    const name = item.delayMs >= 0 ? 'delayMs' : item.isUnhandled ? 'unhandled' : 'retryLimit';
    throw new JsonError('field', at, `"${name}" needs the status failed or retry: a completed message does not return`);
  }
  if (item.isDeferred && item.status !== ackStatus.retry)
    throw new JsonError('field', at, '"deferred" needs the status retry');
  if (item.suspendAt < 0 && (item.untilEvents >= 0 || item.waitsFor !== null))
    throw new JsonError('field', at, `"${item.waitsFor === null ? 'untilEvents' : 'waitsFor'}" needs "suspend"`);
}

function readFlag(bytes: Uint8Array, at: number, name: string): boolean {
  if (bytes[at] === ascii.lowerT || bytes[at] === ascii.lowerF) return bytes[at] === ascii.lowerT;
  throw new JsonError('value', at, `"${name}" must be true or false`);
}

/** The `delayMs` in the JSON text [from, to). Delays are often computed, so one may have a fraction, or have passed. */
function readDelay(bytes: Uint8Array, from: number, to: number, itemAt: number): number {
  const delayMs = Math.ceil(Number(textOf(bytes, from, to)));
  // The TypeScript SDK learns from the refusal of this item that the broker reads delays.
  const isProbe = delayMs < 0 && textOf(bytes, itemAt, from).includes('"partitionId":"probe"');
  if (delayMs <= limits.dueDelayMsMax && !isProbe) return Math.max(0, delayMs);
  throw new JsonError('value', from, `"delayMs" must be a number from 0 to ${limits.dueDelayMsMax}`);
}

const countsMax = { untilEvents: limits.logEntriesMax, retryLimit: queueOptionTable.retryLimit.max };

function readCount(bytes: Uint8Array, from: number, to: number, name: keyof typeof countsMax): number {
  const count = Number(textOf(bytes, from, to));
  if (Number.isInteger(count) && count >= 0 && count <= countsMax[name]) return Math.abs(count);
  throw new JsonError('value', from, `"${name}" must be a whole number from 0 to ${countsMax[name]}`);
}

function readTtl(bytes: Uint8Array, from: number, to: number): number {
  const seconds = Math.ceil(Number(textOf(bytes, from, to)));
  if (seconds >= 1 && seconds <= limits.kvTtlSecondsMax) return seconds;
  throw new JsonError('value', from, `"resultTtlSeconds" must be a number from 1 to ${limits.kvTtlSecondsMax}`);
}

/** `word` must be in lower case. */
function equalsIgnoringCase(bytes: Uint8Array, at: number, word: Uint8Array): boolean {
  for (let i = 0; i < word.length; i++) {
    const c = bytes[at + i];
    if ((c >= 65 && c <= 90 ? c | 0x20 : c) !== word[i]) return false;
  }
  return true;
}

const scan = new AckScan();

/**
 * Parses the body of an ack. The returned arrays are new and belong to the caller; nothing refers to the body.
 * `items.hashes` is still empty.
 */
export function scanAckBody(body: Uint8Array, identity: BrokerIdentity): ScannedAck {
  return scan.run(body, identity);
}

/** Fills `items.hashes` with the keyed hashes of the transactionIds; both halves 0 where the item has none. */
export function hashAckItems(items: AckItems, hasher: Hasher): void {
  const { bytes, ends, hashes, count, offsets } = items;
  if (offsets !== null) return;
  for (let i = 0; i < count; i++) {
    if (ends[i] === ends[i + 1]) {
      hashes[2 * i] = 0;
      hashes[2 * i + 1] = 0;
      continue;
    }
    hasher.hash(bytes, ends[i], ends[i + 1]);
    hashes[2 * i] = hasher.high;
    hashes[2 * i + 1] = hasher.low;
  }
}
