/** What the lists of messages and of dead letters share: a field for a filter, and the column of tasks. */
import { taskOf } from '@lanemq/protocol';
import type { Column } from './table.tsx';

type WithPayload = { readonly data?: unknown };

export function WhereField({
  where,
  search,
}: {
  readonly where?: string | undefined;
  readonly search: (where: string) => void;
}) {
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    search(String(new FormData(event.target as HTMLFormElement).get('where')).trim());
  };
  return (
    <form class="filter" onSubmit={submit} key={where}>
      <input
        type="search"
        name="where"
        aria-label="Filter messages"
        placeholder="data.task = 'resize'"
        defaultValue={where}
        autocomplete="off"
      />
    </form>
  );
}

/** None unless a row is a job. */
export function taskColumns(rows: readonly WithPayload[] = []): Column<WithPayload>[] {
  return rows.some(({ data }) => taskOf(data) !== null) ? [{ name: 'Task', cell: ({ data }) => taskOf(data) }] : [];
}
