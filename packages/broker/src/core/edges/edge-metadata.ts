/** Decisions that create, change and delete databases and edge tables. */
import { type Refusal, refusal } from '../decisions/outcomes.ts';
import { oneQueue, tooManyRefusal } from '../decisions/quota.ts';
import { sharedBoundFault } from '../decisions/shared-bounds.ts';
import { type EdgeContext, type EdgeScope, edgeNameRule, storageRule } from './edge-context.ts';
import type { EdgeDatabaseRecord, EdgeTableMode, EdgeTableRecord } from './edge-records.ts';
import { type EdgeSchema, edgeTableLimits, readEdgeSchema, refuseSchemaChange } from './edge-schema.ts';
import type { EdgeTable } from './edge-state.ts';

const { commentLengthMax, databasesMax, tablesMax } = edgeTableLimits;
/** Heap bytes of a database without its comment. */
const databaseBytes = 512;

function refuseComment(comment: string): Refusal | null {
  if (comment.length <= commentLengthMax) return null;
  return refusal('bad_request', `comment has ${comment.length} characters, at most ${commentLengthMax} are stored`);
}

export function decideCreateDatabase(
  context: EdgeContext,
  name: string,
  comment: string,
): EdgeDatabaseRecord | Refusal {
  const { edges, tenant, journal, nowUs } = context;
  if (!edgeNameRule.test(name)) return refusal('bad_request', `database must match ${edgeNameRule.source}`);
  const refused = refuseComment(comment);
  if (refused !== null) return refused;
  if (edges.databases.get(tenant, name) !== undefined) return refusal('conflict', `database ${name} exists`);
  if (edges.databases.of(tenant).size >= databasesMax)
    return refusal('conflict', `there are ${databasesMax} databases, the limit`);
  const pressure = edges.tenants.memory.admit(databaseBytes + 2 * comment.length, 0);
  if (pressure !== null) return pressure;
  const record = { tenant, name, active: true, comment, createdAtUs: nowUs };
  journal.database(record);
  return record;
}

export function findDatabase({ edges, tenant }: EdgeScope, name: string): EdgeDatabaseRecord | Refusal {
  return edges.databases.get(tenant, name) ?? refusal('not_found', `no database ${name}`);
}

/** Absent members keep their values. */
export interface DatabaseChange {
  readonly active?: boolean;
  readonly comment?: string;
}

export function decideChangeDatabase(
  context: EdgeContext,
  name: string,
  change: DatabaseChange,
): EdgeDatabaseRecord | Refusal {
  const found = findDatabase(context, name);
  if ('ok' in found) return found;
  const changed = { ...found, ...change };
  const refused = refuseComment(changed.comment);
  if (refused !== null) return refused;
  if (changed.active !== found.active || changed.comment !== found.comment) context.journal.database(changed);
  return changed;
}

export function decideDeleteDatabase(context: EdgeContext, name: string): EdgeDatabaseRecord | Refusal {
  const found = findDatabase(context, name);
  if ('ok' in found) return found;
  if (found.active) return refusal('bad_request', `database ${name} is active: deactivate it before it is deleted`);
  if (context.edges.tablesOf(context.tenant, name).length > 0) {
    return refusal('bad_request', `database ${name} has tables: delete them first`);
  }
  context.journal.databaseDeleted({ tenant: context.tenant, name });
  return found;
}

/** The reason why no table of this name can be created; null when one can. `what`: word for the table in messages. */
export function refuseNewTable(
  { edges, tenant }: EdgeScope,
  what: 'queue' | 'table',
  { database, name, storage }: { readonly database: string; readonly name: string; readonly storage: string },
): Refusal | null {
  if (!edgeNameRule.test(name)) return refusal('bad_request', `${what} must match ${edgeNameRule.source}`);
  if (!storageRule.test(storage)) return refusal('bad_request', `storage must match ${storageRule.source}`);
  const found = edges.databases.get(tenant, database);
  if (found === undefined || !found.active) {
    return refusal('bad_request', `ddl create failed: namespace \`${database}\` is unknown or inactive`);
  }
  if (edges.find(tenant, database, name) !== undefined)
    return refusal('conflict', `${what} ${database}.${name} exists`);
  const own = (): number => [...edges.tables.values()].filter(({ record }) => record.tenant === tenant).length;
  const bound = { what: 'edge tables and queues of queue/v1', max: tablesMax, used: edges.tables.size, own };
  const fault = sharedBoundFault(edges.tenants, bound, 1);
  if (fault !== null) return refusal('conflict', fault);
  return tooManyRefusal(edges.tenants, tenant, oneQueue);
}

export interface CreateTableCommand {
  readonly database: string;
  readonly name: string;
  readonly schema: unknown;
  readonly storage: string;
  readonly mode: EdgeTableMode;
  readonly comment: string;
}

export function decideCreateTable(context: EdgeContext, command: CreateTableCommand): EdgeTableRecord | Refusal {
  const { edges, tenant, journal, nowUs } = context;
  const { database, name, storage, mode, comment } = command;
  const schema = readEdgeSchema(command.schema);
  if ('ok' in schema) return schema;
  const refused = refuseComment(comment) ?? refuseNewTable(context, 'table', command);
  if (refused !== null) return refused;
  const record = {
    number: edges.nextTableNumber,
    tenant,
    database,
    name,
    storage,
    active: true,
    comment,
    mode,
    createdAtUs: nowUs,
    queue: null,
    schema,
  };
  journal.table(record);
  return record;
}

export function findTable({ edges, tenant }: EdgeScope, database: string, name: string): EdgeTable | Refusal {
  return edges.find(tenant, database, name) ?? refusal('not_found', `no table ${database}.${name}`);
}

export function listTables(scope: EdgeScope, database: string): readonly EdgeTableRecord[] | Refusal {
  const found = findDatabase(scope, database);
  return 'ok' in found ? found : scope.edges.tablesOf(scope.tenant, database).map(({ record }) => record);
}

/** Absent members keep their values. */
export interface TableChange {
  readonly active?: boolean;
  readonly comment?: string;
  readonly mode?: EdgeTableMode;
  readonly schema?: unknown;
}

/** Changes a table. The settings of a queue are not stored in its comment, so no change can break the queue. */
export function decideChangeTable(
  context: EdgeContext,
  database: string,
  name: string,
  change: TableChange,
): EdgeTableRecord | Refusal {
  const table = findTable(context, database, name);
  if ('ok' in table) return table;
  const schema = change.schema === undefined ? table.record.schema : changedSchema(table.record, change.schema);
  if (schema !== null && 'ok' in schema) return schema;
  const changed = { ...table.record, ...change, schema };
  const refused = refuseComment(changed.comment);
  if (refused !== null) return refused;
  context.journal.table(changed);
  return changed;
}

function changedSchema(record: EdgeTableRecord, given: unknown): EdgeSchema | Refusal {
  if (record.schema === null) return refusal('bad_request', 'the schema of a queue cannot be changed');
  const schema = readEdgeSchema(given);
  if ('ok' in schema) return schema;
  const wrong = refuseSchemaChange(record.schema, schema);
  return wrong === null ? schema : refusal('bad_request', wrong);
}

/** Deletes the table with all its rows. The table must be inactive. */
export function decideDeleteTable(context: EdgeContext, database: string, name: string): EdgeTableRecord | Refusal {
  const table = findTable(context, database, name);
  if ('ok' in table) return table;
  if (table.record.active) {
    return refusal('bad_request', `table ${database}.${name} is active: deactivate it before it is deleted`);
  }
  context.journal.tableDeleted({ number: table.record.number });
  return table.record;
}
