import assert from 'node:assert/strict';
import { it } from 'node:test';
import * as fc from 'fast-check';
import { rowsAtFirst } from '../../../src/core/state/columns.ts';
import { RowTexts } from '../../../src/core/state/row-texts.ts';

it('texts of rows stay what they are while others come and go', async () => {
  const step = fc.record({ row: fc.nat(rowsAtFirst - 1), length: fc.oneof(fc.nat(50), fc.nat(65_535)) });
  await fc.assert(
    fc.property(fc.array(step, { minLength: 50, maxLength: 400 }), (steps) => {
      const texts = new RowTexts(rowsAtFirst);
      const expected = new Map<number, Buffer>();
      for (const [number, { row, length }] of steps.entries()) {
        texts.remove(row);
        expected.delete(row);
        if (length > 0 && number % 3 > 0) {
          const text = Buffer.alloc(length, number);
          texts.add(row, text, 0, length);
          expected.set(row, text);
        }
      }
      for (let row = 0; row < rowsAtFirst; row++) {
        const text = Buffer.from(texts.bytes.subarray(texts.startOf(row), texts.endOf(row)));
        assert.ok(text.equals(expected.get(row) ?? Buffer.alloc(0)));
      }
    }),
    { numRuns: 50 },
  );
});

it('the memory of removed texts is used again', () => {
  const texts = new RowTexts(rowsAtFirst);
  const text = Buffer.alloc(1000, 'x');
  const rows = 100;
  for (let change = 0; change < 100_000; change++) {
    const row = (change * 37) % rows;
    texts.remove(row);
    texts.add(row, text, 0, text.length);
  }
  assert.ok(texts.bytes.length <= 10 * rows * text.length, `${texts.bytes.length} bytes`);
});
