/** Lists the children of a large gather in its parent's log, from which the dashboard links them. */
import { entryName, sendInParts } from '@lanemq/protocol';
import type { JobAddress } from '../tasks/job-format.ts';
import type { JobLog } from './job-log.ts';

/** Consecutive children whose addresses differ only in the generated suffix `ID-INDEX`, with the address of the first. */
type Range = [first: number, count: number, queue: string, partition: string, key: string];

const rangesPerEntry = 1000;

export async function storeChildRanges(
  log: JobLog,
  id: string,
  addresses: readonly JobAddress[],
  rangesMax: number,
): Promise<void> {
  const ranges: Range[] = [];
  let previous = '';
  for (const [index, { queue, partition, key }] of addresses.entries()) {
    const pattern = JSON.stringify([queue, partition, key].map((part) => part.split(`${id}-${index}`)));
    if (pattern === previous) ranges[ranges.length - 1][1] += 1;
    else if (ranges.length < rangesMax) ranges.push([index, 1, queue, partition, key]);
    else break;
    previous = pattern;
  }
  await sendInParts(ranges, (part) => log.store(entryName('listed', id, part[0][0], part.length), part), {
    itemsMax: rangesPerEntry,
  });
}
