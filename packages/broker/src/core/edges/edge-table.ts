/** Decisions about tables, queues included: edges are inserted, scanned, and deleted by ranges of their index. */
import { type Refusal, refusal } from '../decisions/outcomes.ts';
import { storageRefusal } from '../decisions/quota.ts';
import type { EdgeContext, EdgeScope } from './edge-context.ts';
import { castEdgeValue, compareBytes, edgeKeyBytes, joinBytes } from './edge-keys.ts';
import { findTable } from './edge-metadata.ts';
import { deleteRows } from './edge-queue.ts';
import type { EdgePut } from './edge-records.ts';
import { boundAt } from './edge-rows.ts';
import { BadScan, type EdgeFields, edgeFilter, scanRange, startKey } from './edge-scan.ts';
import { type EdgeIndex, type EdgeSchema, fieldType } from './edge-schema.ts';
import { type EdgeTable, keyBehind } from './edge-state.ts';
import type { JsonNode } from './json-node.ts';
import type { KeyedPage, KeyRange } from './keyed-rows.ts';
import { checkQueueKey, partitionOfKey, queueSchema, rowRange, type ScannedRow, scannedRows } from './queue-keys.ts';

export const edgeLimits = {
  mutationsMax: 1000,
  /** A whole body is parsed at once, and then takes many times its size in memory. */
  bodyBytesMax: 4 * 1024 * 1024,
  /** JSON values in a body, not counting those within a property. The most mutations with the most properties have 107,000. */
  bodyValuesMax: 200_000,
  scanDefault: 25,
  scanMax: 1000,
  /** Bytes of one edge as stored. */
  edgeBytesMax: 256 * 1024,
  /** Bytes of an edge's key: both ends and the index values. */
  keyBytesMax: 4096,
  pageBytesMax: 16 * 1024 * 1024,
} as const;

interface SchemaTable {
  readonly table: EdgeTable;
  readonly schema: EdgeSchema;
}

/** Finds an active table. */
function schemaTable(scope: EdgeScope, database: string, name: string): SchemaTable | Refusal {
  const table = findTable(scope, database, name);
  if ('ok' in table) return table;
  const schema = table.record.schema ?? queueSchema;
  return table.record.active ? { table, schema } : refusal('conflict', `table ${database}.${name} is inactive`);
}

/** Reads the fields of an edge in a request, cast to their types; null = the value is absent. Undeclared properties are ignored. Throws BadScan. */
class EdgeReader {
  readonly #schema: EdgeSchema;
  /** Path of the edge in the request, for messages. */
  readonly #at: string;
  readonly #edge: ReadonlyMap<string, JsonNode>;
  readonly #properties: ReadonlyMap<string, JsonNode>;

