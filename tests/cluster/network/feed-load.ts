/** Transactions write pairs of messages, and a reader follows the feed from the cursor that it has stored. */
import assert from 'node:assert/strict';
import type { LaneClient } from '@lanemq/client';
import type { Load } from './load.ts';

const queue = 'feed';

/** Resolves with the audit, which must run after the load has stopped. */
export async function startFeedLoad(load: Load, spread: boolean): Promise<() => Promise<void>> {
  await load.client().queue(queue).config({ spread }).create();
  const acknowledged = [];
  let written = 0;
  load.repeat('feed writer', async (client) => {
    const n = ++written;
    const lane = client.queue(queue).partition(`p${n % 5}`);
    await client.transaction().push(lane, n).push(lane, -n).commit();
    acknowledged.push(n);
    return true;
  });
  const read = async (client: LaneClient, reader): Promise<boolean> => {
    for await (const page of client.feed({ queues: [queue], from: reader.cursor, follow: false, maxRecords: 3 })) {
      assert.equal(
        page.entries.reduce((sum, { payload }) => sum + Number(payload), 0),
        0,
        'a page has whole transactions',
      );
      for (const { shard = 0, payload } of page.entries) reader.shards.getOrInsert(shard, []).push(payload);
      reader.cursor = page.cursor;
    }
    return true;
  };
  const [follower, late] = [0, 1].map(() => ({ cursor: null, shards: new Map() }));
  load.repeat('feed reader', (client) => read(client, follower));
  return async () => {
    await using client = load.client();
    await read(client, follower);
    await read(client, late);
    assert.deepEqual(follower.shards, late.shards, 'the reader got what the log has, in its order');
    const all = [...late.shards.values()].flat();
    assert.equal(new Set(all).size, all.length, 'no message comes twice');
    assert.deepEqual(
      acknowledged.filter((n) => !all.includes(n)),
      [],
    );
  };
}
