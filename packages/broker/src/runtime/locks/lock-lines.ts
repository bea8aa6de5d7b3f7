/**
 * Acquires that wait, a line for each lock: first come, first served. An owner whose wait is over keeps its place for some seconds,
 * so that a client may wait longer than one request lasts. A slot that is free meanwhile goes to the next who waits. A second
 * request of an owner takes the place of the first.
 */
import { limits } from '@lanemq/protocol';
import { kvPlace, lockKey } from '../../core/mod.ts';
import type { Caller } from '../../engine/mod.ts';
import { LinkedList, ListNode } from '../../platform/base/linked-list.ts';
import type { KeyListener } from '../changes/key-writes.ts';
import type { Operation } from '../loop/operations.ts';
import { ParkedRequests, type Wait } from '../loop/parked.ts';
import type { Session } from '../loop/session.ts';
import { FetchedFacts } from '../store/store-access.ts';
import type { LockCall } from './lock-call.ts';

type LockWait = Wait<LockCall>;

class Place extends ListNode<Place> {
  /** Null = the owner does not wait at the moment. */
  wait: LockWait | null = null;
  /** Cancels the timer that gives up the place; null = there is none. */
  keep: (() => void) | null = null;
}

class Line {
  readonly caller: Caller;
  readonly places = new LinkedList<Place>();
  /** By owner; a request without one has its place alone. */
  readonly byOwner = new Map<string | LockWait, Place>();
  /** Stamp at which the lock is looked at again, because a holder's time is over by then. */
  lookUs = Number.POSITIVE_INFINITY;
  cancelLook: (() => void) | null = null;

  constructor(caller: Caller) {
    this.caller = caller;
  }
}

/** Name of the line of a lock: the place at which the keys of its slots begin. */
export function lineOf({ tenant }: Caller, namespace: string, name: string): string {
  return kvPlace(tenant, namespace, lockKey(name, ''));
}

export class LockLines extends ParkedRequests<LockCall> implements KeyListener {
  readonly #session: Session;
  readonly #lines = new Map<string, Line>();
  /** Tokens of new grants that no response has carried yet. */
  readonly unsentTokens = new Set<number>();

  constructor(session: Session) {
    super();
    this.#session = session;
  }

  override add(wait: LockWait): void {
    super.add(wait);
    const { caller, line: name, owner } = wait.request;
    let line = this.#lines.get(name);
    if (line === undefined) {
      line = new Line({ ...caller, request: undefined });
      this.#lines.set(name, line);
    }
    let place = line.byOwner.get(owner ?? wait);
    if (place === undefined) {
      place = new Place();
      line.places.add(place);
      line.byOwner.set(owner ?? wait, place);
    }
    place.wait?.end();
    place.keep?.();
    place.keep = null;
    place.wait = wait;
  }

  override remove(wait: LockWait): void {
    super.remove(wait);
    const { line: name, owner } = wait.request;
    const place = this.#lines.get(name)?.byOwner.get(owner ?? wait);
    if (place?.wait !== wait) return;
    place.wait = null;
    if (owner === null) this.#giveUp(name, wait);
    else place.keep = this.#session.host.scheduler.after(limits.lockPlaceMs, () => this.#giveUp(name, owner));
  }

  #giveUp(name: string, owner: string | LockWait): void {
    const line = this.#lines.get(name);
    const place = line?.byOwner.get(owner);
    if (line === undefined || place === undefined) return;
    place.keep?.();
    line.places.remove(place);
    line.byOwner.delete(owner);
    if (line.places.size > 0) return;
    line.cancelLook?.();
    this.#lines.delete(name);
  }

  /** True when somebody waits in the line. */
  isAwaited(name: string): boolean {
    for (const { wait } of this.#lines.get(name)?.places ?? []) if (wait !== null) return true;
    return false;
  }

  /** Gives free slots to those who have waited longest. Called while an operation of the same tenant is decided. */
  serve(name: string): void {
    const line = this.#lines.get(name);
    if (line === undefined) return;
    for (const { wait } of line.places) {
      if (wait === null) continue;
      const { request } = wait;
      if (this.#session.idempotency.isSuperseded(request.caller)) {
        wait.end();
        continue;
      }
      const freeUs = request.tryAgain();
      if (freeUs !== null) {
        this.lookAt(name, freeUs);
        return;
      }
      wait.leave();
      this.#giveUp(name, request.owner ?? wait);
      this.#session.turns.hold(request);
    }
  }

  /** Serves the line at a stamp at which a slot may be free. */
  lookAt(name: string, stampUs: number): void {
    const line = this.#lines.get(name);
    if (line === undefined || line.lookUs <= stampUs) return;
    line.cancelLook?.();
    line.lookUs = stampUs;
    const { context, host } = this.#session;
    const delayMs = Math.ceil(Math.max(0, stampUs - context.nowUs) / 1000);
    line.cancelLook = host.scheduler.after(delayMs, () => {
      line.lookUs = Number.POSITIVE_INFINITY;
      this.#serveSoon(name, line);
    });
  }

  #serveSoon(name: string, { caller }: Line): void {
    const serving: Operation = {
      caller,
      facts: new FetchedFacts(),
      decide: () => {
        this.serve(name);
        return 'parked';
      },
      release: () => undefined,
    };
    this.#session.submit(serving);
  }

  /** Somebody may have deleted a slot's key by hand. */
  keyWritten(place: string): void {
    const name = place.slice(0, place.lastIndexOf('#') + 1);
    const line = this.#lines.get(name);
    if (line === undefined) return;
    const { context, state } = this.#session;
    if (state.kv.find(place, context.nowUs) === null) this.#serveSoon(name, line);
  }
}
