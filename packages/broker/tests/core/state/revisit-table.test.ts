import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { RevisitTable } from '../../../src/core/state/revisit-table.ts';

interface Entry {
  from: number;
  readonly to: number;
  readonly isLetter: boolean;
  isBegun?: boolean;
}

const rankOf = ({ isLetter, isBegun }: Entry): number => (isLetter ? (isBegun ? 1 : 2) : 0);
const byRank = (a: Entry, b: Entry): number => rankOf(a) - rankOf(b) || a.from - b.from;

/** The slow twin: a plain list for each cursor. */
class Twin {
  readonly lists = new Map<string, Entry[]>();

  of(subscription: number, pid: number): Entry[] {
    const key = `${subscription} ${pid}`;
    const list = this.lists.get(key) ?? [];
    this.lists.set(key, list);
    return list;
  }
}

const cursor = { subscription: fc.integer({ min: 1, max: 3 }), pid: fc.integer({ min: 1, max: 3 }) };
const offset = fc.integer({ min: 0, max: 30 });
const step = fc.oneof(
  fc.record({ kind: fc.constant('letter' as const), ...cursor, at: offset }),
  fc.record({ kind: fc.constant('range' as const), ...cursor, at: offset, length: fc.integer({ min: 1, max: 9 }) }),
  fc.record({ kind: fc.constant('settle' as const), ...cursor, count: fc.integer({ min: 1, max: 9 }) }),
  fc.record({ kind: fc.constant('drop' as const), ...cursor, at: offset, length: fc.integer({ min: 0, max: 20 }) }),
  fc.record({ kind: fc.constant('begin' as const), ...cursor, isBegun: fc.boolean() }),
  fc.record({ kind: fc.constant('forget' as const), ...cursor }),
);

describe('the table of revisits', () => {
  it('agrees with plain lists', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
        const table = new RevisitTable();
        const twin = new Twin();
        for (const each of steps) {
          const { subscription, pid } = each;
          const list = twin.of(subscription, pid);
          if (each.kind === 'letter') {
            if (list.some(({ from, isLetter }) => isLetter && from === each.at)) continue;
            table.add(subscription, pid, each.at, each.at, true);
            list.push({ from: each.at, to: each.at, isLetter: true });
            list.sort(byRank);
          } else if (each.kind === 'range') {
            if (list[0]?.isLetter === false) continue;
            const to = each.at + each.length - 1;
            table.add(subscription, pid, each.at, to, false);
            list.unshift({ from: each.at, to, isLetter: false });
          } else if (each.kind === 'begin') {
            table.setBegun(subscription, pid, each.isBegun);
            if (list[0]?.isLetter) list[0].isBegun = each.isBegun;
            list.sort(byRank);
          } else if (each.kind === 'settle') {
            if (list.length === 0) continue;
            const [first] = list;
            const through = Math.min(first.to, first.from + each.count - 1);
            assert.equal(table.settle(table.next(subscription, pid), through), through - first.from + 1);
            if (through === first.to) list.shift();
            else first.from = through + 1;
          } else if (each.kind === 'drop') {
            const to = each.at + each.length;
            const goes = ({ from, isLetter }: Entry): boolean => !isLetter || (from >= each.at && from <= to);
            const count = list.filter(goes).reduce((sum, entry) => sum + entry.to - entry.from + 1, 0);
            assert.equal(table.drop(subscription, pid, each.at, to), count);
            twin.lists.set(
              `${subscription} ${pid}`,
              list.filter((entry) => !goes(entry)),
            );
          } else {
            table.forget(subscription);
            while (table.hasGarbage) table.collectGarbage(2);
            for (const key of twin.lists.keys()) if (key.startsWith(`${subscription} `)) twin.lists.delete(key);
          }
        }
        for (const subscription of [1, 2, 3]) {
          for (const pid of [1, 2, 3]) {
            const list = twin.of(subscription, pid);
            const next = table.next(subscription, pid);
            assert.deepEqual(next < 0 ? [] : [{ from: table.fromOf(next), to: table.toOf(next) }], firstOf(list));
            const count = list.reduce((sum, { from, to }) => sum + to - from + 1, 0);
            assert.equal(table.countIn(subscription, pid), count);
            for (let at = 0; at < 45; at++) {
              const holds = list.some(({ from, to }) => from <= at && at <= to);
              assert.equal(table.holds(subscription, pid, at), holds);
            }
          }
        }
        for (const pid of [1, 2, 3]) {
          const letters = [1, 2, 3]
            .flatMap((subscription) => twin.of(subscription, pid))
            .filter((each) => each.isLetter);
          for (let from = 0; from < 32; from++) {
            const isNeeded = letters.some((letter) => letter.from >= from && letter.from < from + 3);
            assert.equal(table.refersTo(pid, from, from + 3), isNeeded);
          }
        }
      }),
    );
  });
});

function firstOf([first]: readonly Entry[]): { from: number; to: number }[] {
  return first === undefined ? [] : [{ from: first.from, to: first.to }];
}
