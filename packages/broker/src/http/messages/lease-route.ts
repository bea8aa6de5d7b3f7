/** POST /api/v1/lease/{leaseId}/extend */

import { type ExtendBody, limits } from '@lanemq/protocol';
import { extendJson } from '../../answers/mod.ts';
import { type ExtendOutcome, leaseStampOf, type Refusal } from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { headerOf } from '../exchange/client-request.ts';
import { isObject, parseJson, SmallBodyExchange, type Unread } from '../exchange/small-body.ts';
import { unknownName } from '../exchange/unknown-names.ts';
import { confirmName } from '../forwarding/headers.ts';

/** Seconds in a body. A missing or unreadable body means the default. */
function secondsOf(value: unknown): number {
  const { seconds } = isObject(value) ? (value as Unread<ExtendBody>) : {};
  if (typeof seconds !== 'number' || !Number.isInteger(seconds)) return limits.leaseSecondsDefault;
  return Math.min(Math.max(seconds, 1), limits.leaseSecondsMax);
}

/** What a body asks for that the lease does not get. */
function warningsOf(value: unknown, seconds: number): string[] {
  const { seconds: asked = null, ...others }: Unread<ExtendBody> = isObject(value) ? value : { seconds: value };
  const unknown = unknownName(Object.keys(others), ['seconds']);
  const range = `a whole number from 1 to ${limits.leaseSecondsMax}`;
  return [
    ...(unknown === null ? [] : [`the field ${unknown} is ignored`]),
    ...(asked === null || asked === seconds ? [] : [`seconds must be ${range}, so ${seconds} is used`]),
  ];
}

export function extendLease(call: Call): void {
  new ExtendExchange(call).start();
}

class ExtendExchange extends SmallBodyExchange implements Reply<ExtendOutcome> {
  protected readonly bodyName = 'bad lease body';
  #answer: object = {};

  get #leaseId(): string {
    return this.call.names[0];
  }

  protected received(body: Uint8Array): void {
    const { engine, supervisor } = this.services;
    supervisor.handedOver(this);
    const leaseId = Buffer.from(this.#leaseId);
    const value = parseJson(body);
    const seconds = secondsOf(value);
    this.warnings = warningsOf(value, seconds);
    const confirms = headerOf(this.call.request, confirmName) !== undefined;
    engine.extendLease(leaseStampOf(engine.identity, leaseId, 0, leaseId.length), seconds, this, confirms);
  }

  protected override badBody(): void {
    this.received(new Uint8Array(0));
  }

  encode(outcome: ExtendOutcome): void {
    this.#answer = extendJson(this.#leaseId, outcome, this.services.times);
    if (this.caller.request !== undefined) this.keepResponse(200, Buffer.from(JSON.stringify(this.#answer)));
  }

  send(failure: Refusal | null): void {
    if (failure === null) this.answerValue(200, this.#answer);
    else this.refuse(failure);
  }
}
