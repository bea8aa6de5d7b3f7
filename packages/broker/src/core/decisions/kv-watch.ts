/** Changes of keys since a version. */

import { limits } from '@lanemq/protocol';
import { kvPlace, namesOfPlace } from '../state/kv-table.ts';
import { isSealed, opened, unreadableValue } from '../state/sealing.ts';
import type { DecisionContext } from './decision.ts';
import { type KvRow, kvOffRefusal, rowBytes } from './kv.ts';
import { keyPrefix, type Namespaced, storedNamespace } from './kv-scope.ts';
import type { Refusal } from './outcomes.ts';

export interface KvWatchCommand extends Namespaced {
  /** The key, or the prefix of the keys. */
  readonly name: string;
  readonly isPrefix: boolean;
  /** Changes with a greater version are wanted; null = none: only the present version is. */
  readonly after: number | null;
}

/** The last change of a key. */
export interface KvChange {
  readonly key: string;
  readonly version: number;
  /** Null = the key does not exist any more. */
  readonly row: KvRow | null;
}

export interface KvChanges {
  /** In the order of their versions; each key once. */
  readonly changes: readonly KvChange[];
  /** Version from which to go on. */
  readonly next: number;
}

/** True when a watch covers the key at this place. */
export function isWatched(place: string, watched: string, isPrefix: boolean): boolean {
  return isPrefix ? place.startsWith(watched) : place === watched;
}

/** The place of the watched key or prefix. */
export function watchedPlace(context: DecisionContext, command: KvWatchCommand): string | Refusal {
  const namespace = storedNamespace(context, command);
  return typeof namespace === 'string'
    ? kvPlace(context.tenant, namespace, keyPrefix(command) + command.name)
    : namespace;
}

/** Finds the keys that changed after a version. Refuses a version that is older than the history. */
export function readKvChanges(context: DecisionContext, command: KvWatchCommand): KvChanges | Refusal {
  const isOff = kvOffRefusal(context);
  if (isOff !== null) return isOff;
  const { state, nowUs } = context;
  const { history } = state.kv;
  const { isPrefix } = command;
  const watched = watchedPlace(context, command);
  if (typeof watched !== 'string') return watched;
  const last = history.next - 1;
  const after = command.after ?? last;
  const first = history.from(context.tenant) - 1;
  if (after < first || after > last) {
    return {
      ok: false,
      code: 'kv_history_gone',
      message: `changes are known from version ${first} to ${last}, not from ${after} on: read the keys again, and watch from the present version`,
    };
  }
  /** Version of the last change of each key, in the order of these versions. */
  const latest = new Map<string, number>();
  const visit = (place: string, version: number): void => {
    if (!isWatched(place, watched, isPrefix)) return;
    latest.delete(place);
    latest.set(place, version);
  };
  history.forEachOlder(context.tenant, after, visit);
  history.forEachAfter(after, visit);
  const changes: KvChange[] = [];
  let bytes = 0;
  for (const [place, version] of latest) {
    const key = namesOfPlace(place).key.slice(keyPrefix(command).length);
    const stored = state.kv.find(place, nowUs);
    const entry = stored && opened(state, stored);
    if (isSealed(entry?.value)) return unreadableValue;
    bytes += rowBytes(key, entry);
    const isFull = changes.length === limits.kvPageMax || (bytes > limits.kvReadBytesMax && changes.length > 0);
    if (isFull) return { changes, next: changes[changes.length - 1].version };
    changes.push({ key, version, row: entry === null ? null : { key, ...entry } });
  }
  return { changes, next: last };
}
