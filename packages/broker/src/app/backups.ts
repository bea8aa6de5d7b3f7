/** Backups that include the built-in tokens. */
import { type LedgerEntry, readLedger, restoreLedger } from '../http/tokens/mod.ts';
import * as backups from '../storage/backup/backup.ts';
import type { CopyFacts, CopyWatcher } from '../storage/backup/folder-copy.ts';
import { restoredTokens } from './restored-tokens.ts';

const ledgers: backups.TokenLedgers = {
  read: async (location) => (await readLedger(location)).ledger.entries(),
  toRestore: restoredTokens,
  restore: (location, entries) => restoreLedger(location, entries as readonly LedgerEntry[]),
};

export function backUp(order: backups.BackupOrder, watcher: CopyWatcher): Promise<CopyFacts> {
  return backups.backUp(order, watcher, ledgers);
}

export function restoreBackup(
  from: readonly string[],
  dataFolder: string,
  watcher: CopyWatcher,
  options: backups.RestoreOptions = {},
): Promise<CopyFacts> {
  return backups.restoreBackup(from, dataFolder, watcher, ledgers, options);
}
