/** One broker with a bucket: its budget, its reads, and a bucket that fails. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { describe, it } from 'node:test';
import { itemStatus } from '../../../src/core/mod.ts';
import { sized } from '../../sized.ts';
import { payloadOf } from '../upkeep/pack-machine.ts';
import { customers, TierMachine } from './tier-machine.ts';

const duplicate = { partition: 'p3', id: 'p3:7', payload: payloadOf('p3', 7) };

describe('a broker with a bucket', () => {
  it('uploads nothing while it is within its budget', async () => {
    const machine = new TierMachine({}, 64 * 1024 * 1024);
    await machine.start();
    await machine.fill();
    assert.deepEqual([...machine.bucket.objects.keys()], []);
    assert.deepEqual([machine.bucket.counts.put, machine.bucket.counts.get, machine.bucket.counts.delete], [1, 2, 1]);
  });

  it('holds ten times its budget, and delivers all of it in order after a restart', async () => {
    const budget = 256 * 1024;
    const machine = new TierMachine({}, budget);
    await machine.start();
    const random = (): string => Buffer.from(crypto.getRandomValues(new Uint8Array(6000))).toString('base64');
    const payloads = Array.from({ length: 450 }, random);
    for (const [i, payload] of payloads.entries()) {
      await machine.push([{ id: `m${i}`, payload }]);
      if (i % 3 === 0) await machine.pass(1.1);
    }
    await machine.pass(10);
    const { tierLocalBytes, tierRemoteBytes } = machine.shard.metrics();
    // Sidecars stay for the dedup window, which ends while the broker runs again.
    await machine.stop();
    await machine.pass(3400);
    await machine.start();
    await machine.pass(300);
    assert.ok(tierRemoteBytes > 10 * budget && tierLocalBytes > 0);
    assert.ok(machine.disk.usedBytes() < budget, `${machine.disk.usedBytes()}`);
    await machine.restart();
    const delivered: string[] = [];
    while (delivered.length < payloads.length) {
      const { leaseStamp, records } = await machine.pop('g', 20);
      delivered.push(...records.map(({ payload }) => JSON.parse(payload)));
      assert.ok(records.length > 0);
      await machine.ack('g', leaseStamp, records);
    }
    assert.deepEqual(delivered, payloads);
    assert.deepEqual(machine.errors, []);
  });

  it('exceeds its budget by no more than half a minute of pushes', async () => {
    const [budget, bytesPerSecond] = [256 * 1024, 24_000];
    const machine = new TierMachine({ housekeeping: { intervalMs: 5000 } }, budget);
    await machine.start();
    let peak = 0;
    for (let second = 0; second < 120; second++) {
      await machine.push([{ payload: randomBytes(0.75 * bytesPerSecond).toString('base64') }]);
      await machine.pass(1);
      const moving = machine.disk.paths().filter((path) => !/\.(idx|copy|snap)$|^series/.test(path));
      peak = Math.max(
        peak,
        moving.reduce((sum, path) => sum + machine.disk.contents(path).length, 0),
      );
    }
    assert.ok(peak > budget && peak < budget + 30 * bytesPerSecond, String(peak));
  });

  it('recognises the duplicate of a message in the bucket, also after a restart with a damaged sidecar', async () => {
    const machine = await new TierMachine().filled();
    assert.equal((await machine.push([duplicate])).statuses[0], itemStatus.duplicate);
    await machine.stop();
    for (const path of machine.files('.idx').slice(0, 4)) machine.disk.corrupt(path, 20);
    await machine.start();
    for (let round = 0; round < 20; round++) {
      const items = customers.map((partition) => ({ partition, id: `${partition}:${round}` }));
      assert.deepEqual(new Set((await machine.push(items)).statuses), new Set([itemStatus.duplicate]));
    }
    assert.equal((await machine.drain('g')).length, 1200);
    assert.deepEqual(machine.errors, []);
    await machine.check();
  });

  it('reads the bucket for a replay, and not for new messages', async () => {
    const machine = await new TierMachine({}, 512 * 1024).filled();
    await machine.restart();
    await machine.pass(2);
    const { counts } = machine.bucket;
    const stored = machine.shard.metrics()['tierRemoteBytes'];
    counts.readBytes = 0;
    await machine.pushRounds(['new'], 0, 5, 'live');
    assert.equal((await machine.drain('g', 1000, 'live')).length, 5);
    assert.ok(counts.readBytes < 100);
    assert.equal((await machine.drain('g')).length, 1200);
    assert.ok(counts.readBytes > stored / 2);
  });

  for (const condition of ['down', 'stalled'] as const) {
    it(`starts and serves local data while the bucket is ${condition}, and the rest afterwards`, async () => {
      const machine = await new TierMachine().filled();
      machine.bucket.condition = condition;
      await machine.restart();
      await machine.pushRounds(['new'], 0, 3);
      assert.deepEqual(await machine.drain('g'), ['new:0', 'new:1', 'new:2']);
      await assert.rejects(machine.push([duplicate]), /bucket, which cannot be read now/);
      await machine.fill(160, 120);
      await machine.pass(30);
      assert.equal(machine.shard.health().state, 'healthy');
      assert.match(machine.shard.health().tier?.problem ?? '', /bucket cannot be read.*|uploads to the bucket fail/);
      const { reloads, damagedReads, tierFailing, tierUploadLagSeconds } = machine.shard.metrics();
      assert.deepEqual([reloads, damagedReads, tierFailing, tierUploadLagSeconds > 30], [0, 0, 1, true]);
      const objects = machine.liveKeys().length;

      machine.bucket.condition = 'up';
      await machine.pass(150);
      assert.equal(machine.shard.health().detail, '');
      assert.ok(machine.liveKeys().length > objects);
      assert.equal((await machine.drain('g')).length, 1600);
      assert.equal((await machine.push([duplicate])).statuses[0], itemStatus.duplicate);
    });
  }

  it('stops at once during an upload to a stalled bucket', async () => {
    const machine = await new TierMachine().filled();
    machine.bucket.condition = 'stalled';
    const { put } = machine.bucket.counts;
    await machine.pushRounds(customers, 120, 160);
    while (machine.bucket.counts.put === put && machine.shard.metrics()['tierErrors'] === 0) await machine.pass(0.5);
    const beforeMs = machine.scheduler.nowMs;
    await machine.stop();
    assert.ok(machine.scheduler.nowMs - beforeMs < 100);
  });

  for (const action of ['put', 'get', 'delete'] as const) {
    it(`names a missing permission to ${action} at the start`, async () => {
      const machine = new TierMachine();
      machine.bucket.denied.add(action);
      await machine.start();
      await machine.pass(60);
      assert.equal(machine.errors.length, 1);
      assert.match(machine.errors[0], new RegExp(`no permission to ${action}`));
      assert.match(machine.shard.health().tier?.problem ?? '', new RegExp(`no permission to ${action}`));
      machine.bucket.denied.clear();
      await machine.pass(20);
      assert.equal(machine.shard.health().detail, '');
    });
  }

  it('asks again for bytes that were changed in transit or in its cache', async () => {
    const machine = await new TierMachine({}, 512 * 1024).filled();
    machine.bucket.corruptions = 1;
    assert.equal((await machine.drain('a')).length, 1200);
    for (const path of machine.disk.paths().filter((each) => each.startsWith('tier-cache/'))) {
      machine.disk.corrupt(path, 200);
    }
    assert.equal((await machine.drain('b')).length, 1200);
    assert.deepEqual([machine.bucket.corruptions, machine.errors], [0, []]);
  });

  for (const fault of ['missing', 'damaged'] as const) {
    it(`stops only the partitions of a ${fault} object`, async () => {
      const machine = await new TierMachine().filled();
      await machine.pushRounds(['other'], 0, 200);
      await machine.pass(20);
      const [key] = machine.liveKeys();
      const object = machine.bucket.objects.get(key) as Uint8Array;
      if (fault === 'missing') machine.bucket.objects.delete(key);
      else object.fill(7, 150, 160);
      await machine.restart();
      const ids = await machine.drain('g');
      assert.equal(ids.filter((id) => id.startsWith('other:')).length, 200);
      assert.ok(!ids.some((id) => id.startsWith('p0:')));
      assert.equal(machine.shard.metrics()['damagedReads'] > 0, fault === 'damaged');
      if (fault === 'damaged') return;
      assert.match(
        machine.errors.join('\n'),
        /^error: the object .* is missing in https:\/\/bucket.*check --tier-url[^\n]*$/,
      );
      assert.equal(machine.shard.metrics()['tierFailing'], 1);
      machine.bucket.objects.set(key, object);
      await machine.pass(20);
      assert.equal(ids.length + (await machine.drain('g')).length, 1400);
      assert.equal(machine.shard.metrics()['tierFailing'], 0);
    });
  }

  for (const fault of ['fails', 'is the last before a power cut'] as const) {
    it(`loses nothing whichever disk operation of an upload and its adoption ${fault}`, async () => {
      for (let number = 1, isReached = true; isReached; number += sized(97, 13)) {
        const machine = new TierMachine({ housekeeping: { intervalMs: 100 } }, 2 ** 30);
        await machine.start();
        await machine.pushRounds(customers, 0, 14);
        machine.tier.localBytes = 65_536;
        machine.bucket.latencyMs = 0;
        await machine.restart();
        const end = machine.disk.operations + number;
        const endMs = machine.scheduler.nowMs + 1500;
        const isDone = (): boolean => machine.files('.seg').length === 1 || machine.scheduler.nowMs > endMs;
        if (fault === 'fails') machine.disk.failOperation(number);
        for (let seen = -1; !isDone() && (fault === 'fails' || machine.disk.operations < end);) {
          const isBusy = machine.disk.operations > seen && fault !== 'fails';
          seen = machine.disk.operations;
          await machine.scheduler.advance(isBusy ? 0.02 : 2);
        }
        isReached = machine.disk.operations >= end;
        if (!isReached) assert.ok(machine.liveKeys().length > 0 && number > 100);
        if (!isReached) break;
        machine.kill('power');
        await machine.start();
        await machine.pass(1);
        assert.equal((await machine.drain('g')).length, 140, `operation ${number}`);
        await machine.check();
      }
    });
  }
});
