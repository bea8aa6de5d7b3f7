/**
 * Parser of the body of a transaction. Its operations are read by the parsers of pushes, acks and operations on keys, so
 * that an item means the same here and there, and payloads stay the client's own bytes.
 *
 * An operation may have its properties in any order: it is scanned for its type first, and then read.
 */
import { type KvRefusalReason, limits, type TransactionAck, type TransactionBody } from '@lanemq/protocol';
import {
  type AckCall,
  type BrokerIdentity,
  defaultGroup,
  type KvOperation,
  leaseStampOf,
  type PositionChange,
  type PushItems,
  type TransactionRequest,
} from '../core/mod.ts';
import { AckScan } from './ack-items.ts';
import { DeclaredFields, messageFields } from './declared-fields.ts';
import { ascii, JsonError, JsonScanner } from './json-scanner.ts';
import { noText, PropertyNames, sameBytes, TextField } from './json-text.ts';
import { asciiBytes } from './json-writer.ts';
import { scanTransactionKv } from './kv-operations.ts';
import { readLink, type SentLink } from './link-operation.ts';
import { linkNames, operationItemNames, PushScan } from './push-items.ts';
import { RepeatedText } from './repeated-text.ts';
import { type SentTimerOperation, scanTransactionTimers, type TimerTools } from './timer-operations.ts';
import { textOf } from './utf8.ts';

/** A position as it was sent. */
export type SentPosition = Omit<PositionChange, 'partition' | 'partitionHash'> & { readonly partition: string };

export interface TransactionItems {
  readonly request: Omit<TransactionRequest, 'positions' | 'timers'> & {
    readonly positions: readonly SentPosition[];
    readonly timers: readonly SentTimerOperation[];
    /** Each has a placeholder among the pushed items. */
    readonly links?: readonly SentLink[];
  };
  /** A number for each result of an ack or push, in order: −1 = the next pushed item, c = the next item of `request.acks[c]`. */
  readonly order: Int16Array;
}

export type ScannedTransaction =
  | {
      readonly ok: true;
      readonly items: TransactionItems;
      /** Unknown values of `status`, as JSON texts; the first few. */
      readonly unknownStatuses: readonly string[];
    }
  /** `isShape`: the body is none of a transaction; false: it is, and something in it is not accepted. */
  | { readonly ok: false; readonly isShape: boolean; readonly message: string; readonly kvReason?: KvRefusalReason };

const bodyNames = new DeclaredFields('a transaction', [
  'operations',
  'requiredLeases',
  'kv',
  'timers',
  'positions',
] satisfies (keyof TransactionBody)[]);
const property = { operations: 0, requiredLeases: 1, kv: 2, timers: 3, positions: 4 } as const;
const positionNames = ['queue', 'partition', 'consumerGroup', 'offset', 'metadata'];
const positionFields = new DeclaredFields('a position', positionNames);
/** Beside the partition's name, the IDs of a message select nothing. */
const messagePositionFields = new DeclaredFields('a position', positionNames, messageFields);
const arrayNames = ['operations', 'requiredLeases', 'kv', 'timers', 'positions'] as const;

const operationNames = new PropertyNames(['type', 'consumerGroup', 'items'] satisfies (
  | keyof TransactionAck
  | 'items'
)[]);
const operationProperty = { type: 0, consumerGroup: 1, items: 2 } as const;

const operationTypes = (['ack', 'push'] as const).map((name) => ({ name, word: asciiBytes(name) }));

/** Facts of an operation that decide how it is read. */
interface Outline {
  type: string | null;
  group: string;
  groupBytes: number;
  /** Position of the array `items`; −1 = the operation is itself the item. */
  itemsAt: number;
  /** Position of the name of a field other than `type` and `items` that is not null; −1 = there is none. */
  otherAt: number;
  after: number;
}

/** After a transaction of more results than this the working array is dropped. */
const keptResultsMax = 16_384;

const noTexts: readonly string[] = [];

/** The texts of two lists, each once. Mostly both are empty: a body without mistakes costs no set. */
function distinct(texts: readonly string[], more: readonly string[]): readonly string[] {
  return more.length === 0 ? texts : [...new Set([...texts, ...more])];
}

