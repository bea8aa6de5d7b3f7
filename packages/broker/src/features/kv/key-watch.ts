/** Watches of keys. A watch without changes to tell waits for a change, or for the end of its time. */
import {
  isWatched,
  type KvChanges,
  type KvWatchCommand,
  type Refusal,
  readKvChanges,
  watchedPlace,
} from '../../core/mod.ts';
import type { Caller, Reply } from '../../engine/mod.ts';
import { namespaceOf, type WaitingWatch } from '../../runtime/changes/key-watchers.ts';
import { isRefusal } from '../../runtime/loop/operations.ts';
import { Wait } from '../../runtime/loop/parked.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { FetchedFacts } from '../../runtime/store/store-access.ts';

export class KeyWatch implements WaitingWatch {
  readonly caller: Caller;
  readonly facts = new FetchedFacts();
  #watched = '';
  readonly #session: Session;
  readonly #command: KvWatchCommand;
  readonly #reply: Reply<KvChanges>;
  readonly #wait: Wait<WaitingWatch>;
  #refusal: Refusal | null = null;

  constructor(session: Session, command: KvWatchCommand, waitMs: number, reply: Reply<KvChanges>) {
    this.#session = session;
    this.#command = command;
    this.#reply = reply;
    this.caller = reply.caller;
    this.#wait = new Wait(session, session.parkedWatches, this, waitMs);
  }

  get namespacePlace(): string {
    return namespaceOf(this.#watched);
  }

  isAbout(place: string): boolean {
    return isWatched(place, this.#watched, this.#command.isPrefix);
  }

  decide(): 'done' | 'parked' {
    const watched = watchedPlace(this.#session.context, this.#command);
    if (typeof watched === 'string') this.#watched = watched;
    const outcome = readKvChanges(this.#session.context, this.#command);
    if (isRefusal(outcome)) this.#refusal = outcome;
    else if (outcome.changes.length === 0 && this.#command.after !== null && this.#wait.park()) return 'parked';
    else this.#reply.encode(outcome);
    return 'done';
  }

  /** The client has gone. */
  cancel(): void {
    this.#wait.cancel();
  }

  release(failure: Refusal | null): void {
    this.#reply.send(failure ?? this.#refusal);
  }
}
