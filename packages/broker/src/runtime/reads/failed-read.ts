import type { Refusal } from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import type { Session } from '../loop/session.ts';
import { StoreDamage } from '../store/store-access.ts';

export function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error));
}

/**
 * Logs a failed read and returns the refusal for the client. A read that failed because its session has ended is not logged: its
 * store was closed, and that says nothing of the disk.
 */
export function failedRead({ host, tally, turns }: Session, what: string, error: unknown): Refusal {
  if (turns.ended !== null) return turns.ended;
  const { message } = asError(error);
  if (error instanceof StoreDamage) tally.noteDamage(error);
  else host.log('error', `${what}: ${message}`);
  return { ok: false, code: 'internal', message };
}

/** The reply for a decision whose output must be completed from disk: `read` runs once the decision is durable. */
export function thenRead<Found, Output>(
  session: Session,
  what: string,
  reply: Reply<Output>,
  read: (found: Found) => Promise<Output>,
): Reply<Found> {
  let found: Found;
  return {
    caller: reply.caller,
    encode: (outcome) => {
      found = outcome;
    },
    send: (failure) => {
      if (failure !== null) {
        reply.send(failure);
        return;
      }
      read(found).then(
        (output) => {
          reply.encode(output);
          reply.send(null);
        },
        (error: unknown) => reply.send(failedRead(session, `${what} could not be read`, error)),
      );
    },
  };
}
