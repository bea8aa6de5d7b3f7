import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { unpackZstd } from '../../src/codec/mod.ts';
import { statedZstdSize, zstdSize } from '../../src/codec/zstd-size.ts';
import { zstdBomb, zstdFrame } from './binary-bodies.ts';

/** 'lane ' 200 times, as the encoder of Facebook packs it: at once, and as a stream, which does not know its size. */
const packed = {
  whole: Buffer.from('KLUv/WDoAmUAAChsYW5lIAEA4FEVLQ==', 'base64'),
  streamed: Buffer.from('KLUv/QBYZQAAKGxhbmUgAQDgURUt', 'base64'),
};
const text = 'lane '.repeat(200);

describe('the size of zstd data', () => {
  it('is known from the headers when the frame states it', () => {
    assert.equal(statedZstdSize(packed.whole), text.length);
    assert.deepEqual(zstdSize(packed.whole), { least: text.length, most: text.length, frames: 1 });
    assert.equal(Buffer.from(unpackZstd(packed.whole, text.length) ?? []).toString(), text);
  });

  it('has bounds when it does not', () => {
    assert.equal(statedZstdSize(packed.streamed), undefined);
    const size = zstdSize(packed.streamed);
    assert.ok(size !== undefined && size.least <= text.length && size.most >= text.length);
    assert.equal(Buffer.from(unpackZstd(packed.streamed, size.most) ?? []).toString(), text);
    assert.equal(unpackZstd(packed.streamed, text.length - 1), undefined);
  });

  it('counts all frames, and repeated bytes', () => {
    const skippable = Buffer.from('502a4d18030000000102030a', 'hex').subarray(0, 11);
    const frames = Buffer.concat([zstdFrame(Buffer.alloc(300_000)), skippable, zstdBomb(1_000_000), packed.whole]);
    assert.deepEqual(zstdSize(frames), { least: 1_301_000, most: 1_301_000, frames: 4 });
    assert.equal(unpackZstd(frames, 1_301_000)?.length, 1_301_000);
  });

  it('is that of the unpacked data, or the data is refused, whatever its bytes are', async () => {
    const frames = fc.constantFrom(packed.whole, packed.streamed, zstdFrame(Buffer.from(text)), zstdBomb(1000));
    await fc.assert(
      fc.property(
        frames,
        fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 4 }),
        fc.nat(8),
        (frame, changes, cut) => {
          const bytes = Buffer.from(frame);
          for (const [at, byte] of changes) bytes[at % bytes.length] = byte;
          const data = bytes.subarray(0, bytes.length - cut);
          const size = zstdSize(data);
          if (size === undefined || size.most > 1_000_000) return;
          const unpacked = unpackZstd(data, size.most);
          if (unpacked !== undefined) assert.ok(unpacked.length >= size.least && unpacked.length <= size.most);
        },
      ),
      { numRuns: 5000 },
    );
  });
});
