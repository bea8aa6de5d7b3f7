/** Events in order within a wallet, and in parallel across wallets. */
import { LaneClient } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const events = client.queue<{ cents: number }>('wallet-events');

for (const wallet of ['alice', 'bob', 'carol']) {
  // One request to one partition is atomic and keeps its order.
  await events.partition(wallet).pushMany([{ value: { cents: 500 } }, { value: { cents: -200 } }]);
}

// No lock is needed: only one handler at a time gets a wallet.
const balances = new Map<string, number>();
await events
  .group('balances')
  .subscriptionMode('all')
  .concurrency(20)
  .limit(6)
  .each()
  .consume(({ partition, data }) => {
    balances.set(partition, (balances.get(partition) ?? 0) + data.cents);
  });
for (const [wallet, cents] of [...balances].sort()) console.log(`${wallet}: ${cents}`);
