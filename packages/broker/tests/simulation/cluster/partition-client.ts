/**
 * Limits, defers, cancels and deletes partitions in a simulated cluster, and audits what is delivered afterwards. A
 * request without a response may still take effect later, so each round has a partition of its own.
 */
import { BlockReader, scanAckBody, scanPushBody } from '../../../src/codec/mod.ts';
import { type AckOutcome, idText, type PopOutcome } from '../../../src/core/mod.ts';
import type { PopRequest, Reply } from '../../../src/engine/mod.ts';
import * as partitions from '../../../src/features/partitions/operations.ts';
import type { StatusView } from '../../../src/features/partitions/views.ts';
import type { Shard } from '../../../src/runtime/mod.ts';
import { Violation } from '../audits/violation.ts';
import { pushBody } from '../calls/bodies.ts';

/** Resolves with undefined if the call was refused or got no response, and never once the world is over. */
export type Call = <Outcome, Result>(
  send: (shard: Shard, reply: Reply<Outcome>) => void,
  take: (outcome: Outcome) => Result,
) => Promise<Result | undefined>;

const queue = 'lanes';
const intervalUs = 4_000_000;
const delayMs = 9000;

export function ensure(holds: boolean, promise: string): void {
  if (!holds) throw new Violation(promise);
}

export async function runPartitionRounds(call: Call, base: PopRequest, roundEnded: () => void): Promise<never> {
  const until = async <Outcome, Result>(...[send, take]: [Parameters<Call>[0], (outcome: Outcome) => Result]) => {
    for (;;) {
      const result = await call(send, take);
      if (result !== undefined) return result;
    }
  };
  const done = () => true;
  for (let round = 0; ; round++) {
    const name = { queue, partition: `p${round}` };
    const items = ['a', 'b', 'c', 'd'].map((id) => ({ ...name, id, payload: '1' }));
    await until((shard, reply) => {
      const scanned = scanPushBody(pushBody(items));
      if (scanned.ok) shard.push(scanned.items, reply as never);
    }, done);
    await until(
      (shard, reply) => shard.run(partitions.setRate, { ...name, maxPerSecond: 1e6 / intervalUs }, reply as never),
      done,
    );
    await until((shard, reply) => shard.run(partitions.cancelMessage, { ...name, id: 'b' }, reply as never), done);
    const request: PopRequest = { ...base, target: { kind: 'partition', ...name }, wait: true, timeoutMs: 3000 };
    const pop = () => until((shard, reply) => void shard.pop(request, reply as never), firstOf);
    let earliestUs = 0;
    let last: ReturnType<typeof firstOf> = null;
    for (let isDeferred = false; last?.id !== 'c';) {
      const popped = await pop();
      if (popped === null) continue;
      last = popped;
      ensure(popped.id !== 'b', 'a cancelled message is not delivered');
      ensure(popped.count === 1 && popped.leaseStamp >= earliestUs, 'a rate limit and a delay outlast a failover');
      earliestUs = popped.leaseStamp + intervalUs;
      const result = isDeferred ? { status: 'completed' } : { status: 'retry', delayMs };
      const isAcked = await call<AckOutcome, boolean>(
        (shard, reply) => {
          const leaseId = idText(shard.identity, popped.leaseStamp, 0, 0);
          const item = {
            transactionId: popped.id,
            partitionId: String(popped.pid),
            leaseId,
            consumerGroup: base.group,
          };
          const scanned = scanAckBody(Buffer.from(JSON.stringify({ ...item, ...result })), shard.identity);
          if (scanned.ok) shard.ack(scanned.group, scanned.items, reply);
        },
        ({ errors }) => errors[0] === 0,
      );
      if (!isAcked || isDeferred) continue;
      isDeferred = true;
      earliestUs = popped.leaseStamp + delayMs * 1000;
    }
    await until(
      (shard, reply) => shard.run(partitions.deletePartition, { ...name, dryRun: false, force: false }, reply as never),
      done,
    );
    const asked = { ...name, id: 'b', group: base.group, waitMs: 0 };
    const state = await until(
      (shard, reply) => void shard.run(partitions.messageStatus, asked, reply as never),
      (view: StatusView) => view.state,
    );
    ensure(state !== 'cancelled' && (await pop())?.pid !== last.pid, 'a deleted partition stays deleted');
    roundEnded();
  }
}

export function firstOf({ leaseStamp, runs }: PopOutcome) {
  if (runs.length === 0) return null;
  const [{ pid, pieces }] = runs;
  const [{ bytes, view, at, fromIndex, toIndex }] = pieces;
  const block = new BlockReader().open(bytes, view, at);
  block.select(fromIndex);
  const id = new TextDecoder().decode(block.bytes.subarray(block.idStart, block.idEnd));
  return { leaseStamp, pid, id, count: toIndex - fromIndex };
}
