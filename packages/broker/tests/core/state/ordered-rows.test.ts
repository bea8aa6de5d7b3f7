import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { OrderedRows } from '../../../src/core/state/ordered-rows.ts';

const rowCount = 5000;
/** Row of no value: it is only searched. */
const probe = rowCount;

/** Values of rows; the rows in the set are in order of their values. */
const values = new Float64Array(rowCount + 1);
const byValue = (a: number, b: number): number => values[a] - values[b] || a - b;

function assertEqual(ordered: OrderedRows, expected: ReadonlySet<number>, from: number): void {
  const sorted = [...expected].sort(byValue);
  assert.deepEqual([...ordered.all()], sorted);
  assert.equal(ordered.size, sorted.length);
  assert.equal(ordered.first, sorted[0] ?? -1);
  values[probe] = from;
  const ahead: number[] = [];
  ordered.forEachFrom(probe, (row) => ahead.push(row) < 600);
  const place = sorted.findIndex((row) => byValue(row, probe) >= 0);
  const first = place < 0 ? sorted.length : place;
  assert.deepEqual(ahead, sorted.slice(first, first + 600));
  assert.equal(ordered.atOrAfter(probe), sorted[first] ?? -1);
  const behind: number[] = [];
  ordered.forEachBackFrom(probe, (row) => behind.push(row) < 600);
  assert.deepEqual(behind, sorted.slice(Math.max(0, first - 600), first).reverse());
}

describe('ordered rows', () => {
  it('agree with a sorted list, whatever is added, looked up and removed in which order', async () => {
    const run = fc.record({
      from: fc.nat({ max: rowCount - 1 }),
      count: fc.nat({ max: 3000 }),
      step: fc.constantFrom(1, -1, 7, 1231),
      adds: fc.boolean(),
      looks: fc.boolean(),
    });
    await fc.assert(
      fc.property(fc.array(run, { maxLength: 12 }), fc.boolean(), (runs, isRising) => {
        for (let row = 0; row < rowCount; row++) values[row] = isRising ? row : (row * 2741) % 997;
        const ordered = new OrderedRows(byValue);
        const expected = new Set<number>();
        for (const { from, count, step, adds, looks } of runs) {
          for (let i = 0; i < count; i++) {
            const row = (((from + i * step) % rowCount) + rowCount) % rowCount;
            if (looks) ordered.atOrAfter(row);
            if (expected.has(row) === adds) continue;
            if (adds) ordered.add(row);
            else ordered.remove(row);
            if (adds) expected.add(row);
            else expected.delete(row);
          }
          assertEqual(ordered, expected, values[from]);
        }
        assert.deepEqual([...new OrderedRows(byValue, Int32Array.from(ordered.all())).all()], [...ordered.all()]);
      }),
      { numRuns: 40 },
    );
  });
});
