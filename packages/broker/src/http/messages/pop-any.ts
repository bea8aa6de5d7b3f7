/**
 * One long poll for several queues. It is an ordinary pop of each, so limits, wake-ups and diagnostics need no special case.
 * The first pop with an outcome cancels the others within its decision, before they can lease anything. They may
 * not have been decided by then, so the first pop registers the group on all queues.
 */
import { limits } from '@lanemq/protocol';
import type { PopOutcome } from '../../core/mod.ts';
import type { Cancel, Engine, PopRequest, ReadReply } from '../../engine/mod.ts';
import { parameterOf } from '../access/route-grants.ts';
import type { Visit } from '../call.ts';

export const badQueueList = `anyOf must be a JSON array of 1 to ${limits.popQueuesMax} queue names`;

/** Empty if the parameter is missing or invalid. */
export function listedQueues(visit: Visit): string[] {
  try {
    const names: unknown = JSON.parse(parameterOf(visit, 'anyOf') ?? '');
    const isList = Array.isArray(names) && names.length <= limits.popQueuesMax;
    // Half of a surrogate pair has no UTF-8, so no queue has such a name.
    return isList && names.every((name) => typeof name === 'string' && /^\P{Cs}+$/u.test(name)) ? names : [];
  } catch {
    return [];
  }
}

export function popAny(
  engine: Engine,
  queues: readonly string[],
  request: PopRequest,
  reply: ReadReply<PopOutcome>,
): Cancel {
  const cancels: Cancel[] = [];
  let winner = -1;
  const cancelExcept = (kept: number): void => {
    for (const [index, cancel] of cancels.entries()) if (index !== kept) cancel();
  };
  const win = (index: number): void => {
    if (winner < 0) cancelExcept(index);
    winner = index;
  };
  for (let index = 0; index < queues.length && winner < 0; index++) {
    const part: ReadReply<PopOutcome> = {
      caller: reply.caller,
      reserve: (bytes) => (winner < 0 ? (reply.reserve?.(bytes) ?? null) : null),
      encode(outcome) {
        win(index);
        reply.encode(outcome);
      },
      send(failure) {
        win(index);
        reply.send(failure);
      },
    };
    const own: Partial<PopRequest> = {
      target: { kind: 'queue', queue: queues[index] },
      wait: true,
      anyOf: queues,
      ...(index === 0 && { registersOn: queues }),
    };
    cancels.push(engine.pop(Object.assign({}, request, own), part));
  }
  return () => cancelExcept(-1);
}
