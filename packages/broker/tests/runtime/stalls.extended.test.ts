/**
 * Operations on very many partitions or dead letters run in slices, and pushes are served between them.
 * With LANEMQ_TEST_SLOW=1 there are a million of them. The benchmark `long-operations` times the turns.
 */

import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it, type TestContext } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import type { LaneSort } from '@lanemq/protocol';
import { createHasher, scanAckBody } from '../../src/codec/mod.ts';
import { idText, type PopOutcome, type SeekTarget } from '../../src/core/mod.ts';
import { defaultCaller, type Reply, type RowsReply } from '../../src/engine/mod.ts';
import { liveness } from '../../src/features/analytics/operations.ts';
import * as deadLetters from '../../src/features/dead-letters/operations.ts';
import { rank, why } from '../../src/features/diagnostics/operations.ts';
import type { RankingView, WhyView } from '../../src/features/diagnostics/views.ts';
import * as groups from '../../src/features/groups/operations.ts';
import { forceDelete } from '../../src/features/queues/operations.ts';
import type { Shard } from '../../src/runtime/mod.ts';
import { call, popOf, pushItems, whilePushing } from './loop-watch.ts';
import { openShard } from './open-shard.ts';

const { LANEMQ_TEST_SLOW } = process.env;
const slow = LANEMQ_TEST_SLOW === '1';
const partitionCount = slow ? 1_000_000 : 20_000;
const letterCount = slow ? 1_000_000 : 20_000;
const itemsPerPush = 2000;
const group = 'g';

/** Passes on only the number of rows, because keeping a million rows would itself block the loop. */
function counted<Row, End>(reply: Reply<End>, count: (rows: readonly Row[]) => void): RowsReply<Row, End> {
  return {
    caller: reply.caller,
    rows: count,
    encode: (end) => reply.encode(end),
    send: (failure) => reply.send(failure),
  };
}

