import assert from 'node:assert/strict';
import { it } from 'node:test';
import { decodeFrame, frameKind } from '../../src/cluster/frame.ts';
import { beginHistory, continueHistory } from '../../src/cluster/history.ts';
import { ReplacedLog } from '../../src/cluster/replaced-log.ts';
import { createHasher } from '../../src/codec/mod.ts';
import { SystemClock } from '../../src/platform/system/system-clock.ts';
import { writeMembership } from '../../src/storage/folder/membership.ts';
import { SimulatedDisk } from '../simulation/host/simulated-disk.ts';
import { SimulatedRandom } from '../simulation/host/simulated-random.ts';
import { SimulatedScheduler } from '../simulation/host/simulated-scheduler.ts';
import { SimulatedConnection, SimulatedSharedLog } from '../simulation/host/simulated-shared-log.ts';

it('a member with data halts an empty log at its first check, however busy the leader is', async () => {
  const plain = await createHasher(0, 0);
  const scheduler = new SimulatedScheduler();
  const random = new SimulatedRandom(1);
  const clock = new SystemClock();
  const log = new SimulatedSharedLog(scheduler, random, { delayMsMax: 5, lossShare: 0, lateShare: 0 });
  const first = beginHistory(clock, random, plain);
  const write = (): void => {
    log.store(log.last, first);
    scheduler.after(0.2, write);
  };
  write();
  const shared = new SimulatedConnection(log, scheduler);
  const ends = shared.ends.bind(shared);
  shared.ends = async () => ({ ...(await ends()), firstMs: 1 });
  const disk = new SimulatedDisk();
  await writeMembership(disk, continueHistory({ sequence: 5, digest: 0 }, random, plain).membership);

  const replaced = new ReplacedLog({ shared, clock, scheduler, random, plain, log: () => undefined }, disk, 'b1');
  await scheduler.runUntil(replaced.check());
  assert.match(replaced.problem, /b1 has the data of an earlier one/);
  assert.ok(log.frames.some((frame) => decodeFrame(frame, plain).kind === frameKind.halt));
});
