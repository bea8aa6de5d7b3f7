/** The targets of accounts, each with its result and whether it is met. */
import { blocked, million, packed, thousand, tiered, unused } from '../fairness/costs.ts';
import { flood } from '../fairness/flood.ts';
import { failover, lengths, priority, weights } from '../fairness/shares.ts';
import { type Part, type Row, slots } from '../fairness/target.ts';
import type { BenchCase } from './case.ts';

const parts: Readonly<Record<string, Part>> = {
  flood,
  lengths,
  weights,
  priority,
  failover,
  unused,
  thousand,
  million,
  blocked,
  packed,
  tiered,
};

export const fairness: BenchCase = {
  id: 'fairness',
  async run(options) {
    const { only, scale, chartFile } = options;
    const names = Object.keys(parts);
    const unknown = only.find((name) => !names.includes(name));
    if (unknown !== undefined) throw new Error(`there is no part "${unknown}"; choose from ${names.join(', ')}`);
    const chosen = only.length === 0 ? names : only;
    if (chartFile !== null && !chosen.includes('flood')) throw new Error('--chart needs the part flood');
    const table: (Row & { readonly part: string })[] = [];
    for (const part of chosen) {
      const rows = await parts[part](options);
      // A full run is long, so results appear as they come.
      for (const { measure, value, met } of rows) process.stderr.write(`${part}: ${measure}: ${value} ${met}\n`);
      table.push(...rows.map((each) => ({ part, ...each })));
    }
    const question = 'shares, limits and costs of accounts';
    return { name: 'fairness', question, shape: { slots, scale }, phases: [], facts: {}, table };
  },
};
