/** Inputs and outputs of the operations on accounts. */
import type { Account, AccountChanges, AccountList, AccountSort } from '@lanemq/protocol';
import type { PauseChange, PauseTerms } from '../../core/mod.ts';

export interface AccountName {
  readonly queue: string;
  readonly account: string;
}

/** What a queue has under one spelling of a name. */
export interface AccountUse {
  /** Partitions or timers. */
  readonly hasData: boolean;
  /** Settings or a pause. */
  readonly hasOverrides: boolean;
  readonly isPaused: boolean;
  /** Equal for two accounts that have the same settings and are both paused or both running. */
  readonly overrides: string;
  readonly isTaskQueue: boolean;
  readonly hasTaskWorker: boolean;
  /** The name has a separator, and a partition has that name. */
  readonly isPartition: boolean;
}

export interface AccountRequest extends AccountName {
  /** Null = all groups. */
  readonly group: string | null;
}

export interface ChangedAccount extends AccountName {
  /** A second account of the same shard that gets the change; a deletion removes only its settings and pause. See `otherSpelling`. */
  readonly also?: string;
}

export interface SettingsRequest extends ChangedAccount {
  readonly changes: AccountChanges;
}

export interface PauseRequest extends ChangedAccount {
  readonly change: PauseChange;
}

export interface DeletionRequest extends ChangedAccount {
  readonly dryRun: boolean;
  readonly force: boolean;
}

export interface ListRequest {
  readonly queue: string;
  readonly group: string | null;
  readonly sort: AccountSort;
  readonly limit: number;
  readonly after: string | null;
  readonly overridden: boolean;
  readonly onlyPaused?: boolean;
}

export interface AccountView extends Omit<Account, 'paused' | 'pausedAt' | 'until' | 'by' | 'reason'> {
  /** 0 = not paused. */
  readonly pausedAtUs: number;
  readonly terms: PauseTerms | null;
}

export interface ListView extends Omit<AccountList, 'accounts'> {
  readonly accounts: readonly AccountView[];
}
