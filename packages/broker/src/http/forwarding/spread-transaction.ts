/** A transaction of a tenant with spread queues: one shard does all of it, or nothing is done. */

import { isBinaryTransaction, type ScannedTransaction, unpackedTransactionBytes } from '../../codec/mod.ts';
import { anyShard, pushSlice } from '../../core/mod.ts';
import type { GroupOnQueue } from '../../engine/mod.ts';
import { registerGroup } from '../../routing/spread-pop/registration.ts';
import type { Way } from '../call.ts';
import { largeBodyBytes } from '../exchange/large-bodies.ts';
import { scanTransaction } from '../exchange/scan-body.ts';
import { BodyTarget, type NamedPartition, soleShard } from './body-target.ts';
import type { ShardAnswer, SpreadRequest } from './spread-request.ts';

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

const isCommitted = /^\{"transactionId":"[^"]*","success":true/;

export function transactionShard(spread: SpreadRequest): Way {
  return () => new SpreadTransaction(spread).start();
}

class SpreadTransaction extends BodyTarget {
  protected override readonly bodyName = 'bad transaction';

  protected override isBinary(body: Uint8Array): boolean {
    return isBinaryTransaction(body);
  }

  protected override unpackedBytes(body: Uint8Array): number {
    return isBinaryTransaction(body) ? unpackedTransactionBytes(body) : 0;
  }

  protected received(body: Uint8Array): void {
    const { engine, largeBodies } = this.services;
    const identity = { ...engine.identity, shard: anyShard };
    if (body.length + this.partsBytes < largeBodyBytes) {
      this.#pass(body, scanTransaction(body, identity));
      return;
    }
    // The thread takes the memory of what it gets.
    this.afterScan(largeBodies.scan('transaction', new Uint8Array(body), identity), (scanned) =>
      this.#pass(body, scanned),
    );
  }

  #pass(body: Uint8Array, scanned: ScannedTransaction): void {
    // The shard of the tenant says what is wrong with a body.
    if (!scanned.ok) {
      this.pass(body, this.spread.tenant.home);
      return;
    }
    const { acks, push, kv, timers, positions, links = [] } = scanned.items.request;
    const named: (NamedPartition | undefined)[] = [...kv.map(({ scope }) => scope), ...timers, ...positions];
    for (let row = 0; push !== null && row < push.count * pushSlice.stride; row += pushSlice.stride) {
      const text = (field: number): string =>
        decoder.decode(push.bytes.subarray(push.slices[row + field], push.slices[row + field + 1]));
      named.push({ queue: text(pushSlice.queueStart), partition: text(pushSlice.partitionStart) });
    }
    const pids = acks.flatMap(({ items }) => [...items.pids.subarray(0, items.count)]);
    for (const { source } of links) {
      if (typeof source === 'number') pids.push(source);
      else named.push(source);
    }
    const set = positions.filter(({ offset }) => offset !== null);
    const followUp = set.length === 0 ? undefined : (response: ShardAnswer) => this.#introduce(set, response);
    this.pass(body, soleShard(this.spread, named, pids), followUp);
  }

  /** A position creates its group, which must get the later messages of the other shards too. */
  async #introduce(
    positions: readonly (GroupOnQueue & { readonly partition: string })[],
    response: ShardAnswer,
  ): Promise<void> {
    if ('code' in response || !isCommitted.test(Buffer.concat(response.body).toString('latin1', 0, 100))) return;
    const { routing, tenant } = this.spread;
    const groups = new Map(positions.map((each) => [`${each.queue}\n${each.group}`, each]));
    for (const { queue, group, partition } of groups.values()) {
      // The response may be a replay, and the group deleted since.
      const place = { queue, group, partition, needsGroup: true };
      await registerGroup(routing, tenant, place, this.spread.shardOfLane(queue, partition), () => ({ mode: 'new' }));
    }
  }
}
