/** POST /api/v1/lease/{leaseId}/extend */

import { type ExtendBody, limits } from '@lanemq/protocol';
import { extendJson } from '../../answers/mod.ts';
import { DeclaredFields } from '../../codec/mod.ts';
import { type ExtendOutcome, leaseStampOf, type Refusal } from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { BadBody } from '../exchange/bad-input.ts';
import { headerOf } from '../exchange/client-request.ts';
import { resultErrors } from '../exchange/error-format.ts';
import { isEmptyList, isObject, parseJson, SmallBodyExchange, type Unread } from '../exchange/small-body.ts';
import { confirmName } from '../forwarding/headers.ts';

const bodyFields = new DeclaredFields('a lease extension', ['seconds'] satisfies (keyof ExtendBody)[]);

/** The seconds that a body asks for. Throws BadBody. */
function secondsOf(body: Uint8Array): number {
  const sent = body.length === 0 ? null : parseJson(body);
  if (sent === null || isEmptyList(sent)) return limits.leaseSecondsDefault;
  if (!isObject(sent)) throw new BadBody('the body must be a JSON object with seconds, or be left out');
  const undeclared = bodyFields.faultIn(Object.entries(sent));
  if (undeclared !== null) throw new BadBody(undeclared);
  const seconds = (sent as Unread<ExtendBody>).seconds ?? limits.leaseSecondsDefault;
  if (typeof seconds !== 'number') throw new BadBody('seconds must be a number');
  return seconds;
}

export function extendLease(call: Call): void {
  new ExtendExchange(call).start();
}

class ExtendExchange extends SmallBodyExchange implements Reply<ExtendOutcome> {
  protected readonly bodyName = 'bad lease body';
  override errors = resultErrors;
  #answer: object = {};

  get #leaseId(): string {
    return this.call.names[0];
  }

  protected received(body: Uint8Array): void {
    this.rejectingInvalid(() => this.#extend(secondsOf(body)));
  }

  #extend(asked: number): void {
    const { engine, supervisor } = this.services;
    supervisor.handedOver(this);
    const leaseId = Buffer.from(this.#leaseId);
    const seconds = Math.min(Math.max(asked, 1), limits.leaseSecondsMax);
    if (seconds !== asked)
      this.warnings = [`seconds must be from 1 to ${limits.leaseSecondsMax}, so ${seconds} is used`];
    const confirms = headerOf(this.call.request, confirmName) !== undefined;
    engine.extendLease(leaseStampOf(engine.identity, leaseId, 0, leaseId.length), seconds, this, confirms);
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
