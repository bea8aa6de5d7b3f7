import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ErrorCode } from '@lanemq/protocol';
import { scanPushBody } from '../../src/codec/mod.ts';
import { newOutcome, type PushItems, type Refusal, stalePlacement } from '../../src/core/mod.ts';
import { defaultCaller } from '../../src/engine/mod.ts';
import type { Routing } from '../../src/routing/router.ts';
import { ShardMap } from '../../src/routing/shard-map.ts';
import { SpreadTraffic } from '../../src/routing/spread-traffic.ts';

const home = { name: 'default', number: defaultCaller.tenant, home: 0 };

function pushThrough(routing: object): Promise<Refusal | null> {
  const items = Array.from({ length: 30 }, (_, i) => ({ queue: 'q', partition: `p${i}`, payload: i }));
  const scanned = scanPushBody(Buffer.from(JSON.stringify({ items })));
  assert.ok(scanned.ok);
  const traffic = new SpreadTraffic(routing as Routing);
  return new Promise((send) => traffic.push(scanned.items, { caller: defaultCaller, encode: () => undefined, send }));
}

/** Pushes to three shards, which refuse with these codes or store (null). */
function push(codes: readonly (ErrorCode | null)[]): Promise<Refusal | null> {
  const map = new ShardMap(3);
  map.update({ ...home, epoch: 1, queues: [{ queue: 'q', width: 3, state: 'active' }] });
  const call = async (shard: number, _name: string, { count }: PushItems) => {
    return codes[shard] === null ? { ...newOutcome(count), count } : { ok: false, code: codes[shard], message: 'no' };
  };
  return pushThrough({ map, router: { call, isLocal: () => false } });
}

describe('a push to several shards', () => {
  it('never reports that nothing was done when a part was stored', async () => {
    for (const code of [
      'retry',
      'no_leader',
      'owner_moved',
      'stopping',
      'storage_full',
      'other_shard',
      'too_many_due',
    ] as const) {
      assert.equal((await push([code, code, code]))?.code, code);
      const refusal = await push([null, code, null]);
      assert.deepEqual([refusal?.code, refusal?.partial?.count], ['outcome_unknown', 30]);
    }
    assert.equal((await push([null, 'queue_full', null]))?.code, 'queue_full');
  });

  it('reports an unknown part ahead of any refusal, without results per item', async () => {
    for (const other of [null, 'retry', 'queue_full'] as const) {
      const refusal = await push([other, 'outcome_unknown', other]);
      assert.deepEqual([refusal?.code, refusal?.partial], ['outcome_unknown', undefined]);
    }
  });

  it('is not routed by the queues of a tenant that was deleted and created again meanwhile', async () => {
    const map = new ShardMap(3);
    const placed = (epoch: number, queue: string) =>
      ({ ...home, epoch, queues: [{ queue, width: 3, state: 'active' }] }) as const;
    map.update(placed(1, 'old'));
    const epochs: number[] = [];
    const call = async (_shard: number, name: string, _input: unknown, context: { epoch: number }) => {
      if (name === 'placements') {
        map.update(placed(2, 'old'));
        map.forget(home.number);
        return placed(3, 'q');
      }
      epochs.push(context.epoch);
      return context.epoch < 3 ? stalePlacement : { ok: false, code: 'other_shard', message: 'no' };
    };
    const refusal = await pushThrough({ map, router: { call, isLocal: () => false } });
    assert.deepEqual([refusal?.code, epochs], ['retry', [1]]);
  });
});
