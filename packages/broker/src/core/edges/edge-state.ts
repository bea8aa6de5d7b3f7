/** Databases, edge tables and their rows, with the record handlers that are the only code to change them. */
import { assert } from '../assert.ts';
import type { ValueWalk } from '../kinds/state-kind.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { TenantNames } from '../state/tenant-names.ts';
import type { Tenant, Tenants } from '../state/tenants.ts';
import type {
  EdgeDatabaseDeletedRecord,
  EdgeDatabaseRecord,
  EdgeRecordHandlers,
  EdgeRowsDeletedRecord,
  EdgeTableDeletedRecord,
  EdgeTableRecord,
} from './edge-records.ts';
import { type EdgeBound, EdgeRows, edgeRow } from './edge-rows.ts';
import { type KeyedRow, KeyedRows, type KeyRange } from './keyed-rows.ts';
import { boundOfKey, partitionOfKey } from './queue-keys.ts';

/** The message to which a dedupId belongs. */
export interface KnownMessage {
  readonly source: number;
  /** 4 words. */
  readonly target: Uint32Array;
  readonly stampUs: number;
}

export class EdgeTable {
  record: EdgeTableRecord;
  /** The tenant whose table it is: its values count as the tenant's use. */
  readonly owner: Tenant;
  /** Rows of a queue by partition; partitions without rows are absent. */
  readonly sources = new Map<number, EdgeRows>();
  /** Number of rows ever added; a watermark is a value of this counter. */
  appended = 0;
  /** True once an edge was inserted into this queue. Until then, all its IDs are ULIDs. */
  hasInserts = false;
  /** Messages of a queue by dedupId, oldest first. */
  readonly known = new Map<string, KnownMessage>();
  /** Rows of a table with a schema. */
  readonly edges = new KeyedRows();

  constructor(record: EdgeTableRecord, owner: Tenant) {
    this.record = record;
    this.owner = owner;
  }

  get rowCount(): number {
    let count = this.edges.count;
    for (const rows of this.sources.values()) count += rows.count;
    return count;
  }

  get valueBytes(): number {
    let bytes = this.edges.valueBytes;
    for (const rows of this.sources.values()) bytes += rows.valueBytes;
    return bytes;
  }
}

/** The empty key, which sorts before all others. */
const noKey = new Uint8Array(0);

type Host = Pick<BrokerState, 'mix' | 'seen' | 'tenants' | 'recordBase'>;

export class EdgeState implements EdgeRecordHandlers {
  readonly databases = new TenantNames<EdgeDatabaseRecord>();
  readonly tables = new Map<number, EdgeTable>();
  /** By tenant and `database/name`. */
  readonly #byName = new TenantNames<EdgeTable>();
  nextTableNumber = 1;
  /** Bytes of stored values that no row refers to any more, counted since this state was loaded. */
  droppedBytes = 0;
  /** The greatest target ever given, 4 words. */
  readonly lastTarget = new Uint32Array(4);
  readonly #state: Host;
  #table: EdgeTable | undefined;
  #stampUs = 0;
  /** The greatest target before the current batch of rows. */
  readonly #targetBefore = new Uint32Array(4);

  constructor(state: Host) {
    this.#state = state;
  }

  get tenants(): Tenants {
    return this.#state.tenants;
  }

  find(tenant: number, database: string, name: string): EdgeTable | undefined {
    return this.#byName.get(tenant, `${database}/${name}`);
  }

  /** Tables of a database in order of creation. */
  tablesOf(tenant: number, database: string): EdgeTable[] {
    return [...this.tables.values()].filter(({ record }) => record.tenant === tenant && record.database === database);
  }

  database(record: EdgeDatabaseRecord): void {
    this.databases.set(record.tenant, record.name, record);
    this.#state.seen(record.createdAtUs);
    this.#state.mix(this.databases.size * 2 + (record.active ? 1 : 0));
    this.#state.mix(record.tenant);
  }

  databaseDeleted(record: EdgeDatabaseDeletedRecord): void {
    assert(this.databases.get(record.tenant, record.name) !== undefined, 'only a known database is deleted');
    this.databases.delete(record.tenant, record.name);
    this.#state.mix(this.databases.size);
  }

  table(record: EdgeTableRecord): void {
    const existing = this.tables.get(record.number);
    if (existing !== undefined) existing.record = record;
    else this.addTable(record);
    this.#state.seen(record.createdAtUs);
    this.#state.mix(record.number * 2 + (record.active ? 1 : 0));
  }

  addTable(record: EdgeTableRecord): EdgeTable {
    const table = new EdgeTable(record, this.tenants.of(record.tenant));
    assert(this.find(record.tenant, record.database, record.name) === undefined, 'a table name is taken once');
    table.owner.queues++;
    this.tables.set(record.number, table);
    this.#byName.set(record.tenant, `${record.database}/${record.name}`, table);
    this.nextTableNumber = Math.max(this.nextTableNumber, record.number + 1);
    return table;
  }

  tableDeleted(record: EdgeTableDeletedRecord): void {
    const table = this.#known(record.number);
    const { tenant, database, name } = table.record;
    this.#dropped(table, table.valueBytes);
    table.owner.queues--;
    this.tables.delete(record.number);
    this.#byName.delete(tenant, `${database}/${name}`);
    this.#state.mix(record.number);
  }

