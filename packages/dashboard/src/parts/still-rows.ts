/**
 * Keeps the rows of a table in place while somebody reads it: while the pointer, the focus or a selection is in it, or the
 * page is scrolled into it. Figures change where they are; rows that came, went or moved are counted, and shown on demand.
 * The result of the reader's own paging, filtering or change is shown at once.
 */
import type { RefObject } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { place } from '../frame/place.ts';
import { refreshes } from '../live/poller.ts';

export interface StillRow<Row> {
  readonly key: string;
  readonly row: Row;
  /** True: the row is no longer among the current ones. */
  readonly isGone: boolean;
}

export interface StillRows<Row> {
  readonly rows: readonly StillRow<Row>[];
  /** Rows that would come, go or move. */
  readonly changes: number;
  readonly show: () => void;
}

function isRead(box: HTMLElement | null): boolean {
  if (box === null) return false;
  if (matchMedia('(hover: hover)').matches && box.matches(':hover')) return true;
  if (box.contains(document.activeElement)) return true;
  const selection = getSelection();
  if (selection !== null && !selection.isCollapsed && selection.containsNode(box, true)) return true;
  const { top, bottom } = box.getBoundingClientRect();
  return top < 0 && bottom > 0;
}

export function countChanges(shown: readonly string[], current: readonly string[]): number {
  const now = new Set(current);
  const before = new Set(shown);
  const changed = shown.filter((key) => !now.has(key)).length + current.filter((key) => !before.has(key)).length;
  return changed > 0 ? changed : shown.filter((key, index) => key !== current[index]).length;
}

export function useStillRows<Row>(
  current: readonly Row[],
  keyOf: (row: Row) => string,
  box: RefObject<HTMLElement | null>,
  limit: number | undefined,
): StillRows<Row> {
  const order = useRef<readonly string[]>([]);
  const known = useRef<ReadonlyMap<string, Row>>(new Map());
  const [, redraw] = useState(0);
  const byKey = new Map(current.map((row) => [keyOf(row), row]));
  const keys = [...byKey.keys()];
  const asked = JSON.stringify([place.value, refreshes.value, limit]);
  const before = useRef(asked);
  if (asked !== before.current) order.current = [];
  before.current = asked;
  if (order.current.length === 0 || !isRead(box.current)) {
    order.current = keys;
    known.current = byKey;
  } else {
    known.current = new Map([...known.current, ...byKey]);
  }
  return {
    rows: order.current.map((key) => ({ key, row: known.current.get(key) as Row, isGone: !byKey.has(key) })),
    changes: countChanges(order.current, keys),
    show: () => {
      order.current = [];
      redraw((count) => count + 1);
    },
  };
}
