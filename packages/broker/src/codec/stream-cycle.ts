/**
 * Parser of a cycle of a stream: changes of its state, pushed messages and acks. Values and payloads stay the client's own JSON
 * texts. Messages and acks are read by the parsers of pushes and acks, so that they mean the same here and there.
 */
import { limits } from '@lanemq/protocol';
import { type AckCall, ackStatus, type BrokerIdentity, defaultGroup, type PushItems } from '../core/mod.ts';
import { ackStatusOf, scanAckBody } from './ack-items.ts';
import { DeclaredFields, messageFields } from './declared-fields.ts';
import { ascii, JsonError } from './json-scanner.ts';
import { compactText, keyOf } from './kv-operations.ts';
import { type Fields, OperationFault, OperationScan } from './operation-scan.ts';
import { scanPushBody } from './push-items.ts';
import { textOf } from './utf8.ts';

/** A change of one row of the state. */
export interface StateChange {
  readonly key: string;
  /** JSON text; null = the row is deleted. */
  readonly value: string | null;
  /** Version that the row must have; 0 = it must not exist; null = any. */
  readonly expect: number | null;
  /** Seconds after which the row is gone; 0 = it stays. */
  readonly ttlSeconds: number;
}

export interface StreamCycle {
  readonly queryId: string;
  /** Null: the rows belong to the whole query. */
  readonly partitionId: string | null;
  /** Without a partition, on a spread source: the shard whose rows are meant. */
  readonly shard: number | null;
  /** Hash of the steps that the query must have; null = any. */
  readonly shape: string | null;
  readonly state: readonly StateChange[];
  readonly push: PushItems | null;
  readonly ack: AckCall | null;
  /** What the client says that it has handled; null = nothing. */
  readonly ackCount: number | null;
  /** Events that this cycle dropped as late. */
  readonly lateEvents: number;
}

export type ScannedCycle =
  { readonly ok: true; readonly items: StreamCycle } | { readonly ok: false; readonly message: string };

const encoder = new TextEncoder();
let compacted: Uint8Array | null = null;

function fault(message: string): Error {
  return new OperationFault('bad_request', message);
}

/** Keeps the members of each object as JSON texts. */
class TextScan extends OperationScan {
  protected fault(kind: 'body' | 'count', message: string): Error {
    return fault(kind === 'body' ? 'it must be an array of objects' : message);
  }

  protected member(name: string, from: number, end: number, into: Fields): void {
    if (name === 'payload' || this.scanner.bytes[from] !== ascii.lowerN)
      into.set(name, textOf(this.scanner.bytes, from, end));
  }
}

/** Keeps the places of the members of the body, which may be large. */
class BodyScan extends OperationScan {
  protected fault(_: 'body' | 'count', message: string): Error {
    return fault(message);
  }

  protected member(name: string, from: number, end: number, into: Fields): void {
    if (this.scanner.bytes[from] !== ascii.lowerN) into.set(name, this.scanner.bytes.subarray(from, end));
  }
}

class StateScan extends OperationScan {
  protected fault(kind: 'body' | 'count', message: string): Error {
    return fault(kind === 'body' ? 'it must be an array of objects' : message);
  }

  protected member(name: string, from: number, end: number, into: Fields): void {
    const { scanner } = this;
    if (name !== 'value') into.set(name, JSON.parse(textOf(scanner.bytes, from, end)));
    else {
      compacted ??= new Uint8Array(limits.streamValueBytesMax);
      into.set(name, compactText(scanner, from, end, compacted));
    }
  }
}

