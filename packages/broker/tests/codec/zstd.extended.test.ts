import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { it } from 'node:test';
import { packZstd, unpackWholeZstd } from '../../src/codec/mod.ts';

it('compresses frames of any size, into memory that can be transferred without harm to other buffers', () => {
  for (let power = 7; power <= 18; power++) {
    for (const length of [2 ** power - 1, 2 ** power]) {
      for (const bytes of [randomBytes(length), Buffer.alloc(length, 'abc')]) {
        const pooled = Buffer.from('pooled');
        const unpacked = unpackWholeZstd(packZstd(bytes), length) ?? assert.fail();
        assert.deepEqual(structuredClone(unpacked, { transfer: [unpacked.buffer] }), new Uint8Array(bytes));
        assert.equal(String(pooled), 'pooled');
      }
    }
  }
});
