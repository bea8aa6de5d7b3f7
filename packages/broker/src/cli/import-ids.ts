/** The deduplication keys of `lanemq push --id`. */

import { UsageError } from './values.ts';

/** The transactionId of each message of the input, by its index. */
export type ImportIds = (index: number) => string;

/** The first message gets the ID itself, so the suffix of the others must not be one that an ID can have. @throws UsageError */
export function importIds(id: string): ImportIds {
  if (/#item-\d+$/.test(id)) throw new UsageError('--id must not end in #item-N, which is added for later messages');
  return (index) => (index === 0 ? id : `${id}#item-${index}`);
}
