/** Watches of keys that wait for a change. */
import type { Operation } from '../loop/operations.ts';
import { ParkedRequests, type Wait } from '../loop/parked.ts';
import type { KeyListener } from './key-writes.ts';

export interface WaitingWatch extends Operation {
  readonly namespacePlace: string;
  isAbout(place: string): boolean;
}

export function namespaceOf(place: string): string {
  return place.slice(0, place.indexOf('\0', place.indexOf('\0') + 1) + 1);
}

/** Watches that wait, by the namespace of their keys. */
export class KeyWatchers extends ParkedRequests<WaitingWatch> implements KeyListener {
  readonly #byNamespace = new Map<string, Set<Wait<WaitingWatch>>>();

  override add(wait: Wait<WaitingWatch>): void {
    super.add(wait);
    const { namespacePlace } = wait.request;
    const waiting = this.#byNamespace.get(namespacePlace);
    if (waiting === undefined) this.#byNamespace.set(namespacePlace, new Set([wait]));
    else waiting.add(wait);
  }

  override remove(wait: Wait<WaitingWatch>): void {
    super.remove(wait);
    const { namespacePlace } = wait.request;
    const waiting = this.#byNamespace.get(namespacePlace);
    waiting?.delete(wait);
    if (waiting?.size === 0) this.#byNamespace.delete(namespacePlace);
  }

  /** Wakes the watches of a key. */
  keyWritten(place: string): void {
    const namespace = namespaceOf(place);
    for (const wait of [...(this.#byNamespace.get(namespace) ?? [])]) if (wait.request.isAbout(place)) wait.wake();
  }
}
