/** Finds routes by method and path. The table itself is in app/routes.ts. */

/** What the index needs of a route. */
interface Row {
  readonly method: string;
  readonly path: string;
  readonly takesBody: boolean;
  readonly audit: string;
  readonly isEndless?: boolean;
  readonly isPolled?: boolean;
}

export interface Pattern<Route> {
  readonly segments: readonly string[];
  readonly route: Route;
}

/** Index of the segment by which routes are grouped: `pop` in `/api/v1/pop/queue/*`. */
const tellingSegment = 2;

export class RouteTable<Route extends Row> {
  /** POST routes with a body and without names, such as push and ack. Found by the whole path, without splitting it. */
  readonly fixedPosts = new Map<string, Route>();
  /** First path segments that occur in the table. Paths that start otherwise are pages. */
  readonly ownedPrefixes = new Set<string>();
  /** Beginnings of the requests of producers and consumers, by method. None is that of a stream of events. */
  readonly #trafficPrefixes = new Map<string, string[]>();
  /** Targets of the reads that clients repeat for each message. */
  readonly #polledTargets: RegExp[] = [];
  /** Routes by their segment at `tellingSegment`; '' = the path is shorter. */
  readonly #patterns = new Map<string, Pattern<Route>[]>();

  constructor(routes: readonly Route[]) {
    for (const route of routes) {
      const { method, path, takesBody, audit } = route;
      const segments = path.slice(1).split('/');
      const [prefix] = path.split('*', 1);
      const isStream = routes.some((each) => each.isEndless && each.method === method && each.path.startsWith(prefix));
      if (method === 'POST' && takesBody && !path.includes('*')) this.fixedPosts.set(path, route);
      if (audit === 'traffic' && !isStream) append(this.#trafficPrefixes, method, prefix);
      if (route.isPolled) this.#polledTargets.push(new RegExp(`^${path.replaceAll('*', '[^/?]+')}(?:\\?|$)`));
      append(this.#patterns, segments[tellingSegment] ?? '', { segments, route });
      this.ownedPrefixes.add(segments[0]);
    }
  }

  /** True for the daily requests of producers and consumers, whose answers end. */
  isTraffic(method: string, target: string): boolean {
    if (method === 'POST' && this.fixedPosts.has(target)) return true;
    if (this.#trafficPrefixes.get(method)?.some((prefix) => target.startsWith(prefix))) return true;
    return method === 'GET' && this.#polledTargets.some((pattern) => pattern.test(target));
  }

  /** The routes with this path, of any method, in the order of the table. */
  matching(segments: readonly string[]): Pattern<Route>[] {
    return this.#patterns.get(segments[tellingSegment] ?? '')?.filter((each) => matches(each.segments, segments)) ?? [];
  }
}

function append<Value>(lists: Map<string, Value[]>, key: string, value: Value): void {
  if (!lists.get(key)?.push(value)) lists.set(key, [value]);
}

/** Last segment of a pattern that stands for all that follows. */
const tail = '**';

function matches(pattern: readonly string[], segments: readonly string[]): boolean {
  const isOpen = pattern[pattern.length - 1] === tail;
  if (isOpen ? segments.length < pattern.length : segments.length !== pattern.length) return false;
  for (let i = 0; i < pattern.length; i++) {
    if (pattern[i] !== '*' && pattern[i] !== tail && pattern[i] !== segments[i]) return false;
  }
  return true;
}

/** The decoded names in a path; undefined when one is not valid percent-encoded UTF-8. */
export function decodeNames(pattern: readonly string[], segments: readonly string[]): string[] | undefined {
  const names: string[] = [];
  for (let i = 0; i < pattern.length; i++) {
    if (pattern[i] !== '*' && pattern[i] !== tail) continue;
    const segment = pattern[i] === tail ? segments.slice(i).join('/') : segments[i];
    if (!segment.includes('%')) {
      names.push(segment);
      continue;
    }
    try {
      names.push(decodeURIComponent(segment));
    } catch {
      return undefined;
    }
  }
  return names;
}
