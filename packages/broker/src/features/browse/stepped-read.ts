/** Reads that take several steps, some of them on disk. */

import type { Refusal } from '../../core/mod.ts';
import type { Caller, Reply } from '../../engine/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import type { Walk } from '../../runtime/loop/walk.ts';
import { failedRead } from '../../runtime/reads/failed-read.ts';
import type { Sight } from '../../runtime/reads/sight.ts';
import { sightOf } from '../../runtime/reads/sight.ts';

export class Refused extends Error {
  readonly refusal: Refusal;

  constructor(refusal: Refusal) {
    super(refusal.message);
    this.refusal = refusal;
  }
}

/** Resolves with the outcome of a walk when everything that it saw is durable. */
export function walked<Outcome extends object | null>(
  session: Session,
  caller: Caller,
  begin: (sight: Sight) => Walk<Outcome>,
): Promise<Outcome> {
  return asked<Outcome>(caller, (reply) => session.walk(() => begin(sightOf(session)), reply));
}

/** Resolves with the outcome of an operation, or rejects with its refusal. */
export function asked<Outcome>(caller: Caller, run: (reply: Reply<Outcome>) => void): Promise<Outcome> {
  return new Promise((resolve, reject) => {
    let outcome: Outcome | null = null;
    run({
      caller,
      encode: (encoded) => {
        outcome = encoded;
      },
      send: (failure) => {
        if (failure === null) resolve(outcome as Outcome);
        else reject(new Refused(failure));
      },
    });
  });
}

/** Responds with the result of `read`, or with the refusal of one of its walks. */
export function readInSteps<Outcome>(
  session: Session,
  what: string,
  reply: Reply<Outcome>,
  read: () => Promise<Outcome>,
): void {
  read().then(
    (outcome) => {
      reply.encode(outcome);
      reply.send(null);
    },
    (error: unknown) => {
      if (error instanceof Refused) reply.send(error.refusal);
      else reply.send(failedRead(session, `${what} could not be read`, error));
    },
  );
}

/** Reads what a request is about, then calls `next`, or sends the refusal. */
export function readThen<Found>(
  session: Session,
  what: string,
  reply: Pick<Reply<never>, 'caller' | 'send'>,
  read: (caller: Caller) => Promise<Found>,
  next: (found: Found) => void,
): void {
  // The read changes nothing, so it must not write the request's audit entry.
  const { audit, ...caller } = reply.caller;
  let outcome: Found;
  const searched: Reply<Found> = {
    caller,
    encode: (encoded) => {
      outcome = encoded;
    },
    send: (failure) => (failure === null ? next(outcome) : reply.send(failure)),
  };
  readInSteps(session, what, searched, () => read(caller));
}

/** A walk that ends at once. */
// biome-ignore lint/correctness/useYield: there is nothing to walk over
export function* found<Outcome>(outcome: Outcome): Walk<Outcome> {
  return outcome;
}
