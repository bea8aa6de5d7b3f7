/** Databases, edge tables and their edges: /graph/v3 */

import { limits } from '@lanemq/protocol';
import * as v from 'valibot';
import { databaseJson, insertedEdgesText, type Times, tableJson, writeEdges } from '../../answers/mod.ts';
import { findDoubledKey } from '../../codec/mod.ts';
import {
  type EdgeDatabaseRecord,
  type EdgeTableMode,
  type EdgeTableRecord,
  edgeLimits,
  type InsertOutcome,
  type JsonNode,
  type ScanCommand,
} from '../../core/mod.ts';
import type { Reply, ScannedPage } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { BadParameter } from '../exchange/bad-input.ts';
import * as field from '../exchange/body-schema.ts';
import { withBody } from '../exchange/json-exchange.ts';
import { type QueryParameters } from '../exchange/query-parameters.ts';
import {
  bodyNode,
  EdgeWriteExchange,
  edgeBodyOptions,
  edgeExchangeOf,
  HeldReply,
  jsonReply,
  limitOf,
  readingQuery,
  wordOf,
} from './edge-exchange.ts';

type Names = readonly string[];

const modes: readonly EdgeTableMode[] = ['SYNC', 'ASYNC', 'DROP'];

const databaseFields = { active: v.nullish(field.boolean), comment: v.nullish(field.string) };
const tableFields = {
  ...databaseFields,
  mode: v.nullish(v.picklist(modes, `mode must be ${modes.join(', ')}`)),
  schema: v.optional(v.unknown()),
};
const databaseName = v.string(({ input }) => (input == null ? 'database is missing' : field.string.message));
const newDatabase = field.object({ ...databaseFields, database: databaseName });
const newTable = field.object({ ...tableFields, table: field.string, storage: field.string });

/** A field that is null stays unchanged. */
function changeOf<Body extends object>(body: Body) {
  const sent = Object.entries(body).filter(([, value]) => value !== null);
  return Object.fromEntries(sent) as { [Name in keyof Body]?: NonNullable<Body[Name]> };
}

/** POST /graph/v3/databases */
export const createDatabase = withBody(newDatabase, edgeBodyOptions, (exchange, { database, comment }) => {
  exchange.services.engine.edgeTables.createDatabase(database, comment ?? '', jsonReply(exchange, databaseJson));
});

/** PUT /graph/v3/databases/{database} */
export const changeDatabase = withBody(field.object(databaseFields), edgeBodyOptions, (exchange, body) => {
  const [name] = exchange.call.names;
  exchange.services.engine.edgeTables.changeDatabase(name, changeOf(body), jsonReply(exchange, databaseJson));
});

/** GET /graph/v3/databases */
export function listDatabases(call: Call): void {
  const exchange = edgeExchangeOf(call);
  const toJson = (records: readonly EdgeDatabaseRecord[], times: Times) =>
    records.map((record) => databaseJson(record, times));
  exchange.services.engine.edgeTables.databases(jsonReply(exchange, toJson));
}

/** GET /graph/v3/databases/{database} */
export function getDatabase(call: Call): void {
  const [name] = call.names;
  const exchange = edgeExchangeOf(call);
  exchange.services.engine.edgeTables.database(name, jsonReply(exchange, databaseJson));
}

/** DELETE /graph/v3/databases/{database} */
export function deleteDatabase(call: Call): void {
  const [name] = call.names;
  const exchange = edgeExchangeOf(call);
  exchange.services.engine.edgeTables.deleteDatabase(name, jsonReply(exchange, databaseJson));
}

/** POST …/tables */
export const createTable = withBody(newTable, edgeBodyOptions, (exchange, body) => {
  const [database] = exchange.call.names;
  const { table: name, schema, storage, mode, comment } = body;
  const command = { database, name, schema, storage, mode: mode ?? 'SYNC', comment: comment ?? '' };
  exchange.services.engine.edgeTables.createTable(command, jsonReply(exchange, tableJson));
});

/** PUT …/tables/{table} */
export const changeTable = withBody(field.object(tableFields), edgeBodyOptions, (exchange, body) => {
  const [database, table] = exchange.call.names;
  exchange.services.engine.edgeTables.changeTable(database, table, changeOf(body), jsonReply(exchange, tableJson));
});

