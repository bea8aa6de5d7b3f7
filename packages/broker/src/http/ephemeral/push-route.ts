/** POST /api/v1/ephemeral/push */

import { limits } from '@lanemq/protocol';
import { scanEphemeralPush } from '../../codec/mod.ts';
import type { Refusal } from '../../core/mod.ts';
import type { SentPayloads } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import type { BodyBudget } from '../exchange/body-budget.ts';
import { BodyExchange } from '../exchange/body-exchange.ts';
import { BadEphemeralRequest, readName } from './names.ts';
import { routedPart } from './routed-part.ts';

export function pushEphemeral(call: Call): void {
  new EphemeralPushExchange(call).start();
}

class EphemeralPushExchange extends BodyExchange {
  protected readonly bodyName = 'bad ephemeral push body';
  protected readonly badBodyCode = 'ephemeral_bad_request';

  protected override bodyBytesMax(): number {
    return Math.min(limits.ephemeralPushBytesMax, this.services.options.maxBodyBytes);
  }

  protected get budget(): BodyBudget | null {
    return this.isSmall ? this.services.smallPushBudget : this.services.pushBudget;
  }

  protected override get keepsBody(): boolean {
    return false;
  }

  protected received(body: Uint8Array): void {
    const scanned = scanEphemeralPush(body);
    if (!scanned.ok) {
      this.badBody(scanned.message);
      return;
    }
    const { slices, count } = scanned;
    let queue: string;
    let partition: string;
    try {
      queue = readName('queue', scanned.queue);
      partition = readName('partition', scanned.partition ?? 'Default');
    } catch (error) {
      if (!(error instanceof BadEphemeralRequest)) throw error;
      this.badBody(error.message);
      return;
    }
    if (!this.authorize({ queue, partition })) return;
    const name = routedPart(this.call, queue);
    const payloads = { bytes: body, slices, count };
    this.services.engine.ephemeral.prepare(this.caller, name, { partition, payloads }, (refusal) => {
      // A client that gave up may have pushed its next message already.
      if (!this.response.destroyed) this.#push(name, partition, payloads, refusal);
    });
    // The push waits, and the body's memory will be used again.
    if (!this.answered) payloads.bytes = Buffer.from(body);
  }

  #push(queue: string, partition: string, payloads: SentPayloads, unlessRepeated: Refusal | null): void {
    const { caller } = this;
    const { ephemeral } = this.services.engine;
    const refusal = ephemeral.once(
      caller.request?.id,
      caller.tenant,
      () => unlessRepeated ?? ephemeral.push(caller, queue, partition, payloads),
    );
    if (refusal === null) this.answerJson(201, Buffer.from(`{"pushed":${payloads.count}}`));
    else this.refuse(refusal);
  }
}
