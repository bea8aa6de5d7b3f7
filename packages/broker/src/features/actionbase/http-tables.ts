/** Databases, edge tables and their edges: /graph/v3 */

import { limits } from '@lanemq/protocol';
import * as v from 'valibot';
import { checkJson, DeclaredFields, findDoubledKey } from '../../codec/mod.ts';
import {
  type EdgeTableMode,
  edgeLimits,
  type InsertOutcome,
  type JsonNode,
  readJsonNode,
  type ScanCommand,
  TooManyNodes,
} from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import type { Call } from '../../http/call.ts';
import { endpoint } from '../../http/endpoint.ts';
import { BadParameter } from '../../http/exchange/bad-input.ts';
import * as field from '../../http/exchange/body-schema.ts';
import { actionbaseErrors } from '../../http/exchange/error-format.ts';
import type { QueryParameters } from '../../http/exchange/query-parameters.ts';
import { admitLargeResponse, noContent, ok } from '../../http/exchange/read-route.ts';
import {
  EdgeWriteExchange,
  edgeBodyOptions,
  edgeExchangeOf,
  HeldReply,
  limitOf,
  readingQuery,
  wordOf,
} from './http-exchange.ts';
import { databaseJson, insertedEdgesText, tableJson, writeEdges } from './http-table-json.ts';
import * as operations from './operations.ts';
import type { ScannedPage } from './views.ts';

type Names = readonly string[];

const modes: readonly EdgeTableMode[] = ['SYNC', 'ASYNC', 'DROP'];

const databaseFields = { active: v.nullish(field.boolean), comment: v.nullish(field.string) };
const tableFields = {
  ...databaseFields,
  mode: v.nullish(v.picklist(modes, `mode must be ${modes.join(', ')}`)),
  schema: v.optional(v.unknown()),
};
/** A descriptor may be changed and sent back. A name, a type or a storage never changes. */
const descriptor = {
  extras: [
    'tenant',
    'database',
    'table',
    'type',
    'storage',
    'revision',
    'createdAt',
    'createdBy',
    'updatedAt',
    'updatedBy',
  ],
};
const databaseName = v.string(({ input }) => (input == null ? 'database is missing' : field.string.message));
const newDatabase = field.object({ ...databaseFields, database: databaseName }, descriptor);
const newTable = field.object({ ...tableFields, table: field.string, storage: field.string }, descriptor);

/** A field that is null stays unchanged. */
function changeOf<Body extends object>(body: Body) {
  const sent = Object.entries(body).filter(([, value]) => value !== null);
  return Object.fromEntries(sent) as { [Name in keyof Body]?: NonNullable<Body[Name]> };
}

/** The values of `active` that a list shows. */
function listedStates(query: QueryParameters): readonly boolean[] {
  const status = wordOf(query, 'status', ['ACTIVE', 'INACTIVE', 'ALL']) ?? 'ACTIVE';
  return status === 'ALL' ? [true, false] : [status === 'ACTIVE'];
}

/** POST /graph/v3/databases */
export const createDatabase = endpoint({
  errors: actionbaseErrors,
  body: { ...edgeBodyOptions, schema: newDatabase },
  input: ({ body }) => ({ name: body.database, comment: body.comment ?? '' }),
  operation: operations.createDatabase,
  respond: (record, _, { times }) => ok(databaseJson(record, times)),
});

/** PUT /graph/v3/databases/{database} */
export const changeDatabase = endpoint({
  errors: actionbaseErrors,
  body: { ...edgeBodyOptions, schema: field.object(databaseFields, descriptor) },
  input: ({ names: [name], body }) => ({ name, change: changeOf(body) }),
  operation: operations.changeDatabase,
  respond: (record, _, { times }) => ok(databaseJson(record, times)),
});

/** GET /graph/v3/databases */
export const listDatabases = endpoint({
  errors: actionbaseErrors,
  input: ({ query }) => ({ states: listedStates(query) }),
  operation: operations.databases,
  respond: (records, _, { times }) => ok(records.map((record) => databaseJson(record, times))),
});

