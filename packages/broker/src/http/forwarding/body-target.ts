/** Targets that choose the shard from the request's body, and forward the request whole. */

import type { ErrorCode } from '@lanemq/protocol';
import {
  atomicRule,
  otherShard,
  partitionRequired,
  type Refusal,
  unequalSeparators,
  unequalWidths,
} from '../../core/mod.ts';
import { changing, changingRefusal, type SpreadTenant } from '../../routing/shard-map.ts';
import type { BodyBudget } from '../exchange/body-budget.ts';
import { BodyExchange } from '../exchange/body-exchange.ts';
import { errorsOfPath } from '../exchange/error-format.ts';
import type { FollowUp, SpreadRequest } from './spread-request.ts';

export interface NamedPartition {
  readonly queue: string;
  readonly partition?: string | undefined;
}

/** An ack does not name its queue, so the router can only tell that the tenant has queues of another width or separator. */
function ackHint(named: ReadonlyMap<string, number>, { queues, separators }: SpreadTenant): string | null {
  if (named.size === 0) return null;
  const [[queue, width]] = named;
  if ([...queues.values()].some((other) => other !== width && other !== changing)) {
    return `${queue} is spread over ${width} shards: check that the queue of the acked message has the same spread`;
  }
  if ([...queues.keys()].every((other) => separators.get(other) === separators.get(queue))) return null;
  return `check that ${queue} and the queue of the acked message have the same accountSeparator`;
}

/** The one shard of an atomic request. An undefined item is tenant-wide; `pids` are the partitions that it acks. */
export function soleShard(
  spread: SpreadRequest,
  items: readonly (NamedPartition | undefined)[],
  pids: readonly number[] = [],
): number | Refusal {
  const { queues, separators, home } = spread.tenant;
  const separatorOf = (queue: string): string => separators.get(queue) ?? '';
  const { grants } = spread.call.identity;
  // The handler refuses it. An error from here would tell how the queue is spread.
  if (grants !== undefined && items.some((item) => item !== undefined && !grants.knows(item.queue))) return home;
  const shards = new Set(pids.map((pid) => spread.routing.map.shardOfId(pid, home)));
  const widths = new Map<string, number>();
  for (const item of items) {
    const width = item && queues.get(item.queue);
    if (item === undefined || width === undefined) {
      shards.add(home);
      continue;
    }
    if (width === changing) return changingRefusal(item.queue);
    if (item.partition === undefined) return partitionRequired(item.queue);
    widths.set(item.queue, width);
    shards.add(spread.shardOfLane(item.queue, item.partition));
  }
  const [shard = home] = shards;
  if (shards.size <= 1) return shard;
  const unspread = items.find((item) => item !== undefined && !queues.has(item.queue));
  const hint = unspread
    ? `the queue ${unspread.queue} does not exist or is not spread`
    : (unequalWidths(widths) ??
      unequalSeparators(widths.keys(), separatorOf) ??
      (pids.length === 0 ? null : ackHint(widths, spread.tenant)));
  return otherShard(
    `the request spans several shards: ${atomicRule}${hint === null ? '' : `; ${hint}`}. Nothing was done`,
  );
}

export abstract class BodyTarget extends BodyExchange {
  override errors = errorsOfPath(this.request.url ?? '');
  protected readonly bodyName: string = 'bad body';
  protected readonly badBodyCode: ErrorCode = 'bad_request';
  protected readonly spread: SpreadRequest;

  constructor(spread: SpreadRequest) {
    super(spread.call);
    this.spread = spread;
  }

  protected get budget(): BodyBudget {
    return this.isSmall ? this.services.smallPushBudget : this.services.pushBudget;
  }

  protected pass(body: Uint8Array, shard: number | Refusal, followUp?: FollowUp): void {
    if (typeof shard === 'number') this.spread.pass(this, shard, body, () => this.releaseBody(), followUp);
    else {
      this.releaseBody();
      this.refuse(shard);
    }
  }
}
