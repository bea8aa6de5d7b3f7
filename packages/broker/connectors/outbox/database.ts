/**
 * Connections to the application's database. Each transaction is a single simple query, which the server runs to its end
 * without the client. So a frozen relay blocks no write, and nothing depends on a session, as PgBouncer requires.
 */
import type { Socket } from 'node:net';
import type { Client, ClientConfig } from 'pg';
import { connect } from './connection/connect.ts';
import { type Parameters, parseConnectionString, withDefaults } from './connection/parameters.ts';
import { tlsWarning } from './connection/tls.ts';
import { schemaVersion } from './schema.ts';

/** Quotes a value as an SQL literal, since a simple query has no parameters. Arrays and objects become JSON. */
export type Quote = (value: string | object) => string;

const timeoutMs = 20_000;
const connectionsMax = 3;

/** Statistics of a queue table are always stale, so the planner is told to use the indexes. */
const settings = `set transaction isolation level read committed; set local statement_timeout = ${timeoutMs - 1000};
  set local enable_seqscan = off; set local enable_bitmapscan = off; set local jit = off;`;

const clientConfig: ClientConfig = {
  fallback_application_name: 'lanemq-outbox',
  query_timeout: timeoutMs,
  // The application may have changed pg's global parsers.
  types: { getTypeParser: () => (text: string) => text },
};

/** SQLSTATEs of a missing schema, table and function. */
const missingCodes: readonly unknown[] = ['3F000', '42P01', '42883'];

/** The tables in which row security may hide rows from this role: for some command, its policies are not simply `true`. */
const filteredTables = `select string_agg(distinct 'lanemq.' || relname, ', ')
  from pg_catalog.pg_class c, unnest('{r,w,d}'::"char"[]) command
  where c.oid = any (array['lanemq.outbox', 'lanemq.held', 'lanemq.held_partitions', 'lanemq.relay_lease']::regclass[])
    and row_security_active(c.oid) and (
      select bool_or(polpermissive and is_open) and bool_and(polpermissive or is_open)
      from pg_catalog.pg_policy, lateral (select coalesce(pg_get_expr(polqual, polrelid) = 'true', not polpermissive) as is_open) q
      where polrelid = c.oid and polcmd in (command, '*')
        and exists (select from unnest(polroles) r where case when r = 0 then true else pg_has_role(r, 'usage') end)
    ) is not true`;

/** The overloads that run as their owner. The others call these with the rights of the caller. */
const publicPushFunctions = `select from pg_catalog.pg_proc
  where proname = 'push' and pronamespace = 'lanemq'::regnamespace and prosecdef
    and has_function_privilege('public', oid, 'execute')`;

const publicPushWarning =
  'PUBLIC may execute lanemq.push, as after a restore without privileges, so read-only roles can publish. Grant ' +
  'EXECUTE to the roles that publish or relay, then run `revoke all on all functions in schema lanemq from public`';

/** Does not wait for the server, which may be frozen. */
function disconnect(client: Client): void {
  client.end().catch(() => {});
  (client.connection.stream as Socket).unref();
}

export class Database {
  readonly #given: Parameters;
  readonly #idle = new Set<Client>();
  /** Transactions that wait for one of the running ones to end. */
  readonly #waiting: (() => void)[] = [];
  #running = 0;
  #isClosed = false;

  /** @throws TypeError for a malformed URL, without quoting it. */
  constructor(url: string | undefined) {
    this.#given = parseConnectionString(url ?? process.env['DATABASE_URL'] ?? '');
  }

  get tlsWarning(): string | null {
    return tlsWarning(withDefaults(this.#given));
  }

  /** Runs statements as one transaction, and resolves with the rows of the last. Values are strings or null. */
  async run<Row>(statements: (quote: Quote) => string): Promise<Row[]> {
    if (this.#running < connectionsMax) this.#running++;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    let client: Client | undefined;
    try {
      client = await this.#take();
      const { escapeLiteral } = client;
      const quote: Quote = (value) => escapeLiteral(typeof value === 'string' ? value : JSON.stringify(value));
      const results = (await client.query(settings + statements(quote))) as unknown as { readonly rows: Row[] }[];
      if (this.#isClosed) disconnect(client);
      else this.#idle.add(client);
      return results[results.length - 1].rows;
    } catch (error) {
      // The server may have become a standby, or be out of reach.
      if (client !== undefined) disconnect(client);
      throw error;
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#running--;
      else next();
    }
  }

  /**
   * Rejects unless the schema is installed, in a version that this code reads, and all its rows are visible. Resolves
   * with a warning about its privileges, or null.
   */
  async checkSchema(): Promise<string | null> {
    const [{ version, filtered, open }] = await this.run<{ version: string; filtered: string | null; open: string }>(
      () => `select lanemq.schema_version() as version, (${filteredTables}) as filtered,
        exists (${publicPushFunctions}) as open`,
    ).catch((error: NodeJS.ErrnoException) => {
      if (!missingCodes.includes(error.code)) throw error;
      throw new Error('the outbox is not installed: apply the output of `lanemq outbox schema`');
    });
    if (Number(version) > schemaVersion) {
      throw new Error(`the outbox has schema version ${version}, not ${schemaVersion}: upgrade LaneMQ`);
    }
    if (filtered !== null) {
      throw new Error(
        `row security hides rows of ${filtered}: give this role BYPASSRLS, or a policy with USING (true)`,
      );
    }
    // Version 1 relies on that privilege, and its upgrade revokes it.
    return open === 't' && Number(version) > 1 ? publicPushWarning : null;
  }

  close(): void {
    this.#isClosed = true;
    for (const client of this.#idle) disconnect(client);
  }

  /** The connection that has been idle longest, so that none stays unused until a firewall forgets it. */
  async #take(): Promise<Client> {
    if (this.#isClosed) throw new Error('the relay is stopped');
    for (const client of this.#idle) {
      this.#idle.delete(client);
      return client;
    }
    const client = await connect(withDefaults(this.#given), clientConfig);
    return client.on('error', () => {
      this.#idle.delete(client);
      client.connection.stream.destroy();
    });
  }
}
