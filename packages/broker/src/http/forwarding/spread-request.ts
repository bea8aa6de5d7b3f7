/** A request of a tenant with spread queues, as the target of its route sees it. */

import { errorTable } from '@lanemq/protocol';
import type { ForwardedResponse } from '../../cluster/transport/forwarded.ts';
import type { Refusal } from '../../core/mod.ts';
import { isUncertain } from '../../routing/idempotence.ts';
import type { Pending, Routing } from '../../routing/router.ts';
import { changing, guestsOf, type SpreadTenant, shardOfLane, shardsWithLanes } from '../../routing/shard-map.ts';
import type { Call, Route } from '../call.ts';
import type { Exchange } from '../exchange/exchange.ts';
import type { Destination } from '../gates.ts';
import { coordinator, Forward, type ForwardOptions } from './forward.ts';
import { respond } from './relay.ts';

/** A shard's response, or the router's reason why there is none. */
export type ShardAnswer = ForwardedResponse | Refusal;

export function statusOf(answer: ShardAnswer): number {
  return 'code' in answer ? errorTable[answer.code].status : answer.status;
}

/** True for an error after which the request may have taken effect. */
export function mayHaveApplied(answer: ShardAnswer): boolean {
  if ('code' in answer) return isUncertain(answer);
  return answer.status >= 500 && Buffer.concat(answer.body).includes('"outcome_unknown"');
}

/** True if the shard is healthy, but cannot do this yet. */
export function isPostponed(answer: ShardAnswer): boolean {
  const hasCode = (code: string): boolean =>
    'code' in answer
      ? answer.code === code
      : answer.status >= 500 && Buffer.concat(answer.body).includes(`"code":"${code}"`);
  return hasCode('retry') || hasCode('memory_pressure');
}

/** Never rejects. */
export type FollowUp = (response: ShardAnswer) => Promise<unknown>;

export class SpreadRequest {
  readonly routing: Routing;
  readonly call: Call;
  readonly route: Route;
  readonly #tenant: SpreadTenant;

  constructor(routing: Routing, call: Call, route: Route, tenant: SpreadTenant) {
    this.routing = routing;
    this.call = call;
    this.route = route;
    this.#tenant = tenant;
  }

  /** Looked up each time: another request may create the tenant's first spread queue while this one's body arrives. */
  get tenant(): SpreadTenant {
    return this.routing.map.of(this.#tenant.number) ?? this.#tenant;
  }

  /** All shards with partitions of the tenant, the home shard first. */
  get shards(): number[] {
    const { tenant } = this;
    return [tenant.home, ...guestsOf(tenant, Math.max(0, ...tenant.queues.values()))];
  }

  /** The shards that have partitions of a queue. */
  laneShards(queue: string): number[] {
    const spread = this.tenant.queues.get(queue);
    return spread === undefined ? [this.tenant.home] : shardsWithLanes(this.tenant, spread);
  }

  /** The shard of a partition, whether its queue is spread or not. */
  shardOfLane(queue: string, partition: string): number {
    const { routed } = this.call;
    // The request then goes out with epoch 0, so that the fence sends it back to wait for the change.
    if (routed && this.tenant.queues.get(queue) === changing) routed.changingQueue = queue;
    return shardOfLane(this.tenant, queue, partition);
  }

  destination(shard: number | 'coordinator'): Destination {
    const { name, number } = this.#tenant;
    return shard === 'coordinator'
      ? coordinator
      : { shard, tenant: name, number, epoch: this.call.routed?.changingQueue ? 0 : this.routing.map.epochOf(number) };
  }

  /** Sends the client's request to a shard. */
  ask(shard: number | 'coordinator', options: ForwardOptions = {}): Pending<ShardAnswer> {
    const forward = new Forward(this.call, this.route, this.destination(shard), options);
    let withdraw = (): void => undefined;
    const answer = new Promise<ShardAnswer>((resolve) => {
      withdraw = forward.send({ answered: resolve, refused: resolve });
    });
    return { answer, withdraw };
  }

  /** Relays the request, whose body `exchange` has read. The body must stay valid until `done` is called. The response waits for `followUp`. */
  pass(
    exchange: Exchange,
    shard: number | 'coordinator',
    body: Uint8Array,
    done?: () => void,
    followUp?: FollowUp,
  ): void {
    const { answer, withdraw } = this.ask(shard, { body });
    if (this.route.access === 'read-only') exchange.cancelWith(withdraw);
    else exchange.services.supervisor.handedOver(exchange);
    void answer.then((response) => {
      done?.();
      if (followUp === undefined) respond(exchange, response);
      else void followUp(response).then(() => respond(exchange, response));
    });
  }
}
