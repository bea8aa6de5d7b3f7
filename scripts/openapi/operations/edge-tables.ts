import type * as P from '@lanemq/protocol';

type Tables = '/graph/v3/databases/{database}/tables';

interface Database extends P.DatabaseV1 {
  revision: number;
  createdBy: string;
  updatedAt: number;
  updatedBy: string;
}

type EndType = 'LONG' | 'STRING';
type PropertyType = EndType | 'BOOLEAN' | 'BYTE' | 'SHORT' | 'INT' | 'FLOAT' | 'DOUBLE' | 'OBJECT' | 'BYTES';

/** Responses spell the types in camel case, and requests in either. */
interface TableSchema {
  type: 'IMMUTABLE_EDGE' | 'immutableEdge';
  source: { type: EndType | Lowercase<EndType>; comment?: string };
  target: { type: EndType | Lowercase<EndType>; comment?: string };
  direction: 'OUT' | 'IN';
  properties: {
    name: string;
    type: PropertyType | Lowercase<PropertyType>;
    nullable?: boolean;
    comment?: string;
  }[];
  /** A table needs exactly one index to accept edges. */
  indexes: { index: string; fields: { field: string; order: 'ASC' | 'DESC' }[]; comment?: string }[];
  groups?: unknown[];
}

interface NewTable {
  table: string;
  schema: TableSchema;
  /** Stored but unused. */
  storage: string;
  /** Stored; writes are always synchronous. */
  mode?: string;
  comment?: string;
}

type Table = Database & NewTable & { type: 'immutableEdge' };

interface Listed {
  /** Default: `ACTIVE`. */
  status?: 'ACTIVE' | 'INACTIVE' | 'ALL';
}

interface Edge {
  version: number;
  source: number | string;
  target: number | string;
  properties?: Record<string, unknown>;
}

interface EdgePage {
  edges: (Edge & { context: Record<string, unknown> })[];
  count: number;
  total: -1;
  /** Cursor of the next page. */
  offset: string | null;
  hasNext: boolean;
  context: Record<string, unknown>;
}

interface Scan {
  /** The source for `OUT`, or the target for `IN`. */
  start: string;
  direction: 'OUT' | 'IN';
  /** `field:op:value;…` over the leading index fields. */
  ranges?: string;
}

export interface Databases {
  /** Creates a database, which is a namespace for queues and tables. */
  createDatabase: { route: 'POST /graph/v3/databases'; body: { database: string; comment?: string }; 200: Database };
  /** Lists databases, by default the active ones. */
  listDatabases: { route: 'GET /graph/v3/databases'; query: Listed; 200: Database[] };
  /** Returns a database. */
  getDatabase: { route: 'GET /graph/v3/databases/{database}'; 200: Database };
  /** Updates a database. */
  updateDatabase: {
    route: 'PUT /graph/v3/databases/{database}';
    body: { active?: boolean; comment?: string };
    200: Database;
  };
  /** Deletes an inactive, empty database. */
  deleteDatabase: { route: 'DELETE /graph/v3/databases/{database}'; 204: null };
}

export interface EdgeTables {
  /** Creates a table. */
  createTable: { route: `POST ${Tables}`; body: NewTable; 200: Table };
  /** Lists tables, by default the active ones. */
  listTables: { route: `GET ${Tables}`; query: Listed; 200: Table[] };
  /** Returns a table. */
  getTable: { route: `GET ${Tables}/{table}`; 200: Table };
  /** Updates a table. `schema` may only add nullable properties. */
  updateTable: {
    route: `PUT ${Tables}/{table}`;
    body: Partial<Pick<Table, 'active' | 'comment' | 'mode' | 'schema'>>;
    200: Table;
  };
  /** Deletes an inactive table. */
  deleteTable: { route: `DELETE ${Tables}/{table}`; 204: null };
  /**
   * Upserts up to 1,000 edges atomically. Each is `{"type":"INSERT","edge":{version, source, target, properties}}`.
   */
  insertEdges: {
    route: `POST ${Tables}/{table}/edges`;
    aliases: [`${Tables}/{table}/edges/sync`];
    query: {
      /** Has no effect: an immutable table needs no lock. */
      lock?: boolean;
    };
    body: { mutations: { type: 'INSERT'; edge: Edge }[] };
    200: { results: (Pick<Edge, 'source' | 'target'> & { status: string; count: number })[] };
  };
  /** Reads up to 1,000 edges. Pass the previous `offset` to page. */
  scanEdges: {
    route: `GET ${Tables}/{table}/edges/scan/{index}`;
    query: Scan & { limit?: number; offset?: string; filters?: string };
    200: EdgePage;
  };
  /** Deletes up to `limit` edges in `ranges`. */
  deleteEdges: {
    route: `DELETE ${Tables}/{table}/edges/scan/{index}`;
    query: Scan & { limit: number };
    200: { database: string; table: string; index: string; deleted: number };
  };
  /** Unsupported: always 400. */
  getEdge: { route: `GET ${Tables}/{table}/edges/get`; aliases: [`${Tables}/{table}/edges/count`] };
  /** Unsupported: always 400. */
  getEdges: { route: `POST ${Tables}/{table}/edges/get` };
}
