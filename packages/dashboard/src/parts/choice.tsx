/** A filter with fixed choices, whose value is a parameter of the address. */
import { changeQuery, place } from '../frame/place.ts';

interface ChoiceFacts {
  readonly name: string;
  readonly all: string;
  readonly choices: readonly string[];
}

export function Choice({ name, all, choices }: ChoiceFacts) {
  const value = place.value.query[name] ?? '';
  return (
    <label class="filter">
      <span class="unseen">Filter by {name}</span>
      <select value={value} onChange={(event) => changeQuery({ [name]: event.currentTarget.value })}>
        {[...new Set(['', value, ...choices])].sort().map((each) => (
          <option key={each} value={each}>
            {each || all}
          </option>
        ))}
      </select>
    </label>
  );
}
