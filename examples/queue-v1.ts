/** Bookings delivered by ledger number rather than in arrival order. */
import { LaneClient } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');
const bookings = client.v1('bank').queue<number>('bookings');
await bookings.ensure({ partitions: 6 });

// The key selects the partition, and the 64-bit seq orders it.
await bookings.enqueue({ key: 'alice', seq: 9_007_199_254_740_995n, value: -300 });
await bookings.enqueue({ key: 'alice', seq: 9_007_199_254_740_993n, value: 500 });

// Two workers share the partitions. Normally each is its own process.
const stop = new AbortController();
let handled = 0;
const work = (worker: number) =>
  bookings.consume(
    ({ seq, value }) => {
      console.log(`#${seq}: ${value}`);
      if (++handled === 2) stop.abort();
    },
    { share: { worker, of: 2 }, signal: stop.signal },
  );
await Promise.all([work(1), work(2)]);