  constructor(schema: EdgeSchema, number: number, edge: JsonNode | undefined) {
    this.#schema = schema;
    this.#at = `mutations[${number}].edge`;
    if (edge?.kind !== 'object') throw new BadScan(`${this.#at} must be an object`);
    this.#edge = edge.members;
    const properties = edge.members.get('properties');
    if (properties !== undefined && properties.kind !== 'object' && properties.kind !== 'null') {
      throw new BadScan(`${this.#at}.properties must be an object`);
    }
    this.#properties = properties?.kind === 'object' ? properties.members : new Map();
    // A scanned edge has a `context`, and may be inserted again.
    refuseUndeclared(this.#at, edge.members, ['version', 'source', 'target', 'properties', 'context']);
    refuseUndeclared(
      `${this.#at}.properties`,
      this.#properties,
      schema.properties.map(({ name }) => name),
    );
  }

  field(name: string): string | null {
    const property = this.#schema.properties.find((each) => each.name === name);
    const node = property === undefined ? this.#edge.get(name) : this.#properties.get(name);
    const path = property === undefined ? `${this.#at}.${name}` : `${this.#at}.properties.${name}`;
    if (node === undefined || node.kind === 'null') {
      if (property?.nullable === true) return null;
      throw new BadScan(`${path} is missing`);
    }
    const type = fieldType(this.#schema, name);
    const stored = type === undefined ? null : castEdgeValue(type, node);
    if (stored === null) throw new BadScan(`${path} must be of type ${type}`);
    return stored;
  }
}

function refuseUndeclared(path: string, members: ReadonlyMap<string, JsonNode>, declared: readonly string[]): void {
  for (const [name, { kind }] of members) {
    if (kind !== 'null' && !declared.includes(name))
      throw new BadScan(`${path} has no field ${name.slice(0, 64)}: it takes ${declared.join(', ')}`);
  }
}

const encoder = new TextEncoder();

/** The edge as stored and shown: JSON text without the outer braces. */
function edgeText(schema: EdgeSchema, reader: EdgeReader): string {
  const properties = schema.properties.map(({ name }) => `${JSON.stringify(name)}:${reader.field(name) ?? 'null'}`);
  const [version, source, target] = ['version', 'source', 'target'].map((name) => reader.field(name));
  return `"version":${version},"source":${source},"target":${target},"properties":{${properties.join(',')}}`;
}

function edgeKey(schema: EdgeSchema, index: EdgeIndex, reader: EdgeReader): Uint8Array {
  const part = (name: string, order: 'ASC' | 'DESC'): Uint8Array =>
    edgeKeyBytes(fieldType(schema, name) ?? 'STRING', reader.field(name), order);
  const [start, other] = schema.direction === 'OUT' ? ['source', 'target'] : ['target', 'source'];
  const fields = index.fields.map(({ field, order }) => part(field, order));
  return joinBytes([part(start, 'ASC'), ...fields, part(other, 'ASC')]);
}

export interface InsertOutcome {
  readonly table: number;
  /** Each pair of source and target, as JSON text, with the number of its mutations. In the order of their first mutations. */
  readonly edges: readonly { readonly source: string; readonly target: string; readonly count: number }[];
}

type FoldedEdge = InsertOutcome['edges'][number] & { readonly version: bigint; readonly put: EdgePut };

/** Inserts all edges or none. Of the mutations with one source and target, the last with the highest version is stored. */
export function decideInsertEdges(
  context: EdgeContext,
  database: string,
  name: string,
  mutations: readonly JsonNode[],
): InsertOutcome | Refusal {
  const found = schemaTable(context, database, name);
  if ('ok' in found) return found;
  const full =
    storageRefusal(context.edges.tenants, context.tenant) ??
    context.edges.tenants.memory.admit(0, mutations.length * 64);
  if (full !== null) return full;
  const { table, schema } = found;
  const { queue } = table.record;
  const [index] = schema.indexes;
  if (index === undefined) return refusal('bad_request', 'the table has no index, so it cannot store edges');
  const folded = new Map<string, FoldedEdge>();
  try {
    mutations.forEach((mutation, number) => {
      const members = mutation.kind === 'object' ? mutation.members : new Map<string, JsonNode>();
      refuseUndeclared(`mutations[${number}]`, members, ['type', 'edge']);
      const type = members.get('type');
      if (type?.kind !== 'string' || type.text !== 'INSERT') {
        throw new BadScan(`mutations[${number}].type must be INSERT: edges of an immutable table do not change`);
      }
      const reader = new EdgeReader(schema, number, members.get('edge'));
      const put = { key: edgeKey(schema, index, reader), value: encoder.encode(edgeText(schema, reader)) };
      if (put.key.length > edgeLimits.keyBytesMax || put.value.length > edgeLimits.edgeBytesMax) {
        const { keyBytesMax, edgeBytesMax } = edgeLimits;
        throw new BadScan(
          `mutations[${number}] is too large: at most ${keyBytesMax} bytes of key and ${edgeBytesMax} bytes in all`,
        );
      }
      if (queue !== null) checkQueueKey(put.key, queue.partitions, `mutations[${number}].edge`);
      const [source, target, version] = ['source', 'target', 'version'].map((field) => reader.field(field) ?? '');
      const edge = { source, target, version: BigInt(version), put };
      const pair = `${source},${target}`;
      const earlier = folded.get(pair);
      const kept = earlier !== undefined && earlier.version > edge.version ? earlier : edge;
      folded.set(pair, { ...kept, count: (earlier?.count ?? 0) + 1 });
    });
  } catch (error) {
    if (!(error instanceof BadScan)) throw error;
    return refusal('bad_request', error.message);
  }
  const edges = [...folded.values()];
  const puts = edges.map(({ put }) => put);
  if (queue !== null) {
    const nameBytes = puts.reduce((sum, { key }) => sum + key.length * 2, 0);
    const refused = context.edges.tenants.memory.admit(nameBytes, 0);
    if (refused !== null) return refused;
  }
  if (puts.length > 0)
    context.journal[queue === null ? 'edgesPut' : 'rowsPut'](table.record.number, context.nowUs, puts);
  return { table: table.record.number, edges };
}

export interface ScanCommand {
  readonly database: string;
  readonly table: string;
  readonly index: string;
  readonly start: string;
  readonly direction: 'OUT' | 'IN';
  readonly limit: number;
  readonly ranges: string | null;
}

export interface ScanOutcome {
  readonly page: { readonly rows: readonly ScannedRow[]; readonly hasNext: boolean };
  /** Selects the rows to show by their stored text; null = all rows. */
  readonly filter: ((fields: EdgeFields) => boolean) | null;
}

interface Scan extends SchemaTable {
  /** Null when the table stores no rows in this direction. */
  readonly range: KeyRange | null;
  readonly start: Uint8Array;
}

function scanOf(scope: EdgeScope, command: ScanCommand): Scan | Refusal {
  const found = schemaTable(scope, command.database, command.table);
  if ('ok' in found) return found;
  const { schema } = found;
  const index = schema.indexes.find((each) => each.index === command.index);
  if (index === undefined) {
    return refusal('bad_request', `no index \`${command.index}\` on \`${command.database}.${command.table}\``);
  }
  if (command.direction !== schema.direction) return { ...found, range: null, start: new Uint8Array(0) };
  const start = startKey(schema, command.start);
  return { ...found, start, range: scanRange(schema, index, start, command.ranges) };
}

function heedingBadScan<Outcome>(run: () => Outcome | Refusal): Outcome | Refusal {
  try {
    return run();
  } catch (error) {
    if (!(error instanceof BadScan)) throw error;
    return refusal('bad_request', error.message);
  }
}

const noRows: KeyedPage = { rows: [], hasNext: false };

/** @param after key of the last row seen; replaces the lower bound of the ranges. Null = start at that bound. */
export interface ScanPageCommand extends ScanCommand {
  readonly after: Uint8Array | null;
  readonly filters: string | null;
}

export function decideScan(scope: EdgeScope, command: ScanPageCommand): ScanOutcome | Refusal {
  return heedingBadScan(() => {
    const scan = scanOf(scope, command);
    if ('ok' in scan) return scan;
    const { range, start, table, schema } = scan;
    const filter = command.filters === null ? null : edgeFilter(schema, command.filters);
    if (range === null) return { page: noRows, filter };
    const { after } = command;
    if (after !== null && compareBytes(after.subarray(0, start.length), start) !== 0) {
      throw new BadScan('offset must come from a scan with the same start');
    }
    if (table.record.queue !== null) {
      const selected = rowRange(start, range, after);
      const rows = table.sources.get(partitionOfKey(start));
      if (selected === null || rows === undefined) return { page: noRows, filter };
      const page = rows.compoundPage(selected, command.limit, edgeLimits.pageBytesMax);
      return { page: { rows: scannedRows(start, page), hasNext: page.hasNext }, filter };
    }
    const from = after === null ? range.from : keyBehind(after);
    return { page: table.edges.page({ from, to: range.to }, command.limit, edgeLimits.pageBytesMax), filter };
  });
}

function deleteMessages(
  context: EdgeContext,
  { table, start, range }: Scan,
  limit: number,
): { deleted: number } | Refusal {
  const partition = partitionOfKey(start);
  const selected = range && rowRange(start, range, null);
  const rows = table.sources.get(partition);
  if (selected === null || rows === undefined) return { deleted: 0 };
  const page = rows.compoundPage(selected, limit, Number.POSITIVE_INFINITY);
  if (page.count === 0) return { deleted: 0 };
  const after = rows.first({ after: null, until: selected.after }) === null ? null : selected.after;
  const until = boundAt(page, page.count - 1);
  return deleteRows(context, table, partition, { after, until }) ?? { deleted: page.count };
}

export function decideScanDelete(context: EdgeContext, command: ScanCommand): { readonly deleted: number } | Refusal {
  return heedingBadScan(() => {
    const scan = scanOf(context, command);
    if ('ok' in scan) return scan;
    const { range, table } = scan;
    if (table.record.queue !== null) return deleteMessages(context, scan, command.limit);
    const deleted = range === null ? 0 : table.edges.countIn(range, command.limit);
    if (range !== null && deleted > 0) context.journal.edgesDeleted(table.record.number, range, deleted);
    return { deleted };
  });
}
