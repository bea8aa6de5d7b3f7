/** The case `growth` leaves nothing out unnoticed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { coverageFaults } from '../../benchmarks/growth/coverage.ts';

test('every route, call and command has a workload in benchmarks/growth, or a reason in its coverage.ts', async () => {
  assert.deepEqual(await coverageFaults(), { uncovered: [], unknown: [] });
});
