/** Retention, deletion and erasure reach the bucket. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { scanPushBody } from '../../../src/codec/mod.ts';
import type { Reply } from '../../../src/engine/mod.ts';
import { truncatePartition } from '../../../src/features/partitions/operations.ts';
import { forceDelete } from '../../../src/features/queues/operations.ts';
import { customers, keepSeconds, TierMachine } from './tier-machine.ts';

const periodSeconds = 200;
const erasing = { housekeeping: { eraseWithinUs: periodSeconds * 1e6 } };

it('erases a deleted partition from the bucket and the cache within the period and the keep time', async () => {
  const machine = await new TierMachine(erasing).filled();
  await machine.drain('warms the cache');
  const before = machine.liveKeys();
  assert.deepEqual(machine.objectsWith('<p3:').sort(), before.sort());
  await machine.deletePartition('p3');
  await machine.pass(keepSeconds - 1);
  assert.ok(before.every((key) => machine.bucket.objects.has(key)));
  machine.kill('power');
  await machine.start();
  for (let sinceSeconds = keepSeconds; sinceSeconds < keepSeconds + periodSeconds; sinceSeconds += 10) {
    await machine.pass(10);
    const isLeft = before.some((key) => machine.bucket.objects.has(key));
    assert.ok(!isLeft || machine.shard.metrics()['erasureAgeSeconds'] > sinceSeconds + 9);
  }
  assert.deepEqual(machine.objectsWith('<p3:'), []);
  assert.deepEqual(machine.filesWith('<p3:'), []);
  assert.deepEqual(machine.bucket.packs().sort(), machine.liveKeys().sort());
  assert.ok(machine.shard.metrics()['erasureAgeSeconds'] < periodSeconds);
  assert.equal((await machine.drain('g')).length, 1080);
  assert.deepEqual(machine.errors, []);
  await machine.check();
});

it('erases truncated records from the bucket, also inside a block, and then leaves the objects alone', async () => {
  const machine = new TierMachine(erasing);
  await machine.start();
  const ids = ['gone-0', 'gone-1', 'kept-2'];
  const body = { items: ids.map((id) => ({ queue: 'cut', partition: 'a', transactionId: id, payload: `${id}!` })) };
  const scanned = scanPushBody(Buffer.from(JSON.stringify(body)));
  assert.ok(scanned.ok);
  await machine.call(
    (reply) => machine.shard.push(scanned.items, reply),
    () => undefined,
  );
  await machine.fill();
  assert.notDeepEqual(machine.objectsWith('gone-1!'), []);
  await machine.call(
    (reply) => machine.shard.run(truncatePartition, { queue: 'cut', partition: 'a', before: 2, force: false }, reply),
    () => undefined,
  );
  await machine.pass(2 * periodSeconds + keepSeconds);
  assert.deepEqual([...machine.objectsWith('gone-'), ...machine.filesWith('gone-')], []);
  assert.notDeepEqual(machine.objectsWith('kept-2!'), []);
  const kept = machine.liveKeys();
  await machine.pass(2 * periodSeconds);
  assert.deepEqual(machine.liveKeys().slice(0, kept.length), kept);
  assert.deepEqual(machine.errors, []);
  await machine.check();
});

it('neither downloads nor rewrites objects without removed messages', async () => {
  const machine = await new TierMachine(erasing).filled();
  await machine.pass(periodSeconds);
  const keys = machine.liveKeys();
  const read: string[] = [];
  machine.bucket.onRequest = (_, key) => read.push(key);
  await machine.pass(2 * periodSeconds);
  assert.deepEqual(machine.liveKeys().slice(0, keys.length), keys);
  assert.ok(!read.some((key) => keys.includes(key)));
});

it('deletes expired objects without a download, also with erasure off, and ends up with few files', async () => {
  const machine = await new TierMachine({ housekeeping: { intervalMs: 5000 } }).filled();
  await machine.call(
    (reply: Reply<object>) => machine.shard.run(forceDelete, 'q', reply),
    () => undefined,
  );
  const keys = machine.liveKeys();
  const read: string[] = [];
  machine.bucket.onRequest = (action, key) => action === 'get' && read.push(key);
  await machine.pass(3600 + 2 * keepSeconds);
  assert.deepEqual(machine.bucket.packs(), []);
  assert.ok(!read.some((key) => keys.includes(key)));
  assert.equal(machine.store.state.tier.ranges.length, 1);
  assert.ok(machine.files('.pack').length <= 2);
  await machine.check();
});

it('keeps only the dead letters of expired partitions, merges what is left, and erases them in turn', async () => {
  const machine = new TierMachine(erasing);
  await machine.start();
  await machine.configure({ dlqAfterMaxRetries: true });
  await machine.fill(240);
  for (let isLeft = true; isLeft;) {
    const { leaseStamp, records } = await machine.pop('g', 1, 10);
    const status = ({ id }: { id: string }): string => (/^p[12]:\d*5$/.test(id) ? 'dlq' : 'completed');
    isLeft = records.length > 0;
    if (isLeft)
      await machine.ack(
        'g',
        leaseStamp,
        records.map((each) => ({ ...each, status: status(each) })),
      );
  }
  const objects = machine.liveKeys().length;
  await machine.configure({ retentionEnabled: true, completedRetentionSeconds: 1 });
  await machine.pass(2 * periodSeconds + keepSeconds);
  assert.equal(machine.store.state.deadLetters.count, 48);
  for (const text of ['<p1:5>', '<p2:105>']) assert.notDeepEqual(machine.objectsWith(text), [], text);
  for (const text of ['<p1:4>', '<p1:6>', `<${customers[0]}:`]) assert.deepEqual(machine.objectsWith(text), [], text);
  assert.ok(machine.liveKeys().length < objects / 2, `${machine.liveKeys().length} of ${objects}`);

  const kept = machine.liveKeys();
  await machine.pass(periodSeconds);
  assert.deepEqual(machine.liveKeys(), kept);
  await machine.deletePartition('p1');
  await machine.pass(periodSeconds + keepSeconds);
  assert.deepEqual(machine.objectsWith('<p1:'), []);
  assert.notDeepEqual(machine.objectsWith('<p2:105>'), []);
  assert.deepEqual(machine.errors, []);
});

it('erases local files while the bucket is down, and reports the bucket as overdue', async () => {
  const machine = await new TierMachine(erasing).filled();
  machine.bucket.condition = 'down';
  await machine.pushRounds(['p3'], 120, 125);
  await machine.deletePartition('p3');
  await machine.pass(2 * periodSeconds);
  assert.deepEqual(machine.filesWith('<p3:'), []);
  assert.ok(machine.shard.metrics()['erasureAgeSeconds'] > periodSeconds);
  assert.equal(machine.lines.filter((line) => /^warn: .*not been erased from the bucket/.test(line)).length, 1);
  machine.bucket.condition = 'up';
  await machine.pass(periodSeconds + keepSeconds);
  assert.deepEqual(machine.objectsWith('<p3:'), []);
});

it('removes the cuts between which little is live', async () => {
  const machine = new TierMachine({}, 1024 * 1024);
  await machine.start();
  await machine.configure({ maxWaitTimeSeconds: 1 });
  for (let round = 0; round < 30; round++) {
    await machine.push(Array.from({ length: 14 }, () => ({ payload: 'x'.repeat(10_000) })));
    await machine.pass(4);
  }
  assert.deepEqual(machine.bucket.packs(), []);
  assert.ok(machine.store.state.tier.cuts.length <= 5, `${machine.store.state.tier.cuts}`);
});
