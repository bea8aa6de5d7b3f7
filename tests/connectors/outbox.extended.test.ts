/** The outbox on a real PostgreSQL, behind PgBouncer, with a relay whose token covers only some queues. */
import assert from 'node:assert/strict';
import { after, afterEach, before, describe, it } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { OutboxRelay, outboxSchema, outboxStatus } from 'lanemq/postgres';
import pg from 'pg';
import { databasePassword, Postgres, queryOnce, withoutPostgres } from '../../scripts/lib/postgres.ts';
import { BrokerProcess, sized } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { codeBlocks, killPrograms, lanemq, Program } from '../support/connector-command.ts';

describe('the outbox', { skip: withoutPostgres() }, () => {
  let [server, broker, client, url, pool, token, relay] = [];
  const startRelay = () => {
    relay = new OutboxRelay({ broker: { url: broker.url, bearerToken: token }, databaseUrl: url, logger: null });
  };
  const createToken = async (name, ...args) =>
    (await lanemq(['token', 'create', '--data', broker.dataFolder, '--name', name, ...args]).output()).trim();

  before(async () => {
    [server, broker] = await Promise.all([
      Postgres.start(['fsync=off']),
      BrokerProcess.start({ args: ['--auth', 'tokens'] }),
    ]);
    url = await server.pooled();
    pool = new pg.Pool({ connectionString: url });
    await pool.query(await lanemq(['outbox', 'schema']).output());
    await pool.query(`create table documents (id text primary key, title text); insert into documents values ('d')`);
    token = await createToken('relay', '--grant', 'push:q.*', '--grant', 'push:documents');
    client = new LaneClient({ url: broker.url, bearerToken: await createToken('a', '--role', 'admin'), logger: null });
  });
  afterEach(async () => {
    await Promise.all([relay?.stop(), killPrograms()]);
    await pool.query('truncate lanemq.outbox, lanemq.held, lanemq.held_partitions');
  });
  after(async () => {
    await Promise.all([pool.end(), client.close()]);
    await Promise.all([server.dispose(), broker.dispose()]);
  });

  const push = (db, queue, partition, payload) =>
    db.query('select lanemq.push($1, $2, $3)', [queue, partition, payload]);
  const status = () => outboxStatus(url);
  const backlogIs = (count) => until(async () => (await status()).backlog === count, `the backlog is ${count}`);
  const stored = async (queue, partition) => (await client.admin.peekTexts(queue, partition, { limit: 1000 })).texts;
  const begin = async (t, mode = '') => {
    const db = await pool.connect();
    t.after(() => db.release(true));
    await db.query(`begin ${mode}`);
    return db;
  };

  it('relays committed messages byte for byte, with their keys and headers', async (t) => {
    const payloads = [
      '{"n":9007199254740993, "n":"\\u0000 \'é😀\\\\"}',
      'null',
      '[ 1.0,1e400 ]',
      `"${'x'.repeat(2e6)}"`,
    ];
    const [partition, key] = ['it\'s "a",\\ {😀}', 'key\' "\\,}'];
    const db = await begin(t);
    for (const payload of payloads) await push(db, 'q.bytes', partition, payload);
    await db.query(`savepoint s; select lanemq.push('q.bytes', 'keyed', '"undone"'); rollback to s`);
    const keyed = `select lanemq.push('q.bytes', 'keyed', jsonb_build_object('a', 1), $1, '{"type":"t"}') as key`;
    for (const _ of [1, 2]) assert.deepEqual((await db.query(keyed, [key])).rows, [{ key }]);
    await db.query(`select lanemq.push('q.bytes', 'keyed', '[ 2 ]'::json, headers => 'null'); commit`);
    await db.query(`begin; select lanemq.push('q.bytes', 'keyed', '"undone"'); rollback`);
    // Installing again keeps the rows.
    await pool.query(outboxSchema);
    startRelay();
    await backlogIs(0);
    assert.deepEqual(await stored('q.bytes', partition), payloads);
    assert.deepEqual(await stored('q.bytes', 'keyed'), ['{"a": 1}', '[ 2 ]']);
    const [message] = await client.queue('q.bytes').partition('keyed').pop();
    assert.deepEqual([message.transactionId, message.headers], [key, { type: 't' }]);
  });

  it('orders by commit, and neither skips nor waits for an open transaction', async (t) => {
    const [open, first, second] = [await begin(t), await begin(t), await begin(t)];
    await push(open, 'q.order', 'p', '"late"');
    await push(second, 'q.order', 'p', '"second"');
    await first.query(`update documents set title = 'first'`);
    const waiting = second.query(`update documents set title = 'second'; commit`);
    await push(first, 'q.order', 'p', '"first"');
    await first.query('commit');
    await waiting;
    startRelay();
    await backlogIs(0);
    assert.deepEqual(await stored('q.order', 'p'), ['"first"', '"second"']);
    await open.query('commit');
    await backlogIs(0);
    assert.deepEqual(await stored('q.order', 'p'), ['"first"', '"second"', '"late"']);
  });

  it('makes no serializable transaction fail', async (t) => {
    const both = [await begin(t, 'isolation level serializable'), await begin(t, 'isolation level serializable')];
    for (const db of [...both, ...both]) {
      await db.query(`select lanemq.push('q.serial', 'p', '1'); set constraints all immediate`);
    }
    for (const db of both) await db.query('commit');
    assert.equal((await status()).backlog, 4);
  });

  it('refuses what the broker would, and accepts the largest that it takes', async () => {
    const call = (...args) => pool.query('select lanemq.push($1, $2, $3, $4, $5)', [...args, null, null].slice(0, 5));
    const headers = (bytes) => JSON.stringify({ a: 'x'.repeat(bytes - 15), b: '' });
    for (const [args, message] of [
      [['', 'p', '1'], /queue is null or empty/],
      [['q.max', null, '1'], /partition is null or empty/],
      [['q.max', `${'é'.repeat(203)}x`, '1'], /exceed 411 bytes/],
      [['q.max', 'p', null], /payload is null/],
      [['q.max', 'p', '1,"queue":"other"'], /invalid input syntax for type json/],
      [['q.max', 'p', '1', 'k'.repeat(65_536)], /transaction_id exceeds/],
      [['q.max', 'p', '1', null, '[]'], /must be an object/],
      [['q.max', 'p', '1', null, '{"a":1}'], /must be strings/],
      [['q.max', 'p', '1', null, headers(16_385)], /headers exceed/],
    ]) {
      await assert.rejects(call(...args), { message });
    }
    await call('q.max', 'é'.repeat(203), '1', 'k'.repeat(65_535), headers(16_384));
    startRelay();
    await backlogIs(0);
  });

  it('relays a very large transaction in order', async () => {
    const count = sized(10_000, 100_000);
    await pool.query(`select count(lanemq.push('q.large', 'p', n::text)) from generate_series(0, ${count - 1}) n`);
    startRelay();
    await backlogIs(0);
    let next = 0;
    const consumer = client.queue('q.large').limit(count);
    await consumer.consume((messages) => {
      for (const { data } of messages) next += Number(data === next);
    });
    assert.equal(next, count);
  });

  it('holds back only the partition of a refused row, until it is deleted', async () => {
    const tooDeep = '['.repeat(1001) + ']'.repeat(1001);
    for (const payload of ['1', tooDeep, '2']) await push(pool, 'q.bad', "it's", payload);
    await pool.query(`select lanemq.push('q.bad', 'other' || n, '1') from generate_series(1, 200) n`);
    startRelay();
    await backlogIs(2);
    await push(pool, 'q.bad', "it's", '3');
    await until(async () => (await status()).heldMessages === 3, 'a later row is held too');
    const table = await lanemq(['outbox', 'status', '--database-url', url, '-o', 'table']).output();
    const [, id] = /^q\.bad +it's +(\d+) +3 +\d+ +bad_body: /m.exec(table) ?? assert.fail(table);
    assert.deepEqual(await stored('q.bad', "it's"), ['1']);
    await pool.query('delete from lanemq.held where id = $1', [id]);
    await backlogIs(0);
    assert.deepEqual(await stored('q.bad', "it's"), ['1', '2', '3']);
    assert.equal((await status()).heldPartitions, 0);
  });

  it('passes a forbidden queue and a full one, and feeds the full one as it drains', async () => {
    const full = client.queue('q.full');
    await full.configure({ maxSize: 8 });
    await pool.query(`select lanemq.push('forbidden', 'p' || n, '1') from generate_series(1, 100) n;
      select lanemq.push('q.full', 'p', n::text) from generate_series(1, 20) n;
      select lanemq.push('q.free', 'p', '1')`);
    startRelay();
    await backlogIs(112);
    assert.deepEqual(await stored('q.free', 'p'), ['1']);
    assert.match((await status()).refused.find(({ queue }) => queue === 'forbidden').error, /^scope_denied/);
    await pool.query(`delete from lanemq.held where queue = 'forbidden'`);
    const seen = [];
    const consumer = full.each().limit(20);
    await consumer.consume(({ data }) => seen.push(data));
    assert.deepEqual(
      seen,
      Array.from({ length: 20 }, (_, index) => index + 1),
    );
    await until(async () => (await status()).heldPartitions === 0, 'all partitions are released');
  });

  it('holds back no other account for one at its backlog limit', async () => {
    await client.queue('q.accounts').configure({ accountSeparator: ':', maxSizePerAccount: 1 });
    await client.queue('q.accounts').partition('acme:0').push(0);
    await pool.query(`select lanemq.push('q.accounts', 'acme:' || n, '1') from generate_series(1, 100) n;
      select lanemq.push('q.accounts', name || ':1', '1') from unnest('{ace,zed}'::text[]) name`);
    startRelay();
    await backlogIs(100);
    for (const name of ['ace:1', 'zed:1']) assert.deepEqual(await stored('q.accounts', name), ['1']);
    assert.match((await status()).refused[0].error, /^queue_full.*acme/);
  });

  it("erases a full account's rows with the guide's statements, and relays its later ones", async () => {
    const queue = client.queue('q.erased');
    await queue.configure({ accountSeparator: ':', maxSizePerAccount: 1 });
    for (const name of ['acme:0', 'acmes:0']) await queue.partition(name).push(0);
    for (const name of ['acme:1', 'acmes:1']) await push(pool, 'q.erased', name, '"held"');
    startRelay();
    await until(async () => (await status()).heldMessages === 2, 'both rows are held');
    await relay.stop();
    await push(pool, 'q.erased', 'acme:2', '"new"');
    await pool.query(codeBlocks('guides/outbox', 'sql')[1].replaceAll('documents', 'q.erased'));
    await queue.account('acme').delete();
    await push(pool, 'q.erased', 'acme:1', '"later"');
    startRelay();
    await until(async () => (await status()).heldPartitions === 1, 'only the other account is held');
    await backlogIs(1);
    assert.deepEqual(await stored('q.erased', 'acme:1'), ['"later"']);
    assert.equal((await status()).refused[0].partition, 'acmes:1');
  });

  it("runs the guide's embedded relay", async () => {
    const [embedded] = codeBlocks('guides/outbox', 'js');
    await pool.query('select lanemq.push($1, $2, $3)', ['documents', 'd', '{"op": "index"}']);
    const env = { DATABASE_URL: url, LANEMQ_URL: broker.url, LANEMQ_TOKEN: token };
    const application = new Program([process.execPath, '--input-type=module', '-e', embedded], env);
    await backlogIs(0);
    await application.stop();
    assert.deepEqual(await stored('documents', 'd'), ['{"op": "index"}']);
    assert.equal((await status()).relay, null);
  });

  it('the command waits for its schema, serves health and metrics, and prints no secret', async () => {
    const empty = await server.createDatabase('later');
    const { hostname, port } = new URL(empty);
    const database = { PGHOST: hostname, PGPORT: port, PGUSER: 'app', PGDATABASE: 'later' };
    const env = { ...database, PGPASSWORD: databasePassword, LANEMQ_URL: broker.url, LANEMQ_TOKEN: token };
    const command = lanemq(['outbox', 'relay', '--metrics-port', '0'], env);
    await command.printed(/not installed: apply the output of `lanemq outbox schema`/);
    assert.equal((await command.get('/health')).status, 503);
    await queryOnce(empty, `${outboxSchema} select lanemq.push('q.command', 'p', '1')`);
    const drained = /^lanemq_outbox_relayed_total 1$.*^lanemq_outbox_backlog 0$/ms;
    await until(async () => drained.test((await command.get('/metrics')).text), 'the row is relayed');
    await until(async () => (await command.get('/health')).status === 200, 'the relay is healthy');
    await command.stop();

    await queryOnce(
      empty,
      `create or replace function lanemq.schema_version() returns int language sql as 'select 99'`,
    );
    await assert.rejects(queryOnce(empty, outboxSchema), /version 99, which is newer/);
    await assert.rejects(outboxStatus(empty), /version 99, not 2: upgrade LaneMQ/);
    const malformed = lanemq(['outbox', 'status', '--database-url', `mysql://app:${databasePassword}@127.0.0.1`]);
    assert.equal(await malformed.exitCode, 2);
    for (const secret of [databasePassword, token]) assert.ok(!(command.stderr + malformed.stderr).includes(secret));
  });
});
