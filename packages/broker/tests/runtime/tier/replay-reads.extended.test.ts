/** A group replays a history that is many times the cache. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { before, it } from 'node:test';
import { SimulatedRandom } from '../../simulation/host/simulated-random.ts';
import { TierMachine } from './tier-machine.ts';

const messages = 1500;
const machine = new TierMachine({}, 512 * 1024);

before(async () => {
  await machine.start();
  await machine.configure({ dedupWindowSeconds: 0 });
  const random = new SimulatedRandom(5);
  for (let from = 0; from < messages; from += 15) {
    const items = Array.from({ length: 15 }, (_, i) => ({
      // Some partitions have many messages, and most have few.
      partition: `p${random.integer(1 + random.integer(100))}`,
      id: `m${from + i}`,
      payload: randomBytes(1500).toString('base64'),
    }));
    await machine.push(items);
    await machine.pass(0.5);
  }
  await machine.pass(10);
  assert.ok(machine.liveKeys().length > 20);
});

/** Consumes in order until nothing is left, or `isDone`. Resolves with the number of messages. */
async function consume(group, batch, width, next = new Map(), isDone = async () => false): Promise<number> {
  for (let count = 0; ;) {
    const { leaseStamp, records } = await machine.pop(group, batch, width);
    if (records.length === 0) return count;
    for (const { pid, offset } of records) {
      assert.equal(offset, next.get(pid) ?? 0);
      next.set(pid, offset + 1);
    }
    count += records.length;
    await machine.ack(group, leaseStamp, records);
    if (await isDone()) return count;
  }
}

for (const [batch, width] of [
  [1, 1],
  [100, 10],
]) {
  it(`downloads each object about once, with pops of ${batch} messages`, async () => {
    await machine.restart();
    const { counts } = machine.bucket;
    counts.readBytes = 0;
    assert.equal(await consume(`batch-${batch}`, batch, width), messages);
    const share = counts.readBytes / machine.shard.metrics()['tierRemoteBytes'];
    assert.ok(share > 0.9 && share < 1.3, String(share));
  });
}

it('waits neither for a leased partition nor behind a live one that is always ready', async () => {
  await machine.restart();
  const [stuck] = (await machine.pop('mixed', 1, 1)).records;
  const next = new Map();
  let rounds = 0;
  const total = () => [...next.values()].reduce((sum, count) => sum + count, 0);
  await machine.push([{ partition: 'live', id: 'first' }]);
  await consume('mixed', 100, 1, next, async () => {
    await machine.push([{ partition: 'live', id: `live-${rounds++}` }]);
    await machine.pass(0.1);
    return rounds === 500;
  });
  assert.ok(!next.has(stuck.pid) && total() - rounds > 200, `${total()} messages`);
});

it('serves a deferred partition at once to a pop that names it', async () => {
  await machine.restart();
  const next = new Map();
  let pops = 0;
  await consume('named', 100, 10, next, async () => ++pops === 6);
  for (const partition of ['p40', 'p50', 'p60', 'p70']) {
    const { records } = await machine.pop('named', 1, 1, { queue: 'q', partition });
    assert.equal(records.length, 1, partition);
  }
});