class Refused extends Error {
  readonly isShape: boolean;

  constructor(message: string, isShape: boolean) {
    super(message);
    this.isShape = isShape;
  }
}

class KvRefused extends Refused {
  readonly reason: KvRefusalReason;

  constructor(reason: KvRefusalReason, message: string) {
    super(`${reason}, ${message}`, true);
    this.reason = reason;
  }
}

class TransactionScan {
  readonly #scanner = new JsonScanner(limits.jsonDepthMax);
  readonly #field = new TextField();
  readonly #pushes = new PushScan('transaction');
  /** A parser for each group of the transaction, in the order of `#groups`; they are kept for the next one. */
  readonly #acks: AckScan[] = [];
  #groups: { readonly name: string; readonly bytes: number }[] = [];
  #order = new Int16Array(64);
  #count = 0;
  #acked = 0;
  #leases: number[] = [];
  #links: SentLink[] = [];
  #kv: readonly KvOperation[] = [];
  #positions: readonly SentPosition[] = [];
  #timers: readonly SentTimerOperation[] = [];
  readonly #texts = new RepeatedText();
  #outline: Outline = { type: null, group: '', groupBytes: 0, itemsAt: -1, otherAt: -1, after: 0 };

  /** `framed`: items that are pushed beside the body, which then may not push any itself; null = none. */
  run(
    body: Uint8Array,
    identity: BrokerIdentity,
    tools: TimerTools,
    framed: PushItems | null = null,
  ): ScannedTransaction {
    this.#scanner.open(body);
    this.#pushes.begin(this.#scanner, tools.readTime);
    this.#groups = [];
    this.#leases = [];
    this.#links = [];
    this.#count = 0;
    this.#acked = 0;
    let refusal: ScannedTransaction | null = null;
    try {
      this.#scanner.finish(this.#body(this.#scanner.space(0), identity, tools));
      if (framed !== null) this.#noteFramed(framed.count);
      if (this.#count + this.#kv.length + this.#timers.length + this.#positions.length === 0)
        throw new Refused('it has no operations', false);
    } catch (error) {
      if (!(error instanceof JsonError || error instanceof Refused)) throw error;
      const isShape = error instanceof JsonError || error.isShape;
      refusal = { ok: false, isShape, message: `bad transaction: ${error.message}` };
      if (error instanceof KvRefused) refusal = { ...refusal, kvReason: error.reason };
    }
    const pushes = this.#pushes.end();
    const acks = this.#groups.map((_, call) => this.#acks[call].take());
    for (const scan of this.#acks) scan.end();
    this.#scanner.close();
    const order = this.#order.slice(0, this.#count);
    const kv = this.#kv;
    const timers = this.#timers;
    const positions = this.#positions;
    this.#kv = [];
    this.#timers = [];
    this.#positions = [];
    if (this.#order.length > keptResultsMax) this.#order = new Int16Array(64);
    if (refusal !== null) return refusal;
    if (!pushes.ok) return { ok: false, isShape: false, message: pushes.message };
    const calls = acks.map(({ items }, call): AckCall => {
      const { name, bytes } = this.#groups[call];
      return { group: name, groupBytes: bytes, items };
    });
    giveLease(calls, this.#leases);
    const { count: pushed } = framed ?? pushes.items;
    const push = pushed === 0 ? null : (framed ?? pushes.items);
    return {
      ok: true,
      items: {
        request: {
          acks: calls,
          push,
          requiredLeases: this.#leases,
          kv,
          timers,
          positions,
          ...(this.#links.length > 0 && { links: this.#links }),
        },
        order,
      },
      unknownStatuses: acks.reduce((all, ack) => distinct(all, ack.unknownStatuses), noTexts),
    };
  }

  #body(at: number, identity: BrokerIdentity, tools: TimerTools): number {
    const scanner = this.#scanner;
    const { bytes, end } = scanner;
    if (at >= end || bytes[at] !== ascii.braceOpen) {
      scanner.finish(scanner.value(at, 0));
      throw new Refused('it is not an object', true);
    }
    let seen = 0;
    let p = scanner.enter(at, ascii.braceClose);
    while (p >= 0) {
      const nameAt = scanner.openName(p);
      const name = bodyNames.find(scanner, nameAt);
      seen = bodyNames.note(seen, name, p);
      p = scanner.colon(bodyNames.after);
      if (name < 0) {
        bodyNames.admit(scanner, nameAt, p);
        p = scanner.value(p, 1);
      } else p = this.#array(name, p, identity, tools);
      p = scanner.nextProperty(p);
    }
    return -1 - p;
  }

  /** Reads a member of the body, which is an array, or null as if it were absent. */
  #array(name: number, at: number, identity: BrokerIdentity, tools: TimerTools): number {
    const scanner = this.#scanner;
    const { bytes, end } = scanner;
    if (at < end && bytes[at] === ascii.lowerN) return scanner.value(at, 1);
    if (at >= end || bytes[at] !== ascii.bracketOpen) {
      scanner.value(at, 1);
      throw new Refused(`"${arrayNames[name]}" is not an array: send it as one, at the TOP LEVEL of the body`, true);
    }
    if (name === property.kv) return this.#keys(at);
    if (name === property.timers) return this.#timerList(at, tools);
    if (name === property.positions) return this.#positionList(at);
    let p = scanner.enter(at, ascii.bracketClose);
    while (p >= 0) {
      p = name === property.operations ? this.#operation(p, identity) : this.#lease(p, identity);
      p = scanner.nextElement(p);
    }
    return -1 - p;
  }

  #positionList(at: number): number {
    const after = this.#scanner.value(at, 1);
    const sent = JSON.parse(textOf(this.#scanner.bytes, at, after)) as readonly unknown[];
    if (sent.length > limits.transactionPositionsMax) {
      throw new Refused(`more than ${limits.transactionPositionsMax} positions`, false);
    }
    this.#positions = sent.map(readPosition);
    if (new Set(this.#positions.map(({ group }) => group)).size > limits.transactionGroupsMax) {
      throw new Refused(`positions of more than ${limits.transactionGroupsMax} groups`, false);
    }
    return after;
  }

  #keys(at: number): number {
    const after = this.#scanner.value(at, 1);
    const scanned = scanTransactionKv(this.#scanner, at, after);
    if (!scanned.ok) throw new KvRefused(scanned.reason, scanned.message);
    this.#kv = scanned.operations;
    return after;
  }

  #timerList(at: number, tools: TimerTools): number {
    const after = this.#scanner.value(at, 1);
    const scanned = scanTransactionTimers(this.#scanner, at, after, tools);
    if (!scanned.ok) {
      const isShape = scanned.reason === 'timers_server_owned_field' || scanned.reason === 'timers_bad_body';
      throw new Refused(`${scanned.reason}, ${scanned.message}`, isShape);
    }
    this.#timers = scanned.operations;
    return after;
  }

  #lease(at: number, identity: BrokerIdentity): number {
    const scanner = this.#scanner;
    const field = this.#field;
    field.appended.reset();
    const after = field.read(scanner, at, 2);
    if (field.start < 0) throw new Refused('"requiredLeases" has an element that is not a string', true);
    if (field.start === field.end) {
      throw new Refused('"requiredLeases" has an empty id: messages popped with commitOnDelivery have no lease', false);
    }
    if (this.#leases.length === limits.transactionItemsMax) {
      throw new Refused(`more than ${limits.transactionItemsMax} required leases`, false);
    }
    const isOwn = field.start < scanner.end;
    const bytes = isOwn ? scanner.bytes : field.appended.bytes;
    const from = isOwn ? 0 : scanner.end;
    const stamp = leaseStampOf(identity, bytes, field.start - from, field.end - from);
    // Clients name a lease for each message.
    if (this.#leases[this.#leases.length - 1] !== stamp) this.#leases.push(stamp);
    return after;
  }

  #operation(at: number, identity: BrokerIdentity): number {
    const { type, group, groupBytes, itemsAt, otherAt, after } = this.#outlineOf(at);
    this.#pushes.allowsConditions = type === 'append';
    if (type === 'ack') {
      const call = this.#callOf(group, groupBytes, identity);
      if (this.#acked++ === limits.transactionItemsMax) {
        throw new Refused(`more than ${limits.transactionItemsMax} acknowledgments`, false);
      }
      this.#acks[call].item(at);
      this.#note(call);
    } else if (type === 'push' || type === 'append') {
      const before = this.#pushes.count;
      if (itemsAt < 0) this.#pushes.item(at, operationItemNames);
      else if (otherAt >= 0) {
        const name = textOf(this.#scanner.bytes, otherAt, Math.min(this.#scanner.string(otherAt) - 1, otherAt + 64));
        throw new JsonError('field', otherAt - 1, `${name} is beside "items", where an operation has only its type`);
      } else this.#pushes.list(itemsAt);
      this.#notePushed(this.#pushes.count, before);
    } else if (type === 'link') {
      this.#pushes.item(at, linkNames);
      const link = readLink(textOf(this.#scanner.bytes, at, after), at, this.#pushes.count - 1, identity);
      if (typeof link === 'string') throw new Refused(`a link (at byte ${at}) ${link}`, false);
      this.#links.push(link);
      this.#notePushed(link.item + 1, link.item);
    } else {
      const shown = type === null ? 'no type' : `the type ${JSON.stringify(type.slice(0, 64))}`;
      throw new Refused(`an operation (at byte ${at}) has ${shown}: expected "ack", "push", "append" or "link"`, true);
    }
    return after;
  }

  #noteFramed(count: number): void {
    if (this.#pushes.count > 0) throw new Refused('its head pushes items: they belong into the groups', true);
    this.#notePushed(count);
  }

  /** Notes the results of the pushed items from `before` on; there are `count` in all. */
  #notePushed(count: number, before = 0): void {
    if (count > limits.transactionItemsMax) {
      throw new Refused(`more than ${limits.transactionItemsMax} pushed items`, false);
    }
    for (let item = before; item < count; item++) this.#note(-1);
  }

  /** Position of the group's acks in the command. */
  #callOf(group: string, groupBytes: number, identity: BrokerIdentity): number {
    const known = this.#groups.findIndex(({ name }) => name === group);
    if (known >= 0) return known;
    const call = this.#groups.length;
    if (call === limits.transactionGroupsMax) {
      throw new Refused(`acknowledgments of more than ${limits.transactionGroupsMax} groups`, false);
    }
    this.#groups.push({ name: group, bytes: groupBytes });
    this.#acks[call] ??= new AckScan(true);
    this.#acks[call].begin(this.#scanner, identity);
    return call;
  }

  #note(source: number): void {
    if (this.#count === this.#order.length) {
      const larger = new Int16Array(this.#order.length * 2);
      larger.set(this.#order);
      this.#order = larger;
    }
    this.#order[this.#count++] = source;
  }

  /** Finds the facts that decide how an operation is read. The result object is reused. */
  #outlineOf(at: number): Outline {
    const scanner = this.#scanner;
    const { bytes, end } = scanner;
    const outline = this.#outline;
    outline.type = null;
    outline.group = defaultGroup;
    outline.groupBytes = defaultGroup.length;
    outline.itemsAt = -1;
    outline.otherAt = -1;
    if (at >= end || bytes[at] !== ascii.braceOpen) {
      scanner.value(at, 2);
      throw new Refused(`an operation (at byte ${at}) is not an object`, true);
    }
    let seen = 0;
    let p = scanner.enter(at, ascii.braceClose);
    while (p >= 0) {
      const nameAt = scanner.openName(p);
      const name = operationNames.find(scanner, nameAt);
      seen = operationNames.note(seen, name, p);
      p = scanner.colon(operationNames.after);
      if (name !== operationProperty.type && name !== operationProperty.items && bytes[p] !== ascii.lowerN)
        outline.otherAt = nameAt;
      if (name === operationProperty.type) p = this.#type(p);
      else if (name === operationProperty.consumerGroup) p = this.#group(p);
      else {
        if (name === operationProperty.items) outline.itemsAt = p;
        p = scanner.value(p, 3);
      }
      p = scanner.nextProperty(p);
    }
    outline.after = -1 - p;
    return outline;
  }

  #type(at: number): number {
    const after = this.#text(at);
    const { start, end } = this.#field;
    const { bytes } = this.#scanner;
    const type = operationTypes.find(({ word }) => sameBytes(bytes, start, end, word, 0, word.length));
    if (start < 0) this.#outline.type = null;
    else this.#outline.type = type?.name ?? this.#shown();
    return after;
  }

  #group(at: number): number {
    const after = this.#text(at);
    const { exactStart: start, end } = this.#field;
    if (start < noText.missing) {
      const why = start === noText.wrongType ? 'is not a string' : 'contains an unpaired surrogate';
      throw new Refused(`a "consumerGroup" (at byte ${at}) ${why}`, false);
    }
    if (start < 0 || start === end) return after;
    this.#outline.group = this.#shown();
    this.#outline.groupBytes = end - start;
    return after;
  }

  #text(at: number): number {
    this.#field.appended.reset();
    return this.#field.read(this.#scanner, at, 3);
  }

  /** The text just read. */
  #shown(): string {
    const { start, end, appended } = this.#field;
    const { bytes, end: length } = this.#scanner;
    return start < length ? this.#texts.of(bytes, start, end) : textOf(appended.bytes, start - length, end - length);
  }
}

function readPosition(sent: unknown, item: number): SentPosition {
  const refuse = (what: string): never => {
    throw new Refused(`positions[${item}] ${what}`, false);
  };
  if (typeof sent !== 'object' || sent === null) return refuse('is not an object');
  const { queue, partition, consumerGroup: group, offset, metadata } = sent as Record<string, unknown>;
  const undeclared = (partition ? messagePositionFields : positionFields).faultIn(Object.entries(sent));
  if (undeclared !== null) throw new Refused(`positions[${item}]: ${undeclared}`, true);
  if (offset === null && metadata) throw new Refused(`positions[${item}] is removed, so it takes no metadata`, true);
  if (typeof queue !== 'string' || queue === '') return refuse('has no "queue"');
  if (typeof group !== 'string' || group === '') return refuse('has no "consumerGroup"');
  if ((partition ?? '') !== '' && typeof partition !== 'string')
    return refuse('has a "partition" that is not a string');
  if (offset !== null && (typeof offset !== 'number' || !Number.isSafeInteger(offset) || offset < 0)) {
    return refuse('has an "offset" that is not a non-negative integer or null');
  }
  if ((metadata ?? null) !== null && typeof metadata !== 'string') return refuse('has "metadata" that is not a string');
  const place = { queue, partition: (partition as string | null | undefined) || 'Default', group };
  return { ...place, offset, metadata: (metadata as string | null | undefined) ?? null };
}

/** An ack without a lease gets the only one that the transaction names; when there are several, it stays without. */
function giveLease(acks: readonly AckCall[], required: readonly number[]): void {
  let only = 0;
  for (const stamp of required) {
    if (only !== 0 && stamp !== only) return;
    only = stamp;
  }
  let isMissing = false;
  for (const { items } of acks) {
    for (const stamp of items.leaseStamps) {
      if (stamp === 0) isMissing = true;
      else if (only !== 0 && stamp !== only) return;
      else only = stamp;
    }
  }
  if (!isMissing || only === 0) return;
  for (const { items } of acks) {
    for (let item = 0; item < items.count; item++) if (items.leaseStamps[item] === 0) items.leaseStamps[item] = only;
  }
}

const scan = new TransactionScan();

/**
 * Parses the body of a transaction; the caller has checked that it is UTF-8. Only the pushed items refer to the body, as those of
 * `scanPushBody` do. `framed`: items that are pushed beside the body.
 */
export function scanTransactionBody(
  body: Uint8Array,
  identity: BrokerIdentity,
  tools: TimerTools,
  framed: PushItems | null = null,
): ScannedTransaction {
  return scan.run(body, identity, tools, framed);
}
