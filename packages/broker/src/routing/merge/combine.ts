/** Helpers for combining the results of several shards. */

export function sum<Row>(rows: readonly Row[], count: (row: Row) => number): number {
  return rows.reduce((total, row) => total + count(row), 0);
}

/** The lowest time that is known; 0 = none is. */
export function earliest(times: readonly number[]): number {
  const known = times.filter((us) => us > 0);
  return known.length === 0 ? 0 : Math.min(...known);
}

/** Rows with the same key in one list, in the order of the first ones. */
export function groupBy<Row, Key>(rows: Iterable<Row>, keyOf: (row: Row) => Key): Map<Key, Row[]> {
  const found = new Map<Key, Row[]>();
  for (const row of rows) {
    const key = keyOf(row);
    const same = found.get(key);
    if (same === undefined) found.set(key, [row]);
    else same.push(row);
  }
  return found;
}

/** The outcomes that are there: a queue that is being deleted may be gone in some shards. */
export function existing<Outcome extends object>(outcomes: readonly (Outcome | null)[]): Outcome[] {
  return outcomes.filter((outcome) => outcome !== null);
}

/** What was missing, when it is missing in all shards. */
export function missingIn<Missing>(outcomes: readonly { readonly missing: Missing | null }[]): Missing | null {
  return outcomes.every(({ missing }) => missing !== null) ? outcomes[0].missing : null;
}
