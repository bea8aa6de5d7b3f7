/** Hands requests that configure or delete a spread queue to the coordinator. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { ErrorBody } from '@lanemq/protocol';
import * as v from 'valibot';
import type { ForwardedResponse } from '../../cluster/transport/forwarded.ts';
import type { Refusal } from '../../core/mod.ts';
import { hasReadersRefusal } from '../../core/mod.ts';
import { awaitsMembers } from '../../engine/mod.ts';
import { type Called, isRefused } from '../../routing/called.ts';
import type { Coordinator, QueueChange } from '../../routing/coordinator.ts';
import { scopedContext } from '../../routing/transport.ts';
import { authorizeBody, scopeOf } from '../access/authorize.ts';
import { fingerprintOf, keyTextOf } from '../exchange/idempotency-key.ts';
import { isObject, type JsonObject, parseJson, SmallBodyExchange } from '../exchange/small-body.ts';
import { parseWithFilters } from '../exchange/where-parameter.ts';
import type { OtherShards } from '../gates.ts';
import { asksForSpread, configureBody, forShards } from '../operators/configure-body.ts';
import { Forward, noBody } from './forward.ts';
import { respond } from './relay.ts';
import type { ShardAnswer, SpreadRequest } from './spread-request.ts';

const notReady: Refusal = {
  ok: false,
  code: 'retry',
  message: 'a queue can be spread once every broker of the cluster has started at least two shards (serve --shards)',
};
const startPollMs = 100;

function orRefusal(answer: ShardAnswer): ShardAnswer {
  if (isRefused(answer) || answer.status < 400) return answer;
  const { code, error, ...facts } = parseJson(Buffer.concat(answer.body)) as ErrorBody;
  return { ok: false, code, message: error, ...(Object.keys(facts).length > 0 && { facts }) } as Refusal;
}

function withWidth(sent: JsonObject, spread: number | undefined): Uint8Array {
  const { options } = sent;
  return Buffer.from(
    JSON.stringify(isObject(options) ? { ...sent, options: { ...options, spread } } : { ...sent, spread }),
  );
}

abstract class SpreadChange extends SmallBodyExchange {
  protected readonly bodyName = 'bad body';
  protected readonly spread: SpreadRequest;

  constructor(spread: SpreadRequest) {
    super(spread.call);
    this.spread = spread;
  }

  protected get coordinator(): Coordinator {
    return (this.services.shards as OtherShards).coordinator;
  }

  protected changeOf(
    queue: string,
    bodyFor: (width: number) => Uint8Array,
    key = keyTextOf(this.request),
  ): QueueChange<ForwardedResponse> {
    const { call, route, tenant } = this.spread;
    return {
      tenant,
      queue,
      isAbandoned: () => this.answered || this.response.destroyed,
      send: (shard, epoch, width, isRedone) => {
        const forward = new Forward(
          call,
          route,
          { ...this.spread.destination(shard), epoch },
          { body: bodyFor(width), key: key !== '' && isRedone ? `${key};redo` : key },
        );
        return new Promise<ShardAnswer>((resolve) => forward.send({ answered: resolve, refused: resolve })).then(
          orRefusal,
        );
      },
    };
  }

  /** The coordinator's refusals are final, so they bypass `refuse` and its rerouting. */
  protected run(work: Called<ForwardedResponse | null>): void {
    this.services.supervisor.handedOver(this);
    work.then(
      (answer) => (isRefused(answer) ? this.failAs(answer) : answer && respond(this, answer)),
      (error: Error) => this.fail('outcome_unknown', `${error.message}: send the request again`),
    );
  }
}

