/** The worker that an application would write instead of `lanemq deliver`. */
import { LaneClient } from '@lanemq/client';
import { request } from 'undici';

const [library, url, group, to, concurrency] = process.argv.slice(2);
const client = new LaneClient({ url, handleSignals: false, logger: null });
process.once('SIGTERM', () => void client.close().then(() => process.exit()));
const workers = client.queue('jobs').group(group).subscriptionMode('all').concurrency(Number(concurrency)).each();
await workers.consume(async ({ data }) => {
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(data) } as const;
  await (library === 'fetch' ? await fetch(to, init) : (await request(to, init)).body).text();
});
