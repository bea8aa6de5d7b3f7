/** GET /api/v1/ephemeral/pop */

import { type EphemeralPopped, limits } from '@lanemq/protocol';
import { writeEphemeralPop } from '../../answers/mod.ts';
import { defaultGroup, type Refusal } from '../../core/mod.ts';
import type { EphemeralDelivered, EphemeralPopRequest } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { BadParameter } from '../exchange/bad-input.ts';
import { exchangeOf } from '../exchange/exchange.ts';
import { QueryParameters } from '../exchange/query-parameters.ts';
import { admitLargeResponse, clamped } from '../exchange/read-route.ts';
import { tooManyWaits } from '../exchange/wait-memory.ts';
import { asksAsQueen } from '../queen-mode.ts';
import { BadEphemeralRequest, readName } from './names.ts';
import { routedPart } from './routed-part.ts';

interface ReadPop {
  readonly query: string;
  readonly request: EphemeralPopRequest;
  readonly warnings: readonly string[];
}

/** This code tells the forwarder that the pop has taken nothing. */
const withdrawn: Refusal = { ok: false, code: 'owner_moved', message: 'the pop was cancelled: nothing was done' };

/** What was read last: a consumer sends the same query again and again. */
let last: ReadPop | null = null;

/** Throws BadParameter or BadEphemeralRequest. */
function readQuery(query: string): ReadPop {
  if (last?.query === query) return last;
  const parameters = new QueryParameters(query);
  last = { query, request: readPop(parameters), warnings: parameters.warnings() };
  return last;
}

function readPop(parameters: QueryParameters): EphemeralPopRequest {
  const partition = parameters.name('partition');
  const group = parameters.name('group');
  const waits = parameters.flag('wait');
  const timeoutMs = clamped(parameters.integer('timeout'), limits.ephemeralWaitMsDefault, limits.ephemeralWaitMsMax, 0);
  const commits = parameters.flag('commitOnDelivery');
  return {
    queue: readName('queue', parameters.name('queue')),
    partition: partition === null ? null : readName('partition', partition),
    group: group === null ? defaultGroup : readName('group', group),
    batch: clamped(parameters.integer('batch'), 1, limits.ephemeralBatchMax),
    waitMs: waits ? timeoutMs : 0,
    commitOnDelivery: parameters.flag('autoAck') || commits,
  };
}

export function popEphemeral(call: Call): void {
  const exchange = exchangeOf(call);
  const { engine } = exchange.services;
  let read: ReadPop;
  try {
    read = readQuery(call.query);
  } catch (error) {
    if (!(error instanceof BadParameter || error instanceof BadEphemeralRequest)) throw error;
    exchange.fail('ephemeral_bad_request', error.message);
    return;
  }
  const isWaitRefused = read.request.waitMs > 0 && call.services.waitMemory.hasTooManyConnections;
  const request = isWaitRefused ? { ...read.request, waitMs: 0 } : read.request;
  exchange.warnings = read.warnings;
  if (!admitLargeResponse(exchange)) return;
  const answer = (outcome: EphemeralDelivered | Refusal): void => {
    if ('ok' in outcome) {
      exchange.refuse(outcome);
      return;
    }
    if (outcome.messages.length === 0) {
      if (isWaitRefused) exchange.refuse(tooManyWaits);
      else exchange.answerValue(200, { queue: request.queue, messages: [] } satisfies EphemeralPopped);
      return;
    }
    const { writer } = exchange.services;
    writer.reset();
    writeEphemeralPop(writer, request.queue, outcome, asksAsQueen(call) ? 1 : 0);
    exchange.answerJson(200, exchange.services.takeAnswer());
  };
  const queue = routedPart(call, request.queue);
  let leave: (() => boolean) | null = null;
  let isCancelled = false;
  engine.ephemeral.prepare(call.caller, queue, request, (refusal) => {
    if (isCancelled) return;
    if (refusal !== null) answer(refusal);
    else leave = engine.ephemeral.pop(call.caller, queue === request.queue ? request : { ...request, queue }, answer);
  });
  if (exchange.answered) return;
  const cancel = (): boolean => {
    isCancelled = true;
    return leave?.() ?? true;
  };
  exchange.cancelWith(cancel);
  call.response.once('cancel', () => cancel() && exchange.refuse(withdrawn));
}