export class ConfigureEverywhere extends SpreadChange {
  protected received(read: Uint8Array): void {
    // The exchange frees its own copy when this returns.
    const body = Buffer.from(read);
    const sent = parseJson(body, parseWithFilters) as JsonObject;
    const { routing, tenant } = this.spread;
    const parsed = v.safeParse(configureBody, sent, { abortEarly: true });
    if (parsed.success && !authorizeBody(this, parsed.output)) return;
    const { queue = '', options: { spread = 0 } = {} } = parsed.success
      ? forShards(parsed.output.request, routing.map.count)
      : {};
    const asked = (parsed.success && parsed.output.request.options.spread) || 0;
    const isPlain = !spread && !tenant.queues.has(queue);
    if (!routing.router.isOwner(0) && (!isPlain || tenant.home === 0)) this.spread.pass(this, 'coordinator', body);
    else if (isPlain) this.spread.pass(this, tenant.home, body);
    else this.run(this.#configure(queue, sent, body, spread ?? 0, asked));
  }

  /** The number of shards that a queue can be spread over. Waits while the cluster is starting. */
  async #widthMax(): Promise<number> {
    const { cluster } = this.services.options;
    if (cluster?.further === undefined) return this.spread.routing.map.count;
    const { further, holdMs, view } = cluster;
    for (let ms = 0; ms < holdMs && (awaitsMembers(view) || further.widthMax() === 0); ms += startPollMs) {
      await sleep(startPollMs);
    }
    return further.widthMax();
  }

  async #configure(
    queue: string,
    sent: JsonObject,
    body: Uint8Array,
    spread: number,
    asked: number,
  ): Called<ForwardedResponse | null> {
    const widthMax = await this.#widthMax();
    const canSpread = widthMax > 1 && !awaitsMembers(this.services.options.cluster?.view ?? null);
    if (!canSpread && !this.spread.tenant.queues.has(queue)) return notReady;
    const wanted = widthMax > 1 ? Math.min(spread, widthMax) : 0;
    // `true` would mean another width on a broker with more shards.
    const isExact = (width: number): boolean => !asksForSpread(sent) || (width === wanted && !this.services.cluster);
    // The shards get bodies that depend on the width, so they cannot tell by them whether a key is reused.
    const sentKey = keyTextOf(this.request);
    const key = sentKey && `${sentKey};hash=${fingerprintOf(this.call, body)}`;
    let actual = 0;
    const change = this.changeOf(
      queue,
      (width) => {
        actual = width;
        return isExact(width) ? body : withWidth(sent, width);
      },
      key,
    );
    const first = widthMax > 2 ? (this.services.options.firstShardForData?.() ?? 0) : 0;
    const answer = await this.coordinator.configure(change, wanted, { first, end: widthMax });
    if (!isRefused(answer)) {
      const { firstShard } = this.spread.tenant;
      const available = Math.min(wanted, widthMax - firstShard);
      // `asked` is 1 for `true`, which means all shards.
      if (wanted === 0 || actual === (asked > 1 ? asked : available)) return answer;
      const limit = `no more are available${firstShard > 0 ? ' beside shard 0' : ''} (serve --shards)`;
      const reason = actual === available ? limit : 'spread is fixed at queue creation';
      return this.#warn(
        answer,
        `the queue ${queue} is spread over ${actual} shards, not ${Math.max(asked, available)}: ${reason}`,
      );
    }
    return answer;
  }

  #warn(response: ForwardedResponse, warning: string): null {
    const configured = parseJson(Buffer.concat(response.body)) as { warnings?: string[] };
    const warnings = [...(configured.warnings ?? []), warning];
    this.answerValue(200, { ...configured, warnings });
    return null;
  }
}

export class DeleteEverywhere extends SpreadChange {
  override start(): void {
    this.ignoreBody();
    this.received();
  }

  protected received(): void {
    this.run(this.#delete(this.call.names[0]));
  }

  /** Any shard may have links to its part. A shard that is down does not prevent the deletion. */
  async #delete(queue: string): Called<ForwardedResponse> {
    const { router, map } = this.spread.routing;
    const isForced = this.call.query.split('&').includes('force=true');
    const shards = isForced ? [] : this.spread.shards.filter((shard) => !router.isDown(shard));
    const context = scopedContext(map.contextOf(this.spread.tenant), { scope: scopeOf(this.call) });
    const checks = await Promise.all(shards.map((shard) => router.call(shard, 'checkDelete', queue, context)));
    const readers = checks
      .filter(isRefused)
      .flatMap(({ code, facts }) =>
        code === 'has_readers' ? (facts as { readers: { queue: string }[] }).readers : [],
      );
    const refusal = hasReadersRefusal(queue, [...new Set(readers.map((reader) => reader.queue))]);
    return refusal ?? this.coordinator.delete(this.changeOf(queue, () => noBody));
  }
}
