import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { LaneClient } from '@lanemq/client';
import { BrokerProcess } from '../support/broker-process.ts';

it("a caller's timeout ends a message loop and the wait for a lock, despite garbage collection", async (t) => {
  const broker = await BrokerProcess.pooled();
  const client = new LaneClient({ url: broker.url, handleSignals: false });
  setFlagsFromString('--expose-gc');
  const collector = setInterval(runInNewContext('gc'), 50);
  t.after(async () => {
    clearInterval(collector);
    await client.close();
    await broker.dispose();
  });
  for await (const _ of client.queue('empty').messages({ signal: AbortSignal.timeout(300) })) assert.fail();
  await client.lock('taken', { ttl: '1h' }).acquire();
  const waiting = client
    .lock('taken', { ttl: '1h' })
    .run(assert.fail, { wait: '1h', signal: AbortSignal.timeout(300) });
  await assert.rejects(waiting, { code: 'aborted' });
});
