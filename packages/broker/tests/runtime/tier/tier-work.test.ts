/** One request that hangs or is refused delays no other work. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { customers, keepSeconds, TierMachine } from './tier-machine.ts';

const erasing = { housekeeping: { eraseWithinUs: 120e6 } };

it('packs and erases local files during a slow upload, and during a slow download', async () => {
  for (const slow of ['put', 'get']) {
    const machine = await new TierMachine(erasing).filled();
    let isHeld = false;
    machine.bucket.delayMsOf = (action, key) => {
      if (isHeld || action !== slow || !key.endsWith('.pack')) return 0;
      isHeld = true;
      return 150_000;
    };
    await machine.deletePartition('p3');
    while (!isHeld) await machine.pass(1);
    await machine.pushRounds(['late', ...customers.slice(4)], 120, 135);
    await machine.deletePartition('late');
    await machine.pass(120);
    assert.deepEqual(machine.filesWith('<late:'), []);
    assert.ok(machine.shard.metrics()['erasureAgeSeconds'] > 120);
    await machine.pass(240 + keepSeconds);
    assert.deepEqual([machine.objectsWith('<p3:'), machine.filesWith('<p3:'), machine.errors], [[], [], []]);
    assert.equal((await machine.drain('g')).length, 9 * 120 + 6 * 15);
    await machine.check();
  }
});

it('reads other objects while one does not respond', async () => {
  const machine = await new TierMachine().filled();
  await machine.restart();
  const [hung] = machine.liveKeys();
  machine.bucket.conditionOf = (_, key) => (key === hung ? 'stalled' : undefined);
  for (let attempt = 0; attempt < 12; attempt++) {
    await assert.rejects(machine.fetch(['p0']), /bucket/);
    const beforeMs = machine.scheduler.nowMs;
    assert.deepEqual(await machine.fetch(['p1'], 119 - 7 * attempt), [{ records: 1 + 7 * attempt, error: null }]);
    assert.ok(machine.scheduler.nowMs - beforeMs < 1000);
    await machine.pass(3);
  }
  assert.ok(machine.errors.length === 1 && machine.errors[0].includes(hung), machine.errors.join());
  machine.bucket.conditionOf = () => undefined;
  await machine.pass(90);
  assert.equal(machine.shard.metrics()['tierFailing'], 0);
  assert.equal((await machine.drain('g')).length, 1200);
});

it('deletes other objects while one is refused, and does not report that one as erased', async () => {
  const machine = await new TierMachine(erasing).filled();
  const [locked] = machine.liveKeys();
  machine.bucket.conditionOf = (action, key) => (action === 'delete' && key === locked ? 'denied' : undefined);
  await machine.deletePartition('p3');
  await machine.pass(300);
  assert.deepEqual(machine.objectsWith('<p3:'), [locked]);
  const { erasureAgeSeconds, erasureBoundSeconds, tierFailing } = machine.shard.metrics();
  assert.deepEqual([erasureAgeSeconds > 300, erasureBoundSeconds, tierFailing], [true, 120 + keepSeconds, 1]);
  assert.ok(machine.errors.length === 1 && machine.errors[0].includes(locked), machine.errors.join());
  machine.bucket.conditionOf = () => undefined;
  await machine.pass(130);
  assert.deepEqual([machine.objectsWith('<p3:'), machine.shard.metrics()['tierFailing']], [[], 0]);
});

it('reports a missing s3:ListBucket at the start, and uploads after a failed write of the marker', async () => {
  const machine = new TierMachine();
  const { bucket } = machine;
  let failures = 0;
  bucket.conditionOf = (action, key) => {
    if (action === 'put' && key.endsWith('/owner') && failures++ === 0) return 'down';
    return action === 'get' && !bucket.objects.has(key) ? 'denied' : undefined;
  };
  await machine.start();
  await machine.pass(1);
  assert.match(machine.errors.join(), /lack s3:ListBucket/);
  await machine.fill();
  assert.ok(failures > 1 && machine.liveKeys().length > 0);
});
