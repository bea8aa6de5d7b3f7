/** A distributed lock, and fencing against a former holder. */
import { setTimeout as sleep } from 'node:timers/promises';
import { LaneClient } from 'lanemq/client';

await using client = new LaneClient(process.env['LANEMQ_URL'] ?? 'http://127.0.0.1:6632');

async function closeBooks(): Promise<void> {
  console.log('start');
  await sleep(50);
  console.log('end');
}

async function worker(): Promise<void> {
  const { acquired } = await client.lock('account-42', { ttl: '1m' }).run(closeBooks, { wait: '5m' });
  if (!acquired) throw new Error('timed out waiting for the lock'); // closeBooks did not run.
}
await Promise.all([worker(), worker()]);

// A guarded write fails once the lock is gone. Here release() stands in for an expiry.
const lock = client.lock('account-42', { ttl: '1m' });
if (!(await lock.acquire())) throw new Error('the lock is held');
const guard = lock.guard();
await lock.release();
const outcome = await client.kv.run([guard, { op: 'put', ns: 'balances', key: '42', value: 0, ttlSeconds: 60 }]);
console.log('results' in outcome ? 'written' : 'stale write refused');
