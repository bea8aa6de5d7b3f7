/** The guide's wallets, with PostgreSQL, and across a restore. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { promisify } from 'node:util';
import { Postgres, withoutPostgres } from '../../scripts/lib/postgres.ts';
import { BrokerProcess, brokerMain, repositoryRoot } from '../support/broker-process.ts';

const exec = promisify(execFile);

it('prints what the guide shows, and its projection stays right after a restore', {
  skip: withoutPostgres(['postgres']),
}, async (t) => {
  const database = await Postgres.start(['fsync=off']);
  t.after(() => database.dispose());
  const folder = await mkdtemp(join(tmpdir(), 'lanemq-wallets-'));
  let broker = await BrokerProcess.start();
  t.after(() => broker.dispose().then(() => rm(folder, { recursive: true, force: true })));
  const options = () => ({
    cwd: repositoryRoot,
    env: { ...process.env, LANEMQ_URL: broker.url, DATABASE_URL: database.url() },
  });
  const wallets = async (...args) =>
    (await exec(process.execPath, ['dist/examples/event-sourcing/main.js', ...args], options())).stdout;
  const lanemq = (...args) => exec(process.execPath, [brokerMain, ...args]);

  const guide = await readFile(join(repositoryRoot, 'docs/guides/event-sourcing.md'), 'utf8');
  const [script, shown] = ['sh', 'text'].map((kind) => new RegExp(`^\`\`\`${kind}\n(.*?)^\`\`\``, 'ms').exec(guide)[1]);
  assert.equal((await exec('sh', ['-eu', '-c', script], options())).stdout, shown);

  assert.equal(await wallets('book', 'w2', ...Array(55).fill('2')), 'w2 has 110 cents\n');
  await lanemq('backup', '--data', broker.dataFolder, '--to', join(folder, 'backup'));
  await wallets('book', 'w2', '1000');
  await wallets('open', 'w3', 'Lost');
  assert.equal(await wallets('balances'), 'w2 Ben 1110\nw3 Lost 0\n');
  await lanemq('restore', '--from', join(folder, 'backup'), '--data', join(folder, 'data'));
  await broker.dispose();
  broker = await BrokerProcess.start({ dataFolder: join(folder, 'data') });
  assert.equal(await wallets('balances'), 'w2 Ben 110\n');
  await wallets('book', 'w2', '7');
  assert.equal(await wallets('balances'), 'w2 Ben 117\n');

  const readsOwnWrite = `
    import pg from 'pg';
    import { project, waitFor } from './dist/examples/event-sourcing/projection.js';
    import { book, client } from './dist/examples/event-sourcing/wallets.js';
    const [writer, reader] = [0, 1].map(() => new pg.Client(process.env.DATABASE_URL));
    await Promise.all([writer.connect(), reader.connect()]);
    const projecting = project(writer);
    for (const cents of [1, 2]) {
      await waitFor(reader, await book('w2', cents));
      console.log((await reader.query('select cents from balances')).rows[0].cents);
    }
    await Promise.all([client.close(), projecting]);
    await Promise.all([writer.end(), reader.end()]);`;
  const { stdout } = await exec(process.execPath, ['--input-type=module', '--eval', readsOwnWrite], options());
  assert.equal(stdout, '118\n120\n');
});
