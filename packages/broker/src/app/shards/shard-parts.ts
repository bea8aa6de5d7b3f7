/** The adapters of one shard: its disk, clock and data directory. The main thread and the further threads build a shard from them alike. */
import { createHasher, packZstd, unpackWholeZstd } from '../../codec/mod.ts';
import type { BrokerIdentity } from '../../core/mod.ts';
import { allMembersHave, awaitsMembers } from '../../engine/mod.ts';
import type { BrokerConfig } from '../../platform/config/mod.ts';
import type { SharedLog } from '../../platform/ports/mod.ts';
import { CronCalendar } from '../../platform/system/cron-calendar.ts';
import { NodeDisk } from '../../platform/system/node-disk.ts';
import { ownTurn } from '../../platform/system/own-turn.ts';
import { hostSources, SystemClock } from '../../platform/system/system-clock.ts';
import { SystemRandom } from '../../platform/system/system-random.ts';
import type { SystemScheduler } from '../../platform/system/system-scheduler.ts';
import type { ShardHost } from '../../runtime/mod.ts';
import type { TierParts } from '../../storage/folder/folder-tier.ts';
import { KeptFolder } from '../../storage/folder/kept-folder.ts';
import { FolderSeries } from '../../storage/folder/series-file.ts';
import type { Say } from '../../storage/folder/snapshots.ts';
import { ReservedDisk } from '../../storage/reserve.ts';
import type { BackgroundWorkers } from '../background-workers.ts';
import type { ClusterSide } from '../cluster/cluster-side.ts';
import { WorkerBackground } from '../worker-background.ts';
import { cipherOf, folderOptions } from './shard-options.ts';

export interface ShardSetup {
  readonly config: BrokerConfig;
  /** The shard's data directory. */
  readonly location: string;
  /** Missing for the first shard, whose directory has it. */
  readonly identity?: BrokerIdentity;
  /** See ShardTimes. */
  readonly timesUs: Float64Array | null;
  readonly tier: TierParts | undefined;
  readonly scheduler: SystemScheduler;
  /** Missing = the shard has workers of its own. */
  readonly workers?: BackgroundWorkers;
  readonly say: Say;
  fatal(error: Error): void;
  /** See `ClusterParts`. */
  readonly fail?: (error: Error) => void;
}

export class ShardParts {
  readonly disk: NodeDisk;
  readonly folder: KeptFolder;
  readonly scheduler: SystemScheduler;
  readonly cipher: ReturnType<typeof cipherOf>;
  readonly #setup: ShardSetup;
  readonly #clock: SystemClock;
  readonly #random = new SystemRandom();
  readonly #reserved: ReservedDisk;
  readonly #background: WorkerBackground;
  #cluster: ClusterSide | null = null;
  /** See `Standing`. */
  readonly heldMax = (): number => this.#cluster?.standing.heldMax ?? this.#setup.config.shards;

  constructor(setup: ShardSetup) {
    const { config, location, identity, timesUs, tier, scheduler, say } = setup;
    const { heldMax } = this;
    this.#setup = setup;
    this.scheduler = scheduler;
    this.disk = new NodeDisk(location);
    this.cipher = cipherOf(config);
    this.#clock = new SystemClock(hostSources, timesUs && { timesUs, shard: identity?.shard ?? 0 });
    this.#reserved = new ReservedDisk(this.disk);
    this.#background = new WorkerBackground(this.disk, (text) => say('warn', text), setup.workers);
    this.folder = new KeptFolder({
      ...folderOptions(config, config.cluster.length > 0),
      ...(identity && { identity }),
      tier: tier && {
        ...tier,
        get localBytes() {
          return Math.floor(config.tierLocalBytes / heldMax());
        },
      },
      disk: this.#reserved,
      scheduler,
      clock: this.#clock,
      random: this.#random,
      background: this.#background,
      isIdle: () => this.#cluster?.member.isIdle === true,
      log: say,
    });
  }

  /** Makes the shard a member of its cluster. */
  async join(shared: SharedLog): Promise<ClusterSide> {
    const { config, identity, scheduler, fatal, fail, say } = this.#setup;
    const { ClusterSide } = await import('../cluster/cluster-side.ts');
    this.#cluster = new ClusterSide(config, {
      shard: identity?.shard ?? 0,
      identity,
      shared,
      disk: this.#reserved,
      dataDisk: this.disk,
      folder: this.folder,
      clock: this.#clock,
      scheduler,
      random: this.#random,
      plain: await createHasher(0, 0),
      zstd: { compress: packZstd, decompress: unpackWholeZstd },
      fatal,
      fail,
      log: say,
    });
    return this.#cluster;
  }

  /** @param cluster null = the broker runs alone */
  host(cluster: ClusterSide | null): ShardHost {
    const { folder, cipher } = this;
    const { identity, scheduler, fatal, say } = this.#setup;
    return {
      identity,
      clock: this.#clock,
      calendar: new CronCalendar(),
      scheduler,
      cipher,
      series: new FolderSeries(this.disk),
      reopen: async () => {
        if (cluster === null) return folder.open();
        const store = await cluster.member.open();
        // A new leader builds its ready lists in one step. Several in a row could outlast the leases of the thread's shards.
        await ownTurn();
        return store;
      },
      replica: () => cluster?.member.store?.state,
      servingChanged: () => cluster?.servingChanged(),
      hasFollowers: cluster !== null,
      clusterErasureAgeSeconds: () => cluster?.erasureAgeSeconds ?? 0,
      allMembersHave: (feature) => allMembersHave(cluster, feature),
      awaitsMembers: () => awaitsMembers(cluster),
      isDiskFull: () => folder.isDiskFull(),
      diskUsedShare: () => folder.diskUsedShare(),
      roomToCopy: () => folder.roomToCopy(),
      log: say,
      fatal,
    };
  }

  /** False while other members hold the shard instead of this one. */
  get isHeld(): boolean {
    return this.#cluster?.isHeld !== false;
  }

  async close(): Promise<void> {
    await this.#background.close();
    await this.folder.close();
  }
}
