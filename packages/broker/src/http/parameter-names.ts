/** Classifies the name of a query parameter or body field, in any spelling. */
import { narrowingNames } from './declared-parameters.ts';

/** The same for `account`, `Accounts[]` and `account_id`. */
export function stemOf(name: string): string {
  return name
    .toLowerCase()
    .replace(/[^a-z]/g, '')
    .replace(/(?<=.)(name|id)?s?$/, '');
}

const narrowingStems = new Set(narrowingNames.map(stemOf));

export function isNarrowing(name: string): boolean {
  return narrowingStems.has(stemOf(name));
}

export function isDryRun(name: string): boolean {
  return stemOf(name) === 'dryrun';
}

/** True if the URL has the value, and not as another kind of name: the account `acme` does not repeat `queues/acme`. */
export function repeatsUrl(name: string, given: unknown, url: string): boolean {
  // The partitions of queue/v1 are numbers.
  const value = name === 'partition' && typeof given === 'number' ? String(given) : given;
  if (typeof value !== 'string' || value === '') return false;
  const stem = stemOf(name);
  const isSameKind = (label: string): boolean => stemOf(label).endsWith(stem) || stem === 'name' || stem === 'id';
  const [path, query] = url.split('?');
  if ([...new URLSearchParams(query)].some(([label, each]) => each === value && isSameKind(label))) return true;
  const parts = path.replace(/^.*?\/v\d+\/(resources\/|pop\/)?/, '').split('/');
  return parts.some((part, index) => {
    if (index === 0 || (part !== value && part !== encodeURIComponent(value))) return false;
    return !isNarrowing(parts[index - 1]) || isSameKind(parts[index - 1]);
  });
}
