/** The durable part of accounts: which account a name belongs to, and the settings and pause of an account. */
import type { AccountSettings, QueueOptions } from '@lanemq/protocol';
import type { AccountRecord } from '../record-kinds.ts';

/** What applies to an account. */
export interface AccountRules extends AccountSettings {
  readonly isPaused: boolean;
}

export function accountRules(options: QueueOptions, record?: AccountRecord): AccountRules {
  const own = record?.settings;
  return {
    maxLeasedPartitions: own?.maxLeasedPartitions ?? options.maxLeasedPartitionsPerAccount ?? 0,
    maxPerSecond: own?.maxPerSecond ?? options.maxPerSecondPerAccount ?? 0,
    maxSize: own?.maxSize ?? options.maxSizePerAccount ?? 0,
    weight: own?.weight ?? 1,
    priority: own?.priority ?? 0,
    isPaused: record !== undefined && record.pausedAtUs !== 0,
  };
}

/** The accounts of a queue that have settings or a pause, by name. */
export class AccountOverrides {
  readonly records = new Map<string, AccountRecord>();
  /** Numbers of them with a rate limit, and with a backlog limit. */
  withRate = 0;
  withSize = 0;

  /** A record without settings and pause removes the account. Returns the record that it replaces. */
  set(record: AccountRecord): AccountRecord | undefined {
    const before = this.records.get(record.account);
    if (before?.settings.maxPerSecond) this.withRate--;
    if (record.settings.maxPerSecond) this.withRate++;
    if (before?.settings.maxSize) this.withSize--;
    if (record.settings.maxSize) this.withSize++;
    if (record.pausedAtUs === 0 && Object.keys(record.settings).length === 0) this.records.delete(record.account);
    else this.records.set(record.account, record);
    return before;
  }
}
