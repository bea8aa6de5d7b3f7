/** What follows from a route's row. */
import { queryParameters } from './declared-parameters.ts';

export type RouteRow = Readonly<Record<'method' | 'path' | 'audit', string>>;

export function changesState({ audit }: RouteRow): boolean {
  return audit !== 'reading';
}

/** Saves a pop from building its key. */
const parametersByRoute = new Map<RouteRow, readonly string[]>();

/** The declared query parameters. */
export function parametersOf(route: RouteRow): readonly string[] {
  let names = parametersByRoute.get(route);
  if (names === undefined) {
    names = queryParameters[`${route.method} ${route.path.replace('**', '*')}`] ?? [];
    parametersByRoute.set(route, names);
  }
  return names;
}
