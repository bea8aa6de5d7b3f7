/** Compares dead letters with a plain list. Rows are added and removed, also during walks and between pages. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { DeadLetterRecord } from '../../../src/core/record-kinds.ts';
import { DeadLetters, type LetterSelection } from '../../../src/core/state/dead-letters.ts';

const groups = ['a', 'b'];

class World {
  readonly letters = new DeadLetters();
  rows: DeadLetterRecord[] = [];
  /** Numbers of the queues 1 and 2, which get new ones when they are deleted. */
  readonly #numbers = [0, 1, 2];
  #stampUs = 0;

  add(queue: number, group: string): void {
    const row = {
      stampUs: ++this.#stampUs,
      index: 0,
      queueNumber: this.#numbers[queue],
      pid: 1 + (this.#stampUs % 3),
      group,
      offset: this.#stampUs,
      error: this.#stampUs % 5 === 0 ? '' : `no ${this.#stampUs} é`,
      retryCount: this.#stampUs % 7,
      ...(this.#stampUs % 2 === 0 ? {} : { partition: `p${this.#stampUs % 3}`, idHigh: this.#stampUs, idLow: 1 }),
    };
    this.letters.add(row);
    this.rows.push(row);
  }

  remove(row: DeadLetterRecord): void {
    const { queueNumber, pid, offset } = row;
    assert.deepEqual(this.letters.remove(row.stampUs, row.index), { queueNumber, pid, offset });
    this.rows = this.rows.filter((other) => other.stampUs !== row.stampUs);
  }

  removeQueue(queue: number): void {
    const queueNumber = this.#numbers[queue];
    this.letters.removeQueue(queueNumber);
    this.rows = this.rows.filter((row) => row.queueNumber !== queueNumber);
    this.#numbers[queue] += 2;
  }

  /** The selection with the present number of its queue. */
  present({ queueNumber, group }: LetterSelection): LetterSelection {
    return { queueNumber: queueNumber === null ? null : this.#numbers[queueNumber], group };
  }

  selected({ queueNumber, group }: LetterSelection): DeadLetterRecord[] {
    return this.rows.filter(
      (row) => (queueNumber === null || row.queueNumber === queueNumber) && (group === null || row.group === group),
    );
  }

  check(wanted: LetterSelection): void {
    const selection = this.present(wanted);
    const expected = this.selected(selection);
    assert.equal(this.letters.countOf(selection), expected.length);
    const offset = expected.length >> 2;
    const pages = this.letters.page(selection, offset, 100);
    let page = pages.next();
    while (page.done !== true) page = pages.next();
    assert.deepEqual(page.value.rows, expected.toReversed().slice(offset, offset + 100));
    // A walk over all queues cannot select a group.
    if (selection.queueNumber === null && selection.group !== null) return;
    const walked: DeadLetterRecord[] = [];
    const place = { stampUs: -1, index: 0 };
    const visit = (row: DeadLetterRecord) => walked.push(row) > 0;
    while (!this.letters.walk(selection, place, 50, visit));
    assert.deepEqual(walked, expected);
  }
}

const selections: readonly LetterSelection[] = [
  { queueNumber: null, group: null },
  { queueNumber: null, group: 'a' },
  { queueNumber: 1, group: null },
  { queueNumber: 2, group: 'b' },
];

describe('dead letters', () => {
  it('are what a plain list holds, whatever comes and goes', async () => {
    const step = fc.oneof(
      fc.record({ kind: fc.constant('add' as const), count: fc.integer({ min: 1, max: 300 }) }),
      fc.record({ kind: fc.constant('remove' as const), count: fc.integer({ min: 1, max: 300 }), from: fc.nat() }),
      fc.record({ kind: fc.constant('purge' as const), count: fc.integer({ min: 1, max: 300 }), which: fc.nat(3) }),
      fc.record({ kind: fc.constant('queue' as const), queue: fc.integer({ min: 1, max: 2 }) }),
      fc.record({ kind: fc.constant('garbage' as const), count: fc.integer({ min: 1, max: 100 }) }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 25 }), (steps) => {
        const world = new World();
        const { letters } = world;
        for (const each of steps) {
          if (each.kind === 'add') {
            for (let i = 0; i < each.count; i++) world.add(1 + (i % 2), groups[(i >> 1) % 2]);
          } else if (each.kind === 'remove') {
            for (let i = 0; i < each.count && world.rows.length > 0; i++) {
              world.remove(world.rows[(each.from + i * 7) % world.rows.length]);
            }
          } else if (each.kind === 'purge') {
            let left = each.count;
            const { queueNumber } = world.present(selections[each.which]);
            const place = { stampUs: -1, index: 0 };
            const visit = (row: DeadLetterRecord): boolean => {
              world.remove(row);
              return --left > 0;
            };
            while (!letters.walk({ queueNumber, group: null }, place, 50, visit) && left > 0);
          } else if (each.kind === 'queue') world.removeQueue(each.queue);
          else letters.collectGarbage(each.count);
          for (const selection of selections) world.check(selection);
          assert.deepEqual([...letters.all()], world.rows);
          assert.equal(letters.count, world.rows.length);
        }
      }),
      { numRuns: 60 },
    );
  });
});
