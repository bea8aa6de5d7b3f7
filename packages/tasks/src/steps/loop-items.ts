/**
 * Tells the items of a loop from a primary and its fallback. Both are a failed step that other steps have followed, but only
 * an item may be repeated. In doubt a step is no item, which ends in an error that says how to repeat it.
 */

/** Where a step was called, and with which function. The engine formats the stack only if it is read. */
export interface Site {
  readonly source: string;
  readonly stack?: string;
}

/** A step or gather of this run, outside other steps. */
export interface Work {
  readonly name: string;
  readonly site: Site | undefined;
  /** The step's function has thrown, so the task assumes that it had no effect. */
  hasFailed?: boolean;
  /** If it has ended with an error: how many had begun by then. */
  begunAtError?: number;
}

/** A UUID, a hash, a mail address or a number. `charge.ann@a.org` starts with an action, so a dot needs a prefix. */
const id = /[\da-f]{8}-[\da-f-]{27}|\b[\da-f]{12,}\b|(?:(?<=[-: /])[a-z\d.+]+|[a-z\d]+)@[a-z\d]+\.[a-z]+|\d+/gi;
const idsOf = (name: string): string[] => name.match(id) ?? [];

export function siteOf(name: string, work: unknown, callee: CallableFunction): Site {
  if (idsOf(String(name)).length === 0) return { source: '' };
  const site = { source: typeof work === 'function' ? String(work) : '' };
  Error.captureStackTrace(site, callee);
  return site;
}

const framesOf = (site: Site | undefined): { isAsync: boolean; place: string }[] =>
  [...String(site?.stack).matchAll(/^\s+at (async )?(?:.*\()?(.*:\d+:\d+)\)?$/gm)]
    .map(([, mark, place]) => ({ isAsync: mark !== undefined, place }))
    .filter(({ place }) => !place.startsWith('node:'));

/** After a function's first `await`, its callers have other positions, so the comparison ends there. */
function isSameSite(a: Work, b: Work): boolean {
  // A state machine or a wrapper calls `7:charge` and `7:refund` from one place too.
  if (a.name.replace(id, '0') !== b.name.replace(id, '0')) return false;
  const [ours, theirs] = [framesOf(a.site), framesOf(b.site)];
  const end = ours.findIndex(({ isAsync }, index) => isAsync !== theirs[index]?.isAsync);
  const shared = end < 0 ? ours : ours.slice(0, end);
  const isSameStack = shared.length > 0 && shared.every(({ place }, index) => place === theirs[index].place);
  return isSameStack && a.site?.source === b.site?.source;
}

/** The failed items of the loop whose error the run has `thrown`, or else of the loop with which it has ended. */
export function failedItems(all: readonly Work[], thrown: Work | undefined): Work[] {
  const at = thrown === undefined ? all.length - 1 : all.indexOf(thrown);
  let [start, end] = [at, at + 1];
  while (start > 0 && isSameSite(all[at], all[start - 1])) start -= 1;
  while (end < all.length && isSameSite(all[at], all[end])) end += 1;
  const items = all.slice(start, end);
  if (items.length < 2) return [];
  // A loop over providers or attempts ends with its first success.
  if (thrown === undefined && items.slice(0, -1).every(({ hasFailed }) => hasFailed)) return [];
  // Another step has begun before that error, so it may be the fallback for an earlier one.
  if ((thrown?.begunAtError ?? 0) > end) return [];
  const ids = items.map(({ name }) => idsOf(name));
  const counts = ids[0].map((_, place) => new Set(ids.map((each) => each[place])).size);
  // Steps that share an ID, as `pay-2-try-1` and `pay-2-try-2` do, are attempts at one item.
  if (!counts.includes(items.length) || counts.some((count) => count > 1 && count < items.length)) return [];
  // A later step that names the item, as `sms-7` does after `mail-7`, is its fallback.
  const later = new Set(all.slice(end).flatMap(({ name, hasFailed }) => (hasFailed ? [] : idsOf(name))));
  return items.filter(({ hasFailed }, n) => hasFailed && !ids[n].some((each, at) => counts[at] > 1 && later.has(each)));
}
