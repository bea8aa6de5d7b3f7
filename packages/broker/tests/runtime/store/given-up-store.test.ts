/** What was stored leaves memory before the folder is opened again: otherwise a broker would need twice as much. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { beginHistory } from '../../../src/cluster/history.ts';
import { createHasher, scanPushBody } from '../../../src/codec/mod.ts';
import { defaultCaller } from '../../../src/engine/mod.ts';
import { SystemClock } from '../../../src/platform/system/system-clock.ts';
import { SimulatedDisk } from '../../simulation/host/simulated-disk.ts';
import { type ProcessHost, SimulatedProcess } from '../../simulation/host/simulated-process.ts';
import { SimulatedRandom } from '../../simulation/host/simulated-random.ts';
import { SimulatedScheduler } from '../../simulation/host/simulated-scheduler.ts';
import { SimulatedSharedLog } from '../../simulation/host/simulated-shared-log.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

const scheduler = new SimulatedScheduler();
const random = new SimulatedRandom(1);
const plain = await createHasher(0, 0);

async function start(disk: SimulatedDisk, cluster?: ProcessHost['cluster']): Promise<SimulatedProcess> {
  const process = new SimulatedProcess({
    disk,
    scheduler,
    random,
    cipher: null,
    logOptions: {},
    indexOptions: {},
    snapshotLogBytes: 20_000,
    turnDelayMsMax: 0,
    hooks: {},
    ...(cluster === undefined ? {} : { cluster }),
    wallUs: () => 1_700_000_000_000_000 + scheduler.nowMs * 1000,
    log: () => undefined,
    fatal: (error) => assert.fail(error),
    opened: async () => undefined,
  });
  await scheduler.runUntil(process.start());
  return process;
}

/** Pushes a message; resolves with 'ok' or the code of the refusal. */
function push({ shard }: SimulatedProcess): Promise<string> {
  const scanned = scanPushBody(Buffer.from('{"items":[{"queue":"q","payload":1}]}'));
  assert.ok(scanned.ok);
  const answer = new Promise<string>((resolve) => {
    shard?.push(scanned.items, {
      caller: defaultCaller,
      encode: () => undefined,
      send: (failure) => resolve(failure?.code ?? 'ok'),
    });
  });
  return scheduler.runUntil(answer);
}

type Parts = Readonly<Record<string, WeakRef<object>>>;

/** The parts of the open store that grow with what is stored. */
function partsOf({ store }: SimulatedProcess): Parts {
  assert.ok(store !== undefined);
  return { state: new WeakRef(store.state), log: new WeakRef(store.log), index: new WeakRef(store.index) };
}

async function inMemory(parts: Parts): Promise<string[]> {
  // A part that was looked at stays until the end of the turn.
  await setImmediate();
  collect();
  return Object.keys(parts).filter((name) => parts[name].deref() !== undefined);
}

describe('what was stored leaves memory', () => {
  it('while the folder cannot be opened after a failure', async () => {
    const disk = new SimulatedDisk({ scheduler, latencyMsMax: 1 });
    const process = await start(disk);
    assert.equal(await push(process), 'ok');
    const parts = partsOf(process);
    assert.deepEqual(await inMemory(parts), ['state', 'log', 'index']);

    disk.setInstead(new SimulatedDisk());
    await scheduler.advance(2000);
    assert.deepEqual(await inMemory(parts), []);
    assert.equal(await push(process), 'retry');
    assert.equal(process.shard?.health().state, 'settling');
    assert.equal(process.shard?.metrics()['partitions'], undefined);

    disk.setInstead(null);
    await scheduler.advance(5000);
    assert.equal(await push(process), 'ok');
    assert.equal(process.shard?.health().state, 'healthy');
    await scheduler.runUntil(process.stop());
  });

  it('when another broker of the cluster has taken over, before this one follows', async () => {
    const log = new SimulatedSharedLog(scheduler, random);
    log.store(0, beginHistory(new SystemClock(), random, plain));
    const disks = [new SimulatedDisk({ scheduler }), new SimulatedDisk({ scheduler })];
    const nodeOf = (i: number) => ({ log, node: `${i}`, plain, diskOf: () => disks[1 - i] });
    const first = await start(disks[0], nodeOf(0));
    await scheduler.advance(3000);
    assert.equal(await push(first), 'ok');
    const parts = partsOf(first);
    const second = await start(disks[1], nodeOf(1));
    await scheduler.advance(3000);

    first.freeze(5000);
    await scheduler.advance(4000);
    assert.equal(second.shard?.isServing, true);
    // It cannot follow yet.
    disks[0].setInstead(new SimulatedDisk());
    await scheduler.advance(3000);
    assert.equal(await push(first), 'retry');
    assert.deepEqual(await inMemory(parts), []);

    disks[0].setInstead(null);
    await scheduler.advance(5000);
    assert.equal(first.member?.isFollowing, true);
    await scheduler.runUntil(Promise.all([first.stop(), second.stop()]));
  });
});
