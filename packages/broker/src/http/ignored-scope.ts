/** Finds a query parameter that was meant to narrow a change, on a route that would ignore it and change everything. */
import type { Route } from './call.ts';

const scopeName = /^(partition|lane|queue|(consumer)?group|dryrun)(name|id)?s?$/;

/** The reason to refuse the request; null if there is none. */
export function ignoredScope({ audit, method, scopes = [] }: Route, query: string): string | null {
  if (query === '' || audit === 'reading' || (audit === 'traffic' && method !== 'DELETE')) return null;
  for (const name of new URLSearchParams(query).keys()) {
    if (scopes.includes(name) || !scopeName.test(name.toLowerCase().replace(/[-_]/g, ''))) continue;
    const known = scopes.length === 0 ? '' : ` (it has ${scopes.join(', ')})`;
    return `nothing was changed: this route has no query parameter ${name}${known}`;
  }
  return null;
}
