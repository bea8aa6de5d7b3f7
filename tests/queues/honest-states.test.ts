/** The reads that the dashboard builds on show no problem as healthy, and deletions reach only what they name. */
import assert from 'node:assert/strict';
import { after, before, it } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { foldError } from '@lanemq/protocol';
import { BrokerProcess } from '../support/broker-process.ts';
import { ManualClock } from '../support/manual-clock.ts';
import { operatorHeaders } from '../support/tested-shards.ts';

const hourMs = 3_600_000;
const clock = new ManualClock();
let broker: BrokerProcess;
let client: LaneClient;

before(async () => {
  broker = await BrokerProcess.start({ clock, args: ['--shards', '2'] });
  client = new LaneClient({ url: broker.url, headers: operatorHeaders, logger: null });
});
after(async () => {
  await client?.close();
  await broker?.dispose();
});

const reader = (queue: string, group = 'g') =>
  client.queue(queue).group(group).subscriptionMode('all').retryPolicy('backoff').wait(false);
const push = (queue: string, partition: string, length: number) =>
  client.queue(queue).pushMany(Array.from({ length }, (_, value) => ({ partition, value })));

it('errors are one cause only if they differ in no more than IDs and quantities', () => {
  const long = 'the payment provider has refused the request '.repeat(30);
  const fetchFailed = (code: string, depth: number): string =>
    ['TypeError: fetch failed', `\nCaused by: Error: ${code}`, ''].join('\n    at send (a.js:1:2)'.repeat(depth));
  const raised = (error: string, file = 'a'): string =>
    `Traceback (most recent call last):\n  File "${file}.py", line 1, in send\n    send()\n${error}\n`;
  const chained = (cause: string, link: string, file?: string): string =>
    `Failed: no\n\n${raised(cause, file)}\n${link}\n\n${raised('Failed: no', file)}`;
  const direct = 'The above exception was the direct cause of the following exception:';
  const during = 'During handling of the above exception, another exception occurred:';
  const apart = [
    [chained('TimeoutError', direct), chained("KeyError: 'card'", direct)],
    [chained('TimeoutError', during), chained("KeyError: 'card'", during)],
    ['OSError', 'KeyError'].map((error) => `Error: the script failed\n\n${raised(error)}    at run (a.js:1:2)`),
    ['failed with 404', 'failed with 429'],
    ['404 from upstream', '503 from upstream'],
    ['Error: 401', 'Error: 403'],
    ['exit code 1', 'exit code 137'],
    ['SQLSTATE 23505', 'SQLSTATE 40001'],
    ['[Errno 2] failed', '[Errno 13] failed'],
    ['{"statusCode":400}', '{"statusCode":500}'],
    ['the API gave a 404', 'the API gave a 429'],
    ['Stripe 402', 'Stripe 503'],
    ['SQLSTATE 42P01', 'SQLSTATE 42P07'],
    ['ORA-00001', 'ORA-00942'],
    ['Prisma: P2002', 'Prisma: P2025'],
    ['error code 0x80070005', 'error code 0x80070002'],
    [fetchFailed('ECONNREFUSED', 1), fetchFailed('CERT_HAS_EXPIRED', 1)],
    [`${long}card expired`, `${long}try again`],
    [`${long}card expired${long}`, `${long}try again${long}`],
  ];
  const alike = [
    [chained('TimeoutError', direct), chained('TimeoutError', direct, 'b')],
    [`Failed: no\n\n${raised('Failed: no')}`, 'Failed: no'],
    ['order 404 failed', 'order 17 failed'],
    ['timeout after 500 ms', 'timeout after 30012 ms'],
    ['failed with 3 rows', 'failed with 400 rows'],
    ['invoice #404', 'invoice #9'],
    ['no invoice INV-2025', 'no invoice INV-7'],
    [fetchFailed('ECONNRESET', 1), fetchFailed('ECONNRESET', 3)],
    [fetchFailed('ECONNRESET', 1), `${fetchFailed('ECONNRESET', 1)}\n    a`],
    ['IOException\n\tat A.run(A.java:1)', 'IOException\n\tat B.run(B.java:1)'],
    [`${long}order 1${long}\n    at a.js:1`, `${long}order 22${long}\n    at b.js:2`],
  ];
  for (const [a, b] of apart) assert.notEqual(foldError(a, true), foldError(b, true));
  for (const [a, b] of alike) assert.equal(foldError(a, true), foldError(b, true));
  assert.ok(foldError(long.repeat(3), true).length < 450);
});

