import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { CursorRecord } from '../../../src/core/mod.ts';
import { CursorTable } from '../../../src/core/state/cursor-table.ts';

type Fields = { -readonly [K in keyof CursorRecord]: CursorRecord[K] };

interface TwinRow {
  readonly slot: number;
  readonly subscription: number;
  record: Fields | null;
  consumed: number;
  batches: number;
}

const lease = fc.constantFrom(0, 0, 101, 102, 103);
const record = fc.record({
  committed: fc.integer({ min: -1, max: 50 }),
  leaseStamp: lease,
  leaseEnd: fc.nat(60),
  expiresAtUs: fc.nat(1000),
  conflated: fc.boolean(),
  backoff: fc.boolean(),
  retryCount: fc.constantFrom(0, 0, 1, 3),
  attempt: fc.constantFrom(
    { attemptOffset: -1, attemptCount: 0, lostCount: 0 },
    { attemptOffset: 4, attemptCount: 2, lostCount: 0 },
    { attemptOffset: 4, attemptCount: 2, lostCount: 1 },
  ),
  aloneThrough: fc.constantFrom(-1, -1, 60),
  heldUntilUs: fc.constantFrom(0, 0, 500),
  memoStamp: fc.constantFrom(0, 101),
  memoFrom: fc.nat(10),
  memoCount: fc.nat(10),
  consumed: fc.nat(5),
  batchDone: fc.boolean(),
});

const step = fc.oneof(
  { weight: 2, arbitrary: fc.record({ slot: fc.nat(4), subscription: fc.integer({ min: 1, max: 4 }) }) },
  { weight: 5, arbitrary: fc.record({ write: fc.nat(1000), record }) },
  { weight: 1, arbitrary: fc.record({ remove: fc.nat(1000) }) },
);

function asRecord(row: TwinRow, given: typeof record extends fc.Arbitrary<infer T> ? T : never): CursorRecord {
  const { attempt, ...rest } = given;
  return Object.assign(new CursorRecord(), rest, attempt, { pid: row.slot + 1, subscription: row.subscription });
}

/** The fields that a read of the row returns. Fields kept in the claim are lost once none of them is in force. */
function asRead(row: TwinRow): Fields {
  const read = Object.assign(new CursorRecord(), { pid: row.slot + 1, subscription: row.subscription });
  if (row.record === null) return read;
  const { committed, memoStamp, memoFrom, memoCount } = row.record;
  Object.assign(read, { committed, memoStamp, memoFrom, memoCount });
  if (rests(row.record)) return read;
  return Object.assign(read, row.record, { consumed: 0, batchDone: false });
}

function rests({ leaseStamp, retryCount, attemptCount, aloneThrough, heldUntilUs }: Fields): boolean {
  return leaseStamp === 0 && retryCount === 0 && attemptCount === 0 && aloneThrough < 0 && heldUntilUs === 0;
}

describe('the cursor table', () => {
  it('reads back what was written, and lists the cursors of each lease, whatever comes and goes', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 120, size: 'max' }), (steps) => {
        const table = new CursorTable(1);
        const first = new Map<number, number>();
        const twin = new Map<number, TwinRow>();
        for (const action of steps) {
          if ('slot' in action) {
            const { slot, subscription } = action;
            if ([...twin.values()].some((row) => row.slot === slot && row.subscription === subscription)) continue;
            const row = table.add(slot, subscription, first.get(slot) ?? -1);
            assert.ok(!twin.has(row), 'a row is given once');
            first.set(slot, row);
            twin.set(row, { slot, subscription, record: null, consumed: 0, batches: 0 });
          } else if (twin.size === 0) {
          } else if ('write' in action) {
            const [row, expected] = [...twin][action.write % twin.size];
            const written = asRecord(expected, action.record);
            table.write(row, written);
            expected.record = { ...written };
            expected.consumed += written.consumed;
            if (written.batchDone) expected.batches++;
          } else {
            // Removes all cursors of a slot.
            const { slot } = [...twin.values()][action.remove % twin.size];
            for (const [row, expected] of [...twin]) {
              if (expected.slot !== slot) continue;
              table.remove(row);
              twin.delete(row);
            }
            first.delete(slot);
          }
        }
        assert.equal(table.count, twin.size);
        for (const [row, expected] of twin) {
          assert.deepEqual({ ...table.read(row, expected.slot + 1, new CursorRecord()) }, { ...asRead(expected) });
          assert.equal(table.find(first.get(expected.slot) ?? -1, expected.subscription), row);
          assert.equal(table.totalConsumed[row], expected.consumed);
          assert.equal(table.batchesConsumed[row], expected.batches);
          const isClaimed = expected.record !== null && !rests(expected.record);
          assert.equal(table.claim[row] >= 0, isClaimed, 'a claim row exists exactly while it says something');
          const { leaseStamp, expiresAtUs } = asRead(expected);
          assert.equal(table.hasLiveLease(row, 500), leaseStamp !== 0 && expiresAtUs >= 500);
        }
        for (const stamp of [101, 102, 103]) {
          const listed: number[] = [];
          for (let row = table.firstOfLease(stamp); row >= 0; row = table.nextOfLease[table.claim[row]])
            listed.push(row);
          const wanted = [...twin].filter(([, expected]) => asRead(expected).leaseStamp === stamp).map(([row]) => row);
          assert.deepEqual(listed.sort(), wanted.sort());
        }
      }),
      { numRuns: 200 },
    );
  });
});
