/**
 * Limits, pauses, floods and deletes accounts in a simulated cluster, and audits what is delivered. A request without a
 * response may still take effect later, so each round has accounts of its own, and undoes nothing before its end.
 */
import { BlockReader, scanPushBody } from '../../../src/codec/mod.ts';
import type { PopOutcome } from '../../../src/core/mod.ts';
import type { PopRequest } from '../../../src/engine/mod.ts';
import * as accounts from '../../../src/features/accounts/operations.ts';
import type { Operation } from '../../../src/features/operation.ts';
import { configureQueue } from '../../../src/features/queues/operations.ts';
import { Violation } from '../audits/violation.ts';
import { pushBody } from '../calls/bodies.ts';
import type { Call } from './partition-client.ts';

const queue = 'accounts';
const limit = 2;
const leaseSeconds = 5;
/** Partitions of each account, in the order of the push. */
const sizes = { flood: 24, limited: 5, paused: 2, small: 1 };
const floodLeadMax = 16;

function ensure(holds: boolean, promise: string): void {
  if (!holds) throw new Violation(promise);
}

export async function runAccountRounds(call: Call, base: PopRequest, roundEnded: () => void): Promise<never> {
  const until = async (send: Parameters<Call>[0]): Promise<void> => {
    while (!(await call(send, () => true)));
  };
  const run = <Input, Output>(operation: Operation<Input, Output>, input: Input) =>
    until((shard, reply) => void shard.run(operation, input, reply as never));
  const options = { accountSeparator: ':', retryLimit: 1000 };
  await run(configureQueue, { queue, namespace: null, task: null, mode: 'merge', options });
  const target = { kind: 'queue', queue } as const;
  const request: PopRequest = { ...base, target, leaseSeconds, partitions: 4, wait: true, timeoutMs: 1000 };
  const deletedPids = new Set<number>();
  for (let round = 0; ; round++) {
    const named = (role: string) => ({ queue, account: `${role}-${round}` });
    await run(accounts.configure, { ...named('limited'), changes: { maxLeasedPartitions: limit } });
    await run(accounts.pause, { ...named('paused'), change: { untilTimeUs: 0, by: '', reason: '' } });
    const items = Object.entries(sizes).flatMap(([role, length]) => {
      const id = named(role).account;
      return Array.from({ length }, (_, i) => ({ queue, partition: `${id}:${i}`, id, payload: '1' }));
    });
    await until((shard, reply) => {
      const scanned = scanPushBody(pushBody(items));
      if (scanned.ok) shard.push(scanned.items, reply as never);
    });
    // Nothing is acked, so every lease lasts its full time.
    const stamps = new Map(Object.keys(sizes).map((role) => [named(role).account, [] as number[]]));
    const [flood, limited, paused, small] = stamps.values();
    const pids: number[] = [];
    let isComplete = true;
    while (limited.length <= limit || small.length === 0) {
      const leases = await call((shard, reply) => void shard.pop(request, reply as never), leasesOf);
      // A lost response may have held the small account's only partition.
      if (leases === undefined) isComplete = false;
      for (const { account, pid, leaseStamp } of leases ?? []) {
        ensure(!deletedPids.has(pid), 'a deleted account stays deleted');
        if (stamps.get(account)?.push(leaseStamp)) pids.push(pid);
      }
      ensure(paused.length === 0, 'the pause of an account outlasts a failover');
      ensure(
        limited.slice(limit).every((stamp, i) => stamp - limited[i] >= leaseSeconds * 1e6),
        'the concurrency limit of an account outlasts a failover',
      );
      ensure(!isComplete || small.length > 0 || flood.length <= floodLeadMax, 'a flood starves no account');
    }
    for (const role in sizes) await run(accounts.deleteAccount, { ...named(role), dryRun: false, force: false });
    for (const pid of pids) deletedPids.add(pid);
    roundEnded();
  }
}

/** The ID of each message is the name of its account. */
function leasesOf({ leaseStamp, runs }: PopOutcome) {
  return runs.map(({ pid, pieces: [{ bytes, view, at, fromIndex }] }) => {
    const block = new BlockReader().open(bytes, view, at);
    block.select(fromIndex);
    return { leaseStamp, pid, account: new TextDecoder().decode(block.bytes.subarray(block.idStart, block.idEnd)) };
  });
}