/** GET /graph/v3/databases/{database} */
export const getDatabase = endpoint({
  errors: actionbaseErrors,
  input: ({ names: [database] }) => database,
  operation: operations.getDatabase,
  respond: (record, _, { times }) => ok(databaseJson(record, times)),
});

/** DELETE /graph/v3/databases/{database} */
export const deleteDatabase = endpoint({
  errors: actionbaseErrors,
  input: ({ names: [database] }) => database,
  operation: operations.deleteDatabase,
  respond: () => noContent,
});

/** POST …/tables */
export const createTable = endpoint({
  errors: actionbaseErrors,
  body: { ...edgeBodyOptions, schema: newTable },
  input: ({ names: [database], body }) => {
    const { table: name, schema, storage, mode, comment } = body;
    return { database, name, schema, storage, mode: mode ?? 'SYNC', comment: comment ?? '' };
  },
  operation: operations.createTable,
  respond: (record, _, { times }) => ok(tableJson(record, times)),
});

/** PUT …/tables/{table} */
export const changeTable = endpoint({
  errors: actionbaseErrors,
  body: { ...edgeBodyOptions, schema: field.object(tableFields, descriptor) },
  input: ({ names: [database, table], body }) => ({ database, table, change: changeOf(body) }),
  operation: operations.changeTable,
  respond: (record, _, { times }) => ok(tableJson(record, times)),
});

/** GET …/tables */
export const listTables = endpoint({
  errors: actionbaseErrors,
  input: ({ names: [database], query }) => ({ database, states: listedStates(query) }),
  operation: operations.tables,
  respond: (records, _, { times }) => ok(records.map((record) => tableJson(record, times))),
});

/** GET …/tables/{table} */
export const getTable = endpoint({
  errors: actionbaseErrors,
  input: ({ names: [database, table] }) => ({ database, table }),
  operation: operations.getTable,
  respond: (record, _, { times }) => ok(tableJson(record, times)),
});

/** DELETE …/tables/{table} */
export const deleteTable = endpoint({
  errors: actionbaseErrors,
  input: ({ names: [database, table] }) => ({ database, table }),
  operation: operations.deleteTable,
  respond: () => noContent,
});

/** POST …/edges and …/edges/sync. Both answer 200 only once the edges are on disk. `lock` has no effect. */
export function insertEdges(call: Call): void {
  new InsertExchange(call).start();
}

/** Memory of a parsed value, on average at worst. */
const nodeBytes = 128;
/** The body, its mutations, a mutation, its edge, and the edge's properties. */
const bodyLevels = 5;

class InsertExchange extends EdgeWriteExchange {
  protected override bodyBytesMax(): number {
    return Math.min(edgeLimits.bodyBytesMax, this.services.options.maxBodyBytes);
  }

  protected override faultOf(body: Uint8Array): string | null {
    return findDoubledKey(body, limits.jsonDepthMax)?.message ?? null;
  }

  protected take(body: Uint8Array): void {
    const valuesMax = Math.min(Math.ceil(body.length / 2), edgeLimits.bodyValuesMax);
    this.reserve(body.length + valuesMax * nodeBytes, () => this.#insert(body));
  }

  #insert(body: Uint8Array): void {
    readingQuery(this, this.call.query, (parameters) => {
      wordOf(parameters, 'lock', ['true', 'false']);
      const mutations = mutationsOf(bodyNode(body));
      this.services.supervisor.handedOver(this);
      const [database, table] = this.call.names;
      this.invoke(operations.insert, { database, table, mutations }, this.#reply());
    });
    if (this.answered) this.releaseBody();
  }

  #reply(): Reply<InsertOutcome> {
    let body: Uint8Array = new Uint8Array(0);
    return {
      caller: this.caller,
      encode: ({ edges }) => {
        body = Buffer.from(insertedEdgesText(edges));
        this.keepResponse(200, body);
      },
      send: (failure) => {
        this.releaseBody();
        if (failure !== null) this.refuse(failure);
        else this.answerJson(200, body);
      },
    };
  }
}

