/** The wallets on the command line. `balances` needs `DATABASE_URL`. */
import pg from 'pg';
import { project, schema } from './projection.ts';
import { book, client, entities, erase, open, wallets } from './wallets.ts';

async function printBalances(): Promise<void> {
  const db = new pg.Client(process.env['DATABASE_URL']);
  await db.connect();
  try {
    await db.query(schema);
    await project(db, false);
    const { rows } = await db.query('select * from balances order by id');
    for (const { id, owner, cents } of rows) console.log(`${id} ${owner} ${cents}`);
  } finally {
    await db.end();
  }
}

const [command, id, ...values] = process.argv.slice(2);
try {
  await wallets.configure({ kind: 'history' });
  if (command === 'open' && values.length === 1) await open(id, values[0]);
  else if (command === 'book' && values.every((cents) => /^-?\d{1,15}$/.test(cents))) {
    const outcomes = await Promise.allSettled(values.map((cents) => book(id, Number(cents))));
    for (const outcome of outcomes) if (outcome.status === 'rejected') console.log(outcome.reason.message);
    console.log(`${id} has ${(await entities.load(id)).state?.cents ?? 0} cents`);
  } else if (command === 'erase' && id !== undefined) await erase(id);
  else if (command === 'balances') await printBalances();
  else {
    console.error('usage: main.js open ID OWNER | book ID CENTS... | erase ID | balances');
    process.exitCode = 2;
  }
} finally {
  await client.close();
}
