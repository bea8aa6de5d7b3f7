import { limits, type TenantQuota } from '@lanemq/protocol';
import { type BrokerIdentity, type BrokerState, noQuota } from '../../core/mod.ts';
import type { Feature, Siblings } from '../../engine/mod.ts';
import type { Calendar, Clock, Memory, PayloadCipher, Scheduler, SeriesFile } from '../../platform/ports/mod.ts';
import type { EphemeralSettings } from '../ephemeral/options.ts';
import type { Store } from '../store/store.ts';
import type { HousekeepingOptions } from '../upkeep/housekeeping.ts';

export interface TenancyOptions {
  /** Named tenants that may exist. */
  readonly tenantsMax: number;
  /** Shards of the broker, this one included, among which this one distributes new tenants. */
  shards(): number;
  /** The lowest of them that gets new tenants. */
  firstShard(): number;
  /** Quota of named tenants without exceptions. */
  readonly quota: TenantQuota;
  /** True: entries of the audit log are written to the process log, too. */
  readonly tellsAudit: boolean;
}

export const tenancyDefaults: TenancyOptions = {
  tenantsMax: limits.tenantsMaxDefault,
  shards: () => 1,
  firstShard: () => 0,
  quota: noQuota,
  tellsAudit: false,
};

export interface ShardOptions {
  /** Log bytes after which a snapshot is taken; more when the last snapshot was larger. */
  readonly snapshotLogBytes: number;
  readonly parkedPopsMax: number;
  /** `--max-entry-bytes`. */
  readonly entryBytesMax?: number;
  /** `--compat queen`. */
  readonly isQueenMode?: boolean;
  /** Missing: the state may grow without limit. */
  readonly memory?: Memory;
  /** This shard's equal share of the memory for state. Missing: unlimited. */
  readonly stateShareBytes?: number;
  readonly tenancy?: Partial<TenancyOptions>;
  readonly housekeeping?: Partial<HousekeepingOptions>;
  readonly ephemeral?: Partial<EphemeralSettings>;
}

/** The process that a shard runs in. */
export interface ShardHost {
  /** Of a further shard, which can then route requests without a replica. */
  readonly identity?: BrokerIdentity | undefined;
  readonly clock: Clock;
  readonly calendar: Calendar;
  readonly scheduler: Scheduler;
  readonly cipher: PayloadCipher | null;
  /** Missing: this is the only shard. */
  readonly siblings?: Siblings | undefined;
  /** Missing: no figures are kept over time. */
  readonly series?: SeriesFile;
  /**
   * Opens the data folder again after a failure. For a broker of a cluster: resolves when this broker decides, which may take for ever.
   */
  reopen(): Promise<Store>;
  /**
   * True: when this broker hands over, those who wait for messages go on waiting at the next one, because whoever has passed on their requests sends them
   * again. Else they get an answer without messages.
   */
  readonly waitsGoOn?: boolean;
  /** True for a member of a cluster. */
  readonly hasFollowers?: boolean;
  /** True if the shard's thread serves nothing else, so that a quick write may block it. */
  readonly mayBlock?: boolean;
  /** The state that this broker follows while another one leads. */
  replica?(): BrokerState | undefined;
  /** Called whenever `Shard.isServing` has changed. */
  servingChanged?(): void;
  /** False while a cluster member could not read the feature's records. Missing: always true. */
  allMembersHave?(feature: Feature): boolean;
  /** The age of erasure on the other members and in the shared log. */
  clusterErasureAgeSeconds?(): number;
  /** True while `allMembersHave` is false only because the cluster has just started. Missing: never. */
  awaitsMembers?(): boolean;
  /** True while the disk is over its watermark: pushes are refused. */
  isDiskFull(): boolean;
  /** Used part of the disk at the last look, from 0 to 1. */
  diskUsedShare(): number;
  /**
   * Bytes of live data that may be copied now, in order to reclaim the segments around it; Infinity = the disk is not
   * full.
   */
  roomToCopy(): Promise<number>;
  log(level: 'info' | 'warn' | 'error', text: string): void;
  /** Ends the process, whose state has become inconsistent. */
  fatal(error: Error): void;
}
