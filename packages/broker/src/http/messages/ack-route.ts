/** POST /api/v1/ack and /api/v1/ack/batch. One handler serves both; the body shows whether it holds one item or many. */

import { binaryForms } from '@lanemq/protocol';
import { writeAckAnswer, writeAckCounts, writeAcked } from '../../answers/mod.ts';
import { isBinaryAck, type ScannedAck } from '../../codec/mod.ts';
import type { AckItems, AckOutcome, Refusal } from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import type { BodyBudget } from '../exchange/body-budget.ts';
import { BodyExchange } from '../exchange/body-exchange.ts';
import { prefers } from '../exchange/client-request.ts';
import { jsonType } from '../exchange/exchange.ts';
import { largeBodyBytes } from '../exchange/large-bodies.ts';
import { scanAck } from '../exchange/scan-body.ts';

export function statusWarning(status: string): string {
  return `the status ${status} is none of completed, failed, retry and dlq: it counts as failed`;
}

const noAnswer = new Uint8Array(0);

export function ack(call: Call): void {
  new AckExchange(call).start();
}

class AckExchange extends BodyExchange implements Reply<AckOutcome> {
  protected override readonly timedAs = 'ack';
  protected readonly bodyName = 'bad ack body';
  protected readonly badBodyCode = 'bad_body';
  #items: AckItems | null = null;
  #answer: Uint8Array = noAnswer;
  #answerType: string = jsonType;
  #wantsCounts = false;

  /** Small acks are admitted at once, however many requests are in flight. */
  protected get budget(): BodyBudget | null {
    return this.budgetUnlessSmall;
  }

  protected override isBinary(body: Uint8Array): boolean {
    return isBinaryAck(body);
  }

  protected received(body: Uint8Array): void {
    const { largeBodies } = this.services;
    const identity = this.services.identityFor(this.caller);
    if (body.length < largeBodyBytes) this.#ack(scanAck(body, identity), body);
    else {
      this.afterScan(largeBodies.scan('ack', body, identity), (scanned) => this.#ack(scanned));
    }
  }

  /** @param body missing = the thread that reads large bodies has taken it */
  #ack(scanned: ScannedAck, body?: Uint8Array): void {
    const { placement, supervisor, traffic } = this.services;
    if (!scanned.ok) {
      this.failBody(scanned.message);
      return;
    }
    const isPassed =
      body !== undefined &&
      placement?.passesAck(scanned.items, { exchange: this, body, answered: () => this.releaseBody() });
    if (isPassed) return;
    const { unknownStatuses } = scanned;
    if (unknownStatuses.length > 0) this.warnings = unknownStatuses.map(statusWarning);
    if (unknownStatuses.length > 0) this.services.tellUnknownStatus(scanned.group, statusWarning(unknownStatuses[0]));
    this.#items = scanned.items;
    this.#wantsCounts = scanned.wantsCounts === true;
    supervisor.handedOver(this);
    traffic.ack(scanned.group, scanned.items, this);
  }

  encode(outcome: AckOutcome): void {
    const items = this.#items;
    if (items === null || this.answered) return;
    const { writer } = this.services;
    writer.reset();
    const needsJson = items.results !== undefined || this.caller.request?.wantsResponse === true;
    if (this.#wantsCounts) writeAckCounts(writer, items, outcome);
    else if (!needsJson && prefers(this.call.request, binaryForms.acked) && writeAcked(writer, outcome))
      this.#answerType = binaryForms.acked;
    else writeAckAnswer(writer, items, outcome);
    this.#answer = this.services.takeAnswer();
    this.keepResponse(200, this.#answer);
    this.#items = null;
  }

  send(failure: Refusal | null): void {
    this.#items = null;
    this.releaseBody();
    if (failure === null) this.answerBytes(200, this.#answerType, this.#answer);
    else this.refuse(failure);
  }
}