/** GET …/tables */
export function listTables(call: Call): void {
  const [database] = call.names;
  const exchange = edgeExchangeOf(call);
  const toJson = (records: readonly EdgeTableRecord[], times: Times) =>
    records.map((record) => tableJson(record, times));
  exchange.services.engine.edgeTables.tables(database, jsonReply(exchange, toJson));
}

/** GET …/tables/{table} */
export function getTable(call: Call): void {
  const [database, table] = call.names;
  const exchange = edgeExchangeOf(call);
  exchange.services.engine.edgeTables.table(database, table, jsonReply(exchange, tableJson));
}

/** DELETE …/tables/{table} */
export function deleteTable(call: Call): void {
  const [database, table] = call.names;
  const exchange = edgeExchangeOf(call);
  exchange.services.engine.edgeTables.deleteTable(database, table, jsonReply(exchange, tableJson));
}

/** POST …/edges and …/edges/sync. Both answer 200 only once the edges are on disk. `lock` has no effect. */
export function insertEdges(call: Call): void {
  new InsertExchange(call).start();
}

class InsertExchange extends EdgeWriteExchange {
  protected override bodyBytesMax(): number {
    return Math.min(edgeLimits.bodyBytesMax, this.services.options.maxBodyBytes);
  }

  protected override faultOf(body: Uint8Array): string | null {
    return findDoubledKey(body, limits.jsonDepthMax)?.message ?? null;
  }

  protected take(body: Uint8Array): void {
    readingQuery(this, this.call.query, (parameters) => {
      wordOf(parameters, 'lock', ['true', 'false']);
      const mutations = mutationsOf(bodyNode(body));
      this.services.supervisor.handedOver(this);
      const [database, table] = this.call.names;
      this.services.engine.edgeTables.insert(database, table, mutations, this.#reply());
    });
    if (this.answered) this.releaseBody();
  }

  #reply(): Reply<InsertOutcome> {
    let text = '';
    return {
      caller: this.caller,
      encode: ({ edges }) => {
        text = insertedEdgesText(edges);
      },
      send: (failure) => {
        this.releaseBody();
        if (failure !== null) this.refuse(failure);
        else this.answerJson(200, Buffer.from(text));
      },
    };
  }
}

function mutationsOf(body: JsonNode | null): readonly JsonNode[] {
  if (body === null) throw new BadParameter(`the body must be JSON, nested at most ${limits.jsonDepthMax} deep`);
  const mutations = body.kind === 'object' ? body.members.get('mutations') : undefined;
  if (mutations?.kind !== 'array') throw new BadParameter('mutations must be an array');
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
    const { supervisor, engine } = exchange.services;
    if (parameters.name('features') !== null) throw new BadParameter('features are not offered by immutable tables');
    const command = {
      ...scanCommand(parameters, call.names, edgeLimits.scanDefault),
      after: offsetKey(parameters),
      filters: parameters.name('filters'),
    };
    if (!supervisor.hasRoomForAnswer()) {
      exchange.failWithoutRoom();
      return;
    }
    supervisor.handedOver(exchange);
    engine.edgeTables.scan(
      command,
      new HeldReply<ScannedPage>(exchange, (writer, page) => writeEdges(writer, page, keyText)),
    );
  });
}

/** DELETE …/edges/scan/{index} */
export function scanDelete(call: Call): void {
  const exchange = edgeExchangeOf(call);
  readingQuery(exchange, call.query, (parameters) => {
    const command = scanCommand(parameters, call.names, null);
    const { database, table, index } = command;
    const toJson = ({ deleted }: { readonly deleted: number }) => ({ database, table, index, deleted });
    exchange.services.engine.edgeTables.scanDelete(command, jsonReply(exchange, toJson));
  });
}

/** …/edges/get and …/edges/count */
export function refuseLookUp(call: Call): void {
  const exchange = edgeExchangeOf(call);
  exchange.fail('bad_request', 'immutable tables are read by scan: they have no look-up of one edge and no count');
}
