/** POST …/pause and …/resume of a queue, a partition of it, or a group on it. */
import { limits, type PauseBody } from '@lanemq/protocol';
import { parseIsoTime, pauseJson, pauseMissingJson } from '../../answers/mod.ts';
import type { PauseTerms } from '../../core/mod.ts';
import type { PauseOutcome, PauseRequest } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { type Exchange, exchangeOf } from '../exchange/exchange.ts';
import { errorAnswer, jsonAnswer, replyWith } from '../exchange/read-route.ts';
import { isObject, parseJson, type Unread } from '../exchange/small-body.ts';
import { unknownName } from '../exchange/unknown-names.ts';
import { GroupExchange } from './group-exchange.ts';

type What = 'queue' | 'partition' | 'group';

export function pause(what: What): (call: Call) => void {
  return (call) => {
    const run = (exchange: GroupExchange, body: Uint8Array): void => {
      const terms = readTerms(body, exchange.services.times.now());
      if (typeof terms === 'string') exchange.refuseRequest(400, terms);
      else setPaused(exchange, { ...targetOf(what, call), paused: true, ...(terms === null ? {} : { terms }) });
    };
    new GroupExchange(call, run).start();
  };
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

const pauseFields: readonly (keyof PauseBody)[] = ['until', 'by', 'reason'];

/** The terms in a body, null when it has none; a text says why the body is wrong. `nowUs` is a time. */
function readTerms(body: Uint8Array, nowUs: number): PauseTerms | null | string {
  if (body.length === 0) return null;
  const value = parseJson(body);
  if (!isObject(value)) return 'the body must be a JSON object, or be left out';
  // With a misspelt `until` the pause would never end.
  const unknown = unknownName(Object.keys(value), pauseFields);
  if (unknown !== null) return `a pause has no field ${unknown}`;
  const { until, by, reason }: Unread<PauseBody> = value;
  const untilTimeUs = until == null ? 0 : typeof until === 'string' ? parseIsoTime(until) : undefined;
  if (untilTimeUs === undefined) return 'until must be an ISO-8601 time, such as 2026-10-02T09:14:03Z';
  if (until != null && untilTimeUs <= nowUs) return 'until is in the past';
  if (!isShort(by, limits.consumerBytesMax)) return `by must be a string of at most ${limits.consumerBytesMax} bytes`;
  if (!isShort(reason, limits.pauseReasonBytesMax)) {
    return `reason must be a string of at most ${limits.pauseReasonBytesMax} bytes`;
  }
  const isTold = until != null || by || reason;
  return isTold ? { untilTimeUs, by: by ?? '', reason: reason ?? '' } : null;
}

function isShort(value: unknown, bytesMax: number): value is string | null | undefined {
  return value == null || (typeof value === 'string' && Buffer.byteLength(value) <= bytesMax);
}
