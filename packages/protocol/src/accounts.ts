/** Accounts: the partitions of a queue whose names start alike. They share the workers of each group, and have limits. */
import type { PartitionDeletion } from './partitions.ts';
import type { Block } from './queues.ts';

/** The account of a partition: its name up to the first separator after the first character, or else the whole name. */
export function accountOf(partition: string, separator: string): string {
  const end = separator === '' ? -1 : partition.indexOf(separator, 1);
  return end < 0 ? partition : partition.slice(0, end);
}

/** The settings of an account. They apply to each group separately. */
export interface AccountSettings {
  /** Concurrency limit: partitions that a group may lease at a time; 0 = no limit. */
  readonly maxLeasedPartitions: number;
  /** Rate limit in messages per second, with bursts of a tenth of that or one message; 0 = no limit. */
  readonly maxPerSecond: number;
  /** Backlog limit: messages that the slowest group has not acked; 0 = no limit. */
  readonly maxSize: number;
  /** Share of worker time, from 1 to 1,000. */
  readonly weight: number;
  /** From -10 to 10. Accounts with a higher priority are served first. */
  readonly priority: number;
}

export type AccountSettingName = keyof AccountSettings;

/** Settings to change. Null removes one, so that the queue's option or the default applies. */
export type AccountChanges = { readonly [Name in AccountSettingName]?: number | null };

/** The bounds of each setting, in the order of responses. */
export const accountSettingTable = {
  maxLeasedPartitions: { min: 0, max: 1_000_000_000, isWhole: true },
  maxPerSecond: { min: 1e-6, max: 1_000_000_000, isWhole: false },
  maxSize: { min: 0, max: Number.MAX_SAFE_INTEGER, isWhole: true },
  weight: { min: 1, max: 1000, isWhole: true },
  priority: { min: -10, max: 10, isWhole: true },
} as const;

/** The backlog and leases of an account in one group. */
export interface AccountGroup {
  /** Name of the group; `__QUEUE_MODE__` for pops without a group. */
  readonly group: string;
  /** Messages that the group has not acked, leased ones included. */
  readonly lag: number;
  /** Partitions under a live lease. */
  readonly leasedPartitions: number;
  /** Partitions that wait only for a worker, a limit or the end of the account's pause. */
  readonly readyPartitions: number;
  /** How long the oldest ready partition has been ready. */
  readonly waitSeconds: number;
  /**
   * Total lease time of its partitions, in seconds. It only rises, but restarts at 0 after a restart or failover, and
   * once the account has had no partitions.
   */
  readonly workerSeconds: number;
  /** Pauses and limits that keep the group from getting the account's messages. */
  readonly blockedBy: readonly Block[];
}

/** An account, with or without partitions. */
export interface Account {
  /** Name of the queue. */
  readonly queue: string;
  /** Name of the account. */
  readonly account: string;
  /** The name that was given to a task's `enqueue`, if `account` is its escaped form. */
  readonly enqueuedAs?: string;
  /** Number of its partitions. */
  readonly partitions: number;
  /** The settings in effect. */
  readonly settings: AccountSettings;
  /** The settings that were set for this account. */
  readonly overridden: readonly AccountSettingName[];
  /** True while the account is paused. */
  readonly paused: boolean;
  /** ISO time at which the pause began, or null. */
  readonly pausedAt: string | null;
  /** ISO time at which the pause ends by itself, or null. */
  readonly until: string | null;
  /** Who paused it, or null. */
  readonly by: string | null;
  /** The reason for the pause, or null. */
  readonly reason: string | null;
  /** The requested group, or up to 100 groups of the queue. */
  readonly groups: readonly AccountGroup[];
}

export const accountSorts = ['lag', 'wait', 'leased', 'name'] as const;

/** `lag`, `wait` and `leased` put the largest value of any group first. */
export type AccountSort = (typeof accountSorts)[number];

/** Selects and orders the accounts of a queue. */
export interface AccountsQuery {
  /** Default: `lag`. */
  readonly sort?: AccountSort;
  /** From 1 to 100; default 20. */
  readonly limit?: number;
  /** With `sort=name`: the last name of the previous page. */
  readonly after?: string;
  /** Only accounts with settings or a pause. */
  readonly overridden?: boolean;
}

/** Accounts that have partitions, settings or a pause. */
export interface AccountList {
  /** Name of the queue. */
  readonly queue: string;
  /** Number of selected accounts on all pages. */
  readonly total: number;
  /** At most `limit` of them. */
  readonly accounts: readonly Account[];
}

/** What deleting an account removed, or would remove. */
export interface AccountDeletion extends Omit<PartitionDeletion, 'partition' | 'existed'> {
  /** Name of the account. */
  readonly account: string;
  /** False if the account had no partitions, timers, keys, rate limits, settings or pause. */
  readonly existed: boolean;
  /** Number of partitions. */
  readonly partitions: number;
}
