/** What the lists of messages and of dead letters share: fields for filters, and the column of tasks. */
import { taskOf } from '@lanemq/protocol';
import type { Column } from './table.tsx';

type WithPayload = { readonly data?: unknown };

interface FieldFacts {
  readonly label: string;
  /** Default: the label. */
  readonly placeholder?: string;
  readonly value: string | undefined;
  readonly search: (text: string) => void;
}

/** A search that is much work, so it waits for Enter. */
export function SearchField({ label, placeholder = label, value, search }: FieldFacts) {
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    search(String(new FormData(event.target as HTMLFormElement).get('text')).trim());
  };
  return (
    <form class="filter" onSubmit={submit} key={value}>
      <input
        type="search"
        name="text"
        aria-label={label}
        placeholder={placeholder}
        defaultValue={value}
        autocomplete="off"
      />
    </form>
  );
}

export function WhereField({ where, search }: Pick<FieldFacts, 'search'> & { readonly where?: string | undefined }) {
  return <SearchField label="Filter messages" placeholder="data.task = 'resize'" value={where} search={search} />;
}

/** None unless a row is a job. */
export function taskColumns(rows: readonly WithPayload[] = []): Column<WithPayload>[] {
  return rows.some(({ data }) => taskOf(data) !== null) ? [{ name: 'Task', cell: ({ data }) => taskOf(data) }] : [];
}