it('deletes one dead letter in any shard, and neither its neighbours nor those of other groups', async () => {
  await client.queue('letters').configure({ spread: 2 });
  for (const partition of 'abcdef') {
    await push('letters', partition, 2);
    for (const group of ['g', 'h'])
      await client.ack(await reader('letters', group).partition(partition).batch(2).pop(), 'dlq');
  }
  const list = async () => (await client.admin.listDeadLetters({ queue: 'letters' })).messages;
  const all = await list();
  const chosen = all.filter(({ consumerGroup, offset }) => consumerGroup === 'g' && offset === 1);
  assert.deepEqual([all.length, chosen.length], [24, 6]);
  for (const { id } of chosen) assert.equal((await client.admin.deleteDeadLetter(id)).deleted, 1);
  assert.deepEqual(
    await list(),
    all.filter((letter) => !chosen.includes(letter)),
  );
  for (const id of [chosen[0].id, 'nonsense'])
    await assert.rejects(client.admin.deleteDeadLetter(id), { code: 'not_found' });
  const { entries } = await client.admin.getAuditLog({ action: 'deadLetter.delete', outcome: 'done' });
  assert.equal(entries.length, chosen.length);
});

it('audits a deletion or replay that has changed nothing as refused', async () => {
  await client.queue('audited').configure({ kind: 'history' });
  await push('audited', 'a', 1);
  await client.ack(await reader('audited').batch(1).pop(), 'dlq');
  const [{ id, partitionId }] = (await client.admin.listDeadLetters({ queue: 'audited' })).messages;
  const outcomeOf = async (method: string, path: string, body?: string) => {
    const headers = { ...operatorHeaders, 'content-type': 'application/json' };
    const response = await fetch(`${broker.url}/api/v1/${path}`, { method, headers, body });
    const { entries } = await client.admin.getAuditLog();
    return [response.status, entries.find((entry) => entry.path.endsWith(path)).outcome];
  };
  assert.deepEqual(await outcomeOf('DELETE', `messages/${partitionId}/other`), [404, 'not_found']);
  assert.deepEqual(await outcomeOf('POST', `messages/${partitionId}/other/retry`), [404, 'not_found']);
  assert.deepEqual(await outcomeOf('POST', `dlq/${id}/replay`, '{"toAllGroups":true}'), [409, 'bad_request']);
  await client.admin.deleteDeadLetter(id);
  assert.deepEqual(await outcomeOf('POST', `dlq/${id}/replay`), [404, 'not_found']);
});

it('a peek says why a group is past a message that it has not acked', async () => {
  const lane = client.queue('ends').partition('a');
  const pushed = await push('ends', 'a', 5);
  const next = () => reader('ends').batch(1).pop();
  await client.ack(await next(), 'completed');
  await client.ack(await next(), 'dlq');
  await client.queue('ends').dlq('g').purge();
  await lane.cancel(pushed[2].transaction_id);
  await client.queue('ends').group('g').partition('a').seek({ offset: 4 });
  await client.ack(await next(), 'completed');
  await clock.advance(1000);
  await client.queue('ends').group('late').subscriptionMode('new').wait(false).pop();
  await push('ends', 'a', 1);
  const ends = async (group: string) =>
    (await client.admin.peek('ends', 'a', { group })).records.map(
      ({ states: [{ state, outcome }] }) => outcome ?? state,
    );
  assert.deepEqual(await ends('g'), ['consumed', 'purged', 'cancelled', 'skipped', 'consumed', 'ready']);
  assert.deepEqual(await ends('late'), [...Array(5).fill('skipped'), 'ready']);
});

it('replayed messages count towards the lanes and the age of the lag', async () => {
  for (const partition of 'abc') {
    await push('replays', partition, 2);
    await client.ack(await reader('replays').partition(partition).batch(2).pop(), 'dlq');
  }
  await clock.jump(hourMs + 1000);
  await push('replays', 'a', 1);
  for (const { id } of (await client.queue('replays').dlq('g').get()).messages)
    await client.queue('replays').dlq('g').replay(id);
  const row = (await client.admin.listConsumerGroups()).find(({ queueName }) => queueName === 'replays');
  assert.deepEqual([row.totalLag, row.partitionsWithLag, Math.floor(row.maxTimeLag / 60)], [7, 3, 60]);
  const lagging = (await client.admin.getLaggingConsumers(60)).filter(({ queue_name }) => queue_name === 'replays');
  assert.deepEqual(lagging.map(({ partition_name }) => partition_name).sort(), ['a', 'b', 'c']);
});

for (const call of ['tryNow', 'tryAllNow'] as const) {
  it(`${call} resets the failures of a lane, but not the time since which it is blocked`, async () => {
    await push(call, 'a', 2);
    const fail = async () => client.ack(await reader(call).batch(1).pop(), 'failed', { delayMs: 9 * hourMs });
    const standing = async () => (await client.admin.why(call, 'a')).groups[0];
    await fail();
    await clock.jump(hourMs);
    const { triedSince } = await standing();
    assert.ok(triedSince);
    await (call === 'tryNow' ? client.admin.tryNow('g', call, 'a') : client.admin.tryAllNow('g', call));
    assert.equal((await standing()).triedSince, triedSince);
    await fail();
    const { verdict, reasons } = await standing();
    assert.deepEqual([verdict, reasons[0].since, Object(reasons[0]).failures], ['stuck', triedSince, 1]);
    await client.admin.tryNow('g', call, 'a');
    await client.ack(await reader(call).batch(1).pop(), 'completed');
    await fail();
    assert.equal((await standing()).verdict, 'waits');
  });
}
