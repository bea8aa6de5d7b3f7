/** The outbox's SQL as DBAs and migration tools use it, and rows that must neither stop others nor be stranded. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { join } from 'node:path';
import { after, afterEach, before, describe, it } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { OutboxRelay, outboxSchema, outboxStatus } from 'lanemq/postgres';
import pg from 'pg';
import { Postgres, postgresProgram, queryOnce, withoutPostgres } from '../../scripts/lib/postgres.ts';
import { BrokerProcess, repositoryRoot, sized } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { codeBlocks, killPrograms, Program } from '../support/connector-command.ts';
import { pythonForGuides } from '../support/python-client.ts';

const { Database } = await import(join(repositoryRoot, 'packages/broker/dist/connectors/outbox/database.js'));
const { Store } = await import(join(repositoryRoot, 'packages/broker/dist/connectors/outbox/store.js'));

const version1 = readFileSync(join(repositoryRoot, 'tests/releases/cf95fe0d-outbox.sql'), 'utf8');
const version2 = readFileSync(join(repositoryRoot, 'tests/releases/cc8aaaff-outbox.sql'), 'utf8');
const tooDeep = '['.repeat(1001) + ']'.repeat(1001);

describe("the outbox's schema", { skip: withoutPostgres(['postgres']) }, () => {
  let [server, broker, client, name, url, relay] = [];
  let databases = 0;
  const sessions = [];

  before(async () => {
    [server, broker] = await Promise.all([Postgres.start(['fsync=off']), BrokerProcess.start()]);
    client = new LaneClient({ url: broker.url, logger: null });
    await server.asAdmin(`create role writer login; create role other login; create role tenant login;
      create role reporter login in role pg_read_all_data; create role loader login in role pg_write_all_data`);
  });
  afterEach(async () => {
    await Promise.all([...sessions.splice(0).map((db) => db.end()), relay?.stop(), killPrograms()]);
  });
  after(async () => {
    await client.close();
    await Promise.all([server.dispose(), broker.dispose()]);
  });

  /** Each test has a database and a queue of this name. */
  async function install(schema = outboxSchema, encoding = 'UTF8') {
    name = `d${++databases}`;
    url = await server.createDatabase(name, encoding);
    await sql(schema);
  }
  const sql = (text, role = 'app') => queryOnce(server.url(name, role), text);
  async function open(text) {
    const db = new pg.Client(url);
    sessions.push(db);
    await db.connect();
    await db.query(text);
    return db;
  }
  const call = (partition, payload, rest = '') => `select lanemq.push('${name}', '${partition}', '${payload}'${rest});`;
  const series = (partition, count) =>
    `select count(lanemq.push('${name}', ${partition}, n::text)) from generate_series(1, ${count}) n;`;
  const startRelay = () => {
    relay = new OutboxRelay({ broker: broker.url, databaseUrl: url, logger: null });
  };
  const statusHas = (field, value) =>
    until(async () => (await outboxStatus(url))[field] === value, `${field} is ${value}`);
  const stored = async (partition, queue = name) =>
    (await client.admin.peekTexts(queue, partition, { limit: 1000 })).texts;
  const numbers = (count) => Array.from({ length: count }, (_, index) => String(index + 1));
  const retryNow = () => sql('update lanemq.held_partitions set retry_at = now()');
  const psql = async (script, target = url) => {
    const path = `${broker.dataFolder}/script.sql`;
    writeFileSync(path, script);
    const program = new Program([postgresProgram('psql'), '-Xq', '-d', target, '-f', path]);
    await program.exitCode;
    return program.stderr;
  };
  const canPush = async (role) => {
    const calls = ["'1'", "'1'::json", "'1'::jsonb"].flatMap((payload) =>
      ['', ", 'k'", ", 'k', '{}'", ', null, null', ", delay => '1s', headers => '{}'", ', due_at => now()'].map(
        (rest) => `select lanemq.push('q', 'p', ${payload}${rest})`,
      ),
    );
    const outcomes = new Set();
    for (const text of calls)
      outcomes.add(
        await sql(text, role).then(
          () => true,
          ({ code }) => code !== '42501' && code,
        ),
      );
    assert.equal(outcomes.size, 1, `${role}: ${[...outcomes]}`);
    return [...outcomes][0];
  };

  it('upgrades the outbox of 0.5 under a running relay, with nothing lost or reordered', async () => {
    await install(version1);
    await sql(`${call('held', 1)} ${call('held', tooDeep)} ${call('held', 3)} ${call('typo', tooDeep)}`);
    startRelay();
    await statusHas('heldMessages', 3);
    await relay.stop();
    await sql(`update lanemq.held set partition = 'stranded', payload = '1' where partition = 'typo';
      ${call('held', 4)} ${series("'waiting'", 300)}
      create view publishes as select lanemq.push('q', 'p', '1'); update lanemq.relay_lease set expires_at = 'infinity'`);
    const early = await open(`begin; ${call('waiting', 302)}`);
    const upgrading = await open('select');
    const waited = new Promise((resolve) => upgrading.once('notice', resolve));
    const upgraded = upgrading.query(outboxSchema);
    await waited;
    // The upgrade waits for the open transaction, and the application does not wait for the upgrade.
    await sql(call('waiting', 301));
    startRelay();
    await early.query('commit');
    await upgraded;
    await sql(`${call('waiting', 303)} ${call('later', 1, ", delay => '1 hour', transaction_id => 'key'")}
      update lanemq.held set payload = '2' where length(payload) > 9; delete from lanemq.relay_lease`);
    await retryNow();
    await statusHas('backlog', 0);
    assert.deepEqual(
      [await stored('waiting'), await stored('held'), await stored('stranded')],
      [numbers(303), numbers(4), ['1']],
    );
    assert.ok(Date.parse((await client.queue(name).partition('later').status('key')).nextDeliveryAt) > Date.now());
  });

  it('relays from the outbox of 0.6, before and after this script has run over it', async () => {
    await install(version2);
    await sql(`${call('p', 1)} ${call('held', tooDeep)} ${call('held', 2)}`);
    startRelay();
    await statusHas('heldMessages', 2);
    await relay.stop();
    await sql(`${call('p', 2)} ${call('later', 1, ", delay => '1 hour', transaction_id => 'key'")}`);
    await sql(outboxSchema);
    await sql(`${call('p', 3)} update lanemq.held set payload = '1' where length(payload) > 9`);
    await retryNow();
    startRelay();
    await statusHas('backlog', 0);
    assert.deepEqual([await stored('p'), await stored('held')], [numbers(3), numbers(2)]);
    assert.ok(Date.parse((await client.queue(name).partition('later').status('key')).nextDeliveryAt) > Date.now());
  });

  it('lets only roles with a grant publish, and them read nothing', async () => {
    await install();
    const [grants, , delays] = codeBlocks('guides/outbox', 'sql');
    await sql(`${grants.replaceAll('web', 'writer')} grant usage on schema lanemq to other`);
    await sql(delays, 'writer');
    assert.deepEqual(await Promise.all(['app', 'writer', 'other', 'reporter'].map(canPush)), [
      true,
      true,
      false,
      false,
    ]);
    await assert.rejects(sql('select from lanemq.outbox', 'writer'), /permission denied/);
  });

  it('keeps the publishers of 0.5, also when an administrator upgrades', async () => {
    const roles = ['app', 'writer', 'other', 'loader', 'reporter'];
    const hardened = `grant usage on schema lanemq to writer, other; revoke all on all functions in schema lanemq from public;
      grant execute on function lanemq.push(text, text, text, text, jsonb) to other`;
    for (const [grants, expected] of [
      ['grant usage on schema lanemq to writer', [true, true, false, true, false]],
      [hardened, [true, false, true, false, false]],
    ]) {
      await install(`${version1} ${grants}`);
      await sql(outboxSchema, 'admin');
      assert.deepEqual(await Promise.all(roles.map(canPush)), expected);
      const owners = await sql(`select distinct proowner::regrole::text as owner from pg_proc where proname = 'push'`);
      assert.deepEqual(owners, [{ owner: 'app' }]);
    }
  });

  it('can be applied by several sessions at once, at any isolation level', async () => {
    await install('select');
    const levels = ['read committed', 'read committed', 'repeatable read', 'serializable'];
    const all = await Promise.all(levels.map((level) => open(`set default_transaction_isolation = '${level}'`)));
    for (let round = 0; round < sized(6, 60); round++) {
      await sql(`drop schema if exists lanemq cascade; ${round % 2 === 0 ? '' : version1}`);
      for (const _ of [1, 2]) await Promise.all(all.map((db) => db.query(outboxSchema)));
      assert.deepEqual(await sql('select lanemq.schema_version() as version'), [{ version: 2 }]);
    }
  });

  it('installs into a schema that a DBA created, and leaves a newer one alone', async () => {
    await install('select');
    await sql('create schema lanemq authorization tenant', 'admin');
    assert.equal(await psql(outboxSchema, server.url(name, 'tenant')), '');
    assert.equal(await canPush('tenant'), true);
    await sql(`create or replace function lanemq.schema_version() returns int language sql as 'select 99'`, 'tenant');
    assert.match(await psql(outboxSchema, server.url(name, 'tenant')), /version 99, which is newer/);
    assert.deepEqual(await sql('select lanemq.schema_version() as version', 'tenant'), [{ version: 99 }]);
  });

  it('recovers after psql has run the script of 0.5 over it', async () => {
    await install();
    await psql(version1);
    await sql(call('p', 1, ", delay => '1 hour'"));
    assert.equal(await psql(outboxSchema).then((text) => /ERROR/.test(text)), false);
    assert.deepEqual(await Promise.all(['app', 'reporter'].map(canPush)), [true, false]);
  });

  it('has nothing that a driver takes for a placeholder, and delays messages from Python', async () => {
    assert.doesNotMatch(outboxSchema, /[%?{}\\]|(?<!:):\w|\$\d/);
    await install('select');
    const script = `import datetime as t, sys, psycopg
from psycopg.types.json import Jsonb
with psycopg.connect(sys.argv[1]) as db:
    db.execute(sys.argv[3], ())
    for timing, value in [("delay", t.timedelta(hours=1)), ("due_at", t.datetime.fromtimestamp(int(sys.argv[4]), t.timezone.utc)), ("delay", None)]:
        db.execute(f"select lanemq.push(%s, %s, %s, {timing} => %s, transaction_id => %s)", (sys.argv[2], timing if value else "now", Jsonb(1), value, "key"))`;
    const { python, missing } = await pythonForGuides();
    const [startMs, dueSeconds] = [Date.now(), Math.floor(Date.now() / 1000) + 86_400];
    await new Program([
      python ?? assert.fail(missing),
      '-c',
      script,
      url,
      name,
      outboxSchema,
      String(dueSeconds),
    ]).output();
    await sql(call('past', 1, ", due_at => '1900-01-01'") + call('positional', 1, ", '5 minutes', null"));
    for (const rest of [", delay => '367 days'", ", due_at => 'infinity'"]) {
      await assert.rejects(sql(call('p', 1, rest)), /at most 366 days/);
    }
    startRelay();
    await statusHas('backlog', 0);
    const dueMs = async (partition) =>
      Date.parse((await client.queue(name).partition(partition).status('key')).nextDeliveryAt);
    assert.equal(await dueMs('due_at'), dueSeconds * 1000);
    assert.ok((await dueMs('delay')) >= startMs + 3_600_000 && (await dueMs('delay')) <= Date.now() + 3_600_000);
    for (const partition of ['now', 'past', 'positional']) {
      assert.equal((await client.queue(name).partition(partition).pop()).length, 1);
    }
  });

  for (const ending of ['commit', 'rollback']) {
    it(`passes the rows that an open transaction deletes, until its ${ending}`, async () => {
      await install();
      // Both the deleted rows and those behind one are more than a batch.
      await sql(
        `${series("'cancelled'", 3)} ${series("'long'", 2100)} ${series("'acme:' || n", 2100)} ${call('free', 1)}`,
      );
      const db = await open(`begin; delete from lanemq.outbox
        where starts_with(partition, 'acme:') or (partition, payload) in (('cancelled', '2'), ('long', '1'))`);
      startRelay();
      await statusHas('backlog', 4202);
      await sql(call('free', 2));
      await statusHas('backlog', 4202);
      assert.deepEqual([await stored('free'), await stored('cancelled'), relay.stats.errors], [['1', '2'], ['1'], 0]);
      await db.query(ending);
      await statusHas('backlog', 0);
      assert.deepEqual(await stored('cancelled'), ending === 'commit' ? ['1', '3'] : numbers(3));
      assert.equal((await stored('long'))[0], ending === 'commit' ? '2' : '1');
    });
  }

  it("relays other partitions while an open transaction deletes a held one's entry", async () => {
    await install();
    await sql(call('erased', tooDeep) + call('other', tooDeep));
    startRelay();
    await statusHas('heldMessages', 2);
    const db = await open(`begin; delete from lanemq.held_partitions where partition = 'erased'`);
    await sql(`${call('erased', 2)} ${call('free', 1)} update lanemq.held set payload = '1' where partition = 'other'`);
    await statusHas('backlog', 2);
    assert.deepEqual([await stored('free'), await stored('other'), relay.stats.errors], [['1'], ['1'], 0]);
    await db.query(`update lanemq.held set payload = '1' where payload <> '2'; commit`);
    await statusHas('backlog', 0);
    assert.deepEqual(await stored('erased'), ['1', '2']);
  });

  it('does not scan the whole backlog because of one locked row', async (t) => {
    await install();
    await sql(series('n::text', 2100));
    await open(`begin; delete from lanemq.outbox where partition = '1'`);
    const database = new Database(url);
    t.after(() => database.close());
    const queries = t.mock.method(database, 'run');
    const { rows, hasMore } = await new Store(database).readNew();
    assert.deepEqual([rows[0].partition, hasMore, queries.mock.callCount()], ['2', true, 1]);
  });

  it('goes on while a long transaction keeps the deleted rows of a held partition', async () => {
    await install();
    await sql(`insert into lanemq.held (id, created_at, queue, partition, transaction_id, payload)
      select -n, now(), '${name}', 'p', n, n from generate_series(1, 50000) n`);
    await open('begin isolation level repeatable read; select');
    await sql(`delete from lanemq.held; ${series("'p'", 2000)} ${call('free', 1)}`);
    startRelay();
    await statusHas('backlog', 0);
    assert.deepEqual([await stored('free'), relay.stats.errors], [['1'], 0]);
  });

  it('lists the most refused partitions that have rows, and those that lack an entry', async () => {
    await install();
    await sql(`insert into lanemq.held_partitions (queue, partition, attempts) select 'q', n, n from generate_series(1, 400) n;
      insert into lanemq.held (id, created_at, queue, partition, transaction_id, payload)
      select n, now(), 'q', n, n, n from generate_series(1, 250) n`);
    const listed = async () => (await outboxStatus(url)).refused.map(({ partition }) => partition);
    assert.deepEqual(await listed(), numbers(250).slice(150).reverse());
    await sql(`update lanemq.held set partition = 'renamed' where id > 2`);
    assert.deepEqual(await listed(), ['2', '1', 'renamed']);
  });

  it('keeps the order of a partition whose rows are locked while they are pushed', async (t) => {
    await install();
    await sql(`${call('sent', 1)} ${call('refused', tooDeep)} ${call('refused', 2)}`);
    let resume = () => {};
    const gate = new Promise((resolve) => {
      resume = resolve;
    });
    const pushes = t.mock.method(Object.getPrototypeOf(client.queue(name)), 'pushTexts');
    // The push waits for its token, after the rows were read.
    const bearerToken = () => gate.then(() => null);
    relay = new OutboxRelay({ broker: { url: broker.url, bearerToken }, databaseUrl: url, logger: null });
    t.after(() => resume());
    await until(async () => pushes.mock.callCount() > 0, 'the rows are read');
    const db = await open(`begin; delete from lanemq.outbox where payload <> '2'`);
    resume();
    await sql(call('free', 1));
    await statusHas('backlog', 3);
    assert.equal((await outboxStatus(url)).heldMessages, 0);
    await db.query('rollback');
    await statusHas('heldMessages', 2);
    await sql(`update lanemq.held set payload = '1' where payload <> '2'`);
    await retryNow();
    await statusHas('backlog', 0);
    assert.deepEqual([await stored('sent'), await stored('refused')], [['1'], ['1', '2']]);
  });

  it('relays held rows that are repaired or renamed, beside one that is locked or broken', async () => {
    await install();
    await sql(
      ['locked', 'renamed', 'broken'].map((partition) => call(partition, tooDeep) + call(partition, 2)).join(''),
    );
    startRelay();
    await statusHas('heldMessages', 6);
    const db = await open(`begin; delete from lanemq.held where partition = 'locked' and payload <> '2'`);
    await sql(`update lanemq.held set payload = '1', headers = '{' where partition = 'broken' and payload <> '2';
      update lanemq.held set queue = 'corrected', payload = least(length(payload), 1) + (payload = '2')::int where partition = 'renamed';
      select lanemq.push('corrected', 'renamed', '3')`);
    await retryNow();
    await statusHas('backlog', 4);
    assert.deepEqual(await stored('renamed', 'corrected'), numbers(3));
    const errors = async () =>
      (await outboxStatus(url)).refused
        .map(({ error }) => error)
        .sort()
        .join();
    await until(async () => /headers are not valid JSON,bad_body/.test(await errors()), 'both causes are shown');
    await db.query('commit');
    await retryNow();
    await statusHas('backlog', 2);
    assert.deepEqual([await stored('locked'), relay.stats.errors], [['2'], 0]);
  });

  for (const [encoding, invalid] of [
    ['SQL_ASCII', "left('café', 4)"],
    ['WIN1252', 'chr(129)'],
  ]) {
    it(`refuses text without a UTF-8 form in a ${encoding} database, and holds such rows of 0.5`, async () => {
      await install(version1, encoding);
      const calls = [`'payload', json_build_object('t', ${invalid})`, `'key', '1', ${invalid}`].map(
        (rest) => `select lanemq.push('${name}', ${rest}) is null;`,
      );
      await sql(`${call('payload', 1)} ${calls.join('')} ${call('payload', 3)} ${call('é', '"é"')}`);
      startRelay();
      await statusHas('backlog', 3);
      await statusHas('heldPartitions', 2);
      assert.match((await outboxStatus(url)).refused[0].error, /not valid as UTF-8/);
      assert.deepEqual(await stored('é'), ['"é"']);
      await sql(outboxSchema);
      for (const text of calls) await assert.rejects(sql(text), /UTF8/);
      await sql(`update lanemq.held set payload = '2' where payload like '{%'`);
      await retryNow();
      await statusHas('backlog', 1);
      assert.deepEqual(await stored('payload'), numbers(3));
    });
  }

  it('holds a row so large that a gateway drops the connection, and relays the others', async (t) => {
    await install();
    const gateway = createServer((received, response) => {
      if (received.headers['content-length'] > 1_000_000) return response.destroy();
      const sent = request(broker.url + received.url, { method: received.method, headers: received.headers });
      sent.on('response', (reply) => reply.pipe(response.writeHead(reply.statusCode, reply.headers)));
      received.pipe(sent.on('error', () => response.destroy()));
    });
    await once(gateway.listen(0, '127.0.0.1'), 'listening');
    t.after(() => gateway.close().closeAllConnections());
    await sql(call('large', `"${'x'.repeat(2e6)}"`) + call('small', 1));
    relay = new OutboxRelay({ broker: `http://127.0.0.1:${gateway.address().port}`, databaseUrl: url, logger: null });
    await statusHas('backlog', 1);
    assert.deepEqual(await stored('small'), ['1']);
    assert.match((await outboxStatus(url)).refused[0].error, /may be too large/);
  });

  it('keeps the order through a dump of the data, also from 0.5', async () => {
    for (const [schema, flags] of [
      [outboxSchema, []],
      [version1, ['--column-inserts']],
    ]) {
      await install(schema);
      // An update moves a row to the end of the table.
      await sql(series("'p'", 5));
      await sql(`update lanemq.outbox set payload = payload where payload in ('1', '3')`);
      const dump = await new Program([postgresProgram('pg_dump'), '--data-only', ...flags, url]).output();
      const queue = name;
      await install();
      assert.equal(await psql(`${dump} select lanemq.push('${queue}', 'p', '6');`), '');
      startRelay();
      await statusHas('backlog', 0);
      await relay.stop();
      assert.deepEqual(await stored('p', queue), numbers(6));
    }
  });

  it('warns that a dump which was restored without its privileges lets other roles publish', async () => {
    const warningsOfRelay = async () => {
      const warnings = [];
      const logger = { info: () => {}, warn: (text) => warnings.push(text), error: () => {} };
      relay = new OutboxRelay({ broker: broker.url, databaseUrl: url, logger });
      await until(() => relay.stats.isActive, 'the relay is active');
      await relay.stop();
      return warnings.filter((text) => text.includes('PUBLIC'));
    };
    await install();
    const dump = await new Program([postgresProgram('pg_dump'), '--no-acl', url]).output();
    await install('select');
    assert.equal(await psql(dump), '');
    assert.equal(await canPush('reporter'), true);
    const warnings = await warningsOfRelay();
    assert.equal(warnings.length, 1);
    await sql(/`(revoke .*)`/.exec(warnings[0])[1]);
    assert.deepEqual([await canPush('app'), await canPush('reporter'), await warningsOfRelay()], [true, false, []]);
  });

  it('reports row security that hides rows, and works with a policy that shows all', async () => {
    await install();
    await sql(call('p', 1));
    await sql(`grant usage on schema lanemq to other; grant all on all tables in schema lanemq to other;
      alter table lanemq.outbox enable row level security; create policy some_rows on lanemq.outbox using (queue = 'x')`);
    const status = () => outboxStatus(server.url(name, 'other'));
    await assert.rejects(status(), /row security hides rows of lanemq.outbox/);
    assert.equal((await outboxStatus(url)).backlog, 1);
    await sql('create policy all_rows on lanemq.outbox to other using (true)');
    assert.equal((await status()).backlog, 1);
    await sql('create policy no_deletion on lanemq.outbox as restrictive for delete using (false)');
    await assert.rejects(status(), /row security/);
    await sql('alter table lanemq.held enable row level security, force row level security');
    await assert.rejects(outboxStatus(url), /row security hides rows of lanemq.held/);
  });
});
