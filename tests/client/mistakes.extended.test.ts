/** Repeated declarations and badly dated events are harmless or reported. */
import assert from 'node:assert/strict';
import { after, before, beforeEach, test } from 'node:test';
import { inspect } from 'node:util';
import { LaneClient, Stream, type TimerTime } from '@lanemq/client';
import { freshName } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { clock } from '../support/manual-clock.ts';
import { answer, ScriptedServer } from '../support/scripted-server.ts';
import { virtualTests } from './virtual-time.ts';

const lines: string[] = [];
const note = (line: unknown) => void lines.push(String(line));
const logger = { info: note, warn: note, error: note };
const virtual = virtualTests(() => broker);
let broker: BrokerProcess;
let client: LaneClient;
before(async () => {
  broker = await BrokerProcess.pooled({ clock });
  client = new LaneClient({ url: broker.url, logger });
});
beforeEach(() => void lines.splice(0));
after(async () => {
  await client.close();
  await broker.dispose();
});

const freshQueue = () => client.queue<number>(freshName('mistakes')).subscriptionMode('all');

test('an unchanged schedule keeps its next run and takes the new payload', async () => {
  const queue = freshQueue();
  const schedule = async (value: number, time: TimerTime) =>
    Date.parse((await client.timers.schedule(queue, 'job', value, time)).deliverAt);
  const firstMs = await schedule(1, { every: '5s' });
  await clock.advance(2000);
  assert.equal(await schedule(2, { every: '5s', dueAt: '2020-01-01T00:00:00Z' }), firstMs);
  await clock.advance(2000);
  assert.equal(await schedule(3, { every: '5s' }), firstMs);
  await clock.advance(2000);
  assert.equal((await queue.pop())[0].data, 3);
  assert.equal(await schedule(3, { every: '5s' }), firstMs + 5000);
  assert.equal(await schedule(3, { every: '5s', dueAt: firstMs + 9000 }), firstMs + 9000);
  assert.ok((await schedule(3, { every: '1h' })) > firstMs + 3_600_000);
});

test('an overdue cron run survives being declared again', async () => {
  const queue = freshQueue();
  const schedule = () => client.timers.schedule(queue, 'job', 1, { cron: '* * * * *' });
  await queue.configure({ maxSize: 1 });
  await queue.push(0);
  await queue.pop();
  const { deliverAt } = await schedule();
  await clock.advance(61_000);
  assert.equal((await schedule()).deliverAt, deliverAt);
  await client.timers.cancel(queue, 'job');
});

virtual('explicit aggregators compute what they name', async (time) => {
  const queue = freshQueue();
  await queue.pushMany([{ value: 10 }, { value: 30 }]);
  const windowed = Stream.from(queue)
    .map(({ data }) => data)
    .windowSession({ gap: 1 });
  const results: unknown[] = [];
  const fields = { maxCents: { max: Number }, average: { avg: Number }, max: { sum: Number } };
  const runs = [
    await windowed
      .aggregate(fields)
      .foreach((result) => {
        results[0] = result;
      })
      .run({ queryId: freshName('fields') }),
    await windowed
      .reduce(Math.min, Infinity)
      .foreach((result) => {
        results[1] = result;
      })
      .run({ queryId: freshName('least') }),
  ];
  await time.until(async () => 0 in results && 1 in results, 'both windows have closed');
  for (const run of runs) await run.stop();
  assert.deepEqual(results, [{ maxCents: 30, average: 20, max: 40 }, 10]);
  assert.equal(windowed.aggregate({ total: { sum: Number } }).shape, windowed.aggregate({ total: Number }).shape);
  assert.notEqual(windowed.aggregate({ total: { max: Number } }).shape, windowed.aggregate({ total: Number }).shape);
});

virtual('late events become dead letters, and are counted by the broker across restarts', async (time) => {
  const queue = freshQueue();
  const stream = Stream.from(queue)
    .windowTumbling({ seconds: 1, eventTime: ({ data }) => data, idleFlushMs: 0 })
    .aggregate({ count: () => 1 });
  for (const expected of [2, 4]) {
    await queue.pushMany([5000, 0, 1].map((value) => ({ value })));
    const run = await stream.run({ queryId: queue.name });
    await time.until(async () => run.metrics().messagesTotal === 3, 'all is read');
    await run.stop();
    await time.sleep(1500);
    const { queries } = await client.admin.listStreams();
    assert.equal(queries.find(({ name }) => name === queue.name)?.late_events, expected);
  }
  const { messages } = await queue.dlq().get();
  assert.deepEqual(messages.map(({ data }) => data).sort(), [0, 0, 1, 1]);
  assert.match(messages[0].errorMessage, /after its window had closed/);
});

for (const [position, isKeyed] of [
  [0, false],
  [1, false],
  [0, true],
  [1, true],
] as const) {
  virtual(`event ${position} dated next year makes no others late${isKeyed ? ', with keyBy' : ''}`, async (time) => {
    const queue = freshQueue();
    const source = isKeyed ? Stream.from(queue).keyBy(() => 'key') : Stream.from(queue);
    const counts: number[] = [];
    const run = await source
      .windowTumbling({ seconds: 60, eventTime: ({ data }) => data, allowedLateness: 2, idleFlushMs: 250 })
      .aggregate({ count: () => 1 })
      .foreach(({ count }) => counts.push(count))
      .run({ queryId: queue.name });
    for (let at = 0; at < 4; at++) {
      await queue.push(at === position ? clock.nowMs() + 365 * 86_400_000 : at);
      await time.sleep(500);
    }
    await time.until(async () => counts.length > 0, 'the idle window has closed');
    await run.stop();
    assert.deepEqual([counts, run.metrics().lateEventsTotal], [[3], 0]);
    assert.match(lines.join(), /over an hour ahead/);
  });
}

test('a password in a URL is sent as Basic authentication, and is in no error or log line', async () => {
  await using server = await ScriptedServer.start((_, response) => answer(response, 503, {}));
  const url = server.url.replace('//', '//ann:hunter%402@');
  await using failing = new LaneClient({ urls: [url, `${url}/other`], logger, retryAttempts: 1 });
  const isMasked = (error: unknown) => !inspect([error, lines], { depth: 9 }).includes('hunter');
  await assert.rejects(failing.queue('q').push(1), isMasked);
  await until(async () => lines.length > 0, 'the failover is logged');
  assert.equal(server.seen[0].headers.authorization, `Basic ${btoa('ann:hunter@2')}`);
  for (const bad of [
    'amqp://ann:hunter@host',
    'ann:hunter@host',
    'http://ann:hunter,hunter@host',
    'http://ann:1#hunter@host',
  ]) {
    assert.throws(() => new LaneClient(bad), isMasked);
  }
});

test('control characters in a name are escaped in the log', async () => {
  await client.queue('a\u001b[2J\rforged').wait(false).pop();
  assert.match(lines[0], /^lanemq: .* \S+\/a%1B%5B2J%0Dforged: queue a\?\[2J\?forged did not exist/);
});
