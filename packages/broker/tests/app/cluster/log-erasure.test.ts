import assert from 'node:assert/strict';
import { it } from 'node:test';
import { LogErasure } from '../../../src/app/cluster/log-erasure.ts';

it('counts the trimmed frames of a block that a late padding has closed', (t) => {
  t.mock.method(Date, 'now', () => 100_000);
  const erasure = new LogErasure(120_000);
  erasure.note({ first: 1, last: 9, bytes: 0, firstMs: 40_000 });
  assert.equal(erasure.ageSeconds, 60);
  // Paddings are due every 15 s, so with a check every 5 s the block may have begun at 20 s.
  erasure.note({ first: 5, last: 9, bytes: 0, firstMs: 40_000 });
  assert.ok(erasure.ageSeconds > 80, `${erasure.ageSeconds}`);
});
