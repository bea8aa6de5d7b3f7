import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { FairQueue } from '../../../src/platform/base/fair-queue.ts';

interface Piece {
  readonly tenant: number;
  readonly number: number;
}

describe('a fair queue', () => {
  it('gives out everything once, that of each tenant in order', async () => {
    const step = fc.oneof(
      fc.record({ push: fc.nat(3) }),
      fc.record({ spend: fc.constantFrom(1, 5, 100, 10_000) }),
      fc.constant({ spend: 0 }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 300 }), (steps) => {
        const queue = new FairQueue<Piece>(10);
        const expected = new Map<number, number[]>();
        let pushed = 0;
        let size = 0;
        const take = (): boolean => {
          const piece = queue.shift();
          if (piece === null) return false;
          size--;
          assert.equal(expected.get(piece.tenant)?.shift(), piece.number);
          return true;
        };
        for (const each of steps) {
          if ('push' in each) {
            const piece = { tenant: each.push, number: pushed++ };
            queue.push(piece.tenant, piece);
            expected.set(piece.tenant, [...(expected.get(piece.tenant) ?? []), piece.number]);
            size++;
          } else if (take()) queue.spend(each.spend);
          assert.equal(queue.size, size);
        }
        while (take());
        assert.equal(size, 0);
      }),
    );
  });

  it('serves a tenant that comes late after one share of a flood, and by work, not by number', () => {
    const queue = new FairQueue<Piece>(10);
    for (let number = 0; number < 1000; number++) queue.push(1, { tenant: 1, number });
    for (let number = 0; number < 20; number++) queue.push(2, { tenant: 2, number });
    const order: number[] = [];
    for (let piece = queue.shift(); piece !== null; piece = queue.shift()) {
      order.push(piece.tenant);
      // An element of the first tenant is as much work as five of the second.
      queue.spend(piece.tenant === 1 ? 5 : 1);
    }
    assert.deepEqual(order.slice(0, 28), [1, 1, ...Array(10).fill(2), 1, 1, ...Array(10).fill(2), 1, 1, 1, 1]);
  });

  it('lets a tenant wait for a bounded number of rounds after one huge element', () => {
    const queue = new FairQueue<Piece>(10);
    const pushBoth = (): void => [1, 2].forEach((tenant) => void queue.push(tenant, { tenant, number: 0 }));
    for (let i = 0; i < 1000; i++) pushBoth();
    queue.shift();
    queue.spend(1_000_000);
    let others = 0;
    while (queue.shift()?.tenant === 2) {
      others++;
      queue.spend(1);
    }
    assert.ok(others > 10 && others <= 170, `${others} elements of the other tenant came first`);
  });
});