const bodyFields = new DeclaredFields('a cycle', [
  'query_id',
  'partition_id',
  'shard',
  'config_hash',
  'consumer_group',
  'state_ops',
  'push_items',
  'ack',
  'acknowledgments',
  'release_lease',
  'late_events',
]);
const changeFields = new DeclaredFields('a change', ['type', 'key', 'value', 'expect', 'ttlSeconds']);
/** Queen MQ's clients send a `link` together with the payload, so that a broker may push a copy instead. */
const itemFields = new DeclaredFields(
  'an item',
  ['queue', 'partition', 'transactionId', 'headers', 'payload', 'data'],
  ['traceId', 'link'],
);
const ackFields = new DeclaredFields('the ack', ['transactionId', 'leaseId', 'status', 'count'], messageFields);
const bodyScan = new BodyScan(bodyFields.names);
const stateScan = new StateScan(changeFields.names);
const pushScan = new TextScan(itemFields.names);

function refuseUndeclared(declared: DeclaredFields, fields: Iterable<readonly [string, unknown]>): void {
  const undeclared = declared.faultIn(fields);
  if (undeclared !== null) throw fault(undeclared);
}

function changeOf(fields: Fields): StateChange {
  refuseUndeclared(changeFields, fields);
  const type = fields.get('type');
  if (type !== 'upsert' && type !== 'delete') throw fault('type must be upsert or delete');
  const value = fields.get('value') as string | undefined;
  if (type === 'upsert' && value === undefined) throw fault('an upsert needs a value');
  return {
    key: keyOf('key', fields.get('key')),
    value: type === 'upsert' ? (value as string) : null,
    expect: numberOf(fields, 'expect') ?? null,
    ttlSeconds: numberOf(fields, 'ttlSeconds') ?? 0,
  };
}

function numberOf(fields: Fields, name: string): number | undefined {
  const value = fields.get(name) ?? undefined;
  if (value === undefined || (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0)) return value;
  throw fault(`${name} must be a non-negative integer`);
}

/** The elements of a member that must be an array of objects. */
function listOf(scan: OperationScan, list: Uint8Array, elementsMax: number, name: string): Fields[] {
  scan.begin(list, elementsMax);
  try {
    return scan.list(0);
  } catch (error) {
    if (error instanceof OperationFault) throw fault(`${name} is not accepted: ${error.message}`);
    throw error;
  } finally {
    scan.end();
  }
}

function stateOf(list: Uint8Array | undefined): readonly StateChange[] {
  if (list === undefined) return [];
  return listOf(stateScan, list, limits.streamStateOperationsMax, 'state_ops').map((fields, index) => {
    try {
      return changeOf(fields);
    } catch (error) {
      if (error instanceof OperationFault) throw fault(`state_ops[${index}]: ${error.message}`);
      throw error;
    }
  });
}

/** The payload may be called `data`. */
function pushOf(list: Uint8Array | undefined): PushItems | null {
  if (list === undefined) return null;
  const items: string[] = [];
  for (const fields of listOf(pushScan, list, limits.transactionItemsMax, 'push_items')) {
    refuseUndeclared(itemFields, fields);
    if (fields.has('link') && !fields.has('payload')) throw fault('an item with a link needs its payload too');
    const queue = fields.get('queue') ?? 'null';
    const members = ['partition', 'transactionId', 'headers'].map((name) => `"${name}":${fields.get(name) ?? 'null'}`);
    const payload = fields.get('payload') ?? fields.get('data') ?? 'null';
    items.push(`{"queue":${queue},${members.join(',')},"payload":${payload}}`);
  }
  if (items.length === 0) return null;
  const scanned = scanPushBody(encoder.encode(`{"items":[${items.join(',')}]}`));
  if (!scanned.ok) throw fault(`push_items: ${scanned.message}`);
  return scanned.items;
}

class CycleFields {
  readonly #fields: Fields;