describe('work on very many rows', () => {
  let folder: string;
  let shard: Shard;

  async function watched<Outcome>(context: TestContext, work: () => Promise<Outcome>): Promise<Outcome> {
    const seen = await whilePushing(shard, { queue: 'other', partition: 'p', payload: 1 }, work);
    context.diagnostic(seen.text);
    return seen.outcome;
  }

  before(async () => {
    await createHasher(0, 0);
    folder = await mkdtemp(join(tmpdir(), 'lanemq-stalls-'));
    shard = await openShard(folder, (store) => store, { segmentBytes: 1024 * 1024 * 1024 });
  });

  after(async () => {
    await shard.stop();
    await rm(folder, { recursive: true, force: true });
  });

  describe(`groups on ${partitionCount} partitions`, () => {
    let middleUs = 0;

    async function pushEverywhere(): Promise<void> {
      for (let first = 0; first < partitionCount; first += itemsPerPush) {
        await pushItems(
          shard,
          Array.from({ length: itemsPerPush }, (_, i) => ({
            queue: 'q',
            partition: `partition-${first + i}`,
            payload: 1,
          })),
        );
      }
    }

    async function seek(context: TestContext, target: SeekTarget): Promise<void> {
      const { partitions } = await watched(context, () =>
        call<{ partitions: number }>((reply) =>
          shard.run(groups.seek, { group, queue: 'q', partition: null, target, until: null }, reply),
        ),
      );
      assert.equal(partitions, partitionCount);
    }

    before(async () => {
      await pushEverywhere();
      middleUs = Date.now() * 1000;
      await delay(5);
      await pushEverywhere();
    });

    it('are made by a seek', (context) => seek(context, { kind: 'end' }));

    it('are moved to a time that lies inside of every partition', (context) =>
      seek(context, { kind: 'time', stampUs: middleUs }));

    it('are moved to the beginning', (context) => seek(context, { kind: 'beginning' }));

    it('are moved to an offset', (context) => seek(context, { kind: 'offset', offset: 1 }));

    it('are listed', async (context) => {
      let pending = 0;
      await watched(context, () =>
        call((reply: Reply<object>) =>
          shard.run(
            groups.listGroups,
            { limit: 100, offset: 0 },
            counted(reply, (rows) => {
              for (const row of rows) pending += row.pending;
            }),
          ),
        ),
      );
      assert.equal(pending, partitionCount);
    });

    it('are described', async (context) => {
      const found = await watched(context, () =>
        call<{ queues: readonly { partitions: readonly object[] }[] } | null>((reply) =>
          shard.run(groups.describeGroup, { group, limit: 4000, offset: partitionCount / 2 }, reply),
        ),
      );
      assert.equal(found?.queues[0].partitions.length, 4000);
    });

    it('tell where they lag', async (context) => {
      let count = 0;
      await watched(context, () =>
        call((reply: Reply<object>) =>
          shard.run(
            groups.lagging,
            { ageUs: 0, limit: partitionCount },
            counted(reply, (rows) => {
              count += rows.length;
            }),
          ),
        ),
      );
      assert.equal(count, partitionCount);
    });

    it('tell their positions', async (context) => {
      let count = 0;
      await watched(context, () =>
        call((reply: Reply<{ truncated: boolean }>) =>
          shard.run(
            groups.positions,
            { group, entries: null },
            counted(reply, (rows) => {
              count += rows.length;
            }),
          ),
        ),
      );
      assert.equal(count, Math.min(partitionCount, 65_536));
    });

    it('are searched for trouble, by name, and for signs of life', async (context) => {
      const ranked = (sort: LaneSort, prefix = '') =>
        call<RankingView | null>((reply) =>
          shard.run(rank, { queue: 'q', sort, prefix, group: null, limit: 100 }, reply),
        );
      const stuck = await watched(context, () => ranked('stuck'));
      assert.deepEqual(
        stuck?.lanes.filter(({ standing }) => standing?.reasons[0].kind !== 'no_worker'),
        [],
      );
      assert.equal((await watched(context, () => ranked('waiting')))?.lanes.length, 100);
      assert.equal((await watched(context, () => ranked('name', 'no such lane')))?.total, 0);
      const { rows } = await watched(context, () =>
        call<{ rows: readonly { live1h: number }[] }>((reply) => shard.run(liveness, { limit: 1 }, reply)),
      );
      assert.equal(rows[0].live1h, partitionCount);
    });

    it('tell one by one why they do not move', async (context) => {
      const partition = `partition-${partitionCount - 1}`;
      const found = await watched(context, () =>
        call<WhyView | null>((reply) => shard.run(why, { queue: 'q', partition, group }, reply)),
      );
      assert.equal(found?.groups[0].head, 1);
    });

    it('are deleted', async (context) => {
      const { partitions } = await watched(context, async () => {
        const deleted = await call<{ partitions: number }>((reply) =>
          shard.run(groups.deleteGroup, { group, queue: null, keepRegistration: false }, reply),
        );
        // The memory of the group's rows is freed in later turns.
        for (const cursors = shard.metrics()['cursors']; cursors > 0 && shard.metrics()['cursors'] > 0;) await delay(5);
        return deleted;
      });
      assert.equal(partitions, partitionCount);
    });

    it('go with a queue that is deleted', async (context) => {
      await watched(context, async () => {
        await call<object>((reply) => shard.run(forceDelete, 'q', reply));
        while (shard.metrics()['partitions'] > 1) await delay(5);
      });
    });
  });

  describe(`${letterCount} dead letters`, () => {
    const itemsPerPartition = 10_000;

    /** Pushes messages, pops them and turns them into dead letters. */
    async function fill(queue: string): Promise<void> {
      for (let first = 0; first < letterCount; first += itemsPerPartition) {
        const partition = `p${first}`;
        const ids = Array.from({ length: itemsPerPartition }, (_, i) => `${queue}-${first + i}`);
        for (let from = 0; from < ids.length; from += itemsPerPush) {
          const part = ids.slice(from, from + itemsPerPush);
          await pushItems(
            shard,
            part.map((transactionId) => ({ queue, partition, transactionId, payload: 1 })),
          );
        }
        const popped = await call<PopOutcome>((reply) =>
          shard.pop(popOf(queue, partition, group, itemsPerPartition), reply),
        );
        const [run] = popped.runs;
        const acknowledgments = ids.map((transactionId) => ({
          transactionId,
          partitionId: String(run.pid),
          leaseId: idText(shard.identity, popped.leaseStamp, 0, 0),
          status: 'dlq',
          error: 'not wanted',
        }));
        const scanned = scanAckBody(Buffer.from(JSON.stringify({ acknowledgments })), shard.identity);
        assert.ok(scanned.ok);
        await call<object>((reply) => shard.ack(group, scanned.items, reply));
      }
    }

    const every = {
      queue: 'purged',
      group: null,
      error: 'wanted',
      fromUs: null,
      toUs: null,
      max: null,
      perSecond: null,
      target: { toAllGroups: true, queue: 'again', partition: null } as const,
    };

    before(async () => {
      await fill('purged');
      assert.equal(shard.metrics()['deadLetters'], letterCount);
    });

    it('are counted', async (context) => {
      const { matched } = await watched(context, () =>
        call<{ matched: number }>((reply) => shard.run(deadLetters.countLetters, every, reply)),
      );
      assert.equal(matched, letterCount);
    });

    it('are listed', async (context) => {
      const { total } = await watched(context, () =>
        call<{ total: number }>((reply) =>
          shard.run(deadLetters.listLetters, { queue: null, group, limit: 1000, offset: letterCount / 2 }, reply),
        ),
      );
      assert.equal(total, letterCount);
    });

    it('are redriven', async (context) => {
      await watched(context, async () => {
        const { id } = await call<{ id: string }>((reply) =>
          shard.run(deadLetters.startRedrive, { request: every }, reply),
        );
        while (shard.session.redrives.get(id, defaultCaller)?.state === 'running') await delay(5);
        assert.equal(shard.session.redrives.get(id, defaultCaller)?.moved, letterCount);
      });
      assert.equal(shard.metrics()['deadLetters'], 0);
    });

    it('are purged', async (context) => {
      await fill('purged too');
      const { deleted } = await watched(context, () =>
        call<{ deleted: number }>((reply) => shard.run(deadLetters.purge, { queue: 'purged too', group: null }, reply)),
      );
      assert.equal(deleted, letterCount);
    });
  });

  it('10000 queues that one push makes', async (context) => {
    const items = Array.from({ length: 10_000 }, (_, i) => ({ queue: `new-${i}`, partition: 'p', payload: 1 }));
    const { turns, text } = await whilePushing(shard, { queue: 'other', partition: 'p', payload: 1 }, () =>
      pushItems(shard, items),
    );
    context.diagnostic(text);
    assert.ok(turns > 30, `decided in ${turns} turns`);
  });
});
