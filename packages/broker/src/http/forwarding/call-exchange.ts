/** POST /internal/shards/N/call: another broker runs an operation in a shard that this one owns. */

import type { ForwardedResponse } from '../../cluster/transport/forwarded.ts';
import { callType, decodeCall, encodeCall, scopedCallPrefix } from '../../cluster/transport/peer/call-encoding.ts';
import type { Refusal } from '../../core/mod.ts';
import { ownerMoved } from '../../routing/shard-owner.ts';
import { type CallResult, type Context, noTenant, type ShardCall } from '../../routing/transport.ts';
import type { Call } from '../call.ts';
import type { BodyBudget } from '../exchange/body-budget.ts';
import { BodyExchange } from '../exchange/body-exchange.ts';
import { headerOf } from '../exchange/client-request.ts';
import { Forward, internalRoute, mainThread } from './forward.ts';
import { respond } from './relay.ts';
import { isTenantCall } from './replica-tenants.ts';

/** A scanned batch of tiny items is several times as large as the body that it came from. */
const scannedGrowthMax = 16;

export class CallExchange extends BodyExchange {
  protected readonly bodyName = 'bad call';
  protected readonly badBodyCode = 'bad_request';
  readonly #shard: number;

  constructor(call: Call, shard: number) {
    super(call);
    this.#shard = shard;
  }

  /** Not that of pushes: two brokers that have filled it with batches would wait for each other to admit the parts. */
  protected get budget(): BodyBudget | null {
    return this.isSmall ? null : this.services.bodyBudget;
  }

  protected override bodyBytesMax(): number {
    return scannedGrowthMax * super.bodyBytesMax();
  }

  protected override isBinary(): boolean {
    return headerOf(this.request, 'content-type') === callType;
  }

  protected received(body: Uint8Array): void {
    let sent: ShardCall & { readonly context?: Context };
    try {
      sent = decodeCall(body) as typeof sent;
      if (sent.context?.scope !== undefined) sent = { ...sent, name: sent.name.slice(scopedCallPrefix.length) };
      if (!this.services.options.operations.has(sent.name))
        throw new Error(`unknown operation ${JSON.stringify(sent.name)}`);
    } catch (error) {
      this.badBody((error as Error).message);
      return;
    }
    const { listener, router } = this.services;
    if (listener !== null && isTenantCall(sent)) {
      this.#refer(body);
      return;
    }
    if (!router.isOwner(this.#shard)) {
      this.#finish(ownerMoved);
      return;
    }
    const cancel = router.transports[this.#shard].call(sent.context ?? noTenant, sent, {
      answered: (done) => this.#finish(done),
      failed: (failure, message) =>
        this.#finish(failure === 'unknown' ? { ok: false, code: 'outcome_unknown', message } : ownerMoved),
    });
    this.response.once('close', cancel);
  }

  #refer(body: Uint8Array): void {
    const finish = (response: ForwardedResponse | Refusal): void => {
      this.releaseBody();
      respond(this, response);
    };
    new Forward(this.call, internalRoute, mainThread, { body }).send({ answered: finish, refused: finish });
  }

  #finish(result: CallResult | Refusal): void {
    this.releaseBody();
    if ('code' in result) this.refuse(result);
    else this.answerBytes(200, callType, encodeCall(result));
  }
}
