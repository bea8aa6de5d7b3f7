/** Finds the query parameters that a read would ignore, so that none widens a list silently. */
import { withHint } from '../codec/mod.ts';
import { changesState, parametersOf, type RouteRow } from './route-facts.ts';

/** Ignoring one of these would show the data of all other customers. */
const accountFilter = /^account(_?(id|name)|s)?(\[\])?$/i;
const customerFilter = /^(account|partition|lane|where)/i;
const warningsMax = 5;

/** The parameters of the route; null unless the request is a read of the API with a query. */
function declaredFor(route: RouteRow, query: string): readonly string[] | null {
  if (query === '' || changesState(route) || !/^\/\w+\/v\d\//.test(route.path)) return null;
  return parametersOf(route);
}

/** The reason to refuse the read; null if there is none. */
export function ignoredFilter(route: RouteRow, query: string, url = ''): string | null {
  const declared = declaredFor(route, query);
  if (declared === null) return null;
  const [path] = url.split('?');
  for (const [name, value] of new URLSearchParams(query)) {
    if (!accountFilter.test(name) || value === '' || declared.includes(name)) continue;
    if (path.split('/accounts/')[1] === encodeURIComponent(value)) continue;
    return `this route cannot filter by ${name}${declared.length === 0 ? '' : ` (it has ${declared.join(', ')})`}`;
  }
  return null;
}

/** For a read that has no warnings of its own. `isChecked`: it has read every parameter, which may be under an undeclared alias. */
export function ignoredParameterWarnings(route: RouteRow, query: string, isChecked: boolean): string[] {
  const declared = declaredFor(route, query);
  if (declared === null) return [];
  const warnings = [...new URLSearchParams(query)].flatMap(([name, value]) => {
    if (!isChecked && !declared.includes(name)) return `the parameter ${withHint(name, declared)} is ignored here`;
    return value === '' && customerFilter.test(name) ? `the parameter ${name} is empty, so it is ignored` : [];
  });
  return warnings.slice(0, warningsMax);
}
