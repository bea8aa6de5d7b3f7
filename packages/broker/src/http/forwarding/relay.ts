/** Relays a request to the shard that serves it, and the response back, both unchanged. */

import type { ForwardedResponse } from '../../cluster/transport/forwarded.ts';
import { defaultTenantName, type Refusal, stalePlacement } from '../../core/mod.ts';
import type { Receiver } from '../../routing/delivery.ts';
import type { Cancel } from '../../routing/transport.ts';
import { refuseAccess } from '../access/challenge.ts';
import { anonymous } from '../access/identity.ts';
import type { Call, Route } from '../call.ts';
import type { BodyBudget } from '../exchange/body-budget.ts';
import { BodyExchange } from '../exchange/body-exchange.ts';
import { errorsOfPath } from '../exchange/error-format.ts';
import { EventStream } from '../exchange/event-stream.ts';
import type { Exchange } from '../exchange/exchange.ts';
import type { Destination } from '../gates.ts';
import { Forward, type ForwardedRoute, mainThread, noBody } from './forward.ts';
import { deliveryName, deliveryShardName, dropUnasked, isStale, numberIn } from './headers.ts';

export type RelayedRoute = ForwardedRoute & Pick<Route, 'takesBody' | 'isEndless'>;

export function relay(call: Call, route: RelayedRoute, to: Destination): void {
  if (route.isEndless === true) new EventRelay(call).ignoreBody().start(route, to);
  else new Relay(call, route, to).start();
}

export function respond(exchange: Exchange, response: ForwardedResponse | Refusal): void {
  if ('status' in response) settleLease(exchange, response);
  if ('code' in response && response.code === 'auth_required') refuseAccess(exchange, response);
  else if ('code' in response) exchange.refuse(response);
  else if (isStale(response) && exchange.call.routed !== undefined) exchange.refuse(stalePlacement);
  else if (lacksRoute(response)) exchange.fail('retry', 'this route needs every broker of the cluster to be upgraded');
  else exchange.relay(response.status, response.headers, response.body, response.isOwnBody);
}

/** Whoever gets a delivery that has crossed the cancellation of its pop is the last to learn of the lease, and hands it back. */
function settleLease(exchange: Exchange, response: ForwardedResponse): void {
  if (exchange.answered || exchange.response.destroyed) {
    const [stamp, shard] = [numberIn(response, deliveryName), numberIn(response, deliveryShardName)];
    // The stamp alone identifies the lease. The pop's tenant may be unknown here, whereas every shard has the default one.
    const context = { tenant: defaultTenantName, epoch: 0 };
    if (stamp > 0 && shard >= 0) void exchange.services.router.call(shard, 'handBack', stamp, context);
  } else dropUnasked(exchange.request, response);
}

const unknownRoute = '{"code":"no_such_route"';

/** Only requests for known routes are passed on, so a broker that lacks the route is of an older release. */
function lacksRoute({ status, body }: ForwardedResponse): boolean {
  return status === 404 && Buffer.concat(body, unknownRoute.length).toString() === unknownRoute;
}

/** Keeps the body, within the usual budget, until the response has arrived. */
export class Relay extends BodyExchange {
  override errors = errorsOfPath(this.request.url ?? '');
  protected readonly bodyName = 'bad body';
  protected readonly badBodyCode = 'bad_request';
  readonly #route: RelayedRoute;
  readonly #to: Destination;

  constructor(call: Call, route: RelayedRoute, to: Destination) {
    super(call);
    this.#route = route;
    this.#to = to;
  }

  protected override get takesPacked(): boolean {
    return true;
  }

  protected override isBinary(): boolean {
    return true;
  }

  protected get budget(): BodyBudget | null {
    return this.isSmall ? this.services.smallPushBudget : this.services.pushBudget;
  }

  override start(): void {
    if (this.#route.takesBody) super.start();
    else this.ignoreBody().received(noBody);
  }

  protected received(body: Uint8Array): void {
    const { call } = this;
    const finish = (response: ForwardedResponse | Refusal): void => {
      this.releaseBody();
      if (!this.answered) respond(this, response);
      else if ('status' in response) settleLease(this, response);
    };
    const forward = new Forward(call, this.#route, this.#to, { body, isRaw: true });
    const cancel = forward.send({ answered: finish, refused: finish });
    // The shard's thread may have delivered ephemeral messages already.
    if (this.#to.path !== undefined || this.#to === mainThread) this.response.once('cancel', cancel);
    const abandon = (): void => {
      this.answered = true;
      cancel();
    };
    // An expired token ends a wait, but not a write, which may have been applied. Whoever authenticated the request checks that.
    const mayWait = this.#route.method === 'GET' || this.#route.access === 'read-only';
    if (mayWait && call.identity !== anonymous) this.cancelWith(abandon);
    else this.response.once('close', abandon);
  }
}

/** Clients of a stream that has moved reconnect within this time, each at another moment. */
const reconnectMsMax = 500;

/** The stream ends when its shard's owner changes or goes silent. The client then reconnects. */
class EventRelay extends EventStream {
  #cancel: Cancel | null = null;
  #resume: (() => void) | null = null;
  #isBetweenEvents = false;

  start(route: RelayedRoute, to: Destination): void {
    const finish = (response: ForwardedResponse | Refusal): void => {
      if (this.isOpen && !this.isWriting && this.#isBetweenEvents && 'code' in response && !this.services.closing)
        this.sendEvents(Buffer.from(`retry: ${1 + Math.floor(Math.random() * reconnectMsMax)}\n\n`));
      if (this.answered || this.response.destroyed) this.endWait();
      else respond(this, response);
    };
    const piece: Receiver<ForwardedResponse>['piece'] = ({ status, headers, body: [bytes = noBody] }, resume) => {
      this.#resume = resume;
      this.#isBetweenEvents = bytes.at(-1) === 0x0a && bytes.at(-2) === 0x0a;
      if (this.isOpen || this.beginWith(status, headers)) this.sendEvents(bytes);
    };
    this.#cancel = new Forward(this.call, route, to, {}).send({ answered: finish, refused: finish, piece });
    this.cancelWith(this.#cancel);
  }

  override get isWaiting(): boolean {
    return this.call.identity !== anonymous && super.isWaiting;
  }

  protected sendMore(): void {
    this.#resume?.();
  }

  protected ended(): void {
    this.#cancel?.();
  }

  protected signOfLife(): string {
    return '';
  }
}
