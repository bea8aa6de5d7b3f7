/**
 * Connections to the application's database. Each transaction is a single simple query, which the server runs to its end
 * without the client. So a frozen relay blocks no write, and nothing depends on a session, as PgBouncer requires.
 */
import type { Pool } from 'pg';
import { schemaVersion } from './schema.ts';

/** Quotes a value as an SQL literal, since a simple query has no parameters. Arrays and objects become JSON. */
export type Quote = (value: string | object) => string;

const timeoutMs = 20_000;

/** Statistics of a queue table are always stale, so the planner is told to use the indexes. */
const settings = `set transaction isolation level read committed; set local statement_timeout = ${timeoutMs - 1000};
  set local enable_seqscan = off; set local enable_bitmapscan = off; set local jit = off;`;

/** SQLSTATEs of a missing schema, table and function. */
const missingCodes: readonly unknown[] = ['3F000', '42P01', '42883'];

export class Database {
  readonly #connection: Promise<{ readonly pool: Pool; readonly quote: Quote }>;

  /** @throws TypeError for a malformed URL, without quoting it. */
  constructor(url: string | undefined) {
    const connectionString = url ?? (process.env['DATABASE_URL'] || undefined);
    // pg would take any other text, password included, for the name of a database.
    if (connectionString !== undefined && !/^(postgres(ql)?:\/\/|socket:|\/)/.test(connectionString)) {
      throw new TypeError('the database URL must have the form postgres://user:password@host:5432/database');
    }
    this.#connection = import('pg').then(({ default: pg }) => {
      const pool = new pg.Pool({
        connectionString,
        max: 3,
        fallback_application_name: 'lanemq-outbox',
        connectionTimeoutMillis: timeoutMs,
        query_timeout: timeoutMs,
        // The application may have changed pg's global parsers.
        types: { getTypeParser: () => (text: string) => text },
      });
      // The pool replaces an idle connection that broke.
      pool.on('error', () => {});
      const quote: Quote = (value) => pg.escapeLiteral(typeof value === 'string' ? value : JSON.stringify(value));
      return { pool, quote };
    });
  }

  /** Runs statements as one transaction, and resolves with the rows of the last. Values are strings or null. */
  async run<Row>(statements: (quote: Quote) => string): Promise<Row[]> {
    const { pool, quote } = await this.#connection;
    const results = (await pool.query(settings + statements(quote))) as unknown as { readonly rows: Row[] }[];
    return results[results.length - 1].rows;
  }

  /** Rejects unless the schema is installed, in the version that this code reads. */
  async checkSchema(): Promise<void> {
    const advice = 'apply the output of `lanemq outbox schema`';
    const [{ version }] = await this.run<{ version: string }>(() => 'select lanemq.schema_version() as version').catch(
      (error: NodeJS.ErrnoException) => {
        throw missingCodes.includes(error.code) ? new Error(`the outbox is not installed: ${advice}`) : error;
      },
    );
    if (Number(version) === schemaVersion) return;
    const remedy = Number(version) > schemaVersion ? 'upgrade LaneMQ' : advice;
    throw new Error(`the outbox has schema version ${version}, not ${schemaVersion}: ${remedy}`);
  }

  async close(): Promise<void> {
    await (await this.#connection).pool.end();
  }
}
