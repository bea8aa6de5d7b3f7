/** A shard on a real folder, for tests without background work and disk failures. */

import { CronCalendar } from '../../src/platform/system/cron-calendar.ts';
import { NodeDisk } from '../../src/platform/system/node-disk.ts';
import { SystemClock } from '../../src/platform/system/system-clock.ts';
import { SystemRandom } from '../../src/platform/system/system-random.ts';
import { SystemScheduler } from '../../src/platform/system/system-scheduler.ts';
import { Shard, type Store } from '../../src/runtime/mod.ts';
import { openDataFolder } from '../../src/storage/folder/open-folder.ts';
import type { LogOptions } from '../../src/storage/segments/log-options.ts';

function refuse(): never {
  throw new Error('no background work is expected here');
}

/** Opens the folder. `around` may replace parts of the store before the shard gets them. */
export async function openShard(
  folder: string,
  around: (store: Store) => Store = (store) => store,
  logOptions: Partial<LogOptions> = {},
): Promise<Shard> {
  const scheduler = new SystemScheduler();
  const clock = new SystemClock();
  const open = async (): Promise<Store> =>
    around(
      await openDataFolder({
        disk: new NodeDisk(folder),
        scheduler,
        clock,
        random: new SystemRandom(),
        background: {
          buildSegmentIndex: refuse,
          // Housekeeping asks for one in a long test, and goes on without it.
          buildSnapshot: async () => refuse(),
          writePack: refuse,
          cancel: async () => undefined,
          close: async () => undefined,
        },
        logOptions,
        log: () => undefined,
      }),
    );
  const host = {
    clock,
    scheduler,
    calendar: new CronCalendar(),
    cipher: null,
    reopen: open,
    isDiskFull: () => false,
    diskUsedShare: () => 0,
    roomToCopy: async () => Number.POSITIVE_INFINITY,
    log: () => undefined,
    fatal: (error: Error) => {
      throw error;
    },
  };
  return new Shard(await open(), host, { snapshotLogBytes: 2 ** 40, parkedPopsMax: 10 });
}
