/** Rewinding a consumer group, and reading by offset without one. */
import { LaneClient } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const prices = client.queue<{ cents: number }>('prices');
await prices.partition('apple').pushMany([{ value: { cents: 30 } }, { value: { cents: 35 } }]);

const catalogue = prices.group('catalogue').subscriptionMode('all').limit(2).each();
await catalogue.consume(({ data }) => console.log(`consumed ${data.cents}`));
await catalogue.seek({ toBeginning: true });
await catalogue.consume(({ data }) => console.log(`replayed ${data.cents}`));

// Without a group, keep your own offsets. Pass safeTime to the next call, and no write is missed.
const offsets: Record<string, number> = {};
async function catchUp(since?: string): Promise<string> {
  const { partitions, safeTime } = await prices.changedSince(since);
  const names = partitions.map(({ name }) => name);
  for (const { partition, records, nextOffset } of (await prices.fetch(names, { offsets })).values()) {
    offsets[partition] = nextOffset;
    for (const { payload } of records) console.log(`fetched ${partition} ${payload.cents}`);
  }
  return safeTime;
}
const since = await catchUp();
await prices.partition('pear').push({ cents: 55 });
await catchUp(since);
