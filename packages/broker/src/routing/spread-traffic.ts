/** Pushes and acks of tenants with spread queues: each shard gets its part, and the answer goes out when all have answered. */

import {
  type AckItems,
  type AckOutcome,
  anyShard,
  type BrokerIdentity,
  type PushItems,
  type PushNames,
  type PushOutcome,
  pushSlice,
  type Refusal,
  shardOfPartition,
} from '../core/mod.ts';
import type { Caller, Engine, Reply } from '../engine/mod.ts';
import { type Called, isRefused } from './called.ts';
import { isUncertain, partlyApplied } from './idempotence.ts';
import { answerWith } from './operation.ts';
import { ackPortions, joinAckOutcomes, joinPushOutcomes, type Portion, pushPortions } from './parts.ts';
import { refreshMap } from './refresh-map.ts';
import type { Routing } from './router.ts';
import { changing, changingRefusal, type ShardMap, type SpreadTenant, tenantChanging } from './shard-map.ts';
import { stepOf, withStep } from './steps.ts';
import { scopedContext, strictContext } from './transport.ts';

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

const notAtomic: Refusal = {
  ok: false,
  code: 'other_shard',
  message:
    'the push has a condition, and its partitions are in several shards: nothing was stored. Push to each partition apart, ' +
    'or set required to false if each condition concerns only its own partition',
};

/** What the engine does for producers and consumers, for all shards. */
export type Traffic = Pick<Engine, 'push' | 'ack'>;

export class SpreadTraffic implements Traffic {
  readonly #engine: Engine;
  readonly #router: Routing['router'];
  readonly #map: ShardMap;
  readonly #routing: Routing;
  /** The result of `soleShardOfPush`, for the call of `push` that follows it. */
  #found: { readonly items: PushNames; readonly shards: Uint8Array | Refusal } | null = null;

  constructor(routing: Routing) {
    const { engine, router, map } = routing;
    this.#routing = routing;
    this.#engine = engine;
    this.#router = router;
    this.#map = map;
  }

