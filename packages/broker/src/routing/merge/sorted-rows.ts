/** Pages of a list whose rows lie in several shards, each of which has its own in order. */

/** How a row is ordered: the lowest comes first. Equal ones keep the order of their lists. */
export type RankOf<Row> = (row: Row) => number;

/**
 * How many of the first `count` rows of the whole list come from each of the `lists`. Looks at single rows: a few for each time that `count`
 * doubles.
 *
 * Of the rows that are as far ahead in each list as its share goes, the first one in the order is certainly among those wanted, and so is all
 * of its list before it.
 *
 * @param rankAt the rank of the row at a place of a list; undefined = the list ends before
 */
export async function shareOut(
  lists: number,
  count: number,
  rankAt: (list: number, place: number) => Promise<number | undefined>,
): Promise<number[]> {
  const taken = new Array<number>(lists).fill(0);
  let shareMax = count;
  for (let left = count; left > 0;) {
    const share = Math.max(1, Math.min(shareMax, Math.floor(left / lists)));
    const ranks = await Promise.all(taken.map((place, list) => rankAt(list, place + share - 1)));
    const first = firstOf(ranks);
    if (first >= 0) {
      taken[first] += share;
      left -= share;
    } else if (share === 1) break;
    // All lists end before their shares.
    else shareMax = share >> 1;
  }
  return taken;
}

/** Place of the lowest rank; −1 = all are undefined. */
function firstOf(ranks: readonly (number | undefined)[]): number {
  let first = -1;
  for (const [list, rank] of ranks.entries()) {
    if (rank !== undefined && (first < 0 || rank < (ranks[first] as number))) first = list;
  }
  return first;
}

/** Rows of one list from a place on. */
export interface Run<Row> {
  readonly rows: readonly Row[];
  /** True when more rows follow. */
  readonly hasMore: boolean;
}

/** Puts the beginnings of lists together, up to `limit` rows. Ends where the next row of a list is not known. */
export function mergeRuns<Row>(runs: readonly Run<Row>[], limit: number, rankOf: RankOf<Row>): Row[] {
  const merged: Row[] = [];
  const places = runs.map(() => 0);
  while (merged.length < limit) {
    if (runs.some(({ rows, hasMore }, list) => hasMore && places[list] === rows.length)) break;
    const first = firstOf(
      runs.map(({ rows }, list) => (places[list] < rows.length ? rankOf(rows[places[list]]) : undefined)),
    );
    if (first < 0) break;
    merged.push(runs[first].rows[places[first]++]);
  }
  return merged;
}

export interface FoundPage<Row> {
  readonly rows: readonly Row[];
  /** Rows of the list, or a lower bound when a search ended early. */
  readonly total: number;
}

/**
 * A page of a list that each shard pages by `limit` and `offset`. Reads one page from each.
 *
 * @param ask asks a shard for a page
 */
export async function pageOfAll<Row, Page extends FoundPage<Row>>(
  shards: readonly number[],
  { limit, offset }: { readonly limit: number; readonly offset: number },
  rankOf: RankOf<Row>,
  ask: (shard: number, page: { readonly limit: number; readonly offset: number }) => Promise<Page>,
): Promise<{ readonly rows: Row[]; readonly pages: Page[] }> {
  const offsets = await shareOut(shards.length, offset, async (list, place) => {
    const [row] = (await ask(shards[list], { limit: 1, offset: place })).rows;
    return row === undefined ? undefined : rankOf(row);
  });
  const pages = await Promise.all(shards.map((shard, list) => ask(shard, { limit, offset: offsets[list] })));
  const runs = pages.map(({ rows, total }, list) => ({ rows, hasMore: offsets[list] + rows.length < total }));
  return { rows: mergeRuns(runs, limit, rankOf), pages };
}