  constructor(body: Uint8Array) {
    bodyScan.begin(body, 1);
    try {
      this.#fields = bodyScan.single();
    } finally {
      bodyScan.end();
    }
    refuseUndeclared(bodyFields, this.#fields);
  }

  bytes(name: string): Uint8Array | undefined {
    return this.#fields.get(name) as Uint8Array | undefined;
  }

  text(name: string): string | null {
    const value = this.#value(name) ?? '';
    if (typeof value === 'string') return value === '' ? null : value;
    throw fault(`${name} must be a string`);
  }

  count(name: string): number {
    return numberOf(new Map([[name, this.#value(name)]]), name) ?? 0;
  }

  flag(name: string, fallback: boolean): boolean {
    const value = this.#value(name) ?? fallback;
    if (typeof value === 'boolean') return value;
    throw fault(`${name} must be true or false`);
  }

  ack(): Readonly<Record<string, unknown>> | null {
    const value = this.#value('ack') ?? null;
    if (typeof value === 'object' && !Array.isArray(value)) return value as Readonly<Record<string, unknown>> | null;
    throw fault('ack must be an object, or null');
  }

  #value(name: string): unknown {
    const bytes = this.bytes(name);
    return bytes === undefined ? undefined : JSON.parse(textOf(bytes, 0, bytes.length));
  }
}

/** The ack of a whole delivery, or of its beginning when the lease is kept. */
function ackOf(fields: CycleFields, partitionId: string | null, group: string, identity: BrokerIdentity) {
  const ack = fields.ack();
  if (ack === null) return null;
  refuseUndeclared(ackFields, Object.entries(ack));
  const { leaseId, status, count, transactionId = count === 0 ? '' : undefined } = ack;
  if (partitionId === null) throw fault('an ack needs the partition_id of its messages');
  if (typeof leaseId !== 'string' || leaseId === '') throw fault('the ack names no leaseId');
  const word = status ?? '';
  if (typeof word !== 'string') throw fault('the status of the ack must be a string');
  const isDone = ackStatusOf(word) === ackStatus.completed;
  const item = { transactionId, partitionId, leaseId, status: isDone ? 'completed' : 'retry' };
  const call = ackCallOf(JSON.stringify([item]), group, identity);
  const endsLease = fields.flag('release_lease', true);
  const messages = typeof count === 'number' ? count : 1;
  const before = Number.isSafeInteger(messages) ? Math.max(0, messages - 1) : 0;
  return { call: { ...call, items: { ...call.items, endsLease, before, isEmpty: count === 0 } }, count: messages };
}

function ackCallOf(acknowledgments: string, group: string, identity: BrokerIdentity): AckCall {
  const consumerGroup = JSON.stringify(group);
  const body = encoder.encode(`{"consumerGroup":${consumerGroup},"acknowledgments":${acknowledgments}}`);
  const scanned = scanAckBody(body, identity);
  if (!scanned.ok) throw fault(scanned.message);
  return { group, groupBytes: encoder.encode(group).length, items: scanned.items };
}

function cycleOf(body: Uint8Array, identity: BrokerIdentity): StreamCycle {
  const fields = new CycleFields(body);
  const queryId = fields.text('query_id');
  if (queryId === null) throw fault('query_id is missing: registering the query gives it');
  const partitionId = fields.text('partition_id');
  const group = fields.text('consumer_group') ?? defaultGroup;
  const list = fields.bytes('acknowledgments');
  const ack = ackOf(fields, partitionId, group, identity);
  if (list !== undefined && ack !== null) throw fault('there are both ack and acknowledgments: send one of them');
  return {
    queryId,
    partitionId,
    shard: fields.bytes('shard') === undefined ? null : fields.count('shard'),
    shape: fields.text('config_hash'),
    state: stateOf(fields.bytes('state_ops')),
    push: pushOf(fields.bytes('push_items')),
    ack: list === undefined ? (ack?.call ?? null) : ackCallOf(textOf(list, 0, list.length), group, identity),
    ackCount: ack?.count ?? null,
    lateEvents: fields.count('late_events'),
  };
}

/** Parses the body of `POST /streams/v1/cycle`, which must be valid UTF-8. */
export function scanCycleBody(body: Uint8Array, identity: BrokerIdentity): ScannedCycle {
  try {
    return { ok: true, items: cycleOf(body, identity) };
  } catch (error) {
    if (!(error instanceof OperationFault || error instanceof JsonError)) throw error;
    return { ok: false, message: `bad cycle: ${error.message}` };
  }
}
