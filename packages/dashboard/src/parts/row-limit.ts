/** How many rows a view asks for. A table that reaches the limit says so, and offers to raise it. */
import { useState } from 'preact/hooks';

export interface RowLimit {
  readonly rows: number;
  /** Null at the most that the broker returns. */
  readonly raise: (() => void) | null;
}

export function useRowLimit(first: number, max = 1000): RowLimit {
  const [rows, setRows] = useState(first);
  return { rows, raise: rows < max ? () => setRows(Math.min(max, rows * 4)) : null };
}