/** The JSON value of a body, with numbers digit for digit. */
function bodyNode(body: Uint8Array): JsonNode {
  if (checkJson(body, limits.jsonDepthMax) !== undefined)
    throw new BadParameter(`the body must be JSON, nested at most ${limits.jsonDepthMax} deep`);
  const text = Buffer.from(body.buffer, body.byteOffset, body.length).toString('utf8');
  try {
    return readJsonNode(text, bodyLevels, edgeLimits.bodyValuesMax);
  } catch (error) {
    if (!(error instanceof TooManyNodes)) throw error;
    throw new BadParameter(`the body has more than ${edgeLimits.bodyValuesMax} values`);
  }
}

const insertFields = new DeclaredFields('an insert', ['mutations']);

function mutationsOf(body: JsonNode): readonly JsonNode[] {
  const mutations = body.kind === 'object' ? body.members.get('mutations') : undefined;
  if (mutations?.kind !== 'array') throw new BadParameter('mutations must be an array');
  const undeclared = insertFields.faultIn(body.kind === 'object' ? body.members : []);
  if (undeclared !== null) throw new BadParameter(undeclared);
  if (mutations.items.length <= edgeLimits.mutationsMax) return mutations.items;
  throw new BadParameter(`more than ${edgeLimits.mutationsMax} mutations in one request`);
}

function required(parameters: QueryParameters, name: string): string {
  const text = parameters.text(name);
  if (text === null) throw new BadParameter(`${name} is required`);
  return text;
}

function scanCommand(
  parameters: QueryParameters,
  [database, table, index]: Names,
  whenNoLimit: number | null,
): ScanCommand {
  const limit = limitOf(parameters, edgeLimits.scanMax, whenNoLimit);
  const start = required(parameters, 'start');
  const direction = wordOf(parameters, 'direction', ['OUT', 'IN']);
  if (direction === null) throw new BadParameter('direction is required');
  return { database, table, index, start, direction, limit, ranges: parameters.name('ranges') };
}

/** The key in the `offset` that an earlier scan returned. */
function offsetKey(parameters: QueryParameters): Uint8Array | null {
  const text = parameters.name('offset');
  if (text === null) return null;
  if (!/^[A-Za-z0-9_-]+$/.test(text)) throw new BadParameter('offset must come from an earlier scan');
  return Buffer.from(text, 'base64url');
}

/** The text of a key, which `offsetKey` reads back. */
function keyText(key: Uint8Array): string {
  return Buffer.from(key).toString('base64url');
}

/** GET …/edges/scan/{index} */
export function scanEdges(call: Call): void {
  const exchange = edgeExchangeOf(call);
  readingQuery(exchange, call.query, (parameters) => {
    const { supervisor } = exchange.services;
    if (parameters.name('features') !== null) throw new BadParameter('features are not offered by immutable tables');
    const command = {
      ...scanCommand(parameters, call.names, edgeLimits.scanDefault),
      after: offsetKey(parameters),
      filters: parameters.name('filters'),
    };
    if (!admitLargeResponse(exchange)) return;
    supervisor.handedOver(exchange);
    exchange.invoke(
      operations.scan,
      command,
      new HeldReply<ScannedPage>(exchange, (writer, page) => writeEdges(writer, page, keyText)),
    );
  });
}

/** DELETE …/edges/scan/{index} */
export const scanDelete = endpoint({
  errors: actionbaseErrors,
  input: ({ names, query }) => scanCommand(query, names, null),
  operation: operations.scanDelete,
  respond: ({ deleted }, { database, table, index }) => ok({ database, table, index, deleted }),
});

/** …/edges/get and …/edges/count */
export function refuseLookUp(call: Call): void {
  const exchange = edgeExchangeOf(call);
  exchange.fail('bad_request', 'immutable tables are read by scan: they have no look-up of one edge and no count');
}
