/** POST …/pause and …/resume of a queue, a partition of it, or a group on it. */

import { type ConsumerPauseBody, limits, type PauseBody } from '@lanemq/protocol';
import * as v from 'valibot';
import type { Times } from '../../answers/mod.ts';
import { byHandler, type PauseTerms } from '../../core/mod.ts';
import { endpoint } from '../../http/endpoint.ts';
import { BadBody } from '../../http/exchange/bad-input.ts';
import * as field from '../../http/exchange/body-schema.ts';
import { resultErrors } from '../../http/exchange/error-format.ts';
import type { Answer } from '../../http/exchange/read-route.ts';
import { missingAnswer, ok } from '../../http/exchange/read-route.ts';
import { consumerPause } from './consumer-pause.ts';
import { pauseJson } from './http-json.ts';
import * as operations from './operations.ts';
import type { PauseOutcome, PauseRequest } from './views.ts';

type What = 'queue' | 'partition' | 'group';

export const pauseBody = field.object(
  {
    until: v.nullish(field.isoTime, null),
    by: v.nullish(field.shortString(limits.consumerBytesMax), ''),
    reason: v.nullish(field.shortString(limits.pauseReasonBytesMax), ''),
  } satisfies field.Entries<PauseBody>,
  // With a misspelt `until` the pause would never end.
  { message: 'the body must be a JSON object, or be left out', unknown: (name) => `a pause has no field ${name}` },
);

/** Throws `BadBody` for an end in the past. */
export function pauseTerms({ until, by, reason }: v.InferOutput<typeof pauseBody>, times: Times): PauseTerms {
  if (until !== null && until <= times.now()) throw new BadBody('until is in the past');
  return { untilTimeUs: until ?? 0, by, reason };
}

export const pause = (what: What) =>
  endpoint({
    errors: resultErrors,
    body: { name: 'bad consumer group body', schema: v.optional(pauseBody, {}) },
    input: ({ names, body, times }) => {
      const terms = body.until !== null || body.by || body.reason ? { terms: pauseTerms(body, times) } : {};
      return { ...targetOf(what, names), paused: true, ...terms };
    },
    operation: operations.pause,
    respond,
  });

export const resume = (what: What) =>
  endpoint({
    input: ({ names }) => ({ ...targetOf(what, names), paused: false }),
    operation: operations.pause,
    respond,
  });

function targetOf(what: What, [first, second = '']: readonly string[]): Pick<PauseRequest, What> {
  return {
    queue: what === 'group' ? second : first,
    partition: what === 'partition' ? second || 'Default' : null,
    group: what === 'group' ? first : null,
  };
}

function respond(outcome: PauseOutcome, request: PauseRequest, { times }: { readonly times: Times }): Answer {
  return missingAnswer(outcome) ?? ok(pauseJson(request, outcome, times));
}

const consumerPauseBody = field.object(
  {
    delayMs: field.range(`{name} must be a whole number from 1 to ${limits.dueDelayMsMax}`, 1, limits.dueDelayMsMax),
    partition: v.optional(field.nonEmpty('{name} must be a string that is not empty, or be omitted')),
    reason: v.nullish(field.string, ''),
  } satisfies field.Entries<ConsumerPauseBody>,
  { message: 'the body must be a JSON object with delayMs', unknown: (name) => `a pause has no field ${name}` },
);

function shortened(reason: string): string {
  const [line] = reason.split('\n', 1);
  return line.slice(0, new TextEncoder().encodeInto(line, new Uint8Array(limits.pauseReasonBytesMax)).read);
}

/** POST …/consumers/pause */
export const pauseForConsumer = endpoint({
  query: 'reject',
  body: { name: 'bad pause body', schema: consumerPauseBody },
  input: ({ names: [queue], body: { delayMs, partition = null, reason }, times }) => ({
    queue,
    partition,
    terms: { untilTimeUs: times.now() + delayMs * 1000, by: byHandler, reason: shortened(reason) },
  }),
  operation: consumerPause,
  respond: () => ok({ success: true }),
});
