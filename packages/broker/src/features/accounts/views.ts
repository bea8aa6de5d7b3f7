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
}

export interface AccountRequest extends AccountName {
  /** Null = all groups. */
  readonly group: string | null;
}

export interface SettingsRequest extends AccountName {
  readonly changes: AccountChanges;
}

export interface PauseRequest extends AccountName {
  readonly change: PauseChange;
}

export interface DeletionRequest extends AccountName {
  readonly dryRun: boolean;
  readonly force: boolean;
  /** All shards are asked, and one knows that the queue has tasks. Before its first worker, only those with jobs do. */
  readonly isTaskQueue?: boolean;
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
