/** The application's own data. */
import { Injectable, type OnApplicationShutdown, type OnModuleInit } from '@nestjs/common';
import { outboxSchema } from 'lanemq/postgres';
import pg from 'pg';

const schema = `
  create table if not exists imports (id uuid primary key, account text not null);
  create table if not exists contacts (account text, email text check (email like '%_@_%'), primary key (account, email))`;

@Injectable()
export class Database implements OnModuleInit, OnApplicationShutdown {
  readonly #pool = new pg.Pool({ connectionString: process.env.DATABASE_URL }).on('error', console.error);

  /** Stands in for a migration tool. */
  async onModuleInit(): Promise<void> {
    await this.#pool.query(schema);
    await this.#pool.query(outboxSchema);
  }

  onApplicationShutdown(): Promise<void> {
    return this.#pool.end();
  }

  async transaction<T>(work: (db: pg.ClientBase) => Promise<T>): Promise<T> {
    const db = await this.#pool.connect();
    try {
      await db.query('begin');
      const result = await work(db);
      await db.query('commit');
      db.release();
      return result;
    } catch (error) {
      // Closing the connection rolls back.
      db.release(true);
      throw error;
    }
  }

  /** Idempotent, because a job may run twice. Throws for an invalid address. */
  async addContact(account: string, email: string): Promise<void> {
    await this.#pool.query('insert into contacts values ($1, $2) on conflict do nothing', [account, email]);
  }
}
