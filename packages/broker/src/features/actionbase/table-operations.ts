/** Databases, edge tables and the edges in them. */
import {
  type CreateTableCommand,
  type DatabaseChange,
  decideChangeDatabase,
  decideChangeTable,
  decideCreateDatabase,
  decideCreateTable,
  decideDeleteDatabase,
  decideDeleteTable,
  decideInsertEdges,
  decideScan,
  decideScanDelete,
  type EdgeDatabaseRecord,
  type EdgeTableRecord,
  edgeContextOf,
  findDatabase,
  findTable,
  type InsertOutcome,
  type JsonNode,
  listTables,
  type Refusal,
  type ScanCommand,
  type ScanOutcome,
  type ScanPageCommand,
  type TableChange,
} from '../../core/mod.ts';
import type { ReadReply } from '../../engine/mod.ts';
import { isRefusal } from '../../runtime/loop/operations.ts';
import { ValueReadOperation } from '../../runtime/reads/value-read.ts';
import type { Operation } from '../operation.ts';
import { edgeDiskFull, edgeOperation } from './edge-operation.ts';
import type { ScannedPage } from './views.ts';

interface TableName {
  readonly database: string;
  readonly table: string;
}

interface Listed {
  /** The values of `active` to list. */
  readonly states: readonly boolean[];
}

export const createDatabase = edgeOperation<{ readonly name: string; readonly comment: string }, EdgeDatabaseRecord>(
  (context, { name, comment }) => decideCreateDatabase(context, name, comment),
);

export const databases = edgeOperation<Listed, readonly EdgeDatabaseRecord[]>(({ edges, tenant }, { states }) =>
  [...edges.databases.of(tenant).values()].filter(({ active }) => states.includes(active)),
);

export const getDatabase = edgeOperation<string, EdgeDatabaseRecord>((context, name) => findDatabase(context, name));

export const changeDatabase = edgeOperation<
  { readonly name: string; readonly change: DatabaseChange },
  EdgeDatabaseRecord
>((context, { name, change }) => decideChangeDatabase(context, name, change));

export const deleteDatabase = edgeOperation<string, EdgeDatabaseRecord>((context, name) =>
  decideDeleteDatabase(context, name),
);

export const createTable = edgeOperation<CreateTableCommand, EdgeTableRecord>(decideCreateTable);

export const tables = edgeOperation<Listed & { readonly database: string }, readonly EdgeTableRecord[]>(
  (context, { database, states }) => {
    const records = listTables(context, database);
    return isRefusal(records) ? records : records.filter(({ active }) => states.includes(active));
  },
);

export const getTable = edgeOperation<TableName, EdgeTableRecord>((context, { database, table }) => {
  const found = findTable(context, database, table);
  return isRefusal(found) ? found : found.record;
});

export const changeTable = edgeOperation<TableName & { readonly change: TableChange }, EdgeTableRecord>(
  (context, { database, table, change }, session) => {
    const record = decideChangeTable(context, database, table, change);
    if (!isRefusal(record)) session.parkedPolls.wakeTable(record.number);
    return record;
  },
);

export const deleteTable = edgeOperation<TableName, EdgeTableRecord>((context, { database, table }) =>
  decideDeleteTable(context, database, table),
);

export const insert: Operation<TableName & { readonly mutations: readonly JsonNode[] }, InsertOutcome> = {
  run(session, { database, table, mutations }, reply) {
    const tooFast = session.pace.store(reply.caller.tenant, mutations.length);
    if (tooFast !== null) {
      reply.send(tooFast);
      return;
    }
    session.decide<InsertOutcome>(() => {
      if (session.host.isDiskFull()) return edgeDiskFull;
      const outcome = decideInsertEdges(edgeContextOf(session.context), database, table, mutations);
      if (isRefusal(outcome)) return outcome;
      const partitions = outcome.edges.map(({ source }) => Number(source));
      session.parkedPolls.wake(outcome.table, partitions);
      return outcome;
    }, reply);
  },
};

export const scan: Operation<ScanPageCommand, ScannedPage, ReadReply<ScannedPage>> = {
  run(session, command, reply) {
    const decide = (): ScanOutcome | Refusal => decideScan(edgeContextOf(session.context), command);
    session.submit(new ValueReadOperation(session, decide, ({ page }) => page.rows, reply));
  },
};

export const scanDelete = edgeOperation<ScanCommand, { readonly deleted: number }>((context, command) =>
  decideScanDelete(context, command),
);
