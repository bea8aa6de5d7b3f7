/** The limit on the names that travel with a queue when it is spread. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { HttpMachine } from '../../simulation/links/http-machine.ts';

it('a queue is not spread while its groups await over 100,000 names', async () => {
  const broker = await new HttpMachine(3).start();
  // Names are counted by their hashes, of which a few collide.
  for (let i = 0; i < 100_100; i++) await broker.pop(`q/partition/p${i}`);
  await assert.rejects(broker.configure('q'), /more than 100000 missing partitions: delete those groups/);
  await broker.call('DELETE', 'consumer-groups/g');
  await broker.configure('q');
});
