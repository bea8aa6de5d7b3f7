/** Helpers for tests that count the turns of large operations. */

import { scanPushBody } from '../../src/codec/mod.ts';
import type { Refusal } from '../../src/core/mod.ts';
import { defaultCaller, type PopRequest, type Reply } from '../../src/engine/mod.ts';
import type { Shard } from '../../src/runtime/mod.ts';

/** Resolves with the outcome of an operation. Rejects with the message of a refusal. */
export function call<Outcome>(send: (reply: Reply<Outcome>) => void): Promise<Outcome> {
  return new Promise((resolve, reject) => {
    let outcome: Outcome;
    send({
      caller: defaultCaller,
      encode: (encoded) => {
        outcome = encoded;
      },
      send: (failure: Refusal | null) => (failure === null ? resolve(outcome) : reject(new Error(failure.message))),
    });
  });
}

export interface PushedItem {
  readonly queue: string;
  readonly partition: string;
  readonly payload: unknown;
  readonly transactionId?: string;
}

export function pushItems(shard: Shard, items: readonly PushedItem[]): Promise<unknown> {
  const scanned = scanPushBody(Buffer.from(JSON.stringify({ items })));
  if (!scanned.ok) throw new Error('the items make no push');
  return call((reply) => shard.push(scanned.items, reply));
}

export interface WatchedWork<Outcome> {
  readonly outcome: Outcome;
  readonly turns: number;
  readonly pushes: number;
  /** Summary for the test's output. */
  readonly text: string;
}

/** Runs an operation while messages are pushed one after the other. */
export async function whilePushing<Outcome>(
  shard: Shard,
  item: PushedItem,
  work: () => Promise<Outcome>,
): Promise<WatchedWork<Outcome>> {
  const turnsBefore = shard.metrics()['turns'];
  let isOver = false;
  const working = work().finally(() => {
    isOver = true;
  });
  let pushes = 0;
  while (!isOver) {
    await pushItems(shard, [item]);
    pushes++;
  }
  const outcome = await working;
  const turns = shard.metrics()['turns'] - turnsBefore;
  return { outcome, turns, pushes, text: `${turns} turns, ${pushes} pushes meanwhile` };
}

/** A pop of up to `batch` messages of one partition, from the oldest on, under a lease of ten minutes. */
export function popOf(queue: string, partition: string, group: string, batch: number): PopRequest {
  return {
    target: { kind: 'partition', queue, partition },
    group,
    batch,
    partitions: 1,
    wait: false,
    timeoutMs: 0,
    leaseSeconds: 600,
    subscriptionMode: 'all',
    subscriptionFrom: null,
    commitOnDelivery: false,
    conflation: false,
    backoff: false,
    autopilot: false,
  };
}
