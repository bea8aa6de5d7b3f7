/** How many rows a view asks for. A table that reaches the limit says so, and offers to raise it. */
import { useKept } from '../frame/kept-state.ts';

export interface RowLimit {
  readonly rows: number;
  /** Null at the most that the broker returns. */
  readonly raise: (() => void) | null;
}

/** @param table is unique within the view */
export function useRowLimit(table: string, first: number, max = 1000): RowLimit {
  const [rows, setRows] = useKept(`rows of ${table}`, first);
  return { rows, raise: rows < max ? () => setRows(Math.min(max, rows * 4)) : null };
}
