/**
 * A process that works with a lock while its test sends SIGTERM. It tells its parent when the work has begun and ended. Started by
 * locks.test.ts with the address, the name of the lock, and `own` if the program has a signal handler.
 */
import { setTimeout as passed } from 'node:timers/promises';
import { LaneClient } from '@lanemq/client';

export type LockNote = 'begun' | 'ended' | 'after';

const [url, name, handler] = process.argv.slice(2);
const tell = (note: LockNote) => new Promise((resolve) => process.send?.(note, resolve));
if (handler === 'own') process.once('SIGTERM', () => {});

const client = new LaneClient(url);
await client.lock(name, { ttl: '1h' }).run(async ({ signal }) => {
  await tell('begun');
  await passed(600_000, null, { signal }).catch(() => {});
  await passed(100);
  await tell('ended');
});
await passed(50);
await tell('after');
process.disconnect();
