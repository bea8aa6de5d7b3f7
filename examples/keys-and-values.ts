/** Run-once flags, counters and compare-and-swap. */
import { LaneClient } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const { kv } = client;

// Only the first caller gets true. If it crashes next, nobody sends the report.
const today = new Date().toISOString().slice(0, 10);
const won = await Promise.all([1, 2, 3].map(() => kv.once('reports', today, { ttl: '2d' })));
console.log(`${won.filter(Boolean).length} of 3 sends the report`);

// Three calls an hour. The window starts with the first call.
for (let call = 1; call <= 4; call++) {
  const { applied } = await kv.incr('calls', 'customer-42', 1, { ttl: '1h', max: 3 });
  if (!applied) console.log(`call ${call} refused`);
}

// Compare-and-swap: retry if another writer changed the key.
async function addToBasket(item: string): Promise<void> {
  for (;;) {
    const { value = [], version = 0 } = await kv.get<string[]>('baskets', 'customer-42');
    const items = [...value, item].sort();
    if ((await kv.put('baskets', 'customer-42', items, { expect: version, ttl: '1h' })).applied) return;
  }
}
await Promise.all([addToBasket('tea'), addToBasket('milk')]);
console.log(`basket: ${(await kv.get<string[]>('baskets', 'customer-42')).value}`);
