/** Applies legacy records to a current state. Most kinds have the current layout, some under another type number. */
import type { QueueOptionName } from '@lanemq/protocol';
import { readU64, recordHeaderBytes } from '../../codec/format.ts';
import { readRecord } from '../../codec/mod.ts';
import { type BrokerState, edgeRecordType, edgeRow, type QueueRecord, recordType } from '../../core/mod.ts';
import { defaultOptions, implicitOptions } from '../../core/state/queue.ts';
import { type LegacyRecord, viewOf } from './legacy-log.ts';

/** A block that compaction copied to the tail: record header | u64 former address | the block. */
export const relocatedBlock = { type: 12, blockAt: 16 } as const;

/** Current type numbers by legacy ones, for kinds whose layout is the same. */
const sameLayout: Readonly<Record<number, number | undefined>> = {
  1: recordType.block,
  3: recordType.partition,
  4: recordType.subscription,
  5: recordType.cursor,
  6: recordType.deadLetter,
  7: recordType.queueDeleted,
  13: recordType.logStart,
  14: recordType.subscriptionDeleted,
  15: recordType.partitionPaused,
  22: edgeRecordType.tableDeleted,
  23: edgeRecordType.rows,
  24: edgeRecordType.rangeDeleted,
  27: edgeRecordType.edgesPut,
  28: edgeRecordType.edgesDeleted,
};

type Apply = (state: BrokerState, record: LegacyRecord, view: DataView) => void;

const noEffect: Apply = () => undefined;
/** The only record in the last entry of a cleanly closed log. That entry has no digest. */
export const closedType = 11;
const segmentReclaimedType = 18;

const converters: Readonly<Record<number, Apply | undefined>> = {
  2: (state, record) => state.queue(upgradeQueue(jsonOf(record))),
  8: (state, { bytes }, view) => {
    const pids = Array.from({ length: (bytes.length - 12) / 8 }, (_, i) => readU64(view, 12 + 8 * i));
    state.partitionsDeleted({ queueNumber: view.getUint32(8, true), pids });
  },
  9: (state, record) => state.genesis({ ...jsonOf(record), shard: 0 }),
  10: (state, _, view) =>
    state.deadLetterRemoved({ pid: readU64(view, 8), stampUs: readU64(view, 16), index: view.getUint32(24, true) }),
  [relocatedBlock.type]: noEffect,
  16: (state, _, view) =>
    state.dueChanged({ pid: readU64(view, 8), offset: readU64(view, 16), dueUs: readU64(view, 24), isDate: false }),
  17: (state, record) => state.trace(withTenant(jsonOf(record))),
  [segmentReclaimedType]: noEffect,
  20: ({ edges }, record) => edges.database(withTenant(jsonOf(record))),
  21: ({ edges }, record) => edges.table(withTenant(jsonOf(record))),
  25: ({ edges }, record) => edges.databaseDeleted(withTenant(jsonOf(record))),
  26: moveRow,
  29: moveEdge,
};

/** Returns true when the record changed the digest of the state just as it did in the legacy broker. */
export function applyLegacyRecord(state: BrokerState, record: LegacyRecord): boolean {
  const { type, address, bytes } = record;
  const currentType = sameLayout[type];
  if (currentType !== undefined) {
    bytes[4] = currentType;
    state.recordBase = address;
    readRecord(bytes, viewOf(bytes), 0, bytes.length, state);
    return true;
  }
  const convert = converters[type];
  if (convert === undefined || bytes[5] !== 1) {
    throw new Error(`unknown record at log address ${address} (type ${type}, version ${bytes[5]})`);
  }
  convert(state, record, viewOf(bytes));
  return false;
}

function jsonOf({ bytes }: LegacyRecord) {
  return JSON.parse(new TextDecoder().decode(bytes.subarray(recordHeaderBytes)));
}

/** Everything belongs to the default tenant. */
export function withTenant<Row>(row: Row): Row & { tenant: number } {
  return { ...row, tenant: 0 };
}

/** The retry policy `backoff` overrides these unless they count as set. */
const keptInForce: readonly QueueOptionName[] = ['leaseTime', 'retryLimit'];

/** The legacy broker did not record which options a client set: `ttl` and `retryDelay` applied unless they had the default. */
export function upgradeQueue(record: Omit<QueueRecord, 'tenant' | 'setOptions'>): QueueRecord {
  const options = { ...defaultOptions, ...record.options };
  const names = Object.keys(defaultOptions) as QueueOptionName[];
  const isConfigured = names.some((name) => options[name] !== implicitOptions[name]);
  const isSet = (name: QueueOptionName): boolean =>
    keptInForce.includes(name) || (options[name] !== defaultOptions[name] && options[name] !== implicitOptions[name]);
  return withTenant({ ...record, options, setOptions: isConfigured ? names.filter(isSet) : [] });
}

/** Layout: header | u32 table, partition, seqHigh, seqLow | 4 × u32 target | u32 length, checksum | the value. */
function moveRow({ edges }: BrokerState, { address }: LegacyRecord, view: DataView): void {
  const [table, source, high, low, ...id] = Array.from({ length: 8 }, (_, i) => view.getUint32(8 + 4 * i, true));
  // The row is the first one after its own target minus 1.
  const target = Uint32Array.from(id);
  for (let i = 3; i >= 0 && target[i]-- === 0; i--);
  const rows = edges.tables.get(table)?.sources.get(source);
  const moved = rows?.visit({ high, low, target }, 1, (_words, _wordAt, numbers, numberAt) => {
    numbers[numberAt + edgeRow.addressAt] = address + 48;
  });
  if (String(moved?.target) !== id.join()) throw new Error(`the record at log address ${address} moves an unknown row`);
}

/** Layout: header | u32 table, key length, length, checksum | the key | the value. */
function moveEdge({ edges }: BrokerState, { address, bytes }: LegacyRecord, view: DataView): void {
  const [table, keyLength, length, checksum] = Array.from({ length: 4 }, (_, i) => view.getUint32(8 + 4 * i, true));
  const valueAt = 24 + keyLength;
  edges.tables.get(table)?.edges.put(bytes.subarray(24, valueAt), { address: address + valueAt, length, checksum });
}
