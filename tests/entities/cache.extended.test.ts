/** The cache of recent messages takes its whole budget only for what is read again. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { BrokerProcess } from '../support/broker-process.ts';

const mib = 1024 * 1024;

it('keeps 32 MiB of a plain queue, and all that --tail-bytes allows of a history', async (t) => {
  const broker = await BrokerProcess.start({ args: ['--shards', '1', '--tail-bytes', '48MiB'] });
  t.after(() => broker.dispose());
  const heldAfter = async (queue: string, mebibytes: number): Promise<number> => {
    const payload = 'x'.repeat(mib / 2);
    for (let i = 0; i < 2 * mebibytes; i++) await broker.client.push([{ queue, payload }]);
    const metrics = JSON.stringify(await broker.operator.metrics());
    return Number(/"tailBytesHeld":(\d+)/.exec(metrics)?.[1]) / mib;
  };
  assert.equal(await heldAfter('plain', 40), 32);
  await broker.client.configure('history', { kind: 'history' });
  assert.equal(await heldAfter('history', 20), 48);
});
