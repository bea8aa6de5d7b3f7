import assert from 'node:assert/strict';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import type { BrokerIdentity } from '../../../src/core/mod.ts';
import { NodeDisk } from '../../../src/platform/system/node-disk.ts';
import { SystemClock } from '../../../src/platform/system/system-clock.ts';
import { SystemRandom } from '../../../src/platform/system/system-random.ts';
import { SystemScheduler } from '../../../src/platform/system/system-scheduler.ts';
import { openDataFolder } from '../../../src/storage/folder/open-folder.ts';
import { append, openLog } from '../log/log-driver.ts';

const third = { shard: 3, saltHigh: 0xabc, saltLow: 0x9876_5432, seedHigh: 1, seedLow: 2 };

function refuse(): never {
  throw new Error('no background work is expected here');
}

describe('a data folder', () => {
  let root: string;
  before(async () => {
    root = await mkdtemp(join(tmpdir(), 'lanemq-identity-'));
  });
  after(() => rm(root, { recursive: true }));

  /** Opens a folder and closes it again. */
  async function identityOf(folder: string, identity?: BrokerIdentity): Promise<BrokerIdentity> {
    const store = await openDataFolder({
      disk: new NodeDisk(join(root, folder)),
      scheduler: new SystemScheduler(),
      clock: new SystemClock(),
      random: new SystemRandom(),
      background: {
        buildSegmentIndex: refuse,
        buildSnapshot: refuse,
        cancel: async () => undefined,
        close: async () => undefined,
      },
      logOptions: { segmentBytes: 65_536 },
      ...(identity === undefined ? {} : { identity }),
      log: () => undefined,
    });
    await store.close();
    return store.state.identity;
  }

  it('is the first shard of a new broker, unless it is told whose it is', async () => {
    const first = await identityOf('first');
    assert.equal(first.shard, 0);
    assert.deepEqual(await identityOf('first'), first);
    assert.deepEqual(await identityOf('second', { ...first, shard: 1 }), { ...first, shard: 1 });
    assert.notDeepEqual(await identityOf('other'), first);
  });

  it('whose log cannot be replayed is refused before its torn end is cut', async () => {
    await identityOf('foreign');
    const log = await openLog(new NodeDisk(join(root, 'foreign')));
    append(log, 10);
    await log.close();
    const segments = join(root, 'foreign/segments');
    const name = '0000000000000000.seg';
    await rm(join(segments, 'manifest'));
    const torn = (await readFile(join(segments, name))).fill(7, 64 + log.tail, 80 + log.tail);
    await writeFile(join(segments, name), torn);
    await assert.rejects(identityOf('foreign'), /entry 2 was written by a state/);
    assert.deepEqual(await readdir(segments), [name]);
    assert.deepEqual(await readFile(join(segments, name)), torn);
  });

  it('of another shard or broker is refused', async () => {
    assert.deepEqual(await identityOf('third', third), third);
    assert.deepEqual(await identityOf('third', third), third);
    await assert.rejects(identityOf('third', { ...third, shard: 4 }), /the data directory holds shard 3, not shard 4/);
    await assert.rejects(identityOf('third', { ...third, seedLow: 3 }), /the data directory belongs to another broker/);
    assert.deepEqual(await identityOf('third'), third);
  });
});
