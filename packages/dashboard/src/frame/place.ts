/**
 * The address of a view. All of its state is behind the `#`, so that a link shows the same view elsewhere, below any path of
 * a proxy, and names may hold slashes.
 */
import { batch, computed, signal } from '@preact/signals';

export interface Place {
  /** Decoded parts of the path: `['queues', 'orders', 'lanes', 'customer-42']`. */
  readonly path: readonly string[];
  readonly query: Readonly<Record<string, string>>;
  /** The query as it was written, with any repeated names. */
  readonly parameters: readonly (readonly [name: string, value: string])[];
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function placeOf(hash: string): Place {
  const [path = '', query = ''] = hash.replace(/^#\/?/, '').split(/\?(.*)/);
  const parameters = [...new URLSearchParams(query)];
  return {
    path: path.split('/').filter(Boolean).map(decoded),
    query: Object.fromEntries(parameters),
    parameters,
  };
}

function entryId(): number {
  if (typeof history.state !== 'number') history.replaceState(Math.random(), '');
  return history.state;
}

const hash = signal(location.hash);
/** Identifies the entry of the browser's history that is shown. */
export const historyEntry = signal(entryId());

function follow(): void {
  batch(() => {
    hash.value = location.hash;
    historyEntry.value = entryId();
  });
}
addEventListener('hashchange', follow);

export const place = computed(() => placeOf(hash.value));

/** A link to a view; parameters that are undefined or empty are left out. */
export function linkTo(path: readonly string[], query: Readonly<Record<string, string | undefined>> = {}): string {
  const given = Object.entries(query).filter((entry): entry is [string, string] => !!entry[1]);
  const search = given.length === 0 ? '' : `?${new URLSearchParams(given)}`;
  return `#/${path.map(encodeURIComponent).join('/')}${search}`;
}

export function go(link: string): void {
  location.hash = link;
}

/** Replaces the address of the view that is shown, without a new entry in the browser's history. */
export function redirect(link: string): void {
  // After a click on a link, the old view stays until `hashchange` arrives. It must not undo that click.
  if (hash.peek() !== location.hash) return;
  history.replaceState(null, '', link);
  follow();
}

/** Changes parameters of the view that is shown, without a new entry in the browser's history. */
export function changeQuery(changes: Readonly<Record<string, string | undefined>>): void {
  const { path, query } = place.value;
  redirect(linkTo(path, { ...query, ...changes }));
}

export const queueLink = (queue: string): string => linkTo(['queues', queue]);
export const accountLink = (queue: string, account: string): string => linkTo(['queues', queue, 'accounts', account]);
export const laneLink = (queue: string, lane: string, group?: string): string =>
  linkTo(['queues', queue, 'lanes', lane], { group });
/** With a filtered group, `offset` is one of its own. */
export const messageLink = (queue: string, lane: string, offset: number, group?: string): string =>
  linkTo(['queues', queue, 'lanes', lane, String(offset)], { group });
/** Opens a message of the lane that is shown, or with null closes it. The group and the page stay. */
export function linkInLane(offset: number | null, changes: Place['query'] = {}): string {
  const { path, query } = place.value;
  return linkTo([...path.slice(0, 4), ...(offset === null ? [] : [String(offset)])], { ...query, ...changes });
}
export const groupLink = (group: string, queue: string): string => linkTo(['groups', group, queue]);