  /** Values of the table are not referred to any more. */
  #dropped(table: EdgeTable, bytes: number): void {
    this.droppedBytes += bytes;
    table.owner.bytes -= bytes;
  }

  #known(number: number): EdgeTable {
    const table = this.tables.get(number);
    assert(table !== undefined, 'records of edges name a known table');
    return table;
  }

  rowsBegin(tableNumber: number, stampUs: number): void {
    this.#table = this.#known(tableNumber);
    this.#stampUs = stampUs;
    this.#targetBefore.set(this.lastTarget);
    this.#state.seen(stampUs);
  }

  row(source: number, words: Uint32Array, numbers: Float64Array): void {
    const table = this.#table;
    assert(table !== undefined, 'rows are added to a known table');
    assert(isGreater(words, edgeRow.targetAt, this.#targetBefore), 'targets rise');
    // Within a batch, targets rise only per partition.
    if (isGreater(words, edgeRow.targetAt, this.lastTarget)) {
      for (let i = 0; i < 4; i++) this.lastTarget[i] = words[edgeRow.targetAt + i];
    }
    this.#addRow(table, source, words, numbers);
  }

  #addRow(table: EdgeTable, source: number, words: Uint32Array, numbers: Float64Array, name?: string): void {
    numbers[edgeRow.addressAt] += this.#state.recordBase;
    numbers[edgeRow.appendedAt] = ++table.appended;
    this.#dropped(table, rowsOf(table, source).add(words, numbers, name));
    table.owner.bytes += words[edgeRow.lengthAt];
    this.#state.mix(words[edgeRow.seqLowAt] ^ words[edgeRow.checksumAt]);
    this.#state.mix(table.appended);
  }

  dedupId(id: string, source: number, words: Uint32Array): void {
    const table = this.#table;
    assert(table !== undefined, 'ids are those of rows of a known table');
    const { known, record } = table;
    const sinceUs = this.#stampUs - (record.queue?.dedupMs ?? 0) * 1000;
    for (const [old, { stampUs }] of known) {
      if (stampUs >= sinceUs) break;
      known.delete(old);
    }
    // Moves an id that had expired to the end, as the newest.
    known.delete(id);
    known.set(id, {
      source,
      target: words.slice(edgeRow.targetAt, edgeRow.targetAt + 4),
      stampUs: this.#stampUs,
    });
    this.#state.mix(known.size);
  }

  rangeDeleted(tableNumber: number, source: number, bound: EdgeBound, watermark: number): void {
    this.rowsDeleted({ table: tableNumber, source, after: null, until: bound, watermark });
  }

  rowsDeleted({ table: tableNumber, source, after, until, watermark }: EdgeRowsDeletedRecord): void {
    const table = this.#known(tableNumber);
    const rows = table.sources.get(source);
    const bytesBefore = rows?.valueBytes ?? 0;
    const removed =
      after === null
        ? rows?.removeThrough(until, watermark ?? Number.POSITIVE_INFINITY)
        : rows?.removeBetween(after, until);
    this.#dropped(table, bytesBefore - (rows?.valueBytes ?? 0));
    if (rows?.count === 0) table.sources.delete(source);
    this.#state.mix(removed ?? 0);
  }

  edgePut(tableNumber: number, stampUs: number, row: KeyedRow): void {
    const table = this.#known(tableNumber);
    const { edges } = table;
    this.#state.seen(stampUs);
    if (table.record.queue !== null) {
      const { high, low, target } = boundOfKey(row.key);
      const ms = Math.floor(stampUs / 1000);
      const words = Uint32Array.of(high, low, ms / 65_536, (ms % 65_536) * 65_536, 0, 0, row.length, row.checksum);
      table.hasInserts = true;
      this.#addRow(table, partitionOfKey(row.key), words, Float64Array.of(row.address, 0), target);
      return;
    }
    this.#dropped(table, edges.find(row.key)?.length ?? 0);
    table.owner.bytes += row.length;
    edges.put(row.key, { ...row, address: row.address + this.#state.recordBase });
    this.#state.mix(row.checksum);
    this.#state.mix(edges.count);
  }

  edgesDeleted(tableNumber: number, range: KeyRange, limit: number): void {
    const table = this.#known(tableNumber);
    const { edges } = table;
    const bytesBefore = edges.valueBytes;
    this.#state.mix(edges.remove(range, limit));
    this.#dropped(table, bytesBefore - edges.valueBytes);
  }

  *walkValues(...[stepRows, isWanted, take]: ValueWalk): Generator<void> {
    for (const table of this.tables.values()) {
      for (const rows of table.sources.values()) {
        let after: EdgeBound | null = null;
        do {
          after = rows.visit(after, stepRows, (words, w, numbers, n) => {
            const address = numbers[n + edgeRow.addressAt];
            const length = words[w + edgeRow.lengthAt];
            if (length === 0 || !isWanted(address, length)) return;
            take({ address, length, checksum: words[w + edgeRow.checksumAt] });
          });
          yield;
        } while (after !== null);
      }
      let from = noKey;
      for (let isLeft = table.edges.count > 0; isLeft;) {
        const { rows, hasNext } = table.edges.page({ from, to: null }, stepRows, Number.POSITIVE_INFINITY);
        for (const row of rows) {
          if (isWanted(row.address, row.length)) take(row);
          from = keyBehind(row.key);
        }
        isLeft = hasNext;
        yield;
      }
    }
  }
}

/** The key that follows directly behind `key`. */
export function keyBehind(key: Uint8Array): Uint8Array<ArrayBuffer> {
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}

export function rowsOf(table: EdgeTable, source: number): EdgeRows {
  let rows = table.sources.get(source);
  if (rows === undefined) {
    rows = new EdgeRows();
    table.sources.set(source, rows);
  }
  return rows;
}

function isGreater(words: Uint32Array, at: number, last: Uint32Array): boolean {
  for (let i = 0; i < 4; i++) {
    if (words[at + i] !== last[i]) return words[at + i] > last[i];
  }
  return false;
}
