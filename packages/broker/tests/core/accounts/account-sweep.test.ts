/** The order in which accounts with packed backlogs are served. A row is its own pid, and each lease takes 100 ms. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { AccountSweep } from '../../../src/core/accounts/account-sweep.ts';
import { FairShares } from '../../../src/core/accounts/fair-shares.ts';
import { ReadyLinks, ReadyLists } from '../../../src/core/accounts/ready-lists.ts';

const rules = { maxLeasedPartitions: 0, maxPerSecond: 0, maxSize: 0, weight: 1, priority: 0, isPaused: false };
const rows = 4000;
/** Accounts from this one on have nothing in packs. */
const warm = 4;

function backlog(accountOf: (row: number) => number, leaseUs = 100_000) {
  const [ready, shares] = [new ReadyLists(new ReadyLinks()), new FairShares()];
  const sweep = new AccountSweep(ready, shares, (row) => row);
  for (const each of [ready, shares, sweep]) each.grow(8);
  let nowUs = 0;
  const update = (account: number, leases: number) =>
    shares.update(account, rules, ready.counts[account] > 0, leases, 0, nowUs);
  const add = (account: number, row: number) => {
    ready.add(account, row, 'tail', 1);
    update(account, 0);
  };
  for (let i = 0; i < rows; i++) add(accountOf((i * 7919) % rows), 1 + ((i * 7919) % rows));
  const serve = (length: number) =>
    Array.from({ length }, () => {
      const owed = shares.next(nowUs);
      const account = sweep.next(owed);
      const row = ready.heads[account];
      shares.served(account, owed, nowUs);
      ready.remove(account, row);
      if (account < warm) sweep.begin(account);
      update(account, 1);
      nowUs += leaseUs;
      sweep.leaseEnded(account, leaseUs);
      update(account, 0);
      return { account, row };
    });
  return { add, serve };
}

const inRanges = (row: number) => Math.floor((row * warm) / rows);
const jumps = (served: { row: number }[]) =>
  served.filter(({ row }, i) => i > 0 && Math.abs(row - served[i - 1].row) > 8).length;

for (const [layout, accountOf] of Object.entries({ inRanges, interleaved: (row: number) => row % warm })) {
  it(`serves every row once, in long runs, and keeps accounts within 30 s of each other: ${layout}`, () => {
    const served = backlog(accountOf).serve(rows);
    assert.equal(new Set(served.map(({ row }) => row)).size, rows);
    assert.ok(jumps(served) < 40, `${jumps(served)}`);
    const counts = Array(warm).fill(0);
    for (const { account } of served) {
      counts[account]++;
      assert.ok(Math.max(...counts) - Math.min(...counts) <= 301, `${counts}`);
    }
  });
}

it('serves a newcomer at once, also beside a backlog that is not packed', () => {
  const { add, serve } = backlog(inRanges);
  for (let i = 1; i <= rows; i++) add(warm, rows + i);
  for (let i = 1; i <= 20; i++) {
    serve(150);
    add(warm + 1, 2 * rows + i);
    assert.equal(serve(1)[0].account, warm + 1, `newcomer ${i}`);
  }
});

it('lets accounts with long jobs take turns', () => {
  const served = backlog(inRanges, 5_000_000).serve(40);
  assert.ok(served.every(({ account }, i) => account === i % warm));
});
