/** Routes the stream requests of a tenant with spread queues. Each shard has the state of its own partitions. */

import { limits, type StreamClaimResult, type StreamPartitionPage } from '@lanemq/protocol';
import { scanStreamAddress } from '../../codec/mod.ts';
import { firstNumber, type Refusal } from '../../core/mod.ts';
import { AskedShards, refusalOf } from '../../routing/merge/asked-shards.ts';
import { copyStream } from '../../routing/merge/streams.ts';
import type { Way } from '../call.ts';
import { queryNumber } from '../exchange/query-number.ts';
import { isObject, type JsonObject, parseJson } from '../exchange/small-body.ts';
import { BodyTarget } from './body-target.ts';
import { respond } from './relay.ts';
import { type ShardAnswer, type SpreadRequest, statusOf } from './spread-request.ts';

type Outcome = ShardAnswer | StreamClaimResult | StreamPartitionPage;

/** The body of a 200 response, or null. */
function resultOf<Result>(answer: ShardAnswer): Result | null {
  return 'body' in answer && answer.status === 200 ? JSON.parse(Buffer.concat(answer.body).toString()) : null;
}

function fieldsOf(body: Uint8Array): JsonObject {
  const value = parseJson(body);
  return isObject(value) ? value : {};
}

abstract class StreamTarget extends BodyTarget {
  protected abstract serve(body: Uint8Array): Promise<Outcome>;

  protected received(body: Uint8Array): void {
    this.services.supervisor.handedOver(this);
    void this.serve(body)
      .catch((error: Error) => refusalOf(error))
      .then((outcome) => {
        this.releaseBody();
        if ('success' in outcome) this.answerValue(200, outcome);
        else respond(this, outcome);
      });
  }

  protected get shards(): AskedShards {
    const { routing, tenant } = this.spread;
    return new AskedShards(routing, tenant, { tenant: tenant.number }, this.services.times);
  }

  protected shardOf(partitionId: string): number {
    const { routing, tenant } = this.spread;
    return routing.map.shardOfText(routing.engine.identity, partitionId, tenant.home);
  }

  protected copy(query: string | number): Promise<Refusal | null> {
    return copyStream(this.shards, query, [0, ...this.spread.routing.map.further]).then(
      () => null,
      (error: Error) => refusalOf(error),
    );
  }

  /** A shard lacks the current query if its source was spread later, or a registration was interrupted. It then gets a copy. */
  protected async ask(shard: number, body: Uint8Array): Promise<ShardAnswer> {
    const answer = await this.spread.ask(shard, { body }).answer;
    if (shard === this.spread.tenant.home || ![404, 409].includes(statusOf(answer))) return answer;
    const query = queryNumber(this, scanStreamAddress(body).queryId);
    if (query === null) return answer;
    const refusal = await this.copy(query);
    if (refusal === null) return this.spread.ask(shard, { body }).answer;
    return refusal.code === 'not_found' ? answer : refusal;
  }
}

class QueryChange extends StreamTarget {
  protected async serve(body: Uint8Array): Promise<Outcome> {
    const answer = await this.ask(this.spread.tenant.home, body);
    const result = resultOf<{ readonly name: string }>(answer);
    const refusal = result && (await this.copy(result.name));
    if (refusal === null) return answer;
    return {
      ok: false,
      code: 'outcome_unknown',
      message: `the change has not reached every shard (${refusal.code}): send the request again`,
    };
  }
}

class StateAccess extends StreamTarget {
  protected async serve(body: Uint8Array): Promise<Outcome> {
    const { routing, tenant } = this.spread;
    const { partitionId, shard } = scanStreamAddress(body);
    const isByShard = partitionId === '' && shard !== null;
    return await this.ask(
      isByShard ? routing.map.shardOfId(firstNumber(shard), tenant.home) : this.shardOf(partitionId),
      body,
    );
  }
}

/** A claim is one lease, so it ends with the first shard that grants any partition. Those of later shards are `busy`. */
class Claim extends StreamTarget {
  protected async serve(body: Uint8Array): Promise<Outcome> {
    const { partition_ids: ids } = fieldsOf(body);
    const isValid =
      Array.isArray(ids) && ids.length <= limits.streamPartitionsMax && ids.every((id) => typeof id === 'string');
    const owners = isValid ? ids.map((id) => this.shardOf(id)) : [];
    let merged: StreamClaimResult | undefined;
    for (const shard of new Set(owners)) {
      const answer = await this.ask(shard, body);
      const result = resultOf<StreamClaimResult>(answer);
      if (result === null) return answer;
      const earlier: StreamClaimResult['partitions'] =
        merged?.partitions ?? result.partitions.map((each) => ({ ...each, status: 'busy' }));
      merged = { ...result, partitions: result.partitions.map((each, i) => (owners[i] === shard ? each : earlier[i])) };
      if (result.partitions.some(({ status }) => status === 'claimed')) break;
    }
    return merged ?? this.ask(this.spread.tenant.home, body);
  }
}

class StatePartitions extends StreamTarget {
  protected async serve(body: Uint8Array): Promise<Outcome> {
    const answers = await Promise.all(this.shards.of(null).map((shard) => this.spread.ask(shard, { body }).answer));
    // Another shard without the query has no state of it.
    const failed = answers.find((answer, i) => statusOf(answer) !== 200 && (i === 0 || statusOf(answer) !== 404));
    if (failed !== undefined) return failed;
    const pages = answers.flatMap((answer) => resultOf<StreamPartitionPage>(answer) ?? []);
    const all = pages.flatMap((page) => page.partitions).sort((a, b) => (a.partition_id < b.partition_id ? -1 : 1));
    const { limit } = fieldsOf(body);
    const partitions = all.slice(0, Math.min(Number(limit ?? all.length), limits.streamPartitionsMax));
    const hasMore = all.length > partitions.length || pages.some(({ next }) => next !== null);
    return { success: true, partitions, next: hasMore ? partitions[partitions.length - 1].partition_id : null };
  }
}

/** Also applies to a tenant whose spread queues are gone, because their shards may still have copies. */
export const changedStream =
  (spread: SpreadRequest): Way =>
  () =>
    new QueryChange(spread).start();
export const streamShard =
  (spread: SpreadRequest): Way =>
  () =>
    new StateAccess(spread).start();
export const claimShard =
  (spread: SpreadRequest): Way =>
  () =>
    new Claim(spread).start();
export const stateShards =
  (spread: SpreadRequest): Way =>
  () =>
    new StatePartitions(spread).start();