  /** The shard of all items; null = there are several, or the tenant has no spread queues. */
  soleShardOfPush(items: PushNames, caller: Caller): number | null {
    const tenant = this.#map.of(caller.tenant);
    if (tenant === undefined) return null;
    this.#found = { items, shards: shardsOfItems(items, tenant) };
    return soleOf(this.#found.shards);
  }

  soleShardOfAck(items: AckItems, caller: Caller): number | null {
    const tenant = this.#map.of(caller.tenant);
    return tenant === undefined ? null : soleOf(this.#shardsOfAcks(items, tenant));
  }

  push(items: PushItems, reply: Reply<PushOutcome>): void {
    const tenant = this.#map.find(reply.caller.tenant);
    const shards = tenant && (this.#found?.items === items ? this.#found.shards : shardsOfItems(items, tenant));
    this.#found = null;
    if (this.#isLocal(reply.caller, shards)) this.#engine.push(items, reply);
    else if (tenant === undefined) reply.send(tenantChanging);
    else answer(reply, this.#push(tenant, reply.caller, 'push', items, shards));
  }

  #push(
    tenant: SpreadTenant,
    caller: Caller,
    step: string,
    items: PushItems,
    shards = shardsOfItems(items, tenant),
  ): Called<PushOutcome> {
    const context = strictContext(this.#map.contextOf(tenant), caller);
    const retry = this.#retrying(tenant, (part: PushItems, partStep) => this.#push(tenant, caller, partStep, part));
    if (isRefused(shards)) return retry(items, shards, step);
    if (items.isAtomic && soleOf(shards) === null) return Promise.resolve(notAtomic);
    return distribute(
      step,
      pushPortions(items, shards, this.#router.isClustered),
      (shard, { hashes: _, ...part }, partStep) =>
        this.#router.call(
          shard,
          part.expectedOffsets ? 'append' : 'push',
          part,
          withStep(context, stepOf(caller, partStep)),
        ),
      retry,
      (parts) => joinPushOutcomes(items.count, parts),
    );
  }

  ack(group: string, items: AckItems, reply: Reply<AckOutcome>): void {
    const tenant = this.#map.find(reply.caller.tenant);
    const shards = tenant && this.#shardsOfAcks(items, tenant);
    if (this.#isLocal(reply.caller, shards)) this.#engine.ack(group, items, reply);
    // Which ids could be read depended on the map at the time.
    else if (tenant === undefined || tenant.epoch !== reply.caller.epoch) reply.send(tenantChanging);
    else answer(reply, this.#ack(tenant, reply.caller, 'ack', group, items, shards));
  }

  #ack(
    tenant: SpreadTenant,
    caller: Caller,
    step: string,
    group: string,
    items: AckItems,
    shards = this.#shardsOfAcks(items, tenant),
  ): Called<AckOutcome> {
    const context = scopedContext(this.#map.contextOf(tenant), caller);
    return distribute(
      step,
      ackPortions(items, shards),
      (shard, part, partStep) =>
        this.#router.call(shard, 'ack', { group, items: part }, withStep(context, stepOf(caller, partStep))),
      this.#retrying(tenant, (part: AckItems, partStep) => this.#ack(tenant, caller, partStep, group, part)),
      (parts) => joinAckOutcomes(items.count, parts),
    );
  }

  #shardsOfAcks({ count, pids }: AckItems, { home }: SpreadTenant): Uint8Array {
    const shards = new Uint8Array(count);
    for (let i = 0; i < count; i++) shards[i] = this.#map.shardOfId(pids[i], home);
    return shards;
  }

  /** All items are for this thread's engine, and the map has not changed since the request arrived. */
  #isLocal({ shard: home = this.#router.own, tenant, epoch = 0 }: Caller, shards?: Uint8Array | Refusal): boolean {
    return epoch === this.#map.epochOf(tenant) && this.#router.isLocal(shards ? (soleOf(shards) ?? -1) : home);
  }

  /** Routes a part again if the current map turns out to be stale. */
  #retrying<Items, Outcome>(
    tenant: SpreadTenant,
    route: (items: Items, step: string) => Called<Outcome>,
  ): Retry<Items, Outcome> {
    const { epoch } = tenant;
    return async (items, refusal, step) => {
      if (!refusal.isStale) return refusal;
      const isNewer = await refreshMap(this.#routing, tenant, epoch, refusal.changingQueue);
      // If the tenant was deleted meanwhile, the map has dropped this object and no longer updates it.
      return isNewer && this.#map.find(tenant.number) === tenant ? route(items, step) : { ...refusal, isStale: false };
    };
  }

  /** The identity with which the acks of a tenant are read. */
  identityFor({ tenant }: Caller): BrokerIdentity {
    const { identity } = this.#engine;
    return this.#map.of(tenant) === undefined ? identity : { ...identity, shard: anyShard };
  }
}

type Retry<Items, Outcome> = (items: Items, refusal: Refusal, step: string) => Called<Outcome>;

/** A part's step is named by its first item, because a part that is routed again may meet another one in its shard. */
async function distribute<Items, Outcome extends PushOutcome | AckOutcome>(
  step: string,
  portions: readonly Portion<Items>[],
  call: (shard: number, items: Items, step: string) => Called<Outcome>,
  retry: Retry<Items, Outcome>,
  join: (parts: { readonly places: readonly number[]; readonly outcome: Outcome }[]) => Outcome,
): Called<Outcome> {
  const outcomes = await Promise.all(
    portions.map(({ shard, items, places }) => {
      const partStep = places[0] === 0 ? step : `${step} ${places[0]}`;
      return call(shard, items, partStep).then((result) =>
        isRefused(result) ? retry(items, result, partStep) : result,
      );
    }),
  );
  if (outcomes.length === 1) return outcomes[0];
  // A refused part may itself be stored in part.
  const done = portions.flatMap(({ places }, i) => {
    const result: Outcome | Refusal = outcomes[i];
    const outcome = (isRefused(result) ? result.partial : result) as Outcome | undefined;
    return outcome === undefined ? [] : [{ places, outcome }];
  });
  const refusals = (outcomes as unknown[]).filter(isRefused);
  const refusal = refusals.find(hidesOutcome) ?? refusals.at(0);
  if (refusal === undefined) return join(done);
  return done.length === 0 ? refusal : partlyRefused(refusal, join(done));
}

function answer<Outcome>(reply: Reply<Outcome>, result: Called<Outcome>): void {
  result
    .then((outcome) => (isRefused(outcome) ? reply.send(outcome) : answerWith(reply, outcome)))
    .catch((error: Error) => reply.send({ ok: false, code: 'outcome_unknown', message: error.message }));
}

function partlyRefused(refusal: Refusal, done: PushOutcome | AckOutcome): Refusal {
  const partly = partlyApplied(refusal, 'send the whole request again, with the same transactionIds');
  // The results would show the items of an unknown attempt as not stored.
  return 'statuses' in done && !hidesOutcome(refusal) ? { ...partly, partial: done } : partly;
}

function hidesOutcome(refusal: Refusal): boolean {
  return isUncertain(refusal) && refusal.partial === undefined;
}

function soleOf(shards: Uint8Array | Refusal): number | null {
  if (isRefused(shards) || shards.length === 0) return null;
  const first = shards[0];
  for (let i = 1; i < shards.length; i++) if (shards[i] !== first) return null;
  return first;
}

function shardsOfItems(
  { bytes, slices, count }: PushNames,
  { home, queues, firstShard, separators }: SpreadTenant,
): Uint8Array | Refusal {
  const shards = new Uint8Array(count);
  let spread = -1;
  let separator: string | undefined;
  for (let i = 0; i < count; i++) {
    const row = i * pushSlice.stride;
    const start = slices[row + pushSlice.queueStart];
    const end = slices[row + pushSlice.queueEnd];
    if (i === 0 || !isSame(bytes, start, end, slices, row - pushSlice.stride)) {
      const name = decoder.decode(bytes.subarray(start, end));
      spread = queues.get(name) ?? -1;
      separator = separators.get(name);
      if (spread === changing) return changingRefusal(name);
    }
    shards[i] =
      spread < 0
        ? home
        : firstShard +
          shardOfPartition(
            bytes,
            slices[row + pushSlice.partitionStart],
            slices[row + pushSlice.partitionEnd],
            spread,
            separator,
          );
  }
  return shards;
}

/** True when the item before, whose row of slices is at `row`, has the same queue. */
function isSame(bytes: Uint8Array, start: number, end: number, slices: Int32Array, row: number): boolean {
  const other = slices[row + pushSlice.queueStart];
  if (other === start) return true;
  if (slices[row + pushSlice.queueEnd] - other !== end - start) return false;
  for (let i = start, j = other; i < end; i++, j++) if (bytes[i] !== bytes[j]) return false;
  return true;
}
