/** Keeps a PostgreSQL table equal to the wallets. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type FeedEntry, type FeedPosition, hasPassed, LaneError } from 'lanemq/client';
import type { ClientBase } from 'pg';
import { client, type WalletEvent } from './wallets.ts';

export const schema = `
  create table if not exists balances (id text primary key, owner text not null, cents bigint not null);
  create table if not exists checkpoint (id int primary key, cursor text);
  insert into checkpoint values (1, null) on conflict do nothing`;

const cursorIn = async (db: ClientBase): Promise<string | null> =>
  (await db.query('select cursor from checkpoint')).rows[0].cursor;

function apply(db: ClientBase, { partition: id, payload: event }: FeedEntry<WalletEvent>): Promise<unknown> {
  if (event.type === 'opened') return db.query('insert into balances values ($1, $2, 0)', [id, event.owner]);
  if (event.type === 'erased') return db.query('delete from balances where id = $1', [id]);
  return db.query('update balances set cents = cents + $2 where id = $1', [id, event.cents]);
}

/** Stores each page in one transaction with its cursor. Of several processes, one runs and the others wait. */
export async function project(db: ClientBase, follow = true): Promise<void> {
  await db.query("select pg_advisory_lock(hashtext('balances'))");
  try {
    for await (const page of client.feed<WalletEvent>({ queues: ['wallets'], from: await cursorIn(db), follow })) {
      await db.query('begin');
      for (const entry of page.entries) await apply(db, entry);
      await db.query('update checkpoint set cursor = $1', [page.cursor]);
      await db.query('commit');
    }
  } catch (error) {
    await db.query('rollback');
    if (!(error instanceof LaneError && error.code === 'feed_gone')) throw error;
    await db.query('delete from balances; update checkpoint set cursor = null');
    await project(db, follow);
  } finally {
    await db.query("select pg_advisory_unlock(hashtext('balances'))");
  }
}

/** Lets a request read its own write from the table. */
export async function waitFor(db: ClientBase, written: Partial<FeedPosition>): Promise<void> {
  while (!hasPassed(await cursorIn(db), written)) await sleep(10);
}
