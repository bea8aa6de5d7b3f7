import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AnswerPieces, pieceCapacity, pooledBytesMin } from '../../../src/http/exchange/answer-pieces.ts';

test('a response of any size gets a buffer that fits, and that buffer is used again', () => {
  const pieces = new AnswerPieces();
  for (let size = pieceCapacity; size > pooledBytesMin; size /= 2) {
    for (const bytes of [size, size / 2 + 1]) {
      const piece = pieces.take(bytes);
      assert.equal(piece.length, size);
      pieces.keep([piece.subarray(0, bytes)]);
      assert.equal(pieces.take(bytes).buffer, piece.buffer);
    }
  }
});

test('memory that the pool has not lent, or has got back already, is not lent', () => {
  const pieces = new AnswerPieces();
  const shared = new Uint8Array(pieceCapacity / 4);
  const lent = pieces.take(shared.length);
  pieces.keep([shared, lent, lent]);
  const taken = [pieces.take(shared.length), pieces.take(shared.length)];
  assert.equal(new Set([shared, ...taken].map(({ buffer }) => buffer)).size, 3);
  assert.equal(shared.length, pieceCapacity / 4);
});
