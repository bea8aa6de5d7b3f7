import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import type { QueueConfiguration } from '@lanemq/protocol';
import { type ErrorBody, freshName, type Message, type PopBody } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { linkCalls, linkOf, linkTests, odd } from '../support/cases/link-cases.ts';
import { clock } from '../support/manual-clock.ts';
import '../support/documented-responses.ts';

describe('filtered groups, reading queues and links', () => {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.pooled({ clock, env: { LANEMQ_ENCRYPTION_KEY: 'ab'.repeat(32) } });
  });
  after(() => broker.dispose());
  const { call, get, configure, detail, create, pop, drain, values, push, transact } = linkCalls(() => broker);

  linkTests(() => broker);

  it('repartitions by a field, and skips unusable keys', async () => {
    const queue = await create();
    const reader = await create({ from: queue, partitionBy: 'data.key' });
    const keys = ['"a"', '9007199254740993', '""', 'null', '[1]', '"\\ud800"', `"${'k'.repeat(2000)}"`, '"\\u0061"'];
    const items = keys.map(
      (key, n) => `{"queue":"${queue}","partition":"p${n}","transactionId":"t${n}","payload":{"key":${key}}}`,
    );
    await broker.client.request('POST', '/api/v1/push', { bytes: `{"items":[${items}]}` });
    await broker.client.push([{ queue, partition: 'other', transactionId: 't0', payload: { key: 'a' } }]);
    const found = (await drain(reader)).map(({ partition, transactionId }) => `${partition} ${transactionId}`);
    assert.deepEqual(found, ['9007199254740993 t1', 'a t0', 'a t7', 'a t0']);
  });

  it('refuses invalid routes, and creates nothing', async () => {
    const from = await create();
    await push(from, 1);
    let deepest = from;
    for (let depth = 0; depth < 8; depth++) deepest = await create({ from: deepest });
    const queue = freshName('refused');
    for (const [code, options] of [
      ['source_not_found', { from: 'missing' }],
      ['route_loop', { from: queue }],
      ['route_loop', { from: deepest }],
      ['too_many_sources', { from: Array.from({ length: 17 }, (_, n) => `q${n}`) }],
      ['reading_queue', { from, maxSize: 5 }],
      ['bad_request', { from: [] }],
      ['bad_request', { from: [from, from] }],
      ['bad_request', { from: [{ queue: from, were: odd }] }],
      ['bad_request', { from, partitionBy: 'data' }],
      ['bad_request', { where: odd }],
    ] as const) {
      assert.equal((await configure(queue, options)).body.code, code, JSON.stringify(options));
    }
    assert.equal(await broker.client.queueExists(queue), false);
    await push('pushed-to', 1);
    assert.equal((await configure('pushed-to', { from })).body.code, 'bad_request');
    for (let n = 1; n < 64; n++) await pop(from, { where: odd, consumerGroup: `g${n}`, subscriptionMode: 'new' });
    assert.equal((await configure(queue, { from })).body.code, 'too_many_readers');
  });

  it('stores a payload once, or not at all in clear, and reads it back after a restart', async () => {
    const cases = [];
    for (const encryptionEnabled of [false, true]) {
      const queue = await create({ encryptionEnabled });
      const payload = { n: 1, marker: freshName('marker') };
      const [live, target] = [await create({ from: queue, where: 'data.n = 1' }), await create()];
      await broker.client.pushAll(queue, 'p', [payload, { n: 2 }]);
      const [message] = await drain(queue, { where: 'data.n = 1' });
      await transact(linkOf(message, target));
      cases.push({ payload, queues: [live, target], copies: encryptionEnabled ? 0 : 1 });
    }
    await broker.restart();
    const logs = readdirSync(broker.dataFolder, { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.seg'))
      .map((name) => readFileSync(join(broker.dataFolder, name), 'latin1'));
    for (const { payload, queues, copies } of cases) {
      assert.equal(logs.flatMap((log) => log.split(payload.marker).slice(1)).length, copies);
      for (const queue of queues) assert.deepEqual(await values(queue), [payload]);
    }
  });

  it('delays, reschedules and cancels matches with their message, and routes timers', async () => {
    const queue = await create();
    await pop(queue, { where: 'data > 0' });
    const items = [1, 2, 3].map((payload) => ({ queue, payload, delayMs: 60_000 }));
    const [cancelled, moved] = await broker.client.push(items);
    const reader = await create({ from: queue, start: 'all' });
    const both = async () => [await values(queue), await values(reader)];
    assert.deepEqual(await both(), [[], []]);
    await broker.restart();
    assert.equal((await call('DELETE', `due/${cancelled.message_id}`)).status, 200);
    assert.equal((await call('POST', `due/${moved.message_id}`, { delayMs: 1000 })).status, 200);
    await clock.advance(2000);
    assert.deepEqual(await both(), [[2], [2]]);
    const timer = { op: 'schedule', timerKey: 'k', delayMs: 1000, payload: btoa('4') };
    assert.equal((await call('POST', 'timers', { operations: [{ ...timer, queue: reader }] })).status, 400);
    await call('POST', 'timers', { operations: [{ ...timer, queue }] });
    await clock.advanceUntil(60_000, async () => (await detail(queue)).totals.total === 4, 'the timer fires');
    assert.deepEqual(await both(), [
      [3, 4],
      [3, 4],
    ]);
  });

  it('holds completed retention per partition, and keeps the payload of a dead letter', async () => {
    const queue = await create();
    const reader = await create({ from: queue, where: odd });
    await configure(queue, { retentionEnabled: true, completedRetentionSeconds: 1 });
    await push(queue, 1, 12);
    const retains = (total: number) =>
      clock.advanceUntil(5000, async () => (await detail(queue)).totals.total === total, `${total} are retained`);
    await retains(1);
    assert.equal((await detail(queue)).route?.holders[0].holdsRetention, true);
    await broker.client.ack((await pop(reader)).body.messages, 'dlq');
    await retains(0);
    const [letter] = (await get<{ messages: Message[] }>(`dlq?queue=${reader}`)).messages;
    await call('POST', `dlq/${letter.id}/replay`);
    assert.deepEqual(await values(reader), [1]);
  });

  it('copies a redriven message that retention has passed when it is linked', async () => {
    for (const encryptionEnabled of [false, true]) {
      const queue = await create({ retentionEnabled: true, completedRetentionSeconds: 1, encryptionEnabled });
      const target = await create({ encryptionEnabled: !encryptionEnabled });
      const reader = await create({ from: target, where: 'data = 1' });
      await push(queue, 1);
      await broker.client.ack((await pop(queue)).body.messages, 'dlq');
      await clock.advanceUntil(5000, async () => (await detail(queue)).totals.total === 0, 'retention removes it');
      const [letter] = (await get<{ messages: Message[] }>(`dlq?queue=${queue}`)).messages;
      await call('POST', `dlq/${letter.id}/replay`, { toAllGroups: false });
      const [message] = (await pop(queue)).body.messages;
      await transact(linkOf(message, target));
      assert.equal((await transact(linkOf(message, target))).results[0].duplicate, true);
      await broker.client.ack([message]);
      for (const each of [target, reader]) {
        assert.deepEqual(
          (await drain(each)).map(({ id, data }) => [id, data]),
          [[message.id, 1]],
        );
      }
    }
  });

  const warningsOf = async (queue: string, options: object) => {
    const { status, body } = await configure(queue, options);
    assert.equal(status, 200, body.error);
    return body.warnings?.join('\n') ?? '';
  };

  it('warns about options of a source that a reader lacks', async () => {
    for (const name of ['delayedProcessing', 'windowBuffer', 'ttl']) {
      const from = await create();
      await pop(from, { where: odd });
      const reader = await create({ from });
      const expected = `${name} of ${from} does not apply to its reading queue ${reader}: set it there too`;
      assert.equal(await warningsOf(from, { [name]: 5 }), expected);
      assert.equal(await warningsOf(`${reader}2`, { from }), expected.replace(reader, `${reader}2`));
      assert.equal(await warningsOf(reader, { [name]: 0 }), '');
    }
  });

  it('warns that start does not backfill a changed filter', async () => {
    const [reader, a, b] = [freshName('reader'), await create(), await create()];
    assert.equal(await warningsOf(reader, { from: a, start: 'all' }), '');
    assert.equal(await warningsOf(reader, { from: [a, b], start: 'all' }), '');
    assert.match(
      await warningsOf(reader, { from: [a, b], where: 'data > 1', start: 'all' }),
      /start applies only to new/,
    );
  });

  it('refuses to replay or redrive to all groups of a reader', async () => {
    const from = await create();
    const queue = await create({ from });
    await push(from, 1);
    await broker.client.ack((await pop(queue)).body.messages, 'dlq');
    const [{ id }] = (await get<{ messages: Message[] }>(`dlq?queue=${queue}`)).messages;
    const replay = await call('POST', `dlq/${id}/replay`, { toAllGroups: true });
    const redrive = await call('POST', 'dlq/redrive', { queue, toAllGroups: true });
    assert.deepEqual([replay.status, redrive.status], [409, 400]);
    for (const { bytes } of [replay, redrive]) assert.match(bytes.toString(), /omit toAllGroups/);
    assert.equal((await call('POST', `dlq/${id}/replay`, { toAllGroups: true, queue: from })).status, 200);
  });

  it('refuses to link plaintext into an encrypted queue, and warns about mixed sources', async () => {
    const encrypted = { encryptionEnabled: true };
    const [plain, secret, target] = [await create(), await create(encrypted), await create(encrypted)];
    await push(plain, 1);
    await push(secret, 3);
    assert.equal((await transact(linkOf((await drain(plain))[0], target))).reason, 'bad_request');
    await transact(linkOf((await drain(secret, { where: odd }))[0], target));
    assert.deepEqual(await values(target), [3]);
    assert.match(await warningsOf(freshName('mixed'), { from: [plain, secret], ...encrypted }), /stay unencrypted/);
  });

  it('says how to reconnect a reader whose source was deleted', async () => {
    const from = await create();
    const queue = await create({ from });
    await push(from, 1);
    await call('DELETE', `resources/queues/${from}?force=true`);
    await push(from, 2);
    assert.match((await call('POST', 'push', { items: [{ queue, payload: 0 }] })).body.error, /configure "from" again/);
    await configure(queue, { from });
    await push(from, 3);
    assert.deepEqual(await values(queue), [3]);
  });

  it('counts the lag of readers against maxSize', async () => {
    const queue = await create({ maxSize: 2 });
    await pop(queue, { where: odd });
    for (const n of [2, 4, 6, 1, 3]) await push(queue, n);
    assert.equal((await call('POST', 'push', { items: [{ queue, payload: 0 }] })).body.code, 'queue_full');
  });
});

