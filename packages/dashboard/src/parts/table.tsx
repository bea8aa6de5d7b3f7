/** The table of all views. On a phone each row is a card, with the names of the columns in it. */
import type { ComponentChildren } from 'preact';
import { useEffect, useId, useRef } from 'preact/hooks';
import type { RowLimit } from './row-limit.ts';
import { useStillRows } from './still-rows.ts';
import { count, counted } from './words.ts';

export interface Column<Row> {
  /** Heading of the column. */
  readonly name: string;
  readonly cell: (row: Row) => ComponentChildren;
  /** `figure`: right-aligned; `text`: takes the room that is left, and breaks lines. Default: as wide as needed. */
  readonly kind?: 'figure' | 'text';
}

interface Facts<Row> {
  readonly title: string;
  /** Undefined: not read yet. */
  readonly rows: readonly Row[] | undefined;
  readonly keyOf: (row: Row) => string;
  /** The first one names the row; it holds the link of the row. */
  readonly columns: readonly Column<Row>[];
  /** Shown in place of the table when there are no rows. */
  readonly empty: ComponentChildren;
  /** Stands beside the title: how many there are in all, buttons. */
  readonly beside?: ComponentChildren;
  /** Brings each shown row up to date. While somebody reads the table, those include rows that have left `rows`. */
  readonly update?: (row: Row) => Row;
  /** With which the rows were read. */
  readonly limit?: RowLimit;
  /** Default: the rows have reached the limit. */
  readonly hasMore?: boolean;
  /** It appears because of a click elsewhere on the page, so it scrolls into view once it has its rows. */
  readonly isOpened?: boolean;
}

// As cards, tables lose their roles, so each element names its own.
const roles = {
  table: { role: 'table' },
  group: { role: 'rowgroup' },
  row: { role: 'row' },
  heading: { role: 'columnheader' },
  name: { role: 'rowheader' },
  cell: { role: 'cell' },
} as const;

export function Table<Row>(facts: Facts<Row>) {
  const { title, rows, keyOf, columns, empty, beside, update = (row) => row, limit } = facts;
  const id = useId();
  const box = useRef<HTMLElement>(null);
  // After *Show more*, the previous rows stay until the new ones arrive, so that the page keeps its scroll position.
  const loaded = useRef({ rows, limit: limit?.rows });
  if (rows !== undefined || loaded.current.limit === limit?.rows) loaded.current = { rows, limit: limit?.rows };
  const still = useStillRows(loaded.current.rows ?? [], keyOf, box, loaded.current.limit);
  const shown = still.rows.map((each) => ({ ...each, row: update(each.row) }));
  const isRevealed = facts.isOpened === true && rows !== undefined;
  useEffect(() => {
    if (!isRevealed) return;
    box.current?.scrollIntoView();
    // An open drawer has the focus.
    if (document.activeElement?.closest('.drawer') === null) box.current?.focus({ preventScroll: true });
  }, [isRevealed]);
  const show = (): void => {
    still.show();
    box.current?.focus();
  };
  return (
    <section class="table" aria-labelledby={id} ref={box} tabIndex={-1}>
      <header>
        <h2 id={id}>{title}</h2>
        {still.changes > 0 && (
          <button type="button" class="chip" onClick={show}>
            {counted(still.changes, 'change')}
          </button>
        )}
        {beside}
      </header>
      {rows !== undefined && still.rows.length === 0 && <div class="empty">{empty}</div>}
      {still.rows.length > 0 && (
        <table aria-labelledby={id} {...roles.table}>
          <thead {...roles.group}>
            <tr {...roles.row}>
              {columns.map(({ name, kind }) => (
                <th key={name} scope="col" class={kind} {...roles.heading}>
                  {name}
                </th>
              ))}
            </tr>
          </thead>
          <tbody {...roles.group}>
            {shown.map(({ key, row, isGone }) => (
              <tr key={key} class={isGone ? 'gone' : undefined} {...roles.row}>
                {columns.map(({ name, kind, cell }, index) =>
                  index === 0 ? (
                    <th key={name} scope="row" class={kind} data-name={name} {...roles.name}>
                      <div>{cell(row)}</div>
                    </th>
                  ) : (
                    <td key={name} class={kind} data-name={name} {...roles.cell}>
                      <div>{cell(row)}</div>
                    </td>
                  ),
                )}
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {limit && rows && (facts.hasMore ?? rows.length >= limit.rows) && (
        <p class="cut-off">
          Only the first {count(rows.length)} are shown.{' '}
          {limit.raise && (
            <button type="button" onClick={limit.raise}>
              Show more
            </button>
          )}
        </p>
      )}
    </section>
  );
}
