/** Requests that the cache of objects makes for a sweep. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { it } from 'node:test';
import { createHasher } from '../../../src/codec/mod.ts';
import { encodeFrame, frameKind } from '../../../src/storage/packs/frames.ts';
import { Bucket } from '../../../src/storage/tier/bucket.ts';
import { ObjectCache } from '../../../src/storage/tier/object-cache.ts';
import { SimulatedBucket } from '../../simulation/host/simulated-bucket.ts';
import { SimulatedDisk } from '../../simulation/host/simulated-disk.ts';
import { SimulatedScheduler } from '../../simulation/host/simulated-scheduler.ts';

const pageBytes = 256 * 1024;
const cachedPages = 16;
const frames = 80;

for (const objects of [1, 10]) {
  it(`downloads each page once when a sweep spans ${objects} objects`, async () => {
    const checksum = await createHasher(0, 0);
    const frame = encodeFrame({ checksum }, frameKind.chunk, randomBytes(16_000), 0);
    const content = Buffer.concat(Array(frames).fill(frame));
    const scheduler = new SimulatedScheduler();
    const store = new SimulatedBucket(scheduler);
    const keys = Array.from({ length: objects }, (_, i) => `object-${i}`);
    for (const key of keys) store.objects.set(key, content);
    const log = (_: string, text: string): void => assert.fail(text);
    const bucket = new Bucket({ objects: store.connect(scheduler), scheduler, checkKey: 'check', log });
    const cache = new ObjectCache({
      disk: new SimulatedDisk(),
      bucket,
      checksum,
      clock: { elapsedUs: () => scheduler.nowMs * 1000 },
      scheduler,
      cacheBytes: cachedPages * pageBytes,
      isLive: () => true,
      log,
    });
    await scheduler.advance(1000);
    store.counts.get = 0;
    const target = new Uint8Array(frame.length);
    for (let at = 0; at < content.length; at += frame.length) {
      // Objects do not reach the ends of their pages together.
      for (const [i, key] of keys.entries()) {
        const position = (at + 3 * i * frame.length) % content.length;
        await scheduler.runUntil(cache.read({ key, bytes: content.length }, target, position));
        assert.equal(Buffer.compare(target, frame), 0);
      }
    }
    // An object ends in the page in which it began, and may have read one ahead.
    const getsMax = objects * (Math.ceil(content.length / pageBytes) + 2);
    assert.ok(store.counts.get <= getsMax, `${store.counts.get} GETs`);
  });
}