it('keeps links within a tenant and its quotas', async (t) => {
  const broker = await BrokerProcess.pooled({
    clock,
    args: ['--trust-tenant-header', 'true', '--tenant-partitions', '3'],
  });
  t.after(() => broker.dispose());
  const as =
    (tenant: string) =>
    async <Body = ErrorBody>(method: string, path: string, json?: object) =>
      (
        await broker.operator.request<Body>(method, `/api/v1/${path}`, {
          ...(json && { json }),
          headers: { 'x-queen-tenant': tenant },
        })
      ).body;
  const tenant = randomUUID();
  const [own, other] = [as(tenant), as(randomUUID())];
  const push = (partition: string) => own('POST', 'push', { items: [{ queue: 'q', partition, payload: 1 }] });
  await push('a');
  const { messages } = await own<PopBody>('GET', 'pop/queue/q?consumerGroup=g&subscriptionMode=all&where=data=1');
  assert.equal((await other('POST', 'configure', { queue: 'r', from: 'q' })).code, 'source_not_found');
  const stolen = await other<{ reason: string }>('POST', 'transaction', { operations: [linkOf(messages[0], 'r')] });
  assert.equal(stolen.reason, 'source_gone');
  // A match needs a partition of its own.
  assert.equal((await push('b')).code, 'quota_exceeded');
  await own('POST', 'configure', { queue: 'first', from: 'q', start: 'all' });
  const configure = () => own<QueueConfiguration>('POST', 'configure', { queue: 'second', from: 'q', start: 'all' });
  assert.match((await configure()).route?.catchUp?.error ?? '', /maxPartitions/);
  await own('DELETE', 'resources/queues/first');
  await clock.advanceUntil(3000, async () => (await configure()).catchingUp === false, 'the backfill resumes');
  assert.equal((await own<PopBody>('GET', 'pop/queue/second')).messages[0].id, messages[0].id);
  assert.equal((await broker.operator.request('DELETE', '/api/v1/resources/tenant', { json: { tenant } })).status, 200);
});
