/** POST …/pause and …/resume of a queue, a partition of it, or a group on it. */

import { limits, type PauseBody } from '@lanemq/protocol';
import * as v from 'valibot';
import { pauseJson, pauseMissingJson } from '../../answers/mod.ts';
import type { PauseOutcome, PauseRequest } from '../../engine/mod.ts';
import type { Call, Handler } from '../call.ts';
import { BadBody } from '../exchange/bad-input.ts';
import * as field from '../exchange/body-schema.ts';
import { resultErrors } from '../exchange/error-format.ts';
import { type Exchange, exchangeOf } from '../exchange/exchange.ts';
import { withBody } from '../exchange/json-exchange.ts';
import { errorAnswer, jsonAnswer, replyWith } from '../exchange/read-route.ts';

type What = 'queue' | 'partition' | 'group';

const pauseBody = field.object(
  {
    until: v.nullish(field.isoTime, null),
    by: v.nullish(field.shortString(limits.consumerBytesMax), ''),
    reason: v.nullish(field.shortString(limits.pauseReasonBytesMax), ''),
  } satisfies field.Entries<PauseBody>,
  // With a misspelt `until` the pause would never end.
  { message: 'the body must be a JSON object, or be left out', unknown: (name) => `a pause has no field ${name}` },
);

export function pause(what: What): Handler {
  const options = { name: 'bad consumer group body', errors: resultErrors };
  return withBody(v.optional(pauseBody, {}), options, (exchange, { until, by, reason }) => {
    if (until !== null && until <= exchange.services.times.now()) throw new BadBody('until is in the past');
    const terms = until !== null || by || reason ? { terms: { untilTimeUs: until ?? 0, by, reason } } : {};
    setPaused(exchange, { ...targetOf(what, exchange.call), paused: true, ...terms });
  });
}

export function resume(what: What): (call: Call) => void {
  return (call) => setPaused(exchangeOf(call), { ...targetOf(what, call), paused: false });
}

function targetOf(what: What, { names: [first, second = ''] }: Call): Pick<PauseRequest, What> {
  return {
    queue: what === 'group' ? second : first,
    partition: what === 'partition' ? second || 'Default' : null,
    group: what === 'group' ? first : null,
  };
}

function setPaused(exchange: Exchange, request: PauseRequest): void {
  const { supervisor, times } = exchange.services;
  supervisor.handedOver(exchange);
  exchange.queues.groups.pause(
    request,
    replyWith<PauseOutcome>(exchange, (outcome) =>
      outcome.missing === null
        ? jsonAnswer(200, pauseJson(request, outcome, times))
        : errorAnswer(pauseMissingJson(outcome.missing)),
    ),
  );
}
